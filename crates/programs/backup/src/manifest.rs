//! Defines the JSON that describes a backup: its manifest, and the entries of its index.

use anyhow::{Result, anyhow, ensure};
use conclave_cluster::{ClusterTable, ClusterToken};
use conclave_proto::time::timestamp;
use conclave_proto::unreachable;
use conclave_types::system::ROOM_PREFIX;
use conclave_types::{FeatureLevel, Timestamp};
use serde::{Deserialize, Serialize};

use crate::Key;

/// Ends the id of a partial backup. Version 0.4.0 ignores such an id, and so cannot take the backup for a whole one.
const PARTIAL: &str = "-partial";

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
    /// A spare for each of those parts. Empty before version 0.4.0, when the manifest had no spare either.
    #[serde(default)]
    pub(crate) spare_index: Vec<String>,
    /// The shards that had no leader, and of which the backup has nothing.
    #[serde(default)]
    pub(crate) missing_shards: Vec<u16>,
    /// True if the metadata group had no leader, so that the table may be outdated.
    #[serde(default)]
    pub(crate) is_table_unconfirmed: bool,
}

/// One element of a backup. The entries of a shard are adjacent, and its records are in key order.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Entry {
    /// The records from the key `first` to the key `last`, both in hex.
    Records {
        shard: u16,
        first: String,
        last: String,
        #[serde(flatten)]
        part: Part,
        #[serde(skip_serializing_if = "Option::is_none")]
        settled: Option<Settled>,
    },
    /// An object of a file. The key lacks the cluster's prefix.
    Object {
        key: String,
        #[serde(flatten)]
        part: Part,
    },
    MissingObject {
        key: String,
    },
    Room(SavedRoom),
    /// A room in the trash, which only the restore of a whole cluster brings along. Since feature level 5.
    TrashedRoom {
        uid: String,
    },
}

/// Refers to content in the repository.
#[derive(Clone, Serialize, Deserialize)]
pub struct Part {
    #[serde(rename = "part")]
    pub id: String,
    /// Size of its file; unknown before version 0.4.0.
    pub stored_bytes: Option<u64>,
    /// Id of a second file with the same content, if many rooms depend on that content.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spare: Option<String>,
}

/// Marks records that are all content of finished files, which the next backup may skip. Absent before version 0.5.0.
#[derive(Clone, Serialize, Deserialize)]
pub struct Settled {
    /// A hash of the ids, sizes and checksums of the files.
    pub files: String,
    /// True if the part ended only because the room had no further content.
    pub is_last: bool,
    /// Size before compression.
    pub size_bytes: usize,
}

/// A room, and the revision at which a backup holds it.
#[derive(Clone, Serialize, Deserialize)]
pub struct SavedRoom {
    pub project: String,
    pub name: String,
    pub uid: String,
    pub revision: u64,
    /// Unknown before version 0.4.0.
    pub has_documents: Option<bool>,
}

impl Manifest {
    pub fn id(&self) -> String {
        id_at(self.time_ms) + if self.is_partial() { PARTIAL } else { "" }
    }

    pub fn is_partial(&self) -> bool {
        self.is_table_unconfirmed || !self.missing_shards.is_empty()
    }

    /// Names what a partial backup lacks, as `Backup.unreachable` does.
    pub fn unreachable(&self) -> Vec<String> {
        let mut names = unreachable::names(self.missing_shards.iter().copied());
        names.extend(self.is_table_unconfirmed.then(|| "metadata".to_owned()));
        names
    }

    /// Returns a sentence that says what the backup lacks, if it is partial.
    pub fn partial_notice(&self) -> Option<String> {
        let shards = unreachable::describe(&unreachable::names(self.missing_shards.iter().copied()));
        let rooms = (!shards.is_empty())
            .then(|| format!("lacks the rooms of {shards}, with the databases, settings and jobs stored there"));
        let table = self.is_table_unconfirmed.then(|| "may lack the latest projects, keys and revocations".to_owned());
        let lacks = Vec::from_iter(rooms.into_iter().chain(table)).join(", and ");
        self.is_partial().then(|| format!("backup {} is partial: it {lacks}", self.id()))
    }

