//! The edge's bounds. `docs/limits.md` lists those that clients can meet.

use std::time::Duration;

pub const MAX_BODY_BYTES: usize = 1 << 20;
/// Maximum length of a scope, and of the id of a room, agent or action.
pub const MAX_NAME_BYTES: usize = 128;
pub const MAX_KEY_BYTES: usize = 256;
/// Leaves room for `SCOPE.KEY`, the id of a public entry's view.
pub const MAX_VIEW_ID_BYTES: usize = MAX_NAME_BYTES + 1 + MAX_KEY_BYTES;
/// The hosts' limit for one state entry or message.
pub const MAX_RECORD_BYTES: usize = 256 << 10;
/// Maximum nesting of JSON. Records add a few levels, and must stay within the 128 that `serde_json` decodes.
pub const MAX_JSON_DEPTH: usize = 64;
/// The limit that a new room gets for its state.
pub const MAX_ROOM_BYTES: u64 = 64 << 20;
/// The protocol's limit for `_batch_set_state`.
pub const MAX_BATCH_WRITES: usize = 20;
/// Maximum number of changed records per request. The edge needs the rest of a commit's 128 writes.
pub const MAX_WRITES: usize = 126;
/// The protocol's limit for a wait.
pub const MAX_WAIT: Duration = Duration::from_secs(25);

pub const MAX_EXPRESSION_BYTES: usize = 4 << 10;
pub const MAX_EXPRESSION_TOKENS: usize = 1_024;
pub const MAX_EXPRESSION_DEPTH: u16 = 64;
/// Maximum length of a chain of views, actions and `enabled` expressions that read each other.
pub const MAX_CHAIN: usize = 32;
/// Steps that a job may take on a thread that also serves other requests.
pub const QUICK_STEPS: usize = 20_000;
pub const MAX_EXPRESSION_STEPS: usize = 1_000_000;
/// Steps of a job after which all further expressions fail. The job itself can still finish.
pub const MAX_STEPS_FOR_EXPRESSIONS: usize = 6_000_000;
pub const MAX_JOB_STEPS: usize = 8_000_000;

/// Maximum time that a long job waits for a thread.
pub const MAX_QUEUE_TIME: Duration = Duration::from_secs(15);
/// Maximum number of jobs per gateway that read records from hosts. Each may hold a whole room.
pub const MAX_FETCHING_JOBS: usize = 8;
