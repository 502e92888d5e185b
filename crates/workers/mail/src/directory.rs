//! Stores all mailboxes in one system room of the cluster, so that one commit takes an address and lists it.
//!
//! | key | value |
//! | --- | --- |
//! | `addresses/ADDRESS` | [`Mailbox`] |
//! | `rooms/PROJECT/ROOM/ADDRESS` | the same, for lists |
//! | `counts/PROJECT` | number of the project's mailboxes |

use std::collections::BTreeMap;

use conclave_client::ClientError;
use conclave_edge::{Actor, Edge, Room, Stored, Transaction};
use conclave_proto::time::timestamp;
use conclave_proto::v1::commit_write::Kind as Write;
use conclave_proto::v1::{self, AddToEntryRequest, ErrorReason, GetRoomRequest};
use conclave_types::Timestamp;
use conclave_types::mail::MAIL_PARTICIPANT;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Mailbox {
    /// Distinguishes the mailbox from earlier ones with its address.
    pub uid: String,
    pub address: String,
    pub project: String,
    pub room: String,
    pub room_uid: String,
    pub queue: String,
    pub public: bool,
    pub annotations: BTreeMap<String, String>,
    pub create_ms: u64,
}

pub struct Directory(Room);

impl Directory {
    pub fn of(edge: &Edge) -> Directory {
        Directory(edge.cluster_room("mailboxes"))
    }

    /// Reads a mailbox, whose room may have been deleted.
    pub async fn get(&self, address: &str) -> Result<Option<Stored<Mailbox>>, ClientError> {
        Box::pin(self.0.get(&format!("addresses/{address}"))).await
    }

    pub async fn count(&self, project: &str) -> Result<i64, ClientError> {
        Ok(Box::pin(self.0.get::<i64>(&format!("counts/{project}"))).await?.map_or(0, |count| count.value))
    }

    /// Returns a page of the mailboxes of one room or of all rooms, and the next page's token.
    pub async fn page(
        &self,
        project: &str,
        room: Option<&str>,
        page_size: u32,
        page_token: String,
    ) -> Result<(Vec<Mailbox>, String), ClientError> {
        let prefix = room.map_or_else(|| format!("rooms/{project}/"), |room| format!("rooms/{project}/{room}/"));
        let (records, token) = Box::pin(self.0.page::<Mailbox>(&prefix, page_size, page_token)).await?;
        Ok((records.into_iter().map(|(_, stored)| stored.value).collect(), token))
    }

    /// Creates, changes or deletes the mailbox of one address. Returns false if `old` is outdated.
    pub async fn replace(&self, old: Option<&Stored<Mailbox>>, new: Option<&Mailbox>) -> Result<bool, ClientError> {
        let mut transaction = Transaction::default();
        if let Some(old) = old {
            let keys = old.value.keys();
            transaction.require(&keys[0], old.revision);
            keys.iter().for_each(|key| transaction.delete(key));
            transaction.writes.push(old.value.add_to_count(-1));
        }
        if let Some(new) = new {
            let keys = new.keys();
            if old.is_none() {
                transaction.require(&keys[0], 0);
            }
            keys.iter().for_each(|key| transaction.put(key, new));
            transaction.writes.push(new.add_to_count(1));
        }
        Ok(Box::pin(transaction.commit(&self.0)).await?.is_some())
    }
}

impl Mailbox {
    pub fn actor(&self, edge: &Edge) -> Actor {
        edge.actor(&self.project, MAIL_PARTICIPANT)
    }

    /// Returns the mailbox's room, or `None` if it was deleted. A new room with its name does not count.
    pub async fn find_room(&self, edge: &Edge) -> Result<Option<v1::Room>, ClientError> {
        match read_room(&self.actor(edge), &self.room).await {
            Ok(room) => Ok((room.uid == self.room_uid).then_some(room)),
            Err(error) if error.reason == Some(ErrorReason::RoomNotFound) => Ok(None),
            Err(error) => Err(error),
        }
    }

    pub fn into_message(self) -> v1::Mailbox {
        let Mailbox { address, room, room_uid, queue, public, annotations, create_ms, .. } = self;
        let (name, create_time) = (format!("rooms/{room}/mailboxes/{address}"), Some(timestamp(Timestamp(create_ms))));
        v1::Mailbox { name, address, room, room_uid, queue, public, annotations, create_time }
    }

    fn keys(&self) -> [String; 2] {
        [format!("addresses/{}", self.address), format!("rooms/{}/{}/{}", self.project, self.room, self.address)]
    }

    fn add_to_count(&self, delta: i64) -> Write {
        let name = format!("state/counts/{}", self.project);
        Write::AddToEntry(AddToEntryRequest { name, delta, ..Default::default() })
    }
}

pub async fn read_room(actor: &Actor, room: &str) -> Result<v1::Room, ClientError> {
    let request = GetRoomRequest { name: format!("rooms/{room}"), ..Default::default() };
    Ok(Box::pin(actor.call(request)).await?.room.unwrap_or_default())
}
