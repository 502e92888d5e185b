//! Prepares the room's updates for the editor: reassembles their parts, merges small updates and splits large ones.

use bytes::Bytes;
use conclave_document::{gather, is_redundant_update, split_allowing_large_elements};
use conclave_proto::v1::DocumentUpdate;
use conclave_types::limits::UPDATE_PART_BYTES;

use super::MAX_GATHERED_BYTES;

/// Maximum size of a message to the editor, if the update can be split. A provider that gets no complete message for 30
/// seconds reconnects and starts over, so one huge message would never arrive over a slow connection.
const PIECE_BYTES: usize = 256 << 10;
/// Maximum size of the sent updates that are kept until the editor's step 2 arrives.
const MAX_KEPT_BYTES: usize = 2 << 20;

/// Buffer for the updates to send to the editor. See the module documentation.
#[derive(Debug)]
pub struct OutgoingUpdates {
    /// The parts received so far of an incomplete update.
    parts: Vec<u8>,
    waiting: Vec<Bytes>,
    /// Updates sent to the editor before its step 2. `None` after step 2, or if they exceed `MAX_KEPT_BYTES`.
    kept: Option<Kept>,
}

/// Updates that were sent to the editor. They are kept to detect a sync step 2 that only repeats their deletions.
#[derive(Debug, Default)]
pub struct Kept {
    updates: Vec<Bytes>,
    bytes: usize,
}

impl OutgoingUpdates {
    pub fn new() -> OutgoingUpdates {
        OutgoingUpdates { parts: Vec::new(), waiting: Vec::new(), kept: Some(Kept::default()) }
    }

    /// Adds an update, or one part of an update, from the room.
    pub fn take(&mut self, update: DocumentUpdate) {
        let DocumentUpdate { update, part, more, .. } = update;
        if part == 0 {
            self.parts.clear();
            if !more {
                return self.waiting.push(update);
            }
        }
        self.parts.extend_from_slice(&update);
        if !more {
            self.waiting.push(std::mem::take(&mut self.parts).into());
        }
    }

    /// True if a queued update is so large that splitting it takes long.
    pub fn is_large(&self) -> bool {
        self.waiting.iter().any(|update| update.len() > UPDATE_PART_BYTES)
    }

    /// Takes the queued updates for the editor. Small updates are merged, and large ones are split.
    pub fn tell(&mut self) -> Vec<Bytes> {
        let gathered = gather(&self.waiting, MAX_GATHERED_BYTES).into_iter();
        let updates: Vec<Bytes> = gathered.flat_map(|one| pieces(one.update)).collect();
        self.waiting.clear();
        if let Some(kept) = &mut self.kept {
            kept.bytes += updates.iter().map(Bytes::len).sum::<usize>();
            kept.updates.extend(updates.iter().cloned());
            if kept.bytes > MAX_KEPT_BYTES {
                self.kept = None;
            }
        }
        updates
    }

    /// Returns the updates that were sent to the editor so far, and stops keeping them. Returns `None` if they were not
    /// kept. Call it when the editor's sync step 2 arrives.
    pub fn answered(&mut self) -> Option<Kept> {
        self.kept.take()
    }
}

/// Splits a large update into equivalent pieces in causal order.
fn pieces(update: Bytes) -> Vec<Bytes> {
    if update.len() <= PIECE_BYTES {
        return vec![update];
    }
    // Splitting fails for a document with more than a million blocks, which is then sent whole.
    split_allowing_large_elements(&update, PIECE_BYTES).unwrap_or_else(|_| vec![update])
}

impl Kept {
    pub fn already_contain(&self, answer: &[u8]) -> bool {
        // Treat a malformed answer as new, so that validation reports the error later.
        is_redundant_update(self.updates.iter().map(Bytes::as_ref), answer).unwrap_or(false)
    }
}
