//! Recognises the parts of a backup that hold only content of finished files, which the next backup need not read.
//!
//! - The content of a finished file never changes, and is removed only after the file. A file in the trash is still one.
//! - The keys of content are ordered by its id, and a new id exceeds all earlier ones of the room.
//! - Only an open upload adds keys under an existing id.
//!
//! So the keys of such a part hold the same records as long as the room has the same files in that range of ids. A
//! room's files, trash and uploads precede its content, and every backup reads them.

use std::collections::{BTreeMap, HashMap};
use std::ops::Bound::{Excluded, Unbounded};

use anyhow::Result;
use bytes::Bytes;
use conclave_proto::internal::v1::BackupRecord;
use conclave_room::Home;
use conclave_room::backup::files::{Owner, content_of, owner};
use conclave_room::backup::room_of;
use conclave_types::{ContentId, RoomUid, ShardId};
use xxhash_rust::xxh3::Xxh3;

use super::End;
use crate::manifest::{Entry, Part, Settled};

/// A settled part of the previous backup.
#[derive(Clone)]
pub struct Span {
    pub last: Bytes,
    pub part: Part,
    pub settled: Settled,
    /// The first key of the part that followed.
    pub next: Option<Bytes>,
}

/// The settled parts of the previous backup, by their first keys.
#[derive(Default)]
pub struct Spans {
    pub by_first: HashMap<Bytes, Span>,
    /// The first key of the part that was added last.
    previous: Option<Bytes>,
}

/// The files of the room whose records are being read.
pub struct RoomFiles {
    shard: ShardId,
    room: RoomUid,
    /// The size and checksum of each file whose content is embedded.
    files: BTreeMap<ContentId, (u64, u32)>,
    /// The newest id of the room. New content has a higher one.
    last_id: Option<ContentId>,
    oldest_upload: Option<ContentId>,
    is_damaged: bool,
}

impl Spans {
    /// Takes the entries of an index in their order, and `None` in place of those that cannot be read.
    pub fn add(&mut self, entry: Option<&Entry>) -> Result<()> {
        let previous = self.previous.take();
        let Some(Entry::Records { first, last, part, settled: Some(settled), .. }) = entry else { return Ok(()) };
        let first = Bytes::from(hex::decode(first)?);
        if let Some(previous) = previous.and_then(|key| self.by_first.get_mut(&key)) {
            previous.next = Some(first.clone());
        }
        let span = Span { last: hex::decode(last)?.into(), part: part.clone(), settled: settled.clone(), next: None };
        self.by_first.insert(first.clone(), span);
        self.previous = Some(first);
        Ok(())
    }
}

impl RoomFiles {
    pub fn new(shard: ShardId, room: RoomUid) -> RoomFiles {
        RoomFiles { shard, room, files: BTreeMap::new(), last_id: None, oldest_upload: None, is_damaged: false }
    }

    /// Takes each record of the room. Whatever cannot be decoded only keeps content from being skipped.
    pub fn observe(&mut self, record: &BackupRecord) {
        match owner(self.shard, &record.key, record.value.clone()) {
            Ok(Some(Owner::Header(last_id))) => self.last_id = Some(last_id),
            Ok(Some(Owner::File(_, content))) if content.home == Home::Embedded => {
                self.files.insert(content.id, (content.size_bytes, content.crc32c));
            }
            // Uploads come in the order of their ids.
            Ok(Some(Owner::Upload(_, content))) => self.oldest_upload = self.oldest_upload.or(Some(content.id)),
            Ok(Some(Owner::File(..)) | None) => {}
            Err(_) => self.is_damaged = true,
        }
    }

    /// Returns the fingerprint of a part, if all its records are content of finished files.
    pub fn fingerprint_of(&self, records: &[BackupRecord], end: End) -> Option<String> {
        let is_owned = |record: &BackupRecord| self.id(&record.key).is_some_and(|id| self.files.contains_key(&id));
        let (first, last) = (records.first()?, records.last()?);
        records.iter().all(is_owned).then(|| self.fingerprint(&first.key, &last.key, end))?
    }

    /// True if reading from `first` would give the same part again.
    pub fn is_unchanged(&self, first: &[u8], Span { last, settled, .. }: &Span) -> bool {
        let end = if settled.is_last { End::Border } else { End::Inside };
        self.fingerprint(first, last, end).is_some_and(|files| files == settled.files)
    }

    /// True if no file has content between the two keys, apart from the files of these keys.
    pub fn are_adjacent(&self, earlier: &[u8], later: &[u8]) -> bool {
        let Some((earlier, later)) = self.id(earlier).zip(self.id(later)) else { return false };
        self.files.range((Excluded(earlier), Unbounded)).next().is_none_or(|(id, _)| *id >= later)
    }

    fn fingerprint(&self, first: &[u8], last: &[u8], end: End) -> Option<String> {
        let (first, last) = (self.id(first)?, self.id(last)?);
        let last_id = self.last_id.filter(|_| !self.is_damaged)?;
        // Any further content would make the last part longer.
        let reach = if end == End::Border { last_id } else { last };
        if first > last || last > last_id || self.oldest_upload.is_some_and(|id| id <= reach) {
            return None;
        }
        let mut hash = Xxh3::new();
        hash.update(&reach.0.to_be_bytes());
        for (id, (size_bytes, crc32c)) in self.files.range(first..=last) {
            hash.update([id.0, *size_bytes, u64::from(*crc32c)].map(u64::to_be_bytes).as_flattened());
        }
        Some(format!("{:032x}", hash.digest128()))
    }

    fn id(&self, key: &[u8]) -> Option<ContentId> {
        content_of(self.shard, key).filter(|_| room_of(self.shard, key) == Some(self.room))
    }
}
