//! What senders and workers have seen of jobs that sleep, wait for signals and start children.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Conclusion, JobEnding};

/// Jobs by their resource names. A job is here if its send or spawn was acknowledged, or a worker has got it.
pub type WaitHistory = BTreeMap<String, WaitingJob>;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WaitingJob {
    /// Absent unless the job is a child.
    pub spawn: Option<Spawn>,
    /// Values of the acknowledged signals, which rise. The job takes signals until it gets one without a value.
    pub signals: Vec<u32>,
    /// True if a signal without a value was acknowledged.
    pub is_closed: bool,
    /// Each form in which a worker has read an ended wait.
    pub waits: BTreeSet<EndedWait>,
    /// Number of acknowledged parkings.
    pub parkings: u32,
    pub was_cancelled: bool,
    /// Absent if the job was not found at the end. It has no state if the job did not end in time.
    pub ending: Option<JobEnding>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Spawn {
    /// Resource name of the parent.
    pub parent: String,
    /// Name of the parent's wait for this child.
    pub wait: String,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct EndedWait {
    /// Position among the job's ended waits.
    pub number: u32,
    pub name: String,
    pub end: WaitEnd,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum WaitEnd {
    Slept,
    TimedOut,
    Signal(Option<u32>),
    /// The child's state and result.
    Child(Conclusion, Option<u32>),
}

impl WaitingJob {
    pub fn final_state(&self) -> Option<Conclusion> {
        self.ending.as_ref()?.state
    }

    /// Returns true if the job's parent has ended as cancelled.
    pub fn is_orphan(&self, jobs: &WaitHistory) -> bool {
        let parent = self.spawn.as_ref().and_then(|spawn| jobs.get(&spawn.parent));
        parent.and_then(WaitingJob::final_state) == Some(Conclusion::Cancelled)
    }

    /// Returns the values of the signals that the job has taken, in that order.
    pub fn consumed_signals(&self) -> impl Iterator<Item = u32> {
        self.waits.iter().filter_map(|wait| if let WaitEnd::Signal(value) = wait.end { value } else { None })
    }
}
