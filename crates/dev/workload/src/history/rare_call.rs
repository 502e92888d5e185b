//! History types for the less frequent operations: creating and deleting rooms, renaming and deleting documents,
//! presence, and ephemeral messages.
//!
//! These operations run in rooms of their own, because they delete rooms, and the main workload's rooms must never be
//! deleted. A separate check verifies that creating, reading, updating and deleting rooms is linearizable.

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InfrequentOperationRecord {
    pub actor: u32,
    pub invoked: u64,
    /// Time of the reply; `None` if there was none.
    pub answered: Option<u64>,
    pub call: InfrequentCall,
    pub told: RareOutcome,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum InfrequentCall {
    /// Creates a room and stores `label` in its metadata. Every write uses a new label, so a read shows which write it
    /// saw.
    CreateRoom {
        room: u16,
        label: u32,
    },
    GetRoom {
        room: u16,
    },
    /// Stores `label`, a number that identifies this update, in the room's metadata. `expected` is set if the update is
    /// conditional on an etag. `expected` then holds the label that the room had when the client read that etag.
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
pub enum RareOutcome {
    Done,
    /// The room exists, and its metadata holds this number. The number shows which create or update call last wrote the
    /// metadata.
    Label(u32),
    /// The room does not exist.
    Absent,
    /// The room could not be created, because it already exists.
    Present,
    /// The room exists, but the etag precondition failed.
    Mismatch,
    Refused(String),
    Unknown(String),
}

impl InfrequentCall {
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
            InfrequentCall::CreateRoom { .. } => "create room",
            InfrequentCall::GetRoom { .. } => "get another room",
            InfrequentCall::UpdateRoom { .. } => "update room",
            InfrequentCall::DeleteRoom { .. } => "delete room",
            InfrequentCall::ListRooms => "list rooms",
            InfrequentCall::RenameDocument => "rename document",
            InfrequentCall::DeleteDocument => "delete document",
            InfrequentCall::SendAwareness => "send awareness",
            InfrequentCall::AttachParticipant => "attach participant",
            InfrequentCall::DetachParticipant => "detach participant",
            InfrequentCall::ListParticipants => "list participants",
            InfrequentCall::SendEphemeral => "send ephemeral",
            InfrequentCall::ReceiveEphemeral => "receive ephemeral",
            InfrequentCall::WatchParticipants => "watch participants",
            InfrequentCall::WatchRoom => "watch room",
        }
    }
}
