//! Holds what the connections to one room share at one gateway: the run id, the roster and the watch of files.

pub mod roster;
mod run;

use std::collections::HashMap;
use std::sync::{Arc, OnceLock, Weak};

use conclave_edge::Room;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use crate::storage::events::Feed;
use roster::Roster;

/// A project, a room's name and the room's uid.
type Key = (Arc<str>, Arc<str>, String);

/// The rooms that have connections at this gateway.
#[derive(Clone, Default)]
pub struct Rooms(Arc<Mutex<HashMap<Key, Weak<ActiveRoom>>>>);

/// A room with connections. Its tasks end with the last connection.
pub struct ActiveRoom {
    rooms: Rooms,
    key: Key,
    room: Room,
    run: run::Run,
    roster: OnceLock<Maintained<Arc<Roster>>>,
    pub files: Feed,
}

/// A value, and the task that keeps it current.
struct Maintained<T> {
    value: watch::Receiver<T>,
    _task: AbortOnDropHandle<()>,
}

impl Rooms {
    /// Joins the room's run, or starts one.
    pub async fn enter(&self, room: Room, uid: String, identity: &str) -> Arc<ActiveRoom> {
        let active = self.get_or_insert(room, uid);
        active.run.join(&active.room, identity).await;
        active
    }

    fn get_or_insert(&self, room: Room, uid: String) -> Arc<ActiveRoom> {
        let key = (room.actor.project.clone(), room.name.clone(), uid.clone());
        let mut rooms = self.0.lock();
        let entry = rooms.entry(key.clone()).or_default();
        entry.upgrade().unwrap_or_else(|| {
            let active = Arc::new(ActiveRoom {
                rooms: self.clone(),
                key,
                room,
                run: run::Run::new(uid),
                roster: OnceLock::new(),
                files: Feed::default(),
            });
            *entry = Arc::downgrade(&active);
            active
        })
    }
}

impl ActiveRoom {
    /// Returns the id that MeshAgent calls `session_id`.
    pub fn run_id(&self) -> String {
        self.run.id()
    }

    /// Returns the participants that take part in messaging. The first call starts to watch them.
    pub fn roster(&self) -> watch::Receiver<Arc<Roster>> {
        let start = || {
            let (tx, value) = watch::channel(Arc::default());
            Maintained { value, _task: AbortOnDropHandle::new(tokio::spawn(roster::follow(self.room.clone(), tx))) }
        };
        self.roster.get_or_init(start).value.clone()
    }
}

impl Drop for ActiveRoom {
    fn drop(&mut self) {
        let mut rooms = self.rooms.0.lock();
        // A new connection may have replaced the entry already.
        if rooms.get(&self.key).is_some_and(|entry| entry.strong_count() == 0) {
            rooms.remove(&self.key);
        }
    }
}