    /// Fails if the backup is partial.
    pub fn check_whole(&self, remedy: &str) -> Result<()> {
        self.partial_notice().map_or(Ok(()), |notice| Err(anyhow!("{notice}; {remedy}")))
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

    pub(crate) fn index_parts(&self) -> Vec<Part> {
        let part = |(page, id): (usize, &String)| Part {
            id: id.clone(),
            stored_bytes: None,
            spare: self.spare_index.get(page).cloned(),
        };
        self.index.iter().enumerate().map(part).collect()
    }

    pub fn table(&self) -> Result<ClusterTable> {
        check_level(FeatureLevel(self.feature_level))?;
        Ok(ClusterTable::decode(&hex::decode(&self.table)?)?)
    }
}

impl Part {
    pub fn copies(&self) -> impl Iterator<Item = &String> {
        std::iter::once(&self.id).chain(&self.spare)
    }
}

impl SavedRoom {
    /// Returns the purpose of a system room.
    pub fn purpose(&self) -> Option<&str> {
        self.name.strip_prefix(ROOM_PREFIX)
    }

    /// Returns the uid of the room whose databases this system room stores.
    pub fn tables_of(&self) -> Option<&str> {
        crate::databases::owner(&self.name)
    }

    /// True for the system rooms with the settings and jobs of many rooms. The others can be many and large.
    pub fn is_shared(&self) -> bool {
        let others = ["tables-", "import-", "audit", "cluster-audit", "cluster-table-calls-"];
        self.purpose().is_some_and(|purpose| !others.iter().any(|start| purpose.starts_with(start)))
    }
}

impl Entry {
    pub fn part(&self) -> Option<&Part> {
        match self {
            Entry::Records { part, .. } | Entry::Object { part, .. } => Some(part),
            Entry::MissingObject { .. } | Entry::Room(_) | Entry::TrashedRoom { .. } => None,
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

pub fn is_partial_id(id: &str) -> bool {
    id.ends_with(PARTIAL)
}

/// Picks `wanted` from sorted ids. `latest` is the newest whole backup, and a partial one only if none is whole.
pub fn choose_id<'a>(ids: &'a [String], wanted: &str) -> Option<&'a String> {
    match wanted {
        "latest" => ids.iter().rfind(|id| !is_partial_id(id)).or(ids.last()),
        _ => ids.iter().find(|id| *id == wanted),
    }
}

pub fn is_id(text: &str) -> bool {
    let text = text.strip_suffix(PARTIAL).unwrap_or(text);
    text.split('-').map(str::len).eq([8, 6, 3]) && text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'-')
}

pub fn is_part_id(text: &str) -> bool {
    text.len() == 64 && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Returns a number that stands for a part's id where a rare collision does no harm.
pub fn short_id(id: &str) -> u64 {
    xxhash_rust::xxh3::xxh3_64(id.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latest_is_a_partial_backup_only_if_none_is_whole() {
        let backups = [
            Manifest { time_ms: 1, ..Default::default() },
            Manifest { time_ms: 2, missing_shards: vec![3], ..Default::default() },
            Manifest { time_ms: 3, is_table_unconfirmed: true, ..Default::default() },
        ];
        assert_eq!(backups.each_ref().map(|backup| backup.check_whole("").is_ok()), [true, false, false]);
        assert_eq!(backups.each_ref().map(|backup| backup.unreachable().concat()), ["", "shards/3", "metadata"]);
        let ids = backups.map(|backup| backup.id());
        assert!(ids.is_sorted() && ids.iter().all(|id| is_id(id)), "{ids:?}");
        assert_eq!(choose_id(&ids, "latest"), Some(&ids[0]));
        assert_eq!(choose_id(&ids[1..], "latest"), Some(&ids[2]));
        assert_eq!(choose_id(&ids, "19700101-000000-002-partial"), Some(&ids[1]));
    }
}
