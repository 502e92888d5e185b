//! Holds the leader's in-memory state for each document path.

use std::collections::HashMap;
use std::sync::Arc;

use conclave_room::{Change, ChangeKind, Effect};
use conclave_types::{DocumentNumber, DocumentPath, RoomUid, YjsClient};
use parking_lot::Mutex;

use super::admitted::Admitted;

/// Maximum number of cached state vectors. At the limit, those with no update in flight are evicted.
const MAX_PATHS: usize = 1_024;

/// Maximum number of cached Yjs client ids. At the limit, those of documents not being changed are evicted.
const MAX_WRITERS: usize = 1_024;

/// The Yjs client that the leader uses for server-side edits of a path. `None` after a change whose outcome is unknown.
pub type Writer = Option<ServerEditClient>;

/// A Yjs client id that the leader uses for server-side edits, and the document that it is used for. Another document
/// at the same path gets another id.
#[derive(Debug, Clone, Copy)]
pub struct ServerEditClient {
    pub(super) document: DocumentNumber,
    pub(super) client: YjsClient,
}

/// The leader's state for each document path: the state vector that includes proposed updates, and the Yjs client for
/// server-side edits.
#[derive(Debug, Default)]
pub struct Documents {
    paths: Mutex<Paths>,
    writers: Mutex<Writers>,
}

type Writers = HashMap<(RoomUid, DocumentPath), Arc<tokio::sync::Mutex<Writer>>>;
type Paths = HashMap<(RoomUid, DocumentPath), Arc<Mutex<Admitted>>>;

impl Documents {
    /// Discards the cached state vectors of paths whose document was renamed or deleted. The vectors serve only to
    /// refuse updates before they are proposed; the state machine makes the final decision.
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
                Effect::RoomDeleted { room } => self.forget_room(*room),
                _ => {}
            }
        }
    }

    /// Returns the state vector that the document at `path` will have once its proposed updates are applied. All
    /// callers share one instance per path.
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

    /// Returns the lock and Yjs client for server-side edits of a path, shared by all callers.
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
