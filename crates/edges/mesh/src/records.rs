//! Defines everything that a meshwork stores in its room's key-value state. Values are JSON, except for scratchpad
//! entries, which are plain text.
//!
//! After an upgrade, users' rooms still hold the records that an older version wrote. So never rename a key or field,
//! and make every new field optional.
//!
//! Keys with the prefix [`BOARD`] hold small records, which gateways copy into memory. Other keys are read when needed.
//!
//! A message's id is the revision at which it was posted to the room's log. That revision is unknown until the commit
//! is applied, so a record that is written in the same commit cannot contain the id. Such a record stores an `offset`
//! instead. The message's id is then the record's own revision minus `offset`.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// Prefix of the state keys whose records each gateway caches in memory while it serves a meshwork.
pub(crate) const BOARD: &str = "board/";
/// Key of the [`Identity`] record.
pub(crate) const IDENTITY: &str = "board/identity/meshwork";
/// Key of the annotation that marks a room as a meshwork. The annotation's value is the owner's name.
pub(crate) const ANNOTATION: &str = "mesh";
/// Recipient of a broadcast.
pub(crate) const EVERYBODY: &str = "*";
/// First character of a person's name in messages and tasks, as in `@ada`. No agent's name contains it.
pub(crate) const PERSON: char = '@';
/// As a recipient, the meshwork's owner. Also the sender of the notices that no member has caused.
pub(crate) const OWNER: &str = "@owner";

macro_rules! keys {
    ($($(#[$doc:meta])* $function:ident $prefix:literal;)*) => {
        /// Functions that build the key of a record from its name, one for each kind of record. An empty name gives the
        /// key prefix of all records of that kind.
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
    /// The `Person` record, keyed by the name of the person's account. The owner has none.
    person "board/people/";
    /// One `Live` record per agent. The record names the window that acts as the agent, and expires unless that window
    /// renews it.
    live "board/live/";
    /// For each agent, the id of the window whose user has given up the agent so that another editor can use it. Until
    /// this record expires, the recorded window must use `take_over` to act as the agent again.
    dismissed "board/dismissed/";
    /// For each agent, a random id that is also stored in every task that the agent has claimed. When this record
    /// expires, the claims end, and other agents can claim those tasks.
    claims "board/claims/";
    /// For each agent, the id of the editor window that last called a tool other than `wait`. Written at most once a
    /// minute.
    activity "board/activity/";
    /// The text of each agent's last report, keyed by agent.
    report "board/reports/";
    /// `Wait`, by agent.
    wait "board/waits/";
    /// `Inbox`, by agent or by `@PERSON`.
    inbox "board/inboxes/";
    /// The `Envelope` record of each message, keyed by a random id.
    envelope "board/envelopes/";
    /// The `Assignment` record of each task that is not closed, keyed by task id.
    assignment "board/assignments/";
    /// The `Member` record of a guest. The key ends with the number of the guest's room key.
    member "board/members/";
    /// Records that this meshwork wants a link to another meshwork, to exchange messages. The key ends with the other
    /// meshwork's name, and the value is that meshwork's `Identity::id`.
    link "board/links/";
    /// A counter. The key ends with the counter's name: `agents`, `tasks`, `pad`, `people`, `dropped`,
    /// `prerequisites`, `notes/AGENT` or `received/MESHWORK-ID`.
    counter "board/counters/";
    /// `Replies`, by agent.
    replies "board/replies/";
    /// The numbers `limit`, `restart` and `start`, which decide whether messages are held; see `board::hold`.
    hold "board/hold/";
    /// Key of a `Message` record. The key ends with the random id of the message's `Envelope` record.
    message "messages/";
    /// `Outgoing`, by `TARGET-MESHWORK-ID/RANDOM-ID`.
    outgoing "outbox/";
    /// Key of a `Task` record. The key ends with the task's id.
    task "tasks/";
    /// The `Assignment` record of a closed task. The rest of the key is `STATE/DESCENDING-NUMBER/TASK`.
    /// `DESCENDING-NUMBER` is `u64::MAX` minus the task's number, so the newest task sorts first.
    closed "closed/";
    /// The text of an agent's launch prompt, keyed by the agent's name.
    prompt "prompts/";
    /// Marks an agent whose removal has passed its etag check and has not ended. Such an agent cannot be edited.
    removal "removals/";
    /// The text of an agent's note. The key ends in `AGENT/KEY`.
    note "memory/";
    /// The plain text of an entry of the scratchpad, stored under the entry's key. The entry's `by` header names the
    /// author.
    pad "pad/";
    /// An `Invite` record. A guest exchanges an invite for a room key, and the record is stored under that room key's
    /// number.
    invite "invites/";
    /// `Receipt`, the stored answer of a tool call. The storage key ends in `AGENT/DIGEST`. `DIGEST` is a hash of the
    /// tool's name and of the call's id or `key` argument. The answer of the agent's latest `send` or `add_task` is
    /// also stored under `AGENT/last`.
    receipt "receipts/";
}

/// The record that marks a room as the home of a meshwork.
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

/// An account that the owner has added to the team.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Person {
    pub role: String,
}

/// Stored record that says which editor window currently acts as a given agent.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Live {
    /// Id of the window. The id is a hash of the window's name and the identity of the authenticated caller.
    pub window: String,
    /// The editor's name.
    pub client: String,
    /// Id of the guest's `Member` record, if an invited guest runs this editor window.
    pub member: Option<String>,
}

/// The stored record of a call of the tool `wait` that is in progress. The call ends when this record is replaced or
/// deleted.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Wait {
    pub id: String,
    pub window: String,
    /// The JSON-RPC id of the call, by which the client may cancel it.
    pub request: String,
}

