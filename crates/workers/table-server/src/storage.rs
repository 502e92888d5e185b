//! Keeps the databases of one room in a system room of their own, which no credential of a tenant reaches.
//!
//! | entry | value |
//! | --- | --- |
//! | `owner` | the id of a table server; the entry's revision is the *fence* |
//! | `heads/{id}` | a `DatabaseHead` |
//! | `log/{id}/{generation}/{index}` | a record; empty if the record is the file at the same path |
//! | `garbage/log/{id}/{generation}/` | nothing; marks a generation to be removed |
//! | `receipts/{name}` | the `TableReply` of a write |
//!
//! A deleted database has no head. An entry of the room's trash keeps that, and owns the records.
//!
//! Invariant: each change is one commit that requires the fence. Files appear only in such commits.

mod commit;
mod records;
mod trash;

use std::time::Duration;

use conclave_client::{Client, ClientError};
use conclave_edge::{Edge, Room};
use conclave_proto::internal::v1::{DatabaseHead, TableCall, TableReply};
use conclave_proto::v1::entry_condition::Kind;
use conclave_proto::v1::{
    CreateRoomRequest, DeleteRoomRequest, Entry, EntryCondition, ErrorReason, GetEntryRequest, GetRoomRequest,
    ListEntriesRequest, PutEntryRequest, StateLimits, UpdateStateLimitsRequest,
};
use prost::Message;

pub use self::commit::{Origin, Writes};
use crate::server::Failure;
use crate::{directory, unavailable};

pub const HEADS: &str = "heads/";
const RECEIPTS: &str = "receipts/";
const OWNER: &str = "owner";
const GARBAGE: &str = "garbage/";
/// Time for which a write can be repeated safely; the same as for the hosts' request ids.
pub const RECEIPT_TTL: Duration = Duration::from_secs(10 * 60);
/// Logs stay about as small as their databases. Few changes are kept, because each holds a copy of its record.
const LIMITS: StateLimits =
    StateLimits { max_entries: 10_000_000, max_bytes: 8 << 30, max_changes: 1_024, max_change_bytes: 1 << 20 };
const PAGE_SIZE: u32 = 1_000;

/// The stored databases of a room, as their owner sees them.
#[derive(Clone)]
pub struct Storage {
    client: Client,
    /// Resource name of the system room.
    path: String,
    fence: u64,
    /// The fence before this one, if the same server had set it.
    replaced_fence: Option<u64>,
}

/// Returns the system room for the room with this uid. Avoid [`Room::call`], which would create it.
pub fn room(edge: &Edge, project: &str, room_uid: &str) -> Room {
    edge.project_room(project, &format!("tables-{room_uid}"))
}

/// Deletes such a system room, if it exists.
pub async fn delete(room: &Room) -> Result<(), ClientError> {
    let deleted = room.actor.call(DeleteRoomRequest { name: room.path(), ..Default::default() }).await;
    unless(ErrorReason::RoomNotFound, deleted).map(drop)
}

impl Storage {
    /// Makes `server` the owner, which fences the previous one. Fails unless the directory chooses `server`.
    pub async fn take(edge: &Edge, server: &str, call: &TableCall) -> Result<Storage, ClientError> {
        let room = room(edge, &call.project, &call.room_uid);
        let storage = Storage { client: room.actor.client()?, path: room.path(), fence: 0, replaced_fence: None };
        let found = unless(ErrorReason::RoomNotFound, storage.entry(OWNER).await)?;
        if found.is_none() {
            Box::pin(storage.create(&room, call)).await?;
        }
        let owner = found.flatten();
        let replaced_fence = owner.as_ref().filter(|owner| owner.value == server).map(|owner| owner.revision);
        let condition = match owner {
            Some(owner) => Kind::Revision(owner.revision),
            None => Box::pin(storage.set_limits()).await.map(|()| Kind::Absent(true))?,
        };
        // The list is read between reading and replacing the owner. A server that was paused thus cannot take the room
        // back, and run a call that another server has answered meanwhile.
        let servers = Box::pin(directory::list(edge)).await?;
        if directory::choose(&servers, &call.room_uid).is_none_or(|chosen| chosen != server) {
            return Err(moved());
        }
        let request = PutEntryRequest {
            name: format!("{}/state/{OWNER}", storage.path),
            value: server.to_owned().into(),
            condition: Some(EntryCondition { kind: Some(condition) }),
            ..Default::default()
        };
        let fence = storage.client.call_with_retries(request).await?.revision;
        Ok(Storage { fence, replaced_fence, ..storage })
    }

