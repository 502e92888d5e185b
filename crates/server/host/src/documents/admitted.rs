//! Tracks the state vector that a document will have once all proposed updates are applied.
//!
//! A client sends its next update before the previous update is acknowledged. The leader therefore checks each update
//! against the stored clocks plus the clocks of the updates in flight (proposed but not yet applied). This check only
//! keeps useless updates out of the log. The state machine makes the final decision when it applies an update.
//!
//! ```text
//! Unknown -- used while nothing is in flight: read from the tables --> Known
//! Known -- a proposal fails or is doubtful, the path's document changes, too many clients --> Unknown
//! ```
//!
//! The leader's cached state vector can be unknown, for example after a failed proposal. The leader reloads it from
//! storage once no update is in flight. Until then, the leader proposes new updates without checking their clocks.
//!
//! Invariant: while the leader knows the state vector, no clock in it is too low. Each clock is at least the value that
//! storage will hold once all accepted updates are applied.

use std::collections::HashMap;

use conclave_types::limits::{MAX_DOCUMENT_BYTES, MAX_UPDATE_BYTES};
use conclave_types::{DocumentNumber, Fit, UpdateClocks, YjsClient};

/// Maximum number of Yjs client clocks that the leader caches per document. The limit is rarely reached, because
/// usually only a few clients write at the same time. Above the limit, the leader clears the cache. It can reload the
/// clocks from storage only when no proposed update is still in flight. Until the reload, the leader proposes updates
/// without checking their clocks.
const MAX_CLOCKS: usize = 256;
/// Number of bytes by which a document may exceed its size limit through updates that only delete content. Even these
/// updates take up space until the document is next compacted. The value allows two updates of maximum size.
const MAX_DELETION_BYTES: u64 = 2 * MAX_UPDATE_BYTES as u64;

/// Read access to the stored state of the document at one path.
pub trait Stored {
    type Error;

    /// Returns the number of the document that is stored at the path, or `None` if there is none.
    fn document(&self) -> Result<Option<DocumentNumber>, Self::Error>;
    /// Returns a Yjs client's clock in the document; 0 for an unknown client.
    fn clock(&self, document: DocumentNumber, client: YjsClient) -> Result<u64, Self::Error>;
    /// Returns the bytes that count against the document's quota.
    fn bytes(&self, document: DocumentNumber) -> Result<u64, Self::Error>;
}

/// Result of the leader's check whether an update may be proposed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// The leader may propose the update. The update now counts as in flight (proposed but not yet applied).
    Propose,
    /// The update depends on content that is neither stored nor part of a proposed update.
    Gap,
    /// The document would grow to `bytes`, which exceeds its limit.
    TooLarge { bytes: u64 },
}

/// The leader's record of the updates that it has accepted for one document path. Holds the document's state vector,
/// which includes proposed updates. Also counts the updates and bytes that are proposed but not yet applied.
#[derive(Debug, Default)]
pub struct Admitted {
    known: Option<Known>,
    in_flight: u32,
    in_flight_bytes: u64,
}

#[derive(Debug, Default)]
struct Known {
    /// `None` while no document exists at the path. An update that is proposed but not yet applied may create the
    /// document.
    document: Option<DocumentNumber>,
    clocks: HashMap<YjsClient, u64>,
    stored_bytes: u64,
}

impl Admitted {
    /// Decides whether the leader proposes a document update. `bytes` is the update's size.
    pub fn check_update<S: Stored>(
        &mut self,
        update: &UpdateClocks,
        bytes: u64,
        stored: &S,
    ) -> Result<Verdict, S::Error> {
        if self.known.as_ref().is_some_and(|known| known.clocks.len() > MAX_CLOCKS) {
            self.known = None;
        }
        if self.known.is_none() && self.in_flight == 0 {
            self.known = Some(Known::read(stored)?);
        }
        self.decide(update, bytes, stored)
    }

    /// Like [`Self::check_update`], but checks only the size limit and not the Yjs clocks. Meant for an update in a
    /// commit that will probably be refused, or that may have been applied already. Discards the cached state vector,
    /// because the leader cannot tell whether that vector should include the update.
    pub fn check_update_size_only<S: Stored>(
        &mut self,
        update: &UpdateClocks,
        bytes: u64,
        stored: &S,
    ) -> Result<Verdict, S::Error> {
        self.known = None;
        self.decide(update, bytes, stored)
    }

