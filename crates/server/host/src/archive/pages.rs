//! Turns the snapshot of a room into pages of `ArchiveRecord`. Secrets stay encrypted.

use std::collections::VecDeque;

use bytes::Bytes;
use conclave_document::{clocks_of, diff, gather, split_allowing_large_elements};
use conclave_proto::v1::archive_record::Kind;
use conclave_proto::v1::{self, ArchiveRecord};
use conclave_room::archive::{Archived, Cursor, Exported, PIECE_BYTES};
use conclave_room::{DocumentContent, FileContent, FilePart, PartBody};
use conclave_room_wire::archive;
use conclave_types::limits::UPDATE_PART_BYTES;
use conclave_types::{Clocks, RoomUid, ShardId};
use prost::Message;

use crate::faults::{self, Fault};
use crate::shard::broken;
use crate::shard::tables::SnapshotTables;

/// A page ends before the record that would take it over this size.
const PAGE_BYTES: usize = 5 << 19;
/// Least size that a record counts for, which bounds their number.
const RECORD_BYTES: usize = 512;
/// The same for a record whose import needs a call of its own.
const CALL_BYTES: usize = 32 << 10;

pub struct Pages {
    tables: SnapshotTables,
    room: RoomUid,
    cursor: Cursor,
    pending: VecDeque<ArchiveRecord>,
    /// The previous version of the document that is being read, and its clocks.
    document: Option<(DocumentContent, Clocks)>,
    /// Number of the next page. `None` after a failure, which may have lost records.
    next: Option<u32>,
    last: Vec<ArchiveRecord>,
}

impl Pages {
    pub fn new(tables: SnapshotTables, shard_id: ShardId, room: RoomUid) -> Pages {
        let cursor = Cursor::new(shard_id, room);
        Pages { tables, room, cursor, pending: VecDeque::new(), document: None, next: Some(0), last: Vec::new() }
    }

    /// Returns the next page or the last one again, and whether another follows.
    pub fn read(&mut self, page: u32) -> Result<(Vec<ArchiveRecord>, bool), Fault> {
        if self.next == Some(page) {
            self.next = None;
            self.last = self.fill()?;
            self.next = page.checked_add(1);
        }
        if self.next.and_then(|next| next.checked_sub(1)) != Some(page) {
            return Err(super::interrupted());
        }
        Ok((self.last.clone(), !self.pending.is_empty()))
    }

    fn fill(&mut self) -> Result<Vec<ArchiveRecord>, Fault> {
        let mut page = Vec::new();
        let mut bytes = 0;
        loop {
            while let Some(record) = self.pending.front() {
                bytes += weight(record);
                if bytes > PAGE_BYTES && !page.is_empty() {
                    return Ok(page);
                }
                page.extend(self.pending.pop_front());
            }
            let Some(step) = self.cursor.step(&self.tables).map_err(broken)? else { return Ok(page) };
            step.into_iter().try_for_each(|exported| self.add(exported))?;
        }
    }

    fn add(&mut self, exported: Exported) -> Result<(), Fault> {
        match exported {
            Exported::Record(record) => {
                if matches!(record, Archived::Document { .. }) {
                    self.document = None;
                }
                self.pending.push_back(archive::record(self.room, record).map_err(|why| faults::unreadable(&why))?);
            }
            Exported::Content(path, content) => {
                let updates = self.new_updates(content).map_err(|reason| {
                    tracing::error!(%reason, "a stored document cannot be exported");
                    Fault::internal("document")
                })?;
                let record =
                    |update| ArchiveRecord { name: path.to_string(), kind: Some(Kind::Update(update)), job_flow: None };
                self.pending.extend(updates.into_iter().map(record));
            }
            Exported::Piece { path, content, offset, parts } => {
                let kind = Some(Kind::Content(piece(&content, offset, &parts)));
                self.pending.push_back(ArchiveRecord { name: path.to_string(), kind, job_flow: None });
            }
        }
        Ok(())
    }

    /// Returns the updates that lead from the document's previous version to `content`.
    fn new_updates(&mut self, content: DocumentContent) -> Result<Vec<Bytes>, Box<dyn std::error::Error>> {
        let empty = || (DocumentContent { base: None, updates: Vec::new() }, Clocks::new());
        let (previous, mut clocks) = self.document.take().unwrap_or_else(empty);
        let mut updates = Vec::new();
        let tail = content.updates.strip_prefix(&previous.updates[..]).filter(|_| content.base == previous.base);
        if let (None, Some(base)) = (tail, &content.base) {
            updates = split_allowing_large_elements(&diff(base, &clocks)?, UPDATE_PART_BYTES)?;
        }
        let gathered = gather(tail.unwrap_or(&content.updates), UPDATE_PART_BYTES);
        updates.extend(gathered.into_iter().map(|gathered| gathered.update));
        for update in &updates {
            for added in clocks_of(update)?.added {
                let clock = clocks.entry(added.client).or_default();
                *clock = added.to.max(*clock);
            }
        }
        self.document = Some((content, clocks));
        Ok(updates)
    }
}

fn piece(content: &FileContent, offset: u64, parts: &[(u64, FilePart)]) -> v1::ArchivedContent {
    let mut data = Vec::new();
    for (_, part) in parts {
        if let PartBody::Embedded(bytes) = &part.body {
            data.extend_from_slice(bytes);
        }
    }
    let etag = if data.is_empty() { content.id.to_string() } else { String::new() };
    v1::ArchivedContent { offset, file_size_bytes: content.size_bytes, data: data.into(), etag, lost: false }
}

fn weight(record: &ArchiveRecord) -> usize {
    match &record.kind {
        Some(Kind::Content(piece)) => CALL_BYTES + (piece.file_size_bytes - piece.offset).min(PIECE_BYTES) as usize,
        Some(Kind::Update(_)) => record.encoded_len().max(CALL_BYTES),
        _ => record.encoded_len().max(RECORD_BYTES),
    }
}
