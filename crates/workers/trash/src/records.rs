//! Reads the records of one room or of a whole project from the shards that hold them, as one sequence by age.

use std::collections::VecDeque;
use std::ops::RangeInclusive;

use bytes::Bytes;
use conclave_client::Client;
use conclave_edge::Edge;
use conclave_proto::v1::change_trash_record_request::Change;
use conclave_proto::v1::{
    ChangeTrashRecordRequest, ErrorReason, ReadTrashRecordsRequest, ScanTrashRecordsRequest, TrashRecord,
};
use conclave_records::Result;
use conclave_types::system::ROOM_PREFIX;
use futures::{StreamExt, TryStreamExt, stream};

use crate::SERVICE;

/// Number of records that one call reads.
pub const STEP: u32 = 128;
const CONCURRENT_SHARDS: usize = 16;

/// Reads and changes the records of one project.
#[derive(Clone)]
pub struct Store(pub Client);

/// The merged records of several sources.
pub struct Records {
    store: Store,
    sources: Vec<Source>,
}

struct Source {
    /// The next read.
    read: Read,
    buffer: VecDeque<TrashRecord>,
    has_more: bool,
    /// The project's total in the shard, as of the last scan.
    counted_bytes: u64,
}

enum Read {
    Room(ReadTrashRecordsRequest),
    Shard(ScanTrashRecordsRequest),
}

/// Returns the resource name of the system room that holds a room's databases, tables and memories.
pub fn tables_room(room_uid: &str) -> String {
    format!("rooms/{ROOM_PREFIX}tables-{room_uid}")
}

impl Store {
    pub fn new(edge: &Edge, project: &str) -> Result<Store> {
        edge.project_room(project, SERVICE).actor.client().map(Store)
    }

    /// Returns the uid of the room that has this resource name now.
    pub async fn room_uid(&self, room: &str) -> Result<Option<String>> {
        let uid = self.0.call_with_retries(read(room, &(1..=1))).await?.room_uid;
        Ok((!uid.is_empty()).then_some(uid))
    }

    /// Reads a record again, with its payload.
    pub async fn reread(&self, record: &TrashRecord) -> Result<Option<TrashRecord>> {
        let request = read(&record.holder, &(record.revision..=record.revision));
        Ok(self.0.call_with_retries(request).await?.records.pop())
    }

    pub async fn change(&self, record: &TrashRecord, change: Change, new_path: &str) -> Result<()> {
        let request = ChangeTrashRecordRequest {
            parent: record.holder.clone(),
            holder_uid: record.holder_uid.clone(),
            revision: record.revision,
            change: Some(change),
            new_path: new_path.into(),
            ..Default::default()
        };
        self.0.call_with_retries(request).await.map(drop)
    }

    /// Returns false if the entry is gone already.
    pub async fn change_unless_gone(&self, record: &TrashRecord, change: Change) -> Result<bool> {
        match self.change(record, change, "").await {
            Err(error) if error.reason == Some(ErrorReason::TrashEntryNotFound) => Ok(false),
            changed => changed.map(|()| true),
        }
    }

    /// Returns the records that these rooms hold, the newest first.
    pub fn of_rooms(&self, rooms: impl IntoIterator<Item = (String, RangeInclusive<u64>)>) -> Records {
        let rooms = rooms.into_iter().filter(|(_, revisions)| !revisions.is_empty() && *revisions.end() > 0);
        let sources = rooms.map(|(room, revisions)| Source::new(Read::Room(read(&room, &revisions))));
        Records { store: self.clone(), sources: sources.collect() }
    }

    /// Returns the project's records that are older than the position `before`, the newest first.
    pub async fn newest(&self, before: Bytes) -> Result<Records> {
        Ok(self.of_shards(ScanTrashRecordsRequest { after: before, ..Default::default() }).await?.0)
    }

    /// Returns the project's records, the oldest first, and the project's bound.
    pub async fn oldest(&self) -> Result<(Records, u64)> {
        self.of_shards(ScanTrashRecordsRequest { oldest_first: true, ..Default::default() }).await
    }

    async fn of_shards(&self, scan: ScanTrashRecordsRequest) -> Result<(Records, u64)> {
        let scan = |shard: u32, page_size| ScanTrashRecordsRequest {
            parent: format!("shards/{shard}"),
            page_size,
            ..scan.clone()
        };
        let first = self.0.call_with_retries(scan(0, 1)).await?;
        let sources = (0..first.shard_count).map(|shard| Source::new(Read::Shard(scan(shard, STEP))));
        let mut records = Records { store: self.clone(), sources: sources.collect() };
        records.fill().await?;
        Ok((records, first.max_bytes))
    }
}

impl Records {
    pub async fn next(&mut self) -> Result<Option<TrashRecord>> {
        self.fill().await?;
        let sources = self.sources.iter_mut().filter(|source| !source.buffer.is_empty());
        let first = sources.reduce(|first, other| if other.precedes(first) { other } else { first });
        Ok(first.and_then(|source| source.buffer.pop_front()))
    }

    /// Returns the size of the project's trash when its shards were last read.
    pub fn counted_bytes(&self) -> u64 {
        self.sources.iter().map(|source| source.counted_bytes).sum()
    }

    async fn fill(&mut self) -> Result<()> {
        let empty = self.sources.iter_mut().filter(|source| source.has_more && source.buffer.is_empty());
        let reads: Vec<_> = empty.map(|source| source.fill(&self.store.0)).collect();
        stream::iter(reads).buffer_unordered(CONCURRENT_SHARDS).try_collect().await
    }
}

impl Source {
    fn new(read: Read) -> Source {
        Source { read, buffer: VecDeque::new(), has_more: true, counted_bytes: 0 }
    }

    fn precedes(&self, other: &Source) -> bool {
        let [own, others] = [self, other].map(|source| source.buffer.front().map(|record| &record.position));
        if matches!(&self.read, Read::Shard(scan) if scan.oldest_first) { own < others } else { own > others }
    }

    async fn fill(&mut self, client: &Client) -> Result<()> {
        match &mut self.read {
            Read::Room(request) => {
                let page = client.call_with_retries(request.clone()).await?;
                request.last_revision = page.records.last().map_or(0, |last| last.revision - 1);
                (self.buffer, self.has_more) = (page.records.into(), page.more);
            }
            Read::Shard(request) => {
                let page = client.call_with_retries(request.clone()).await?;
                request.after = page.records.last().map(|last| last.position.clone()).unwrap_or_default();
                (self.buffer, self.has_more, self.counted_bytes) = (page.records.into(), page.more, page.counted_bytes);
            }
        }
        Ok(())
    }
}

fn read(room: &str, revisions: &RangeInclusive<u64>) -> ReadTrashRecordsRequest {
    let (first_revision, last_revision) = (*revisions.start(), *revisions.end());
    ReadTrashRecordsRequest { parent: room.into(), first_revision, last_revision, page_size: STEP }
}
