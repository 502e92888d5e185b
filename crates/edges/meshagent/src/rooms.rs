//! Holds what the connections to one room share at one gateway: the run id and the roster.

pub mod roster;
mod run;

use std::collections::HashMap;
use std::sync::{Arc, OnceLock, Weak};

use conclave_client::ClientError;
use conclave_edge::Room;
use parking_lot::Mutex;
use tokio::sync::{OnceCell, watch};
use tokio_util::task::AbortOnDropHandle;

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
    run: OnceCell<Maintained<String>>,
    roster: OnceLock<Maintained<Arc<Roster>>>,
}

/// A value, and the task that keeps it current.
struct Maintained<T> {
    value: watch::Receiver<T>,
    _task: AbortOnDropHandle<()>,
}

impl Rooms {
    /// Joins the room's run, or starts one.
    pub async fn enter(&self, room: Room, uid: String) -> Result<Arc<ActiveRoom>, ClientError> {
        let active = self.get_or_insert(room.clone(), uid.clone());
        let start = || async move {
            let (id, value) = watch::channel(run::join(&room, uid).await?);
            Ok::<_, ClientError>(Maintained { value, _task: AbortOnDropHandle::new(tokio::spawn(run::keep(room, id))) })
        };
        active.run.get_or_try_init(start).await?;
        Ok(active)
    }

    fn get_or_insert(&self, room: Room, uid: String) -> Arc<ActiveRoom> {
        let key = (room.actor.project.clone(), room.name.clone(), uid);
        let mut rooms = self.0.lock();
        let entry = rooms.entry(key.clone()).or_default();
        entry.upgrade().unwrap_or_else(|| {
            let active =
                Arc::new(ActiveRoom { rooms: self.clone(), key, room, run: OnceCell::new(), roster: OnceLock::new() });
            *entry = Arc::downgrade(&active);
            active
        })
    }
}

impl ActiveRoom {
    /// Returns the id that MeshAgent calls `session_id`.
    pub fn run_id(&self) -> String {
        self.run.get().map(|run| run.value.borrow().clone()).unwrap_or_default()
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
