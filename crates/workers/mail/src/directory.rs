//! Defines the entries of the cluster's directory of mailboxes.
//!
//! | key | value |
//! | --- | --- |
//! | `addresses/ADDRESS` | [`Mailbox`] |
//! | `rooms/PROJECT/ROOM/ADDRESS` | the same, for lists |
//! | `counts/PROJECT` | number of the project's mailboxes |

use std::collections::BTreeMap;

use conclave_client::ClientError;
use conclave_edge::{Actor, Edge, to_json};
use conclave_proto::time::timestamp;
use conclave_proto::v1;
use conclave_records::restore::{Place, Transfer};
use conclave_records::{Collection, Listed, etag, rooms};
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
    #[serde(default)]
    pub creator: String,
    #[serde(default)]
    pub paused: bool,
    #[serde(default)]
    pub save_attachments: bool,
}

pub type Directory = conclave_records::Directory<Mailbox>;

/// Brings back the mailboxes of a restored room.
pub async fn restore(transfer: &mut Transfer) -> Result<(), ClientError> {
    let adopt = |saved, to: &Place| {
        let Place { project, room, room_uid, .. } = to.clone();
        Mailbox { uid: uuid::Uuid::new_v4().to_string(), project, room, room_uid, paused: true, ..saved }
    };
    transfer.directory(adopt).await
}

impl Mailbox {
    pub fn actor(&self, edge: &Edge) -> Actor {
        edge.actor(&self.project, MAIL_PARTICIPANT)
    }

    /// Returns the mailbox's room, or `None` if it was deleted. A new room with its name does not count.
    pub async fn find_room(&self, edge: &Edge) -> Result<Option<v1::Room>, ClientError> {
        rooms::find(&self.actor(edge), &self.room, &self.room_uid).await
    }

    pub fn into_message(self) -> v1::Mailbox {
        let Mailbox {
            uid,
            address,
            room,
            room_uid,
            queue,
            public,
            annotations,
            create_ms,
            creator,
            paused,
            save_attachments,
            ..
        } = self;
        let (name, create_time) = (format!("rooms/{room}/mailboxes/{address}"), Some(timestamp(Timestamp(create_ms))));
        let etag = String::new();
        let mailbox = v1::Mailbox {
            name,
            address,
            room,
            room_uid,
            queue,
            public,
            annotations,
            create_time,
            etag,
            creator,
            paused,
            save_attachments,
        };
        v1::Mailbox { etag: etag::of(&uid, Some(&mailbox)), ..mailbox }
    }
}

impl Listed for Mailbox {
    const COLLECTION: Collection =
        Collection { segment: "mailboxes", purpose: "mailboxes", noun: "mailbox", limit: 10_000 };
    const NAME: &str = "address";

    fn name_key(address: &str) -> String {
        format!("addresses/{address}")
    }

    fn list_prefix(project: &str, room: Option<&str>) -> String {
        room.map_or_else(|| format!("rooms/{project}/"), |room| format!("rooms/{project}/{room}/"))
    }

    fn to_bytes(&self) -> Vec<u8> {
        to_json(self)
    }

    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        serde_json::from_slice(bytes).ok()
    }

    fn unique_name(&self) -> &str {
        &self.address
    }

    fn project(&self) -> &str {
        &self.project
    }

    fn room(&self) -> (&str, &str) {
        (&self.room, &self.room_uid)
    }

    fn paused(self) -> Self {
        Mailbox { paused: true, ..self }
    }
}
