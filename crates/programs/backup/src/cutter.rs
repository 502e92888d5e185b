//! Cuts the records of a shard into parts, at places that depend only on the nearby records. A change therefore leaves
//! the other parts as they were.

mod settled;
#[cfg(test)]
mod tests;

use std::collections::HashMap;

use anyhow::Result;
use bytes::Bytes;
use conclave_proto::internal::v1::{BackupRecord, BackupRecords};
use conclave_room::RoomState;
use conclave_room::backup::files::content_of;
use conclave_room::backup::{Meaning, meaning, room_of};
use conclave_types::{RoomUid, ShardId};
use prost::Message;
use xxhash_rust::xxh3::xxh3_64;

use crate::SavedRoom;
use crate::manifest::{Entry, Settled};
use settled::RoomFiles;
pub use settled::{Span, Spans};

/// Mean size of a part that small rooms share. A larger room always ends its part.
const SHARED_PART_BYTES: u64 = 32 << 10;
/// Mean size of a part inside a large room.
const PART_BYTES: u64 = 1 << 20;
const FULL_PART_BYTES: u64 = 4 << 20;

/// Something to save.
pub enum Piece {
    /// At least one record.
    Records {
        shard: ShardId,
        records: Vec<BackupRecord>,
        needs_spare: bool,
        settled: Option<Settled>,
    },
    Object {
        key: String,
        size_bytes: u32,
        crc32c: u32,
    },
    /// A room, or a part of the previous backup whose records were skipped.
    Known(Entry),
}

/// The reason why a part ends.
#[derive(Clone, Copy, PartialEq, Eq)]
enum End {
    /// Its own records say so, whatever follows.
    Inside,
    /// Records of another kind or room follow.
    Border,
}

pub struct Cutter<'a> {
    pub pieces: Vec<Piece>,
    /// The parts that may be skipped, by their first keys.
    spans: &'a HashMap<Bytes, Span>,
    shard: ShardId,
    part: Vec<BackupRecord>,
    part_bytes: u64,
    room: Option<RoomUid>,
    room_bytes: u64,
    /// The current room's state and revision, and whether it has documents.
    header: Option<(RoomState, u64, bool)>,
    /// Absent in a room that is being erased.
    files: Option<RoomFiles>,
    is_room_shared: bool,
    /// True if the current part has records of the whole shard, or of a shared system room.
    needs_spare: bool,
}

