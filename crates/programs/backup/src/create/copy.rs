//! Copies one snapshot into the parts and the index of a backup.

use std::cell::Cell;
use std::collections::HashMap;
use std::pin::pin;
use std::time::Duration;

use anyhow::{Context, Result};
use bytes::Bytes;
use conclave_cluster::ClusterTable;
use conclave_proto::internal::v1::{BackupRecord, BackupRecords};
use conclave_types::ShardId;
use conclave_types::system::ROOM_PREFIX;
use futures::channel::mpsc;
use futures::{SinkExt, StreamExt, TryStreamExt, stream};
use prost::Message;
use tokio::time::{Instant, sleep_until};

use super::{Creation, Locking, Predecessor};
use crate::cutter::{Cutter, Piece, Span};
use crate::manifest::{Entry, Part, short_id, token_check};
use crate::progress::{Progress, note};
use crate::repository::{part_name, unless_damaged};
use crate::snapshot::{self, HostSnapshot};
use crate::store::Store;
use crate::{Manifest, PARTS_AT_ONCE, now_ms};

/// Number of entries in one page of the index, which then has a few MiB at most.
const PAGE_ENTRIES: usize = 1_024;
/// Unused time that the rate limit grants later, so that late timers do not lower the rate.
const BURST: Duration = Duration::from_millis(20);

struct Copier<'a> {
    creation: &'a Creation,
    progress: Progress,
    predecessor: &'a Predecessor,
    /// True to reuse no part.
    is_full: bool,
    written: &'a Cell<u64>,
    /// Time at which the rate limit allows the next read.
    next_read: Cell<Instant>,
}

pub async fn run(
    creation: &Creation,
    table: &mut ClusterTable,
    predecessor: &Predecessor,
    locking: Locking,
    written: &Cell<u64>,
) -> Result<Manifest> {
    let progress = Progress::new("read", predecessor.size_bytes);
    let is_full = creation.is_full || locking == Locking::Rewrite;
    let copier = Copier { creation, progress, predecessor, is_full, written, next_read: Instant::now().into() };
    let spans = Box::pin(copier.reusable_spans()).await?;
    let time_ms = now_ms();
    let (hosts, missing) = snapshot::take(&creation.client, table, creation.patience).await?;
    note(&format!("took a snapshot of {} shards", usize::from(table.shard_count()) - missing.shards.len()));
    let (tx, rx) = mpsc::channel(0);
    let ((), contents) = tokio::try_join!(Box::pin(copier.read(hosts, &spans, tx)), Box::pin(copier.save_all(rx)))?;
    Ok(Manifest {
        time_ms,
        cluster: table.cluster.to_string(),
        feature_level: table.feature_level.0,
        size_bytes: copier.progress.bytes(),
        written_bytes: written.get(),
        table: hex::encode(table.encode()),
        token_check: token_check(creation.client.cluster_token(), table),
        missing_shards: missing.shards,
        is_table_unconfirmed: missing.is_table_unconfirmed,
        ..contents
    })
}

