//! What senders, workers of a pool and readers have seen of each job and of its stream.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Jobs by their resource names. A job is here if its send was acknowledged, or a worker has got it.
pub type JobHistory = BTreeMap<String, JobRecord>;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobRecord {
    /// The worker of each attempt.
    pub deliveries: Vec<(u32, u32)>,
    /// The acknowledged appends. Each has the text `ATTEMPT.PIECE;`.
    pub appends: Vec<StreamPart>,
    /// Attempts whose commit was acknowledged.
    pub commits: Vec<u32>,
    /// Attempts that could append after they had given up their lease.
    pub late_appends: Vec<u32>,
    pub was_cancelled: bool,
    /// The text that each reader had at last.
    pub readings: Vec<StreamPart>,
    /// Absent if the job was not found at the end.
    pub ending: Option<JobEnding>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StreamPart {
    /// The stream's start at that time.
    pub start: u64,
    /// The offset after the text.
    pub end: u64,
    pub text: String,
    pub state: Option<Conclusion>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Conclusion {
    Complete,
    Failed,
    Cancelled,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobEnding {
    pub state: Option<Conclusion>,
    /// The result, which is the number of its attempt.
    pub result: Option<u32>,
    /// The counter that each commit raises.
    pub commits: u32,
    pub stream: Option<StreamPart>,
}
