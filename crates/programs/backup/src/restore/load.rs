//! Copies the parts of a backup into a store and an object store, in steps that the journal records.

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use conclave_proto::internal::v1::{BackupRecord, BackupRecords};
use conclave_room::backup::shard_range;
use conclave_storage::{Engine, Family, KeyRange};
use conclave_types::{ClusterUuid, ShardId};
use futures::future::ready;
use futures::stream::LocalBoxStream;
use futures::{StreamExt, TryStreamExt};
use prost::Message;
use tokio_util::task::AbortOnDropHandle;

use super::{NEEDS_OBJECTS, Restore, Scratch, Stage};
use crate::losses::owner_of;
use crate::manifest::Entry;
use crate::progress::note;
use crate::repository::unless_damaged;
use crate::store::Store;
use crate::tables::Tables;
use crate::{PARTS_AT_ONCE, Repository};

/// Size of the records that are installed at once, and so the most that an interruption undoes.
const STEP_BYTES: u64 = 64 << 20;
/// Positions in `Journal::done`.
const RECORDS: usize = 0;
const OBJECTS: usize = 1;

impl Restore {
    pub(super) async fn load_records(&self, engine: &Arc<dyn Engine>, scratch: &mut Scratch) -> Result<()> {
        let table = self.backup.table()?;
        let entries = self.entries_from(scratch.journal.done[RECORDS]);
        let parts = entries.try_filter_map(|(number, entry)| {
            ready(self.wanted_start(&entry).map(|start| Some((number, entry, start?))))
        });
        // Tasks go on reading while this thread waits for the disk.
        let parts = parts.map_ok(|(number, entry, start)| {
            let task = AbortOnDropHandle::new(tokio::spawn(read(self.repository.clone(), entry.clone())));
            async move { anyhow::Ok((start, number, entry, task.await??)) }
        });
        let mut parts = parts.try_buffered(PARTS_AT_ONCE).boxed_local();
        let mut next = parts.try_next().await?;
        while let Some((shard, from)) = next.as_ref().map(|(start, ..)| start.clone()) {
            ensure!(table.shard(shard).is_some(), "the index is damaged: there is no shard {}", shard.0);
            let mut staging = engine.clone().stage(Family::State, KeyRange { from, to: shard_range(shard).end })?;
            let end = self.progress.bytes() + STEP_BYTES;
            while let Some((_, number, entry, content)) =
                next.take_if(|(start, ..)| start.0 == shard && self.progress.bytes() < end)
            {
                match content {
                    Some(content) => {
                        self.wanted_records(content)?.try_for_each(|record| staging.put(&record.key, &record.value))?
                    }
                    None => scratch.journal.lost.push(entry),
                }
                scratch.journal.done[RECORDS] = number + 1;
                next = parts.try_next().await?;
            }
            staging.install()?;
            self.record_step(scratch)?;
        }
        Ok(())
    }

    /// Writes the objects of files under the prefix of the new cluster.
    pub(super) async fn load_objects(&self, scratch: &mut Scratch) -> Result<()> {
        let cluster = scratch.cluster();
        let is_wanted = |entry: &Entry| match entry {
            Entry::Object { key, .. } | Entry::MissingObject { key } => {
                !owner_of(key).is_ok_and(|(room, _)| !self.wants_room(room))
            }
            Entry::Records { .. } | Entry::Room(_) | Entry::TrashedRoom { .. } => false,
        };
        let entries = self.entries_from(scratch.journal.done[OBJECTS]).try_filter(|(_, entry)| ready(is_wanted(entry)));
        let loads = entries
            .map_ok(|(number, entry)| async move { Ok((number, self.load_object(cluster, &entry).await?, entry)) });
        let mut loads = loads.try_buffered(PARTS_AT_ONCE).ready_chunks(PARTS_AT_ONCE).boxed_local();
        while let Some(results) = loads.next().await {
            for result in results {
                let (number, is_loaded, entry) = result?;
                scratch.journal.lost.extend((!is_loaded).then_some(entry));
                scratch.journal.done[OBJECTS] = number + 1;
            }
            self.record_step(scratch)?;
        }
        Ok(())
    }

    /// Tries the parts again that an earlier attempt found damaged, because the operator may have repaired them.
    pub(super) async fn load_repaired(&self, engine: &dyn Engine, scratch: &mut Scratch) -> Result<()> {
        for entry in std::mem::take(&mut scratch.journal.lost) {
            if !matches!(entry, Entry::Records { .. }) {
                let is_loaded = self.load_object(scratch.cluster(), &entry).await?;
                scratch.journal.lost.extend((!is_loaded).then_some(entry));
            } else if let Some(content) = read(self.repository.clone(), entry.clone()).await? {
                Tables(engine).write(
                    self.wanted_records(content)?.map(|record| (record.key.into(), Some(record.value))).collect(),
                )?;
            } else {
                scratch.journal.lost.push(entry);
            }
        }
        engine.sync()?;
        self.record_step(scratch)
    }

    async fn load_object(&self, cluster: ClusterUuid, entry: &Entry) -> Result<bool> {
        let Entry::Object { key, .. } = entry else { return Ok(false) };
        let store = Store::patient(self.objects.clone().context(NEEDS_OBJECTS)?, self.repository.patience);
        let Some(data) = read(self.repository.clone(), entry.clone()).await? else { return Ok(false) };
        store.put(&format!("{cluster}/{key}"), data.clone()).await?;
        self.progress.add(data.len());
        Ok(true)
    }

    fn record_step(&self, scratch: &mut Scratch) -> Result<()> {
        scratch.journal.done_bytes = self.progress.bytes();
        scratch.save(Stage::Loading)
    }

    fn entries_from(&self, first: usize) -> LocalBoxStream<'static, Result<(usize, Entry)>> {
        let numbered = self.repository.entries(&self.backup).enumerate().map(|(number, entry)| Ok((number, entry?)));
        numbered.try_filter(move |(number, _)| ready(*number >= first)).boxed_local()
    }

    /// Returns the shard and the first key of an entry that has wanted records.
    fn wanted_start(&self, entry: &Entry) -> Result<Option<(ShardId, Vec<u8>)>> {
        let Entry::Records { shard, first, last, .. } = entry else { return Ok(None) };
        let first = hex::decode(first)?;
        Ok(self.wants(&first, &hex::decode(last)?).then_some((ShardId(*shard), first)))
    }

    fn wanted_records(&self, content: Bytes) -> Result<impl Iterator<Item = BackupRecord>> {
        self.progress.add(content.len());
        Ok(BackupRecords::decode(content)?.records.into_iter().filter(|record| self.wants(&record.key, &record.key)))
    }

    fn wants(&self, first: &[u8], last: &[u8]) -> bool {
        self.selection.as_ref().is_none_or(|only| only.overlaps(first, last))
    }
}

/// Returns `None` if the entry's content is lost.
async fn read(repository: Repository, entry: Entry) -> Result<Option<Bytes>> {
    let Some(part) = entry.part() else { return Ok(None) };
    let content = unless_damaged(repository.read_part(part).await)?;
    Ok(content.inspect_err(|damage| note(&format!("notice: {damage}"))).ok().map(Bytes::from))
}