impl Copier<'_> {
    /// Returns the settled parts that the repository still has whole. The records of the others must be read again.
    async fn reusable_spans(&self) -> Result<HashMap<Bytes, Span>> {
        let check = |(first, mut span): (Bytes, Span)| async move {
            let Some(size) = self.reusable(&span.part.id).await? else { return Ok(None) };
            if let Some(spare) = &span.part.spare
                && self.reusable(spare).await?.is_none()
            {
                return Ok(None);
            }
            span.part.stored_bytes = Some(size);
            anyhow::Ok(Some((first, span)))
        };
        let checks = stream::iter(self.predecessor.spans.by_first.clone()).map(check).buffer_unordered(PARTS_AT_ONCE);
        checks.try_filter_map(|span| async { Ok(span) }).try_collect().await
    }

    async fn read(
        &self,
        hosts: Vec<HostSnapshot>,
        spans: &HashMap<Bytes, Span>,
        mut pieces: mpsc::Sender<Piece>,
    ) -> Result<()> {
        for mut host in hosts {
            for shard in host.shards.clone() {
                let mut cutter = Cutter::new(ShardId(shard.try_into()?), spans);
                let mut after = Some(Default::default());
                while let Some(key) = after {
                    let records = host.read(shard, key).await?;
                    self.pace(records.iter().map(BackupRecord::encoded_len).sum()).await;
                    after = cutter.push_page(records)?;
                    for piece in cutter.pieces.drain(..) {
                        pieces.feed(piece).await?;
                    }
                }
            }
        }
        Ok(())
    }

    /// Returns a manifest that has only the index and the counts.
    async fn save_all(&self, pieces: mpsc::Receiver<Piece>) -> Result<Manifest> {
        let mut backup = Manifest::default();
        let mut pages = pin!(pieces.map(|piece| self.save(piece)).buffered(PARTS_AT_ONCE).try_chunks(PAGE_ENTRIES));
        while let Some(page) = pages.try_next().await.map_err(|failure| failure.1)? {
            for entry in &page {
                match entry {
                    Entry::Room(room) => backup.rooms += u64::from(!room.name.starts_with(ROOM_PREFIX)),
                    Entry::Object { .. } => backup.objects += 1,
                    Entry::MissingObject { .. } => backup.missing_objects += 1,
                    Entry::Records { .. } | Entry::TrashedRoom { .. } => {}
                }
            }
            let part = self.save_twice(serde_json::to_vec(&page)?).await?;
            backup.index.push(part.id);
            backup.spare_index.extend(part.spare);
        }
        Ok(backup)
    }

    async fn save(&self, piece: Piece) -> Result<Entry> {
        match piece {
            Piece::Known(entry) => {
                if let Entry::Records { settled: Some(settled), .. } = &entry {
                    self.progress.add(settled.size_bytes);
                }
                Ok(entry)
            }
            Piece::Object { key, size_bytes, crc32c } => self.save_object(key, size_bytes, crc32c).await,
            Piece::Records { shard, records, needs_spare, settled } => {
                let [first, last] = [0, records.len() - 1].map(|index| hex::encode(&records[index].key));
                let content = BackupRecords { records }.encode_to_vec();
                self.progress.add(content.len());
                let part = if needs_spare {
                    self.save_twice(content).await?
                } else {
                    self.save_content("content", content).await?
                };
                Ok(Entry::Records { shard: shard.0, first, last, part, settled })
            }
        }
    }

    /// An object never changes, so its name identifies its part, and a saved object is not read again.
    async fn save_object(&self, key: String, size_bytes: u32, crc32c: u32) -> Result<Entry> {
        let Creation { repository, objects, table, .. } = self.creation;
        let objects = objects.clone().context("the cluster has files in an object store: give --object-store")?;
        let id = repository.key.digest("object", format!("{key} {size_bytes} {crc32c}").as_bytes());
        let mut stored_bytes = self.reusable(&id).await?;
        if stored_bytes.is_none() {
            self.pace(size_bytes as usize).await;
            let name = format!("{}/{key}", table.cluster);
            let data = Store::patient(objects, repository.patience).get(&name, size_bytes.into()).await?;
            stored_bytes = match data.filter(|data| crc32c::crc32c(data) == crc32c) {
                Some(data) => Some(self.write(&id, data).await?),
                // The repository may have the last copy.
                None => self.size_if_whole(&id, None).await?,
            };
        }
        if stored_bytes.is_none() {
            return Ok(Entry::MissingObject { key });
        }
        self.progress.add(size_bytes as usize);
        Ok(Entry::Object { key, part: Part { id, stored_bytes, spare: None } })
    }

    async fn save_twice(&self, content: Vec<u8>) -> Result<Part> {
        let spare = self.save_content("spare", content.clone()).await?;
        Ok(Part { spare: Some(spare.id), ..self.save_content("content", content).await? })
    }

    async fn save_content(&self, purpose: &str, content: Vec<u8>) -> Result<Part> {
        let id = self.creation.repository.key.digest(purpose, &content);
        let stored_bytes = match self.reusable(&id).await? {
            Some(size) => size,
            None => self.write(&id, content).await?,
        };
        Ok(Part { id, stored_bytes: Some(stored_bytes), spare: None })
    }

    /// Returns the size of a part's file, unless it must be written.
    async fn reusable(&self, id: &str) -> Result<Option<u64>> {
        match self.creation.verified {
            _ if self.is_full => Ok(None),
            Some(share) if share.includes(id) => self.size_if_whole(id, None).await,
            _ => self.size_if_whole(id, self.predecessor.stored_bytes.get(&short_id(id)).copied()).await,
        }
    }

    /// Reads the file, unless it has the `trusted` size.
    async fn size_if_whole(&self, id: &str, trusted: Option<u64>) -> Result<Option<u64>> {
        let repository = &self.creation.repository;
        let size = repository.store.size(&part_name(id)?).await?;
        if size.is_some()
            && size != trusted
            && let Err(damage) = unless_damaged(repository.read(part_name(id)?).await)?
        {
            note(&format!("notice: {damage}"));
            return Ok(None);
        }
        Ok(size)
    }

    async fn write(&self, id: &str, content: Vec<u8>) -> Result<u64> {
        let bytes = self.creation.repository.write(part_name(id)?, content).await?;
        self.written.set(self.written.get() + bytes);
        Ok(bytes)
    }

    async fn pace(&self, bytes: usize) {
        let cost = Duration::from_secs_f64(bytes as f64 / self.creation.bytes_per_second as f64);
        self.next_read.set(self.next_read.get().max(Instant::now() - BURST) + cost);
        sleep_until(self.next_read.get()).await;
    }
}
