//! Watches the applied log entries to find documents that the compactor should check.
//!
//! This code runs for every update on the thread that applies log entries, so it only counts updates and bytes. When a
//! document has collected enough new updates or bytes, the document is marked for the compactor to check. A document
//! can miss this check, because a restart loses all marks and the number of marked documents is limited. In both cases,
//! later updates mark the document again.

use std::collections::{HashMap, HashSet};

use conclave_room::{Change, ChangeKind, Effect};
use conclave_types::{DocumentNumber, RoomUid};
use parking_lot::Mutex;
use tokio::sync::Notify;

/// Number of new updates after which the compactor checks whether a document needs compaction. This is at most an
/// eighth of the number of updates that triggers a compaction.
const LOOK_UPDATES: u32 = 512;
const LOOK_BYTES: usize = 8 << 10;
/// Maximum number of documents whose new updates are being counted, and also of documents that wait for the compactor.
/// When the counted documents reach the limit, all counts are reset. When the waiting documents reach it, no further
/// document is added to them.
const MAX_MARKED: usize = 16_384;

pub type DocumentKey = (RoomUid, DocumentNumber);

/// One replica's pending requests to compact documents and to remove the leftover data of deleted documents.
#[derive(Debug, Default)]
pub struct Marks {
    marked: Mutex<Marked>,
    wake: Notify,
}

#[derive(Debug, Default)]
struct Marked {
    counted: HashMap<DocumentKey, Count>,
    ripe: HashSet<DocumentKey>,
    dropped: bool,
}

#[derive(Debug, Default)]
struct Count {
    updates: u32,
    bytes: usize,
}

/// Work for the document compactor.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Work {
    /// Documents that may have enough updates to be compacted.
    pub ripe: HashSet<DocumentKey>,
    /// True if the compactor must scan this replica for leftover data, for example after a document or version was
    /// deleted.
    pub dropped: bool,
}

impl Work {
    pub fn is_empty(&self) -> bool {
        self.ripe.is_empty() && !self.dropped
    }
}

impl Marks {
    /// Notes the work that `effects` cause for the document compactor: updated documents to check, and deleted data to
    /// remove. The log entries that caused the effects must already be applied and readable in the store.
    pub fn mark(&self, effects: &[Effect]) {
        let mut marked = None;
        let mut is_work = false;
        for effect in effects {
            match effect {
                Effect::Changed(Change {
                    room, kind: ChangeKind::DocumentUpdated { document, update, .. }, ..
                }) => {
                    let marked = marked.get_or_insert_with(|| self.marked.lock());
                    is_work |= marked.count((*room, *document), update.len());
                }
                Effect::DocumentDropped { .. } | Effect::VersionDeleted { .. } | Effect::RoomDeleted { .. } => {
                    marked.get_or_insert_with(|| self.marked.lock()).dropped = true;
                    is_work = true;
                }
                _ => {}
            }
        }
        drop(marked);
        if is_work {
            self.wake.notify_one();
        }
    }

    /// Asks the compactor to check whether a document needs compaction, even if the document has only a few new
    /// updates.
    pub fn request_compaction_check(&self, document: DocumentKey) {
        if self.marked.lock().ripen(document) {
            self.wake.notify_one();
        }
    }

    /// Asks the document compactor to scan for leftover data of deleted documents. Called after a Raft snapshot has
    /// replaced the replica's state, because the new state may lack a document whose compacted data this replica still
    /// stores.
    pub fn request_scan_for_leftover_data(&self) {
        self.marked.lock().dropped = true;
        self.wake.notify_one();
    }

    /// Waits until there is work for the document compactor, then takes and returns all of it.
    pub async fn work(&self) -> Work {
        loop {
            let work = self.marked.lock().take();
            if !work.is_empty() {
                return work;
            }
            self.wake.notified().await;
        }
    }
}

impl Marked {
    /// Counts an update. Returns true if the compactor should now check its document.
    fn count(&mut self, key: DocumentKey, bytes: usize) -> bool {
        if self.counted.len() >= MAX_MARKED {
            self.counted.clear();
        }
        let count = self.counted.entry(key).or_default();
        count.updates += 1;
        count.bytes += bytes;
        if count.updates < LOOK_UPDATES && count.bytes < LOOK_BYTES {
            return false;
        }
        self.counted.remove(&key);
        self.ripen(key)
    }

    fn ripen(&mut self, key: DocumentKey) -> bool {
        self.ripe.len() < MAX_MARKED && self.ripe.insert(key)
    }

    fn take(&mut self) -> Work {
        Work { ripe: std::mem::take(&mut self.ripe), dropped: std::mem::take(&mut self.dropped) }
    }
}

#[cfg(test)]
mod tests {
    use conclave_types::{RoomNumber, Slot, Timestamp};
    use futures::FutureExt;

    use super::*;
    use crate::events::changes::tests::document_updated_effect;

    const ROOM: RoomUid = RoomUid { slot: Slot(1), number: RoomNumber(1) };

    fn updated(document: u32, bytes: usize) -> Effect {
        document_updated_effect(ROOM, document, Timestamp(0), bytes)
    }

    #[test]
    fn document_is_marked_for_compaction_after_enough_updates_or_bytes() {
        let marks = Marks::default();
        for _ in 1..LOOK_UPDATES {
            marks.mark(&[updated(1, 1), updated(2, 1)]);
        }
        assert_eq!(marks.work().now_or_never(), None);
        marks.mark(&[updated(1, 1), updated(3, LOOK_BYTES)]);
        let ripe = [1, 3].map(|number| (ROOM, DocumentNumber(number)));
        assert_eq!(marks.work().now_or_never(), Some(Work { ripe: ripe.into(), dropped: false }));
        marks.mark(&[updated(1, 1)]);
        assert_eq!(marks.work().now_or_never(), None);
    }

    #[test]
    fn several_deletions_request_only_one_scan_for_leftover_data() {
        let marks = Marks::default();
        marks.mark(&[Effect::DocumentDropped { room: ROOM, document: DocumentNumber(1) }]);
        marks.mark(&[Effect::RoomDeleted { room: ROOM }]);
        assert_eq!(marks.work().now_or_never(), Some(Work { ripe: HashSet::new(), dropped: true }));
        assert_eq!(marks.work().now_or_never(), None);
    }
}
