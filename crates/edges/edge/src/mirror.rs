//! Keeps a copy of a prefix of a room's state in the gateway's memory, for as long as requests use it.
//!
//! All requests of a room share one watch stream. The edge decides in its [`View`] how to index the entries and which
//! waiting calls a change wakes.

mod barrier;
mod budget;
mod change;
mod follow;
mod registry;
#[cfg(test)]
mod tests;

use std::ops::Deref;
use std::sync::Arc;

use conclave_proto::v1::Entry;
use parking_lot::{Mutex, RwLock};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::Room;
use budget::BoundedView;
pub use change::Turn;
use change::Writers;
pub use registry::Mirrors;

/// An edge's in-memory form of the entries under a prefix.
///
/// A view starts from `default()` and gets a snapshot in key order, then every change in the room's order. After a gap
/// in the changes, a new view replaces it. The methods run under the mirror's lock: they must be quick, and must not
/// read the mirror.
pub trait View: Default + Send + Sync + 'static {
    /// The gateway's own state for the room, such as its waiting calls. It outlives the replacement of a view.
    type Local: Default + Send + Sync + 'static;

    /// Prefix of the mirrored keys.
    const PREFIX: &'static str;
    /// Key of the entry that marks a room as one of this edge. Other rooms are never mirrored.
    const MARKER: &'static str;
    /// Maximum size of the entries that one view keeps.
    const MAX_BYTES: usize = 16 << 20;

    /// Applies a change of the entry `key`, which includes the prefix.
    fn apply(&mut self, key: &str, change: Change<'_>);

    /// Runs after the last change of each commit, when the view is the room's state at `revision`.
    fn committed(&mut self, local: &Self::Local, revision: u64);

    /// Runs when this view has replaced an earlier one, so that anything may have changed. If the room was deleted, the
    /// view is empty and `revision` is 0.
    fn loaded(&mut self, local: &Self::Local, revision: u64);

    /// Does the room's background work, and is dropped with the mirror. While it holds a clone of `mirror`, the mirror
    /// counts as in use.
    fn upkeep(_mirror: &Arc<Mirror<Self>>) -> impl Future<Output = ()> + Send {
        async {}
    }
}

/// A change of one entry.
#[derive(Debug, Clone, Copy)]
pub enum Change<'a> {
    /// The entry was written, and the view may keep it. Decode or copy the value, because a clone would keep the whole
    /// network buffer allocated.
    Written(&'a Entry),
    /// The entry was written, but exceeds the budget of the room or the gateway. The view must drop any older value and
    /// must not keep this one. From now on, keys that the view lacks must be read with [`Room::entry`] or
    /// [`Room::list`]. The mirror loads a new view once there is space again.
    Omitted(&'a Entry),
    /// The entry was deleted or has expired.
    Removed,
}

/// One gateway's copy of one room. Dereferences to [`View::Local`].
pub struct Mirror<V: View> {
    room: Room,
    view: RwLock<BoundedView<V>>,
    revision: watch::Sender<u64>,
    local: V::Local,
    writers: Writers,
    last_used: Mutex<Instant>,
}

impl<V: View> Mirror<V> {
    fn new(room: Room) -> Self {
        Mirror {
            view: RwLock::new(BoundedView::new(&room)),
            room,
            revision: watch::Sender::new(0),
            local: V::Local::default(),
            writers: Writers::new(),
            last_used: Mutex::new(Instant::now()),
        }
    }

    /// Returns the room, accessed under the edge's own name.
    pub fn room(&self) -> &Room {
        &self.room
    }

    /// Reads the view, which never holds half of a commit. `read` may call only [`Mirror::revision`] on this mirror.
    pub fn read<T>(&self, read: impl FnOnce(&V) -> T) -> T {
        read(&self.view.read().view)
    }

    /// Returns the room revision up to which the view has all changes, or 0 while a view is being loaded.
    pub fn revision(&self) -> u64 {
        *self.revision.borrow()
    }

    /// True if no entry was [omitted](Change::Omitted) from the view.
    pub fn is_complete(&self) -> bool {
        self.view.read().is_complete()
    }

    /// Waits until `condition` is true of the view. Every change wakes this call, and it can miss a short-lived state.
    /// Use [`View::committed`] for the waits of clients.
    pub async fn wait_until(&self, condition: impl Fn(&V) -> bool) {
        let mut revisions = self.revision.subscribe();
        while !self.read(&condition) && revisions.changed().await.is_ok() {}
    }
}

impl<V: View> Deref for Mirror<V> {
    type Target = V::Local;

    fn deref(&self) -> &V::Local {
        &self.local
    }
}
