//! Prepares the room's updates for the editor: reassembles their parts, merges small updates and splits large ones.

use bytes::Bytes;
use conclave_document::{gather, is_redundant_update, split_allowing_large_elements};
use conclave_proto::v1::DocumentUpdate;
use conclave_types::limits::UPDATE_PART_BYTES;

use super::MAX_GATHERED_BYTES;

/// Maximum size of a message to the editor, if the update can be split. An editor reconnects and restarts its sync if
/// it gets no complete message for 30 seconds. Over a slow connection, one huge message would therefore never arrive.
const PIECE_BYTES: usize = 256 << 10;
/// Maximum total size of the copies that the gateway keeps of the updates that it sent to the editor. When the editor's
/// sync step 2 arrives, the gateway uses the copies to see whether that message contains anything new.
const MAX_KEPT_BYTES: usize = 2 << 20;

/// Buffer for the updates to send to the editor. Reassembles updates that arrive in parts, merges small updates and
/// splits large ones.
#[derive(Debug)]
pub struct OutgoingUpdates {
    /// The parts received so far of an incomplete update.
    parts: Vec<u8>,
    waiting: Vec<Bytes>,
    /// Copies of the updates that the gateway sent to the editor while waiting for the editor's sync step 2. `None`
    /// once that message has arrived, or if the copies exceed `MAX_KEPT_BYTES`.
    kept: Option<Kept>,
}

/// Copies of the updates that the gateway sent to the editor. The editor's sync step 2 may merely repeat the deletions
/// in these updates. The gateway uses the copies to recognize such a message, which has nothing new for the room.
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

    /// True if a queued update exceeds `UPDATE_PART_BYTES`. Splitting an update of that size takes noticeable CPU time.
    pub fn has_large_queued_update(&self) -> bool {
        self.waiting.iter().any(|update| update.len() > UPDATE_PART_BYTES)
    }

    pub fn incomplete_bytes(&self) -> usize {
        self.parts.len()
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

    /// Returns the copies that the gateway has kept of the updates sent to the editor, and stops keeping copies.
    /// Returns `None` if the copies exceeded `MAX_KEPT_BYTES`, or if this method was called before. Call this method
    /// when the editor's sync step 2 arrives.
    pub fn answered(&mut self) -> Option<Kept> {
        self.kept.take()
    }
}

/// Splits a large update into smaller updates that together have the same effect. No piece depends on a later piece.
fn pieces(update: Bytes) -> Vec<Bytes> {
    if update.len() <= PIECE_BYTES {
        return vec![update];
    }
    // Splitting fails for an update with more than a million Yjs blocks. Send such an update unsplit.
    split_allowing_large_elements(&update, PIECE_BYTES).unwrap_or_else(|_| vec![update])
}

impl Kept {
    pub fn contain_all_of_step_2(&self, answer: &[u8]) -> bool {
        // If the editor's sync step 2 is malformed, treat it as having new content. The validation that follows then
        // reports the error.
        is_redundant_update(self.updates.iter().map(Bytes::as_ref), answer).unwrap_or(false)
    }
}
