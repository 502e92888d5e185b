//! Accesses the room of a meshwork. An agent's own key grants nothing in rooms, so the edge acts under the caller's name
//! with its own permissions.

use std::ops::Deref;
use std::sync::Arc;

pub(crate) use conclave_edge::{Stored, revision_of};
use prost_types::Timestamp;

use crate::shared::Shared;

/// A [`conclave_edge::Room`], with the state that is needed to open it as a meshwork.
#[derive(Clone)]
pub(crate) struct Room {
    pub shared: Arc<Shared>,
    room: conclave_edge::Room,
}

impl Room {
    pub fn new(shared: &Arc<Shared>, room: conclave_edge::Room) -> Room {
        Room { shared: shared.clone(), room }
    }

    /// Returns another room of the same project.
    pub fn sibling(&self, name: &str) -> Room {
        Room::new(&self.shared, self.room.sibling(name))
    }
}

impl Deref for Room {
    type Target = conclave_edge::Room;

    fn deref(&self) -> &conclave_edge::Room {
        &self.room
    }
}

/// Formats a time by RFC 3339, in whole seconds.
pub(crate) fn format_time(time: Timestamp) -> String {
    Timestamp { nanos: 0, ..time }.to_string()
}