    fn decide<S: Stored>(&mut self, update: &UpdateClocks, bytes: u64, stored: &S) -> Result<Verdict, S::Error> {
        let stored_bytes = match &self.known {
            Some(known) => known.stored_bytes,
            None => stored_document_bytes(stored)?,
        };
        let all_bytes = stored_bytes + self.in_flight_bytes + bytes;
        if all_bytes > MAX_DOCUMENT_BYTES && !self.is_allowed_at_size_limit(update, all_bytes, stored)? {
            return Ok(Verdict::TooLarge { bytes: all_bytes });
        }
        if let Some(known) = &mut self.known {
            match update.fit(|client| known.clock(client, stored))? {
                Fit::Gap => return Ok(Verdict::Gap),
                Fit::New => known.raise(update),
                Fit::Known => {}
            }
        }
        self.in_flight += 1;
        self.in_flight_bytes += bytes;
        Ok(Verdict::Propose)
    }

    /// True if a document at its size limit may still accept the update. The update must insert no new content. An
    /// update that only deletes content still takes up space, and may take the document at most `MAX_DELETION_BYTES`
    /// over the limit. An update that neither inserts nor deletes is a duplicate and takes no space.
    fn is_allowed_at_size_limit<S: Stored>(
        &mut self,
        update: &UpdateClocks,
        all_bytes: u64,
        stored: &S,
    ) -> Result<bool, S::Error> {
        for added in &update.added {
            let clock = match &mut self.known {
                Some(known) => known.clock(added.client, stored)?,
                None => stored_client_clock(stored, added.client)?,
            };
            if clock < added.to {
                return Ok(false);
            }
        }
        Ok(!update.deletes || all_bytes <= MAX_DOCUMENT_BYTES + MAX_DELETION_BYTES)
    }

    /// Updates the cached state vector from the stored tables. The caller must ensure that the tables contain all
    /// acknowledged updates, for example with a read barrier.
    pub fn refresh<S: Stored>(&mut self, stored: &S) -> Result<(), S::Error> {
        if self.in_flight == 0 {
            self.known = Some(Known::read(stored)?);
            return Ok(());
        }
        let Some(known) = &mut self.known else { return Ok(()) };
        let document = stored.document()?;
        if known.document.is_some() && known.document != document {
            self.known = None;
            return Ok(());
        }
        known.document = document;
        if let Some(document) = document {
            known.stored_bytes = stored.bytes(document)?;
            for (client, clock) in &mut known.clocks {
                *clock = stored.clock(document, *client)?.max(*clock);
            }
        }
        Ok(())
    }

    /// Records that an in-flight update was applied.
    pub fn applied(&mut self, bytes: u64) {
        self.remove_update_from_in_flight(bytes);
        if let Some(known) = &mut self.known {
            known.stored_bytes += bytes;
        }
    }

    /// Records that an in-flight update was refused or that its outcome is unknown.
    pub fn failed(&mut self, bytes: u64) {
        self.remove_update_from_in_flight(bytes);
        self.known = None;
    }

    /// Discards the cached state vector. Called when the document at this path was replaced or deleted.
    pub fn forget(&mut self) {
        self.known = None;
    }

    fn remove_update_from_in_flight(&mut self, bytes: u64) {
        self.in_flight -= 1;
        self.in_flight_bytes -= bytes;
    }
}

impl Known {
    fn read<S: Stored>(stored: &S) -> Result<Known, S::Error> {
        let document = stored.document()?;
        let stored_bytes = document.map_or(Ok(0), |document| stored.bytes(document))?;
        Ok(Known { document, clocks: HashMap::new(), stored_bytes })
    }

    /// Returns a Yjs client's clock, reading it from storage on first use. A cached clock also covers the updates that
    /// were accepted but not yet applied.
    fn clock<S: Stored>(&mut self, client: YjsClient, stored: &S) -> Result<u64, S::Error> {
        if let Some(clock) = self.clocks.get(&client) {
            return Ok(*clock);
        }
        if self.document.is_none() {
            self.document = stored.document()?;
        }
        let clock = self.document.map_or(Ok(0), |document| stored.clock(document, client))?;
        self.clocks.insert(client, clock);
        Ok(clock)
    }

    fn raise(&mut self, update: &UpdateClocks) {
        for added in &update.added {
            let clock = self.clocks.entry(added.client).or_default();
            *clock = added.to.max(*clock);
        }
    }
}

fn stored_document_bytes<S: Stored>(stored: &S) -> Result<u64, S::Error> {
    stored.document()?.map_or(Ok(0), |document| stored.bytes(document))
}

fn stored_client_clock<S: Stored>(stored: &S, client: YjsClient) -> Result<u64, S::Error> {
    stored.document()?.map_or(Ok(0), |document| stored.clock(document, client))
}

#[cfg(test)]
mod tests;
