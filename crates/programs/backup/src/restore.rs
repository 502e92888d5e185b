//! Loads a backup into an empty store, from which a recovery then makes a new cluster.

mod hold;
mod scratch;

use std::ops::Range;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use conclave_cluster::recovery;
use conclave_objects::Objects;
use conclave_proto::internal::v1::BackupRecords;
use conclave_room::backup::{room_ranges, shard_range};
use conclave_storage::{Engine, Family, KeyRange, Staging};
use conclave_types::system::ROOM_PREFIX;
use conclave_types::{ClusterUuid, RoomUid, ShardId};
use futures::future::{LocalBoxFuture, ready};
use futures::{StreamExt, TryStreamExt};
use prost::Message;
use tokio_util::task::AbortOnDropHandle;

use crate::manifest::Entry;
use crate::progress::Progress;
use crate::store::Store;
use crate::{Manifest, PARTS_AT_ONCE, Repository};
pub use scratch::Scratch;

/// Starts of the names of the system rooms that belong to one room. They can be many and large.
const OF_ONE_ROOM: [&str; 2] = ["tables-", "import-"];
const NEEDS_OBJECTS: &str = "the backup has files in an object store: give --object-store";

pub struct Restore {
    pub backup: Manifest,
    /// The object store for the files of the new cluster.
    pub objects: Option<Objects>,
    repository: Repository,
    /// `None` for the whole cluster.
    selection: Option<Selection>,
    progress: Progress,
}

#[derive(Default)]
struct Selection {
    uids: Vec<String>,
    keys: Vec<Range<Vec<u8>>>,
}

impl Restore {
    pub fn of_cluster(repository: Repository, backup: Manifest, objects: Option<Objects>) -> Result<Restore> {
        ensure!(backup.objects == 0 || objects.is_some(), NEEDS_OBJECTS);
        let progress = Progress::new("restored", backup.size_bytes);
        Ok(Restore { backup, objects, repository, selection: None, progress })
    }

    /// Selects one room, and the system rooms that hold its tables, schedules and services, for reading only.
    pub async fn of_room(
        repository: Repository,
        backup: Manifest,
        objects: Option<Objects>,
        project: &str,
        name: &str,
    ) -> Result<Restore> {
        let shards = backup.table()?.shard_count();
        let of_project = || repository.rooms(&backup).try_filter(|room| ready(room.project == project));
        let found = of_project().try_filter(|room| ready(room.name == name)).try_next().await?;
        let found = found.with_context(|| {
            let id = backup.id();
            format!("backup {id} has no room {name} in project {project}: see `conclave backup list --backup {id}`")
        })?;
        let is_needed = |purpose: &str| {
            purpose.ends_with(&found.uid) || !OF_ONE_ROOM.iter().any(|start| purpose.starts_with(start))
        };
        let mut selection = Selection::default();
        let mut rooms = of_project();
        while let Some(room) = rooms.try_next().await? {
            if room.name == name || room.name.strip_prefix(ROOM_PREFIX).is_some_and(is_needed) {
                let uid: RoomUid = room.uid.parse()?;
                let group = conclave_placement::shard_of(uid.slot, shards).group();
                selection.keys.extend(room_ranges(group, uid, &project.parse()?, &room.name.parse()?));
                selection.uids.push(room.uid);
            }
        }
        Ok(Restore { backup, objects, repository, selection: Some(selection), progress: Progress::new("read", 0) })
    }

    /// Stores the records and the former cluster's table, and holds back effects. Blocks its thread at times.
    pub fn load_records(&self, engine: Arc<dyn Engine>) -> LocalBoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let table = self.backup.table()?;
            let parts = self.repository.entries(&self.backup).try_filter_map(|entry| ready(self.wanted_records(entry)));
            // Tasks go on reading while this thread waits for the disk.
            let parts = parts.map_ok(|(shard, part)| {
                let repository = self.repository.clone();
                let task = AbortOnDropHandle::new(tokio::spawn(async move { repository.read_part(&part).await }));
                async move { anyhow::Ok((shard, task.await??)) }
            });
            let mut parts = parts.try_buffered(PARTS_AT_ONCE).boxed_local();
            let mut next = parts.try_next().await?;
            while let Some((shard, _)) = next {
                ensure!(table.shard(shard).is_some(), "the index is damaged: there is no shard {}", shard.0);
                let keys = shard_range(shard.group());
                let mut staging = engine.clone().stage(Family::State, KeyRange { from: keys.start, to: keys.end })?;
                while let Some((_, content)) = next.take_if(|(other, _)| *other == shard) {
                    self.stage(&mut *staging, content.into())?;
                    next = parts.try_next().await?;
                }
                staging.install()?;
            }
            if self.selection.is_none() {
                hold::hold_effects(&*engine, table.shard_count(), &self.backup.id())?;
            }
            Ok(engine.write(recovery::storing(&table))?)
        })
    }

    /// Writes the objects of files under the prefix of the new cluster.
    pub fn load_objects(&self, cluster: ClusterUuid) -> LocalBoxFuture<'_, Result<()>> {
        let load = move |entry| async move {
            let Entry::Object { key, part } = entry else { return Ok(()) };
            if self.selection.as_ref().is_some_and(|only| !only.uids.iter().any(|uid| key.starts_with(uid))) {
                return Ok(());
            }
            let store = Store::Objects(self.objects.clone().context(NEEDS_OBJECTS)?);
            let data = self.repository.read_part(&part).await?;
            self.progress.add(data.len());
            store.put(&format!("{cluster}/{key}"), data.into()).await
        };
        Box::pin(self.repository.entries(&self.backup).try_for_each_concurrent(PARTS_AT_ONCE, load))
    }

    /// Undoes [`Restore::load_objects`].
    pub async fn delete_objects(&self, cluster: ClusterUuid) {
        if let Some(objects) = self.objects.as_ref().filter(|_| self.backup.objects > 0)
            && let Err(error) = Box::pin(objects.delete_prefix(&cluster.to_string())).await
        {
            eprintln!("notice: unused objects may remain under {cluster}/ in the object store: {error}");
        }
    }

    fn wanted_records(&self, entry: Entry) -> Result<Option<(ShardId, String)>> {
        let Entry::Records { shard, first, last, part } = entry else { return Ok(None) };
        Ok(self.wants(&hex::decode(first)?, &hex::decode(last)?).then_some((ShardId(shard), part)))
    }

    fn wants(&self, first: &[u8], last: &[u8]) -> bool {
        let overlaps = |keys: &Range<Vec<u8>>| first < keys.end.as_slice() && keys.start.as_slice() <= last;
        self.selection.as_ref().is_none_or(|only| only.keys.iter().any(overlaps))
    }

    fn stage(&self, staging: &mut dyn Staging, content: Bytes) -> Result<()> {
        self.progress.add(content.len());
        for record in BackupRecords::decode(content)?.records {
            if self.wants(&record.key, &record.key) {
                staging.put(&record.key, &record.value)?;
            }
        }
        Ok(())
    }
}
