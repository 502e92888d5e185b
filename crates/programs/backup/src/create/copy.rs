//! Copies one snapshot into the parts and the index of a backup.

use std::cell::Cell;
use std::pin::pin;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use conclave_cluster::ClusterTable;
use conclave_proto::internal::v1::{BackupRecord, BackupRecords};
use conclave_types::ShardId;
use conclave_types::system::ROOM_PREFIX;
use futures::channel::mpsc;
use futures::{SinkExt, StreamExt, TryStreamExt};
use prost::Message;
use tokio::time::{Instant, sleep_until};

use super::Creation;
use crate::cutter::{Cutter, Piece};
use crate::manifest::{Entry, token_check};
use crate::progress::{Progress, note};
use crate::repository::part_name;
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
    written: &'a Cell<u64>,
    /// Time at which the rate limit allows the next read.
    next_read: Cell<Instant>,
}

pub async fn run(
    creation: &Creation,
    table: &mut ClusterTable,
    expected_bytes: u64,
    written: &Cell<u64>,
) -> Result<Manifest> {
    let time_ms = now_ms();
    let hosts = snapshot::take(&creation.client, table).await?;
    note(&format!("took a snapshot of {} shards", table.shard_count()));
    let progress = Progress::new("read", expected_bytes);
    let copier = Copier { creation, progress, written, next_read: Instant::now().into() };
    let (tx, rx) = mpsc::channel(0);
    let ((), contents) = tokio::try_join!(Box::pin(copier.read(hosts, tx)), Box::pin(copier.save_all(rx)))?;
    Ok(Manifest {
        time_ms,
        cluster: table.cluster.to_string(),
        feature_level: table.feature_level.0,
        size_bytes: copier.progress.bytes(),
        written_bytes: written.get(),
        table: hex::encode(table.encode()),
        token_check: token_check(creation.client.cluster_token(), table),
        ..contents
    })
}

impl Copier<'_> {
    async fn read(&self, hosts: Vec<HostSnapshot>, mut pieces: mpsc::Sender<Piece>) -> Result<()> {
        for mut host in hosts {
            for shard in host.shards.clone() {
                let mut cutter = Cutter::new(ShardId(shard.try_into()?));
                let mut after = Some(Default::default());
                while let Some(key) = after {
                    let records = host.read(shard, key).await?;
                    after = records.last().map(|record| record.key.clone());
                    self.pace(records.iter().map(BackupRecord::encoded_len).sum()).await;
                    records.into_iter().try_for_each(|record| cutter.push(record))?;
                    if after.is_none() {
                        cutter.cut();
                    }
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
                    Entry::Records { .. } => {}
                }
            }
            backup.index.push(self.save_content(serde_json::to_vec(&page)?).await?);
        }
        Ok(backup)
    }

    async fn save(&self, piece: Piece) -> Result<Entry> {
        match piece {
            Piece::Room(room) => Ok(Entry::Room(room)),
            Piece::Object { key, size_bytes, crc32c } => self.save_object(key, size_bytes, crc32c).await,
            Piece::Records(shard, records) => {
                let [first, last] = [0, records.len() - 1].map(|index| hex::encode(&records[index].key));
                let content = BackupRecords { records }.encode_to_vec();
                self.progress.add(content.len());
                Ok(Entry::Records { shard: shard.0, first, last, part: self.save_content(content).await? })
            }
        }
    }

    /// An object never changes, so its name identifies its part, and a saved object is not read again.
    async fn save_object(&self, key: String, size_bytes: u32, crc32c: u32) -> Result<Entry> {
        let Creation { repository, objects, table, accepts_missing_objects, .. } = self.creation;
        let objects = objects.clone().context("the cluster has files in an object store: give --object-store")?;
        let part = repository.key.digest("object", format!("{key} {size_bytes} {crc32c}").as_bytes());
        if self.needs(&part).await? {
            self.pace(size_bytes as usize).await;
            let name = format!("{}/{key}", table.cluster);
            let data = Store::Objects(objects).get(&name, size_bytes.max(1).into()).await?;
            let Some(data) = data.filter(|data| crc32c::crc32c(data) == crc32c) else {
                let problem = format!("the object {name:?} of a file is missing or damaged");
                ensure!(accepts_missing_objects, "{problem}: check --object-store, or add --accept-missing-objects");
                eprintln!("notice: {problem}");
                return Ok(Entry::MissingObject { key });
            };
            self.write(&part, data).await?;
        }
        self.progress.add(size_bytes as usize);
        Ok(Entry::Object { key, part })
    }

    async fn save_content(&self, content: Vec<u8>) -> Result<String> {
        let part = self.creation.repository.key.digest("content", &content);
        if self.needs(&part).await? {
            self.write(&part, content).await?;
        }
        Ok(part)
    }

    async fn needs(&self, part: &str) -> Result<bool> {
        Ok(self.creation.is_full || self.creation.repository.store.get(&part_name(part)?, 1).await?.is_none())
    }

    async fn write(&self, part: &str, content: Vec<u8>) -> Result<()> {
        let bytes = self.creation.repository.write(part_name(part)?, content).await?;
        self.written.set(self.written.get() + bytes);
        Ok(())
    }

    async fn pace(&self, bytes: usize) {
        let cost = Duration::from_secs_f64(bytes as f64 / self.creation.bytes_per_second as f64);
        self.next_read.set(self.next_read.get().max(Instant::now() - BURST) + cost);
        sleep_until(self.next_read.get()).await;
    }
}
