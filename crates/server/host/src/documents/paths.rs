//! Holds the leader's in-memory state for each document path.

use std::collections::HashMap;
use std::sync::Arc;

use conclave_room::{Change, ChangeKind, Effect};
use conclave_types::{DocumentNumber, DocumentPath, RoomUid, YjsClient};
use parking_lot::Mutex;

use super::admitted::Admitted;

/// Maximum number of cached state vectors. At the limit, the leader evicts the state vector of every document that has
/// no update waiting to be applied.
const MAX_PATHS: usize = 1_024;

/// Maximum number of documents for which the leader caches a Yjs client id for its own edits. At the limit, the leader
/// evicts the ids of all documents that it is not editing right now.
const MAX_WRITERS: usize = 1_024;

/// The Yjs client id under which the leader generates updates for the document at one path. `None` if the leader must
/// pick a new id, for example because it does not know whether its last update was applied.
pub type Writer = Option<LeaderYjsClientId>;

/// A Yjs client id that the leader uses for its own edits of one document, together with that document's number. If a
/// new document is later created at the same path, the leader uses a new client id.
#[derive(Debug, Clone, Copy)]
pub struct LeaderYjsClientId {
    pub(super) document: DocumentNumber,
    pub(super) client: YjsClient,
}

/// The leader's in-memory state for each document path. One part is the document's state vector, which includes
/// proposed updates. The other part is the Yjs client id that the leader uses for its own edits.
#[derive(Debug, Default)]
pub struct Documents {
    paths: Mutex<Paths>,
    writers: Mutex<Writers>,
}

type Writers = HashMap<(RoomUid, DocumentPath), Arc<tokio::sync::Mutex<Writer>>>;
type Paths = HashMap<(RoomUid, DocumentPath), Arc<Mutex<Admitted>>>;

impl Documents {
    /// Discards the cached state vector of each path whose document was renamed or deleted. An outdated cache cannot
    /// let an update with missing dependencies through: the leader uses the cache only to refuse updates early, and the
    /// state machine checks every update again.
    pub fn follow(&self, effects: &[Effect]) {
        for effect in effects {
            match effect {
                Effect::Changed(Change { room, kind: ChangeKind::DocumentRenamed { from, to, .. }, .. }) => {
                    self.forget(*room, from);
                    self.forget(*room, to);
                }
                Effect::Changed(Change { room, kind: ChangeKind::DocumentDeleted { path, .. }, .. }) => {
                    self.forget(*room, path);
                }
                Effect::DocumentRestored { room, path } => self.forget(*room, path),
                Effect::RoomDeleted { room } => self.forget_room(*room),
                _ => {}
            }
        }
    }

    /// Returns the leader's tracker for the document at `path`. The tracker holds the state vector that the document
    /// will have once its proposed updates are applied. All callers that pass the same path share one tracker.
    pub(super) fn at(&self, room: RoomUid, path: &DocumentPath) -> Arc<Mutex<Admitted>> {
        let mut paths = self.paths.lock();
        let key = (room, path.clone());
        if let Some(admitted) = paths.get(&key) {
            return admitted.clone();
        }
        if paths.len() >= MAX_PATHS {
            // Evict unused entries. An entry is still in use while an update of its document is being checked or is in
            // flight.
            paths.retain(|_, admitted| Arc::strong_count(admitted) > 1);
        }
        paths.entry(key).or_default().clone()
    }

    /// Returns the lock that holds the Yjs client id with which the leader itself edits the document at `path`. All
    /// callers get the same lock for one path.
    pub(super) fn writer(&self, room: RoomUid, path: &DocumentPath) -> Arc<tokio::sync::Mutex<Writer>> {
        let mut writers = self.writers.lock();
        let key = (room, path.clone());
        if let Some(writer) = writers.get(&key) {
            return writer.clone();
        }
        if writers.len() >= MAX_WRITERS {
            writers.retain(|_, writer| Arc::strong_count(writer) > 1);
        }
        writers.entry(key).or_default().clone()
    }

    fn forget(&self, room: RoomUid, path: &DocumentPath) {
        let held = self.paths.lock().get(&(room, path.clone())).cloned();
        if let Some(held) = held {
            held.lock().forget();
        }
    }

    fn forget_room(&self, room: RoomUid) {
        self.paths.lock().retain(|(of, _), _| *of != room);
    }
}
