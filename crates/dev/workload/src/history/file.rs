//! The record of the room in which the workload uses files. Each write has its own size, which identifies its content.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileHistory {
    pub writes: Vec<FileWrite>,
    pub listings: Vec<FileListing>,
    /// Number of downloads that returned exactly the written bytes.
    pub downloads: u64,
    /// Describes each download with other bytes, and each upload that lacked an acknowledged part.
    pub corruptions: Vec<String>,
    /// All changes of the room by revision, read at the end of the run.
    pub changes: Option<BTreeMap<u64, FileChange>>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FileChange {
    Write { path: String, size: u64 },
    Move { path: String, to: String },
    Delete { path: String },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileWrite {
    pub change: FileChange,
    /// True if the write requires that the file is absent.
    pub if_absent: bool,
    pub invoked: u64,
    pub outcome: FileOutcome,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FileOutcome {
    Changed { revision: u64, answered: u64 },
    NoEffect,
    Unknown,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileListing {
    pub invoked: u64,
    pub revision: u64,
    /// The size of each file, by path.
    pub sizes: BTreeMap<String, u64>,
}

impl FileHistory {
    /// Returns the time of the answer and the revision of each acknowledged change.
    pub fn acknowledged(&self) -> impl Iterator<Item = (u64, u64)> {
        self.writes.iter().filter_map(|write| match write.outcome {
            FileOutcome::Changed { revision, answered } => Some((answered, revision)),
            FileOutcome::NoEffect | FileOutcome::Unknown => None,
        })
    }
}
