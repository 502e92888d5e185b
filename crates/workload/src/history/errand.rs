//! Records the less frequent operations: creating and deleting rooms, renaming and deleting documents, presence, and
//! ephemeral messages.
//!
//! They use different rooms than the main workload, whose rooms are never deleted. The room operations have their own
//! linearizability check.

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Errand {
    pub actor: u32,
    pub invoked: u64,
    /// Time of the reply; `None` if there was none.
    pub answered: Option<u64>,
    pub call: ErrandCall,
    pub told: ErrandTold,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ErrandCall {
    /// Creates a room with a label in its metadata. Each label is written only once.
    CreateRoom {
        room: u16,
        label: u32,
    },
    GetRoom {
        room: u16,
    },
    /// Sets the room's label. `expected` is the label that was read together with the etag used as precondition.
    UpdateRoom {
        room: u16,
        label: u32,
        expected: Option<u32>,
    },
    DeleteRoom {
        room: u16,
    },
    ListRooms,
    RenameDocument,
    DeleteDocument,
    SendAwareness,
    AttachParticipant,
    DetachParticipant,
    ListParticipants,
    SendEphemeral,
    ReceiveEphemeral,
    WatchParticipants,
    WatchRoom,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ErrandTold {
    Done,
    /// The room exists and has this label.
    Label(u32),
    /// The room does not exist.
    Absent,
    /// The room already exists.
    Present,
    /// The room exists, but the etag precondition failed.
    Mismatch,
    Refused(String),
    Unknown(String),
}

impl ErrandCall {
    /// Names of all kinds of call, as used in summaries.
    pub const KINDS: [&str; 15] = [
        "create room",
        "get another room",
        "update room",
        "delete room",
        "list rooms",
        "rename document",
        "delete document",
        "send awareness",
        "attach participant",
        "detach participant",
        "list participants",
        "send ephemeral",
        "receive ephemeral",
        "watch participants",
        "watch room",
    ];

    pub fn kind(&self) -> &'static str {
        match self {
            ErrandCall::CreateRoom { .. } => "create room",
            ErrandCall::GetRoom { .. } => "get another room",
            ErrandCall::UpdateRoom { .. } => "update room",
            ErrandCall::DeleteRoom { .. } => "delete room",
            ErrandCall::ListRooms => "list rooms",
            ErrandCall::RenameDocument => "rename document",
            ErrandCall::DeleteDocument => "delete document",
            ErrandCall::SendAwareness => "send awareness",
            ErrandCall::AttachParticipant => "attach participant",
            ErrandCall::DetachParticipant => "detach participant",
            ErrandCall::ListParticipants => "list participants",
            ErrandCall::SendEphemeral => "send ephemeral",
            ErrandCall::ReceiveEphemeral => "receive ephemeral",
            ErrandCall::WatchParticipants => "watch participants",
            ErrandCall::WatchRoom => "watch room",
        }
    }
}
