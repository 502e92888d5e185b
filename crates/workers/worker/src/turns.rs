//! Lets projects take turns in the queues that they share.
//!
//! A job's priority falls with the number of its project's jobs of that kind that are due in the same minute. A project
//! with n such jobs thus waits for about 4n of another one's, from each worker. A project that is alone uses all workers.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use conclave_types::limits::MAX_PRIORITY;

use crate::Job;
use crate::queues::hash;

const SLOTS: usize = 1 << 16;
const MINUTE_MS: u64 = 60_000;

/// Counts the jobs that this worker sends. Each slot has a tag and a count, and a collision only starts a count again.
pub(crate) struct Turns(Vec<AtomicU64>);

impl Default for Turns {
    fn default() -> Self {
        Turns((0..SLOTS).map(|_| AtomicU64::new(0)).collect())
    }
}

impl Turns {
    /// Counts a job that becomes ready at `ready_ms`, and returns its priority.
    pub fn take(&self, job: &Job, ready_ms: u64) -> u32 {
        let hash = hash(&[&job.project, &job.kind, &(ready_ms / MINUTE_MS).to_string()]) as u64;
        let tag = hash >> 32 << 32;
        let next = |slot: u64| if slot >> 32 << 32 == tag { slot.wrapping_add(1) } else { tag + 1 };
        let (Ok(before) | Err(before)) =
            self.0[hash as usize % SLOTS].try_update(Relaxed, Relaxed, |slot| Some(next(slot)));
        MAX_PRIORITY.saturating_sub((next(before) as u32).max(1).ilog(4))
    }
}
