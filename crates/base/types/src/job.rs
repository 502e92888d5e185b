//! Ids and limits of jobs, and of the streams that they write.

use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

use crate::limits::MAX_ITEM_TIME_MS;
use crate::{DeliveryId, NameError, QueueName};

/// Times for which a result or a stream can be kept.
pub const KEEP_RANGE_MS: RangeInclusive<u64> = 1_000..=MAX_ITEM_TIME_MS;
pub const MAX_RESULT_BYTES: usize = 256 << 10;
/// Progress is part of the job's record, which every change of the job rewrites.
pub const MAX_PROGRESS_BYTES: usize = 4 << 10;
pub const MAX_STEP_NAME_BYTES: usize = 128;
/// Number of open streams of one job. The command that ends the job closes them all.
pub const MAX_JOB_STREAMS: usize = 16;
/// Number of open waits of one job, children included. A signal searches them all.
pub const MAX_OPEN_WAITS: u32 = 1_000;
/// Number of waits in the life of one job. Each wake replays all that have ended.
pub const MAX_WAITS: u32 = 10_000;
/// Number of generations below a job that has no parent. It ends a handler that spawns itself for ever.
pub const MAX_CHILD_DEPTH: u32 = 16;
/// Number of signals that a job keeps until it waits for them. Together they have at most [`MAX_RESULT_BYTES`].
pub const MAX_KEPT_SIGNALS: u32 = 100;
/// Number of an item's failures that a worker can exempt from the queue's attempts.
pub const MAX_SPARED_ATTEMPTS: u32 = 100;
/// Time for which a child's result is kept, unless its parent asks for another.
pub const CHILD_KEEP_RESULT_MS: u64 = 24 * 60 * 60 * 1_000;
pub const MAX_APPEND_BYTES: usize = 256 << 10;
/// Total size of a room's streams, and also of the records and results of its jobs.
pub const MAX_ROOM_OUTPUT_BYTES: u64 = 1 << 30;

/// An item of a queue, written as `{queue}-{item}`. A queue that is created again does not repeat item numbers.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct JobId {
    pub queue: QueueName,
    pub item: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JobAttempt {
    pub job: JobId,
    pub number: u32,
}

impl JobAttempt {
    pub fn delivery(&self) -> DeliveryId {
        DeliveryId { item: self.job.item, attempt: self.number }
    }
}

impl FromStr for JobId {
    type Err = NameError;

    fn from_str(text: &str) -> Result<JobId, NameError> {
        let parse = || {
            let (queue, digits) = text.rsplit_once('-')?;
            let item = digits.parse().ok().filter(|item: &u64| item.to_string() == digits)?;
            Some(JobId { queue: queue.parse().ok()?, item })
        };
        parse().ok_or(NameError { field: "job", rule: "must be a queue's name, a hyphen and an item's number" })
    }
}

impl fmt::Display for JobId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.queue, self.item)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_job_has_one_spelling() {
        assert_eq!("a-1-2".parse(), Ok(JobId { queue: "a-1".parse().unwrap(), item: 2 }));
        for bad in ["", "a", "-1", "a-", "a-01", "a-+1", "a/b-1", "a-18446744073709551616"] {
            assert!(bad.parse::<JobId>().is_err(), "{bad}");
        }
    }
}
