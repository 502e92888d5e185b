//! Keeps a document loaded between requests, and brings it up to date with the updates that were stored since.
//!
//! A resident document gives the same answers as one that is loaded from the stored updates. yrs cannot undo a
//! transaction, so a change puts it ahead of the store:
//!
//! ```text
//!          a change                    the store lacks the update
//! Current ──────────► Ahead(update) ─────────────────────────────► discarded
//!  │   ▲                   │                                           ▲
//!  │   └───────────────────┘ the store has the update                  │
//!  └──► Spoiled: a change has failed halfway ──────────────────────────┘
//! ```

mod footprint;

use bytes::Bytes;
use conclave_types::YjsClient;
use conclave_types::limits::MAX_UPDATE_BYTES;
use serde_json::Value;
use yrs::ReadTxn;

use crate::change::{Change, ChangeError};
use crate::emptied::Roots;
use crate::load::{DocumentError, Index, Loaded, Pieces, transact};
use crate::markdown::{self, Block, Schema};
use crate::view;

/// A loaded document. Call [`Self::catch_up`] before each use but the first.
pub struct Resident {
    loaded: Loaded,
    /// The Yjs client id of changes. `None` if the document is only read.
    client: Option<YjsClient>,
    state: State,
    /// Describes the stored updates. It gets the update of a change only once that is stored.
    index: Index,
    roots: Roots,
    /// Size of the stored updates that were applied.
    applied_bytes: usize,
    footprint_bytes: usize,
}

enum State {
    Current,
    Ahead(Bytes),
    Spoiled,
}

impl Resident {
    /// Loads a document. No other writer may use the Yjs client id `client` while a change of this one is pending.
    pub fn load(base: Option<&[u8]>, tail: &[Bytes], client: Option<YjsClient>) -> Result<Resident, DocumentError> {
        let mut resident = Resident {
            loaded: Loaded::empty(client.unwrap_or(YjsClient(0))),
            client,
            state: State::Current,
            index: Index::default(),
            roots: Roots::default(),
            applied_bytes: 0,
            footprint_bytes: footprint::EMPTY_BYTES,
        };
        let updates: Vec<&[u8]> = base.into_iter().chain(tail.iter().map(Bytes::as_ref)).collect();
        resident.survey(&updates)?.apply_to(&mut resident.loaded, |_| ())?;
        Ok(resident)
    }

    /// Applies all updates that were stored since the last call. Returns `None` if the document must be loaded anew.
    pub fn catch_up(mut self, updates: &[Bytes]) -> Result<Option<Resident>, DocumentError> {
        let own = match std::mem::replace(&mut self.state, State::Current) {
            State::Current => None,
            State::Ahead(update) => {
                let Some(own) = updates.iter().position(|stored| *stored == update) else { return Ok(None) };
                // It is counted again below.
                self.footprint_bytes -= footprint::of(&update)?;
                Some(own)
            }
            State::Spoiled => return Ok(None),
        };
        let mut pieces = match self.survey(&Vec::from_iter(updates.iter().map(Bytes::as_ref))) {
            // An earlier update may have deleted the deep part, which only a whole load sees.
            Err(DocumentError::TooDeep { .. }) => return Ok(None),
            pieces => pieces?,
        };
        // yrs has the document's own update already, but without any correction.
        if own.is_some_and(|own| *pieces.remove(own) != *updates[own]) {
            return Ok(None);
        }
        // Another update with the same Yjs client id may have taken the clocks of the document's own update.
        let added = pieces.surveys.iter().flat_map(|survey| &survey.clocks.added);
        let shares_client = added.map(|added| Some(added.client)).any(|client| client == self.client);
        if shares_client || pieces.has_subdocuments() || !self.can_stay_loaded() {
            return Ok(None);
        }
        pieces.apply_to(&mut self.loaded, |_| ())?;
        // A change can make a root type without writing to it, and no update tells of that.
        let roots = self.loaded.read(|txn| txn.root_refs().count())?;
        Ok((roots <= self.roots.count()).then_some(self))
    }

    /// Returns the update that makes `change`, or `None` if nothing changes. The stored document has `stored_bytes`.
    ///
    /// # Panics
    ///
    /// Panics if the document has no Yjs client id, or has not caught up since its last change.
    pub fn change(&mut self, change: &Change, stored_bytes: usize) -> Result<Option<Bytes>, ChangeError> {
        assert!(
            self.client.is_some() && matches!(self.state, State::Current),
            "the document is not ready for a change"
        );
        change.allow(stored_bytes)?;
        self.state = State::Spoiled;
        let (done, is_untouched) = transact(self.loaded.doc(), |txn| {
            let done = change.apply(txn, &self.roots).map(|()| Bytes::from(txn.encode_update_v1()));
            (done, txn.insert_set().is_empty() && txn.delete_set().is_empty())
        })?;
        if is_untouched {
            self.state = State::Current;
            return done.map(|_| None);
        }
        let update = done?;
        if update.len() > MAX_UPDATE_BYTES {
            return Err(ChangeError::TooLarge { bytes: update.len() });
        }
        self.footprint_bytes += footprint::of(&update).map_err(DocumentError::from)?;
        self.state = State::Ahead(update.clone());
        Ok(Some(update))
    }

    /// Returns the value at a JSON Pointer in the result of [`to_json`](crate::to_json), and renders nothing else.
    /// A pointer that starts with `/$tree` selects from the tree view, which has formats and embeds.
    ///
    /// # Panics
    ///
    /// Panics if the document has not caught up since its last change.
    pub fn json(&self, pointer: &str) -> Result<Option<Value>, DocumentError> {
        assert!(matches!(self.state, State::Current), "the document has a change that may not be stored");
        self.loaded.read(|txn| view::pointer::find(txn, &self.roots, pointer))?
    }

    /// Returns the blocks of the ProseMirror document in a root type.
    ///
    /// # Panics
    ///
    /// Panics if the document has not caught up since its last change.
    pub fn blocks(&self, root: &str, schema: &Schema) -> Result<Vec<Block>, ChangeError> {
        assert!(matches!(self.state, State::Current), "the document has a change that may not be stored");
        self.loaded.read(|txn| markdown::read(txn, root, schema))?
    }

    pub fn client(&self) -> Option<YjsClient> {
        self.client
    }

    /// False if [`Self::catch_up`] would certainly fail. Subdocuments are safe only if [loaded](crate::load) at once.
    pub fn can_stay_loaded(&self) -> bool {
        !matches!(self.state, State::Spoiled) && !self.loaded.has_subdocuments()
    }

    /// Returns the size of the updates that the document holds, with the content that they have deleted.
    pub fn applied_bytes(&self) -> usize {
        self.applied_bytes
    }

    /// Returns an estimate of the document's memory, which errs on the high side.
    pub fn footprint_bytes(&self) -> usize {
        self.footprint_bytes + self.roots.count() * footprint::ROOT_BYTES
    }

    fn survey<'a>(&mut self, updates: &[&'a [u8]]) -> Result<Pieces<'a>, DocumentError> {
        let pieces = self.index.add(updates)?;
        for update in updates {
            self.roots.add(update)?;
            self.applied_bytes += update.len();
            self.footprint_bytes += footprint::of(update)?;
        }
        Ok(pieces)
    }
}