    pub fn fence(&self) -> u64 {
        self.fence
    }

    pub fn replaced_fence(&self) -> Option<u64> {
        self.replaced_fence
    }

    /// Fails if another server has taken the room. Otherwise, the engine has every write acknowledged so far.
    pub async fn confirm(&self) -> Result<(), ClientError> {
        let is_owner = self.entry(OWNER).await?.is_some_and(|owner| owner.revision == self.fence);
        if is_owner { Ok(()) } else { Err(moved()) }
    }

    /// Returns the stored reply of a write.
    pub async fn receipt(&self, name: &str) -> Result<Option<TableReply>, Failure> {
        let Some(entry) = self.entry(&format!("{RECEIPTS}{name}")).await? else { return Ok(None) };
        let mut reply = TableReply::decode(entry.value).map_err(Failure::damaged)?;
        if reply.discards {
            reply.trash_id = Box::pin(self.trash_id(entry.revision + 1)).await?;
        }
        Ok(Some(reply))
    }

    async fn entry(&self, key: &str) -> Result<Option<Entry>, ClientError> {
        let request = GetEntryRequest { name: format!("{}/state/{key}", self.path), ..Default::default() };
        let found = unless(ErrorReason::EntryNotFound, self.client.call_with_retries(request).await)?;
        Ok(found.and_then(|found| found.entry))
    }

    pub async fn has_receipts(&self) -> Result<bool, ClientError> {
        let request = ListEntriesRequest {
            parent: self.path.clone(),
            prefix: RECEIPTS.into(),
            page_size: 1,
            ..Default::default()
        };
        let page = self.client.call_with_retries(request).await?;
        Ok(!page.entries.is_empty() || !page.next_page_token.is_empty())
    }

    /// Starts to list the entries under a prefix.
    pub fn pages(&self, prefix: &str) -> Pages<'_> {
        let first = ListEntriesRequest {
            parent: self.path.clone(),
            prefix: prefix.into(),
            page_size: PAGE_SIZE,
            ..Default::default()
        };
        Pages { client: &self.client, request: Some(first) }
    }

    async fn create(&self, room: &Room, call: &TableCall) -> Result<(), ClientError> {
        let request = CreateRoomRequest { name: self.path.clone(), ..Default::default() };
        unless(ErrorReason::RoomExists, self.client.call_with_retries(request).await)?;
        // If the tenant's room was deleted meanwhile, the job that removes its databases may have run already.
        let request = GetRoomRequest { name: format!("rooms/{}", call.room), ..Default::default() };
        let found = unless(ErrorReason::RoomNotFound, self.client.call_with_retries(request).await)?;
        if found.and_then(|found| found.room).is_none_or(|found| found.uid != call.room_uid) {
            delete(room).await?;
        }
        Ok(())
    }

    async fn set_limits(&self) -> Result<(), ClientError> {
        let request =
            UpdateStateLimitsRequest { parent: self.path.clone(), limits: Some(LIMITS), ..Default::default() };
        self.client.call_with_retries(request).await.map(drop)
    }
}

/// A listing in progress.
pub struct Pages<'a> {
    client: &'a Client,
    request: Option<ListEntriesRequest>,
}

impl Pages<'_> {
    pub async fn next(&mut self) -> Result<Option<Vec<Entry>>, ClientError> {
        let Some(request) = self.request.take() else { return Ok(None) };
        let page = self.client.call_with_retries(request.clone()).await?;
        if !page.next_page_token.is_empty() {
            self.request = Some(ListEntriesRequest { page_token: page.next_page_token, ..request });
        }
        Ok(Some(page.entries))
    }
}

fn head_key(head: &DatabaseHead) -> String {
    format!("{HEADS}{:016x}", head.id)
}

fn log_prefix(head: &DatabaseHead) -> String {
    format!("log/{:016x}/{:x}/", head.id, head.generation)
}

fn record_key(head: &DatabaseHead, index: u64) -> String {
    format!("{}{index:08x}", log_prefix(head))
}

fn moved() -> ClientError {
    unavailable("another table server has the room")
}

/// Turns one expected error into `None`.
fn unless<T>(expected: ErrorReason, result: Result<T, ClientError>) -> Result<Option<T>, ClientError> {
    match result {
        Err(error) if error.reason == Some(expected) => Ok(None),
        result => result.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_keys_keep_their_form() {
        let head = DatabaseHead { id: 0xab, generation: 16, ..Default::default() };
        assert_eq!(head_key(&head), "heads/00000000000000ab");
        assert_eq!(record_key(&head, 255), "log/00000000000000ab/10/000000ff");
    }
}
