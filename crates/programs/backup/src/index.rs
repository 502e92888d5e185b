//! Holds the rooms and the key ranges of a backup in memory, to read single records from it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use anyhow::Result;
use bytes::Bytes;
use conclave_proto::internal::v1::{BackupRecord, BackupRecords};
use conclave_room::File;
use conclave_room::backup::files;
use conclave_types::{FilePath, RoomUid, ShardId};
use futures::TryStreamExt;
use prost::Message;

use crate::manifest::{Entry, Part};
use crate::{Manifest, Repository, SavedRoom, databases};

pub struct Index {
    pub repository: Repository,
    pub rooms: BTreeMap<RoomUid, SavedRoom>,
    pub trashed_rooms: BTreeSet<RoomUid>,
    shards: u16,
    /// The first key and the part, by the last key.
    spans: BTreeMap<Vec<u8>, (Vec<u8>, Part)>,
    /// The id and the records of the part that was read last.
    recent: (String, Vec<BackupRecord>),
}

impl Index {
    pub async fn read(repository: &Repository, backup: &Manifest) -> Result<Index> {
        let mut rooms = BTreeMap::new();
        let mut trashed_rooms = BTreeSet::new();
        let mut spans = BTreeMap::new();
        let mut entries = repository.entries(backup);
        while let Some(entry) = entries.try_next().await? {
            match entry {
                Entry::Room(room) => drop(rooms.insert(room.uid.parse()?, room)),
                Entry::TrashedRoom { uid } => drop(trashed_rooms.insert(uid.parse()?)),
                Entry::Records { first, last, part, .. } => {
                    drop(spans.insert(hex::decode(last)?, (hex::decode(first)?, part)))
                }
                Entry::Object { .. } | Entry::MissingObject { .. } => {}
            }
        }
        Ok(Index {
            repository: repository.clone(),
            rooms,
            trashed_rooms,
            shards: backup.table()?.shard_count(),
            spans,
            recent: Default::default(),
        })
    }

    pub fn shard(&self, room: RoomUid) -> ShardId {
        conclave_placement::shard_of(room.slot, self.shards)
    }

    /// Returns the parts that may have records in `keys`, in order.
    pub fn parts(&self, keys: &Range<Vec<u8>>) -> Vec<Part> {
        let spans = self.spans.range(keys.start.clone()..).map(|(_, span)| span);
        spans.take_while(|(first, _)| *first < keys.end).map(|(_, part)| part.clone()).collect()
    }

    pub async fn records(&mut self, part: &Part, keys: &Range<Vec<u8>>) -> Result<Vec<BackupRecord>> {
        if self.recent.0 != part.id {
            let content = Bytes::from(self.repository.read_part(part).await?);
            self.recent = (part.id.clone(), BackupRecords::decode(content)?.records);
        }
        let [start, end] =
            [&keys.start, &keys.end].map(|key| self.recent.1.partition_point(|record| record.key < *key));
        Ok(self.recent.1[start..end].to_vec())
    }

    /// Returns the record that describes the database to which a file of a table server's room belongs.
    pub async fn database(&mut self, room: RoomUid, path: &str) -> Result<Option<bytes::Bytes>> {
        let Some(key) = databases::head_key(self.shard(room), room, path) else { return Ok(None) };
        let keys = key.clone()..[key, vec![0]].concat();
        let Some(part) = self.parts(&keys).pop() else { return Ok(None) };
        Ok(self.records(&part, &keys).await?.pop().map(|record| record.value))
    }

    pub async fn files(&mut self, room: RoomUid, prefix: &str) -> Result<Vec<(FilePath, File)>> {
        let shard = self.shard(room);
        let keys = files::file_range(shard, room, prefix);
        let mut found = Vec::new();
        for part in self.parts(&keys) {
            for record in self.records(&part, &keys).await? {
                found.push(files::file(shard, &record.key, record.value)?);
            }
        }
        Ok(found)
    }
}

pub fn no_such_room(backup: &Manifest, project: &str, name: &str) -> anyhow::Error {
    let id = backup.id();
    let hint = backup.partial_notice().unwrap_or_else(|| format!("see `conclave backup list --backup {id}`"));
    anyhow::anyhow!("backup {id} has no room {name} in project {project}: {hint}")
}