/// An agent's progress through its messages. Each number is the id of the latest message that has reached one stage.
/// For example, `given` is the latest message delivered to the agent, and `confirmed` is the latest that the agent
/// confirmed.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Inbox {
    pub confirmed: u64,
    /// Highest id of a message that was delivered to any of the agent's editor windows.
    pub given: u64,
    /// Id of the window that `given_once` and `given_twice` refer to. They are the highest message ids delivered to
    /// this window at least once and at least twice. Both restart at 0 when another window takes over.
    pub window: String,
    pub given_once: u64,
    pub given_twice: u64,
    /// Number of consecutive answers that held only messages which the window had already been given twice.
    #[serde(default)]
    pub repeats: u32,
    /// The header `Conclave-Call` of the last `wait` that was given messages.
    pub call: Option<String>,
    /// Revision of the agent's last report at the time of the last answer.
    #[serde(default)]
    pub report: u64,
    /// The value of `confirmed` when `window` first waited.
    #[serde(default)]
    pub inherited: u64,
    /// Set once an empty answer was given during a hold.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub overtaken: Option<Overtaken>,
}

/// The range of the `after` values of empty answers during a hold. They may lie above the ids of held messages, but
/// confirm none of them.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) struct Overtaken {
    /// The id up to which the agent had confirmed its messages.
    pub confirmed: u64,
    /// The highest such `after`.
    pub after: u64,
}

/// An agent's share of the team's count of replies.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Replies {
    pub count: u64,
    /// Revision of the record `hold/restart` since which `count` counts.
    pub restart: u64,
    /// The agent's `Inbox::given` at its last reply.
    pub given: u64,
}

/// The part of a message that decides who gets it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Envelope {
    /// The sender: an agent's name, `MESHWORK/AGENT` for an agent of another meshwork that is linked to this one, or
    /// `@PERSON`.
    pub from: String,
    /// The recipient, named like the sender, or [`EVERYBODY`] for a broadcast.
    pub to: String,
    /// Size of the message's JSON.
    pub bytes: usize,
    pub offset: u64,
    /// For a message from a linked meshwork: the id that the message has in that meshwork's room.
    pub origin: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub news: Option<News>,
}

/// Marks a message that the gateway wrote because a task changed. Such a message never fills an inbox.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum News {
    /// The task can be claimed. The message is delivered only while the task is open and has had no further attempt.
    Offer {
        task: String,
        attempt: u32,
    },
    Notice,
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

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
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
    /// The member that cancelled the task. The task's state is then `Failed`, which all versions can read.
    pub cancelled_by: Option<String>,
    /// The ids of the tasks that must be done first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub waits_for: Vec<String>,
}

/// The fields of a task that determine which agent may work on it.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Assignment {
    /// The last state that was written. A stored `Claimed` may be outdated, because an agent's claim on a task can
    /// expire without a write to this record. `Board::state_of` returns the current state.
    pub state: TaskState,
    pub priority: u8,
    pub assignee: Option<String>,
    /// Copy of `Task::by`. `None` in a task of version 0.2.0.
    pub author: Option<String>,
    /// The agent that most recently claimed the task.
    pub holder: Option<String>,
    /// Copy of the random text in the `claims` record of the agent `holder`, taken when that agent claimed the task.
    /// The claim is valid only while that record still contains the same text.
    pub claim: Option<String>,
    /// Number of times that an agent has claimed this task.
    pub attempt: u32,
    /// Number of attempts that do not count as failed, because the task was released, taken back or reopened.
    #[serde(default)]
    pub excused: u32,
    /// The agents that last released the task, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub declined_by: Vec<String>,
    /// True if the team is told when the claim expires. False for a claim of version 0.2.0, which may have expired long
    /// before the upgrade.
    #[serde(default)]
    pub announces_expiry: bool,
    /// Id of the window that made the claim.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub window: Option<String>,
    #[serde(flatten)]
    pub blockers: Blockers,
}

/// The tasks that keep a task from being claimed.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Blockers {
    /// The ids in `Task::waits_for` of the tasks that are not done yet.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub blocked_by: Vec<String>,
    /// The ids in `blocked_by` of the tasks that have failed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub blocked_by_failed: Vec<String>,
}

impl Blockers {
    pub fn is_empty(&self) -> bool {
        self.blocked_by.is_empty()
    }

    /// Adds the task `id`, unless it is done.
    pub fn add(&mut self, id: &str, state: TaskState) {
        self.blocked_by.extend((state != TaskState::Done).then(|| id.to_owned()));
        self.blocked_by_failed.extend((state == TaskState::Failed).then(|| id.to_owned()));
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum TaskState {
    #[default]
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
    /// Lifetime of the guest's key in days, or `None` if the key does not expire.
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
    /// Highest id of a message that had been delivered to the calling agent at the time of the call (`Inbox::given`).
    pub given: u64,
    /// Name of the `Envelope` record of the message that the tool call sent. Set only if `answer` lacks the message's
    /// `id`. When the call is repeated, the gateway finds the `id` through this record.
    pub envelope: Option<String>,
    pub answer: Map<String, Value>,
}
