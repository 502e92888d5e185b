//! Opens system rooms, in which edges and workers keep the records of a project or of the cluster.
//!
//! The actor of such a room reaches every room of its project. Never give it a room name that a client has chosen.

use std::collections::HashSet;
use std::sync::Arc;

use conclave_auth::EdgeGrant;
use conclave_client::ClientError;
use conclave_proto::v1::{
    CreateRoomRequest, DescribeStateRequest, ErrorReason, ListEntriesRequest, StateLimits, UpdateStateLimitsRequest,
};
use conclave_types::limits::{DEFAULT_MAX_ENTRIES, MAX_ENTRIES_RANGE, STATE_BYTES_RANGE};
use conclave_types::system::{CLUSTER_PROJECT, ROOM_PREFIX};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use serde::de::DeserializeOwned;

use crate::{Edge, Room, Stored};

/// A project and the name of one of its rooms.
type RoomKey = (Arc<str>, Arc<str>);

/// The system rooms that are known to exist. Each project has only a fixed number of them.
#[derive(Default)]
pub(crate) struct SystemRooms(Mutex<HashSet<RoomKey>>, Mutex<Option<tokio::sync::watch::Receiver<()>>>);

impl Edge {
    /// Returns the project's system room for one purpose, such as `runs`. The first call creates the room.
    pub fn project_room(&self, project: &str, purpose: &str) -> Room {
        let grant = EdgeGrant::System { project: project.into(), participant: format!("conclave-{}", self.0.name) };
        self.actor_with(project, &grant).room(&format!("{ROOM_PREFIX}{purpose}"))
    }

    /// Returns the system room for one purpose that all projects share, such as names that must be unique.
    pub fn cluster_room(&self, purpose: &str) -> Room {
        self.project_room(CLUSTER_PROJECT, &format!("cluster-{purpose}"))
    }
}

impl Room {
    /// Creates a missing system room. [`Room::call`] does this by itself; call it before a stream or a mirror.
    pub async fn prepare(&self) -> Result<(), ClientError> {
        if self.name.starts_with(ROOM_PREFIX) && !self.is_known() {
            self.create_system_room().await?;
            self.actor.edge.0.system_rooms.0.lock().insert(self.key());
        }
        Ok(())
    }

    /// Lets the next call create a system room again if it is gone, as it can be after a recovery.
    pub(crate) fn note_failure(&self, error: &ClientError) {
        if error.reason == Some(ErrorReason::RoomNotFound) {
            self.actor.edge.0.system_rooms.0.lock().remove(&self.key());
        }
    }

    /// Returns one page of the records under a prefix, and the token of the next page. The keys lack the prefix. Skips
    /// entries that are not a valid `T`. The host checks `page_size` and `page_token`, so they may be a client's.
    pub async fn page<T: DeserializeOwned>(
        &self,
        prefix: &str,
        page_size: u32,
        page_token: impl Into<String>,
    ) -> Result<(Vec<(String, Stored<T>)>, String), ClientError> {
        let request = ListEntriesRequest { page_size, page_token: page_token.into(), ..Default::default() };
        let page = self.call(ListEntriesRequest { parent: self.path(), prefix: prefix.into(), ..request }).await?;
        let entries = page.entries.iter();
        let records =
            entries.filter_map(|entry| Some((entry.key.strip_prefix(prefix)?.to_owned(), Stored::decode(entry)?)));
        Ok((records.collect(), page.next_page_token))
    }

    fn key(&self) -> RoomKey {
        (self.actor.project.clone(), self.name.clone())
    }

    fn is_known(&self) -> bool {
        // A change of credentials may be the deletion of a project, whose name can return without its rooms.
        let SystemRooms(known, changes) = &self.actor.edge.0.system_rooms;
        let mut changes = changes.lock();
        let changes = changes.get_or_insert_with(|| self.actor.edge.0.environment.revocations.clone());
        if changes.borrow_and_update().has_changed() {
            known.lock().clear();
        }
        self.actor.edge.0.system_rooms.0.lock().contains(&self.key())
    }

    /// Creates the room with the highest limits for its state. Completes the work of an interrupted attempt.
    fn create_system_room(&self) -> BoxFuture<'_, Result<(), ClientError>> {
        Box::pin(async move {
            let max_entries = *MAX_ENTRIES_RANGE.end();
            match self.actor.call(DescribeStateRequest { parent: self.path(), ..Default::default() }).await {
                Ok(state) if state.limits.as_ref().is_some_and(|limits| limits.max_entries != DEFAULT_MAX_ENTRIES) => {
                    return Ok(());
                }
                Err(error) if error.reason != Some(ErrorReason::RoomNotFound) => return Err(error),
                _ => {}
            }
            if let Err(error) = self.actor.call(CreateRoomRequest { name: self.path(), ..Default::default() }).await
                && error.reason != Some(ErrorReason::RoomExists)
            {
                return Err(error);
            }
            let max_bytes = self.history.and_then(|history| history.max_bytes).unwrap_or(*STATE_BYTES_RANGE.end());
            let limits = Some(StateLimits { max_entries, max_bytes, ..Default::default() });
            self.actor
                .call(UpdateStateLimitsRequest { parent: self.path(), limits, ..Default::default() })
                .await
                .map(drop)
        })
    }
}
