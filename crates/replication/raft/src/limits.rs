//! Size and concurrency limits of this crate, with their reasons.

/// Maximum bytes of entries in one append. gRPC receivers reject more than 4 MiB by default, and one frame must not
/// block the stream for long. An append carries at least one entry, however large.
pub const MAX_APPEND_BYTES: usize = 1 << 20;
/// Maximum size of one batch of the log writer, in bytes (this constant) and in requests (the next one). The limits
/// bound the amount of data per sync, and the time that writing one batch takes.
pub const MAX_WRITE_BATCH_BYTES: usize = 1 << 20;
pub const MAX_WRITE_BATCH_REQUESTS: usize = 1_024;
/// Maximum number of entries in one apply batch. Limits its memory and the latency of its first entry.
pub const MAX_APPLY_ENTRIES: usize = 256;
/// Maximum size of one snapshot part. Small compared with the transport's buffers.
pub const MAX_SNAPSHOT_PART_BYTES: usize = 256 << 10;
/// Number of parts of a snapshot that may be unanswered. Reading, sending and staging then overlap, and the default rate
/// is reached up to a round trip of 60 ms.
pub const SNAPSHOT_PARTS_IN_FLIGHT: usize = 8;
/// Maximum bytes that one step of the log verification after startup (the scrub) reads. The replica's other background
/// work waits during a step.
pub const MAX_SCRUB_BYTES: usize = 256 << 10;
/// Maximum number of log entries that a purge deletes individually. More are deleted with one range delete.
pub const MAX_POINT_DELETES: u64 = 4_096;
/// Capacity of the log writer's queue. While the queue is full, a Raft group that wants to write to its log waits.
pub const MAX_QUEUED_LOG_WRITES: usize = 4_096;
/// Maximum number of written batches waiting for a sync. At this limit the log writer waits.
pub const MAX_UNSYNCED_BATCHES: usize = 1_024;
/// Maximum payload bytes in one apply batch, unless a single entry is larger.
pub const MAX_APPLY_BYTES: usize = 4 << 20;
/// Maximum number of snapshots that a node sends at once. Each transfer holds an engine snapshot, which keeps old data
/// on disk. It also competes with log replication.
pub const MAX_SNAPSHOT_SENDS: usize = 2;
/// Maximum number of snapshots that a node receives at once. With a limit of one, the node would sit idle between the
/// end of one transfer and the start of the next.
pub const MAX_SNAPSHOT_RECEIVES: usize = 2;
/// Maximum number of concurrent appends per group. Further appends are rejected as busy, so that a slow group does not
/// block other groups.
pub const MAX_CONCURRENT_APPENDS: usize = 64;
