//! Tracks edited documents for which a version must still be saved automatically. Every replica tracks these documents,
//! because any replica may become the leader.

use std::collections::HashMap;

use conclave_room::{Change, ChangeKind, Effect};
use conclave_types::Timestamp;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::documents::marks::DocumentKey;

/// Maximum number of edited documents that are tracked for automatic versions. At the limit, the replica forgets all of
/// these documents. A forgotten document is tracked again after its next edit.
const MAX_EDITED: usize = 16_384;

/// Documents that were edited since their last saved version. Each document has the log timestamp of its first unsaved
/// edit.
#[derive(Debug, Default)]
pub struct Edited {
    documents: Mutex<HashMap<DocumentKey, Timestamp>>,
    wake: Notify,
}

impl Edited {
    /// Marks each document that `effects` update as edited. Every document update passes through this method, on the
    /// thread that applies log entries.
    pub fn note(&self, effects: &[Effect]) {
        let mut noted = None;
        for effect in effects {
            let Effect::Changed(change) = effect else { continue };
            let Change { room, time, kind: ChangeKind::DocumentUpdated { document, .. }, .. } = change else {
                continue;
            };
            let noted = noted.get_or_insert_with(|| self.documents.lock());
            if noted.len() >= MAX_EDITED {
                noted.clear();
            }
            if noted.is_empty() {
                self.wake.notify_one();
            }
            noted.entry((*room, *document)).or_insert(*time);
        }
    }

    /// Waits until the set of edited documents changes from empty to non-empty.
    pub async fn noted(&self) {
        self.wake.notified().await;
    }

    pub fn earliest(&self) -> Option<Timestamp> {
        self.documents.lock().values().min().copied()
    }

    /// Returns the documents whose first tracked edit was at or before `time`, and stops tracking them.
    pub fn take_documents_with_first_edit_at_or_before(&self, time: Timestamp) -> Vec<DocumentKey> {
        let mut noted = self.documents.lock();
        let due: Vec<_> = noted.iter().filter(|(_, first)| **first <= time).map(|(key, _)| *key).collect();
        noted.retain(|_, first| *first > time);
        due
    }
}

#[cfg(test)]
mod tests {
    use conclave_types::{DocumentNumber, RoomNumber, RoomUid, Slot};

    use super::*;
    use crate::events::changes::tests::document_updated_effect;

    const ROOM: RoomUid = RoomUid { slot: Slot(1), number: RoomNumber(1) };

    fn updated(document: u32, time: u64) -> Effect {
        document_updated_effect(ROOM, document, Timestamp(time), 0)
    }

    #[test]
    fn autosave_interval_starts_at_the_first_edit_after_a_version() {
        let edited = Edited::default();
        assert_eq!(edited.earliest(), None);
        edited.note(&[updated(1, 10), updated(2, 11), updated(1, 12), Effect::RoomDeleted { room: ROOM }]);
        assert_eq!(edited.earliest(), Some(Timestamp(10)));
        assert_eq!(edited.take_documents_with_first_edit_at_or_before(Timestamp(9)), []);
        assert_eq!(edited.take_documents_with_first_edit_at_or_before(Timestamp(10)), [(ROOM, DocumentNumber(1))]);
        edited.note(&[updated(1, 20)]);
        assert_eq!(edited.earliest(), Some(Timestamp(11)));
        assert_eq!(edited.take_documents_with_first_edit_at_or_before(Timestamp(20)).len(), 2);
    }

    #[test]
    fn number_of_documents_tracked_as_edited_is_limited() {
        let edited = Edited::default();
        (0..MAX_EDITED as u32 + 3).for_each(|document| edited.note(&[updated(document, 1)]));
        assert_eq!(edited.take_documents_with_first_edit_at_or_before(Timestamp(1)).len(), 3);
    }
}
