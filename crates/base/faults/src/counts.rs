//! Counts the costly steps of a test build's process, for `cargo xtask bench counts`. Unlike times, counts repeat.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::CAN_INJECT;

/// Environment variable that makes a server count, and answer on the socket that [`counts_socket`] names.
pub const COUNTS: &str = "CONCLAVE_COUNTS";

/// A kind of step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Count {
    /// A point read of a shard's state from the store.
    Gets,
    /// An allocation or reallocation by Rust code.
    Allocations,
    /// A poll of a Tokio task.
    Polls,
    /// A spawned Tokio task.
    Tasks,
    /// A read from a connection that returns data, or a write to it.
    SocketCalls,
    /// An HTTP/2 frame that is read or written.
    Frames,
}

static TOTALS: [AtomicU64; Count::ALL.len()] = [const { AtomicU64::new(0) }; Count::ALL.len()];

impl Count {
    pub const ALL: [Count; 6] =
        [Count::Gets, Count::Allocations, Count::Polls, Count::Tasks, Count::SocketCalls, Count::Frames];

    /// Counts one step, without allocating. Does nothing in the build that ships.
    #[inline]
    pub fn add(self) {
        if CAN_INJECT {
            TOTALS[self as usize].fetch_add(1, Ordering::Relaxed);
        }
    }

    pub fn total(self) -> u64 {
        TOTALS[self as usize].load(Ordering::Relaxed)
    }
}

/// True if a benchmark reads the counts. The test build then skips its own checks, which would be counted too.
#[inline]
pub fn is_counting() -> bool {
    static IS_SET: LazyLock<bool> = LazyLock::new(|| std::env::var_os(COUNTS).is_some());
    CAN_INJECT && *IS_SET
}

/// Returns the abstract name of the Unix socket on which a process writes its totals, in the order of [`Count::ALL`].
pub fn counts_socket(pid: u32) -> String {
    format!("conclave-counts/{pid}")
}
