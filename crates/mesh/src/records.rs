//! Defines everything that a meshwork stores in its room's key-value state. Values are JSON, except on the scratchpad.
//!
//! Users keep these records across upgrades. A key or field must never be renamed, and a new field must be optional.
//!
//! Keys below [`BOARD`] hold small records, which gateways copy into memory. Other keys are read when needed.
//!
//! A message's id is the revision at which it was posted to the room's log. That revision is unknown until the commit
//! is applied. A record of the same commit therefore stores an `offset`: the id is the record's revision minus `offset`.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// Prefix of the keys that gateways copy into memory.
pub(crate) const BOARD: &str = "board/";
/// Key of the [`Identity`] record.
pub(crate) const IDENTITY: &str = "board/identity/meshwork";
/// Annotation of a meshwork's room. Its value is the owner's name.
pub(crate) const ANNOTATION: &str = "mesh";
/// Recipient of a broadcast.
pub(crate) const EVERYBODY: &str = "*";

macro_rules! keys {
    ($($(#[$doc:meta])* $function:ident $prefix:literal;)*) => {
        /// Functions that return the key of one record. An empty name gives the prefix of all records of that kind.
        pub(crate) mod key {
            $($(#[$doc])* pub(crate) fn $function(name: impl std::fmt::Display) -> String {
                format!(concat!($prefix, "{}"), name)
            })*
        }
    };
}

keys! {
    /// `Agent`, by its name.
    agent "board/agents/";
    /// `Live`, by agent. Expires unless the window renews it.
    live "board/live/";
    /// The id of a window that its user has freed for another editor, by agent. That window cannot take the lease again
    /// until this record expires, except by `take_over`.
    dismissed "board/dismissed/";
    /// A random text that the agent's claimed tasks refer to, by agent. When it expires, these tasks are open again.
    claims "board/claims/";
    /// The id of the window that last called a tool other than `wait`, by agent. Written at most once a minute.
    activity "board/activity/";
    /// The text of the last report, by agent.
    report "board/reports/";
    /// `Wait`, by agent.
    wait "board/waits/";
    /// `Inbox`, by agent.
    inbox "board/inboxes/";
    /// `Envelope`, by a random id.
    envelope "board/envelopes/";
    /// `Assignment`, by the id of a task that is not closed.
    assignment "board/assignments/";
    /// `Member`, by the number of the guest's room key.
    member "board/members/";
    /// The `Identity::id` of a meshwork that this one wants a link with, by that meshwork's name.
    link "board/links/";
    /// A number: `agents`, `tasks`, `pad`, `notes/AGENT` or `received/MESHWORK-ID`.
    counter "board/counters/";
    /// `Message`, by the random id of its envelope.
    message "messages/";
    /// `Outgoing`, by `TARGET-MESHWORK-ID/RANDOM-ID`.
    outgoing "outbox/";
    /// `Task`, by its id.
    task "tasks/";
    /// `Assignment` of a closed task, by `STATE/DESCENDING-NUMBER/TASK`.
    closed "closed/";
    /// The text of a launch prompt, by agent.
    prompt "prompts/";
    /// The text of a note, by `AGENT/KEY`.
    note "memory/";
    /// The plain text of a scratchpad entry, by its key. The header `by` names the author.
    pad "pad/";
    /// `Invite`, by the number of its room key.
    invite "invites/";
    /// `Receipt`, by `AGENT/last` or `AGENT/DIGEST`.
    receipt "receipts/";
}

/// Marks a room as a meshwork.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Identity {
    pub owner: String,
    /// Random. Tells the meshwork from an earlier one of the same name.
    pub id: String,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Agent {
    pub role: String,
}

/// The window that speaks for an agent.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Live {
    /// Digest of the window's name and its caller.
    pub window: String,
    /// The editor's name.
    pub client: String,
    /// The member that the window belongs to, if it is a guest's.
    pub member: Option<String>,
}

/// A call of `wait` that is in progress. The call ends when this record is replaced or deleted.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Wait {
    pub id: String,
    pub window: String,
    /// The JSON-RPC id of the call, by which the client may cancel it.
    pub request: String,
}

/// An agent's progress through its messages. Each number is the highest id of a message with that property.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Inbox {
    pub confirmed: u64,
    /// Given to any window.
    pub given: u64,
    /// The window that `given_once` and `given_twice` refer to.
    pub window: String,
    pub given_once: u64,
    pub given_twice: u64,
}

/// The part of a message that decides who gets it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Envelope {
    /// An agent, `MESHWORK/AGENT`, or `@owner`.
    pub from: String,
    /// An agent, `MESHWORK/AGENT`, or [`EVERYBODY`].
    pub to: String,
    /// Size of the message's JSON.
    pub bytes: usize,
    pub offset: u64,
    /// For a message from a linked meshwork: the message's id in that meshwork.
    pub origin: Option<u64>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Message {
    pub kind: MessageKind,
    pub from: String,
    pub to: [String; 1],
    pub text: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reply_to: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub task: Option<String>,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum MessageKind {
    Message,
    Task,
    Notice,
}

/// A message that awaits delivery to a linked meshwork, written as its recipient will see it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Outgoing {
    /// The `Identity::id` of the sending meshwork.
    pub source: String,
    pub offset: u64,
    pub message: Message,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Task {
    pub id: String,
    pub title: String,
    pub detail: Option<String>,
    pub by: String,
    /// Time of creation.
    pub time: String,
    pub progress: Option<u8>,
    pub report: Option<String>,
    pub assignment: Assignment,
}

/// The part of a task that decides who may work on it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Assignment {
    /// The last state that was written. A claim ends without a write; see `Board::state_of`.
    pub state: TaskState,
    pub priority: u8,
    pub assignee: Option<String>,
    /// The agent that claimed the task last.
    pub holder: Option<String>,
    /// The value of the holder's `claims` record at the time of the claim.
    pub claim: Option<String>,
    /// Number of claims so far.
    pub attempt: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum TaskState {
    Open,
    Claimed,
    Done,
    Failed,
}

/// A guest. Expires together with the guest's key.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Member {
    pub display_name: String,
    pub agent: String,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Invite {
    pub agent: String,
    pub role: String,
    pub state: InviteState,
    /// The end of the invite, in seconds since 1970.
    pub expires: i64,
    /// Lifetime of the guest's key; none if the key does not expire.
    pub key_days: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum InviteState {
    Open,
    Used,
    Revoked,
}

/// The answer of a call, kept for a repetition of that call.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Receipt {
    /// Digest of the tool's name and arguments.
    pub words: String,
    /// The caller's `Inbox::given` at the time of the call.
    pub given: u64,
    /// Set if the answer lacks the `id` of the message that the call sent: the name of that message's envelope.
    pub envelope: Option<String>,
    pub answer: Map<String, Value>,
}
