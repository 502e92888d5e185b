//! The limits of a meshwork. Together they keep a board below 16 MiB and a room below its default limit of entries.

pub(crate) const MAX_AGENTS: usize = 200;
pub(crate) const MAX_LINKS: usize = 50;
pub(crate) const MAX_OPEN_TASKS: usize = 10_000;
pub(crate) const MAX_NOTES: u64 = 100;
pub(crate) const MAX_PAD_ENTRIES: usize = 1_000;
/// Maximum number of a meshwork's event streams at one gateway.
pub(crate) const MAX_EVENT_STREAMS: usize = 100;
/// A closed task is deleted once this many later tasks were added. Its reports stay in the room's log.
pub(crate) const KEPT_TASKS: u64 = 10_000;

/// Number of recent messages that are kept for `read` although their recipients have confirmed them.
pub(crate) const KEPT_MESSAGES: usize = 1_000;
/// Maximum number of unconfirmed messages that are addressed to one agent by name.
pub(crate) const MAX_INBOX_MESSAGES: usize = 1_000;
/// Maximum number of broadcasts that an agent has not confirmed. An agent whose editor never opens stops further
/// broadcasts at this limit, and leaves space for messages by name.
pub(crate) const MAX_UNCONFIRMED_BROADCASTS: usize = 5_000;
/// Maximum number of messages in a meshwork.
pub(crate) const MAX_MESSAGES: usize = 10_000;
/// Maximum number of messages that await delivery to one linked meshwork.
pub(crate) const MAX_OUTBOX_MESSAGES: usize = 100;

pub(crate) const MAX_TEXT_BYTES: usize = 32 << 10;
pub(crate) const MAX_REPORT_BYTES: usize = 4 << 10;
pub(crate) const MAX_DETAIL_BYTES: usize = 16 << 10;
pub(crate) const MAX_NOTE_BYTES: usize = 10 << 10;
pub(crate) const MAX_PAD_BYTES: usize = 64 << 10;
pub(crate) const MAX_KEY_BYTES: usize = 128;
pub(crate) const MAX_ROLE_BYTES: usize = 1 << 10;
pub(crate) const MAX_PROMPT_BYTES: usize = 16 << 10;

/// Maximum size of the JSON of a list in an answer. Editors hide larger results from the model.
pub(crate) const MAX_LIST_BYTES: usize = 48 << 10;
