//! What a leader keeps in memory for each document path.

use std::collections::HashMap;
use std::sync::Arc;

use conclave_room::{Change, ChangeKind, Effect};
use conclave_types::{DocumentNumber, DocumentPath, RoomUid, YjsClient};
use parking_lot::Mutex;

use super::admitted::Admitted;

/// Paths whose vectors are kept; when there are more, all that have nothing in flight are read again when they are used.
const MAX_PATHS: usize = 1_024;

/// Documents whose clients are remembered; when there are more, those that nobody changes now get another.
const MAX_WRITERS: usize = 1_024;

/// The client that edits the document of a path for programs. None after a change whose outcome is unknown.
pub type Writer = Option<ProgramClient>;

/// A Yjs client of the leader, and the document that it edits. Another document at the same path gets another client.
#[derive(Debug, Clone, Copy)]
pub struct ProgramClient {
    pub(super) document: DocumentNumber,
    pub(super) client: YjsClient,
}

/// The admitted vectors and the writers of one leadership.
#[derive(Debug, Default)]
pub struct Documents {
    paths: Mutex<Paths>,
    writers: Mutex<Writers>,
}

type Writers = HashMap<(RoomUid, DocumentPath), Arc<tokio::sync::Mutex<Writer>>>;
type Paths = HashMap<(RoomUid, DocumentPath), Arc<Mutex<Admitted>>>;

impl Documents {
    /// Takes in what was applied: a path may stand for another document now. Only early refusals depend on it.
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

    /// The vector of a path; the same for everybody who holds it.
    pub(super) fn at(&self, room: RoomUid, path: &DocumentPath) -> Arc<Mutex<Admitted>> {
        let mut paths = self.paths.lock();
        let key = (room, path.clone());
        if let Some(admitted) = paths.get(&key) {
            return admitted.clone();
        }
        if paths.len() >= MAX_PATHS {
            // Whoever has something in flight, or is about to, holds it too.
            paths.retain(|_, admitted| Arc::strong_count(admitted) > 1);
        }
        paths.entry(key).or_default().clone()
    }

    /// Who edits a document for programs; the same for everybody who holds it.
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
