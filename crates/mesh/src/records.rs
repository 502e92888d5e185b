//! Defines everything that a meshwork (a team of agents) stores in its room's key-value state. Values are JSON, except
//! for scratchpad entries, which are plain text.
//!
//! Users keep these records across upgrades. A key or field must never be renamed, and a new field must be optional.
//!
//! Keys below [`BOARD`] hold small records, which gateways copy into memory. Other keys are read when needed.
//!
//! A message's id is the revision at which it was posted to the room's log. That revision is unknown until the commit
//! is applied. A record that is written in the same commit as the message therefore stores an `offset` instead of the
//! id: the id is the record's revision minus `offset`.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// Prefix of the keys that gateways copy into memory.
pub(crate) const BOARD: &str = "board/";
/// Key of the [`Identity`] record.
pub(crate) const IDENTITY: &str = "board/identity/meshwork";
/// Key of the annotation that marks a room as a meshwork (a team of agents). The annotation's value is the owner's
/// name.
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
    /// The `Agent` record, keyed by the agent's name.
    agent "board/agents/";
    /// One `Live` record per agent, which names the window (running editor) that acts as the agent. Expires unless the
    /// window renews it.
    live "board/live/";
    /// For each agent, the id of a window (running editor) whose user has released the agent for another editor. Until
    /// this record expires, that window can act as the agent again only with `take_over`.
    dismissed "board/dismissed/";
    /// For each agent, a random id that is also stored in every task that the agent has claimed. When this record
    /// expires, those tasks are open again.
    claims "board/claims/";
    /// Key, one per agent, of the id of the editor window that last called a tool other than `wait`. Written at most
    /// once a minute.
    activity "board/activity/";
    /// The text of each agent's last report, keyed by agent.
    report "board/reports/";
    /// `Wait`, by agent.
    wait "board/waits/";
    /// `Inbox`, by agent.
    inbox "board/inboxes/";
    /// `Envelope`, by a random id.
    envelope "board/envelopes/";
    /// The `Assignment` record of each task that is not closed, keyed by task id.
    assignment "board/assignments/";
    /// The `Member` record of a guest, keyed by the number of the guest's room key.
    member "board/members/";
    /// A link that this meshwork wants with another meshwork. The key ends with the other meshwork's name, and the
    /// value is its `Identity::id`.
    link "board/links/";
    /// A counter. Its name is one of `agents`, `tasks`, `pad`, `notes/AGENT` and `received/MESHWORK-ID`.
    counter "board/counters/";
    /// Key of a `Message` record. The key ends with the random id of the message's `Envelope` record.
    message "messages/";
    /// `Outgoing`, by `TARGET-MESHWORK-ID/RANDOM-ID`.
    outgoing "outbox/";
    /// `Task`, by its id.
    task "tasks/";
    /// `Assignment` of a closed task. The rest of the key is `STATE/DESCENDING-NUMBER/TASK`.
    closed "closed/";
    /// The text of a launch prompt, by agent.
    prompt "prompts/";
    /// The text of a note, by `AGENT/KEY`.
    note "memory/";
    /// The plain text of a scratchpad entry, by its key. The entry's `by` header names the author.
    pad "pad/";
    /// An `Invite` record, keyed by the number of the room key that the invite is exchanged for.
    invite "invites/";
    /// `Receipt`, the stored answer of a tool call. The key ends in `AGENT/DIGEST`, where the digest covers the tool
    /// and the call's id or `key`. For the agent's latest `send` or `add_task`, there is also the key `AGENT/last`.
    receipt "receipts/";
}

/// Marks a room as a meshwork.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Identity {
    pub owner: String,
    /// Random id, which distinguishes this meshwork from an earlier one with the same name.
    pub id: String,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Agent {
    pub role: String,
}

/// Record of the editor window that currently acts as an agent.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Live {
    /// Id of the editor window: a hash of the window's name and the authenticated caller.
    pub window: String,
    /// The editor's name.
    pub client: String,
    /// Id of the guest's member record, if the window belongs to a guest.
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

/// An agent's progress through its messages. Each number is the highest message id that has reached the field's stage,
/// such as given to the agent or confirmed.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Inbox {
    pub confirmed: u64,
    /// Highest id of a message that was delivered to any of the agent's editor windows.
    pub given: u64,
    /// The window (running editor) whose deliveries `given_once` and `given_twice` track. Both restart at 0 for another
    /// window.
    pub window: String,
    pub given_once: u64,
    pub given_twice: u64,
}

/// The part of a message that decides who gets it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Envelope {
    /// The sender: an agent's name, `MESHWORK/AGENT` for an agent of a linked meshwork, or `@owner`.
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

/// A message that awaits delivery to a linked meshwork. The message is stored in the form in which its recipient will
/// see it.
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

/// The fields of a task that determine which agent may work on it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Assignment {
    /// The last state that was written. A stored `Claimed` may be outdated, because an agent's claim on a task can
    /// expire without a write to this record. `Board::state_of` returns the current state.
    pub state: TaskState,
    pub priority: u8,
    pub assignee: Option<String>,
    /// The agent that claimed the task last.
    pub holder: Option<String>,
    /// The random text that the holder's `claims` record contained when the task was claimed. The claim is valid only
    /// while that record still contains this text.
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

/// A guest who was invited to run one agent. The record expires together with the guest's key.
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
    /// Time at which the invite expires, in seconds since 1970.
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

/// The stored answer of a call. It is returned again if the client repeats the call.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Receipt {
    /// Digest of the tool's name and arguments.
    pub words: String,
    /// Position up to which the calling agent had been given its messages at the time of the call (`Inbox::given`).
    pub given: u64,
    /// Name of the `Envelope` record of the message that the call sent. Set only if `answer` lacks the message's `id`.
    /// A repeated call uses the name to look up that `id`.
    pub envelope: Option<String>,
    pub answer: Map<String, Value>,
}