impl<'a> Cutter<'a> {
    pub fn new(shard: ShardId, spans: &'a HashMap<Bytes, Span>) -> Cutter<'a> {
        Cutter {
            pieces: Vec::new(),
            spans,
            shard,
            part: Vec::new(),
            part_bytes: 0,
            room: None,
            room_bytes: 0,
            header: None,
            files: None,
            is_room_shared: false,
            needs_spare: false,
        }
    }

    /// Returns the key after which the next page begins, or `None` for the empty page at the end of the shard.
    pub fn push_page(&mut self, records: Vec<BackupRecord>) -> Result<Option<Bytes>> {
        if records.is_empty() {
            self.cut();
        }
        let mut covered = None;
        for record in records {
            if covered.as_ref().is_none_or(|covered| record.key > *covered) {
                covered = Some(self.push(record)?);
            }
        }
        Ok(covered)
    }

    /// Returns the last key that the pieces now cover.
    fn push(&mut self, record: BackupRecord) -> Result<Bytes> {
        let room = room_of(self.shard, &record.key);
        if room != self.room {
            let chance = |ended: RoomUid| xxh3_64(ended.to_string().as_bytes()) % SHARED_PART_BYTES;
            if room.is_none() || self.room.is_none_or(|ended| chance(ended) < self.room_bytes) {
                self.cut();
            }
            (self.room, self.room_bytes, self.header, self.files) = (room, 0, None, None);
            self.is_room_shared = false;
        }
        if let Some(room) = room {
            self.describe(room, &record)?;
        }
        let bytes = (record.key.len() + record.value.len()) as u64;
        // Keep the bulk of a large room apart from its header and from small rooms, which change more often.
        let becomes_large = (self.room_bytes..self.room_bytes + bytes).contains(&SHARED_PART_BYTES);
        // A damaged part that holds only the content of files costs only those files.
        let is_content = |record: &BackupRecord| content_of(self.shard, &record.key).is_some();
        let borders_content =
            self.room_bytes >= SHARED_PART_BYTES && is_content(&record) != self.part.last().is_some_and(is_content);
        if becomes_large || borders_content {
            self.cut();
        }
        if self.part.is_empty()
            && self.room_bytes + bytes >= SHARED_PART_BYTES
            && let Some(last) = self.skip(&record.key)
        {
            return Ok(last);
        }
        // A room's header stays with its name, which decides about a spare.
        let ends_part = self.room_bytes > 0 && xxh3_64(&record.key) % PART_BYTES < bytes;
        self.needs_spare |= room.is_none() || self.is_room_shared;
        let key = record.key.clone();
        self.part.push(record);
        self.part_bytes += bytes;
        self.room_bytes += bytes;
        if ends_part || self.part_bytes >= FULL_PART_BYTES {
            self.end_part(End::Inside);
        }
        Ok(key)
    }

    /// Takes over the unchanged parts that begin at `first`, one after the other. Returns their last key.
    fn skip(&mut self, first: &Bytes) -> Option<Bytes> {
        let files = self.files.as_ref()?;
        let (mut next, mut covered) = (Some(first), None);
        while let Some(first) = next
            && let Some(span) = self.spans.get(first).filter(|span| files.is_unchanged(first, span))
        {
            self.pieces.push(Piece::Known(Entry::Records {
                shard: self.shard.0,
                first: hex::encode(first),
                last: hex::encode(&span.last),
                part: span.part.clone(),
                settled: Some(span.settled.clone()),
            }));
            self.room_bytes += span.settled.size_bytes as u64;
            next = span.next.as_ref().filter(|next| files.are_adjacent(&span.last, next));
            covered = Some(span.last.clone());
        }
        covered
    }

    fn cut(&mut self) {
        self.end_part(End::Border);
    }

    fn end_part(&mut self, end: End) {
        if std::mem::take(&mut self.part_bytes) == 0 {
            return;
        }
        let content = BackupRecords { records: std::mem::take(&mut self.part) };
        let files = self.files.as_ref().filter(|_| self.room_bytes >= SHARED_PART_BYTES);
        let settled = files.and_then(|files| files.fingerprint_of(&content.records, end)).map(|files| Settled {
            files,
            is_last: end == End::Border,
            size_bytes: content.encoded_len(),
        });
        let needs_spare = std::mem::take(&mut self.needs_spare);
        self.pieces.push(Piece::Records { shard: self.shard, records: content.records, needs_spare, settled });
    }

    fn describe(&mut self, room: RoomUid, record: &BackupRecord) -> Result<()> {
        if let Some(files) = &mut self.files {
            files.observe(record);
        }
        match (meaning(self.shard, room, &record.key, record.value.clone())?, self.header) {
            (Meaning::RoomHeader { state, revision, has_documents }, _) => {
                self.header = Some((state, revision.0, has_documents));
                self.files = (state != RoomState::Deleting).then(|| RoomFiles::new(self.shard, room));
                if state == RoomState::Withdrawn {
                    self.pieces.push(Piece::Known(Entry::TrashedRoom { uid: room.to_string() }));
                }
            }
            (Meaning::RoomName { project, name }, Some((RoomState::Active, revision, has_documents))) => {
                let (project, name) = (project.to_string(), name.to_string());
                let room =
                    SavedRoom { project, name, uid: room.to_string(), revision, has_documents: Some(has_documents) };
                self.is_room_shared = room.is_shared();
                self.pieces.push(Piece::Known(Entry::Room(room)));
            }
            // The objects of a deleted room may be gone before their records.
            (Meaning::Object { key, size_bytes, crc32c }, Some((state, ..))) if state != RoomState::Deleting => {
                self.pieces.push(Piece::Object { key, size_bytes, crc32c });
            }
            _ => {}
        }
        Ok(())
    }
}
