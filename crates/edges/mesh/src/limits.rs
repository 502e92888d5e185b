//! The limits of a meshwork. Together they keep the meshwork's board below 16 MiB, and its room below the default limit
//! on state entries.

pub(crate) const MAX_AGENTS: usize = 200;
pub(crate) const MAX_PEOPLE: usize = 50;
pub(crate) const MAX_LINKS: usize = 50;
pub(crate) const MAX_OPEN_TASKS: usize = 10_000;
/// Maximum number of tasks for which one task waits. Each takes two of a commit's 128 conditions.
pub(crate) const MAX_PREREQUISITES: usize = 20;
pub(crate) const MAX_NOTES: u64 = 100;
pub(crate) const MAX_PAD_ENTRIES: usize = 1_000;
/// Maximum number of event streams that one gateway serves to a meshwork's members, and again to its spectators.
pub(crate) const MAX_EVENT_STREAMS: usize = 100;
/// A closed task is deleted once this many newer tasks have been created. The task's reports stay in the room's log.
pub(crate) const KEPT_TASKS: u64 = 10_000;

/// Number of recent messages that are kept even after their recipients have confirmed receiving them, so that the
/// `read` tool can still show them.
pub(crate) const KEPT_MESSAGES: usize = 1_000;
/// Maximum number of unconfirmed messages that are addressed to one agent by name. Broadcasts do not count.
pub(crate) const MAX_INBOX_MESSAGES: usize = 1_000;
/// Number of recent messages among which unconfirmed broadcasts and news of tasks are kept. An absent agent misses
/// older ones. If an agent that reads its messages is this far behind, further broadcasts are refused. The limit is
/// below `MAX_MESSAGES`, so that space remains for messages to single agents.
pub(crate) const MAX_UNCONFIRMED_BROADCASTS: usize = 5_000;
/// Maximum number of messages stored for one meshwork.
pub(crate) const MAX_MESSAGES: usize = 10_000;
/// Maximum number of messages that await delivery to one linked meshwork.
pub(crate) const MAX_OUTBOX_MESSAGES: usize = 100;
/// Number of replies among agents, without a person's message or progress on a task, after which messages are held.
pub(crate) const DEFAULT_REPLY_LIMIT: u64 = 100;
pub(crate) const MAX_REPLY_LIMIT: u64 = 1_000_000;

pub(crate) const MAX_TEXT_BYTES: usize = 32 << 10;
pub(crate) const MAX_REPORT_BYTES: usize = 4 << 10;
pub(crate) const MAX_DETAIL_BYTES: usize = 16 << 10;
pub(crate) const MAX_NOTE_BYTES: usize = 10 << 10;
pub(crate) const MAX_PAD_BYTES: usize = 64 << 10;
pub(crate) const MAX_KEY_BYTES: usize = 128;
pub(crate) const MAX_ROLE_BYTES: usize = 1 << 10;
pub(crate) const MAX_PROMPT_BYTES: usize = 16 << 10;

/// The size that a client accepts for one answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct AnswerSize {
    /// Maximum size of a list, as JSON.
    pub bytes: usize,
    /// True if a single text beyond that size is given in parts. Otherwise it is given whole.
    pub splits_texts: bool,
}

impl AnswerSize {
    /// Codex passes 40,000 bytes to its model. A result holds the answer twice, and escapes can double one copy.
    pub const EDITOR: AnswerSize = AnswerSize { bytes: 12 << 10, splits_texts: false };
    pub const API: AnswerSize = AnswerSize { bytes: 48 << 10, splits_texts: false };
    /// The smallest size that a client may ask for.
    pub const MIN_BYTES: usize = 2_000;
}
