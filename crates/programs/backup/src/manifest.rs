//! Defines the JSON that describes a backup: its manifest, and the entries of its index.

use anyhow::{Result, ensure};
use conclave_cluster::{ClusterTable, ClusterToken};
use conclave_proto::time::timestamp;
use conclave_types::{FeatureLevel, Timestamp};
use serde::{Deserialize, Serialize};

use crate::Key;

/// The file that makes a backup exist. It is written last.
#[derive(Default, Serialize, Deserialize)]
pub struct Manifest {
    /// Time just before the snapshot.
    pub time_ms: u64,
    pub cluster: String,
    pub feature_level: u32,
    /// Number of rooms, without system rooms.
    pub rooms: u64,
    /// Number of objects that were copied from the object store of files.
    pub objects: u64,
    pub missing_objects: u64,
    /// Size of all records and objects, before compression.
    pub size_bytes: u64,
    /// Size of the parts that this backup added to the repository.
    pub written_bytes: u64,
    /// The cluster table, in hex.
    pub(crate) table: String,
    pub(crate) token_check: String,
    /// The parts that each hold a list of [`Entry`].
    pub(crate) index: Vec<String>,
}

/// One element of a backup. The entries of a shard are adjacent, and its records are in key order.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Entry {
    /// The records from the key `first` to the key `last`, both in hex.
    Records {
        shard: u16,
        first: String,
        last: String,
        part: String,
    },
    /// An object of a file. The key lacks the cluster's prefix.
    Object {
        key: String,
        part: String,
    },
    MissingObject {
        key: String,
    },
    Room(SavedRoom),
}

/// A room, and the revision at which a backup holds it.
#[derive(Serialize, Deserialize)]
pub struct SavedRoom {
    pub project: String,
    pub name: String,
    pub uid: String,
    pub revision: u64,
}

impl Manifest {
    pub fn id(&self) -> String {
        id_at(self.time_ms)
    }

    /// Fails unless the backup's keys and secrets work with `token`.
    pub fn check_token(&self, token: &ClusterToken) -> Result<()> {
        ensure!(
            token_check(token, &self.table()?) == self.token_check,
            "backup {} was taken with another cluster token, which its keys and secrets need: give that token",
            self.id()
        );
        Ok(())
    }

    pub(crate) fn table(&self) -> Result<ClusterTable> {
        check_level(FeatureLevel(self.feature_level))?;
        Ok(ClusterTable::decode(&hex::decode(&self.table)?)?)
    }
}

impl Entry {
    pub fn part(&self) -> Option<&str> {
        match self {
            Entry::Records { part, .. } | Entry::Object { part, .. } => Some(part),
            Entry::MissingObject { .. } | Entry::Room(_) => None,
        }
    }
}

pub fn check_level(level: FeatureLevel) -> Result<()> {
    let latest = FeatureLevel::LATEST;
    ensure!(
        level <= latest,
        "the data has feature level {level}, and this version knows {latest}: use a newer version"
    );
    Ok(())
}

pub fn token_check(token: &ClusterToken, table: &ClusterTable) -> String {
    Key::none().digest("token", &token.root_key(table))
}

/// Returns an id such as `20270131-020000-123`. Ids sort by time.
pub fn id_at(time_ms: u64) -> String {
    let seconds = timestamp(Timestamp(time_ms - time_ms % 1_000)).to_string();
    format!("{}-{:03}", seconds.replace(['-', ':', 'Z'], "").replace('T', "-"), time_ms % 1_000)
}

pub fn is_id(text: &str) -> bool {
    text.split('-').map(str::len).eq([8, 6, 3]) && text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'-')
}

pub fn is_part_id(text: &str) -> bool {
    text.len() == 64 && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}
