//! Cuts the records of a shard into parts, at places that depend only on the nearby records. A change therefore leaves
//! the other parts as they were.

use anyhow::Result;
use conclave_proto::internal::v1::BackupRecord;
use conclave_room::RoomState;
use conclave_room::backup::files::content_of;
use conclave_room::backup::{Meaning, meaning, room_of};
use conclave_types::{RoomUid, ShardId};
use xxhash_rust::xxh3::xxh3_64;

use crate::SavedRoom;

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
    },
    Object {
        key: String,
        size_bytes: u32,
        crc32c: u32,
    },
    Room(SavedRoom),
}

pub struct Cutter {
    pub pieces: Vec<Piece>,
    shard: ShardId,
    part: Vec<BackupRecord>,
    part_bytes: u64,
    room: Option<RoomUid>,
    room_bytes: u64,
    /// The current room's state and revision, and whether it has documents.
    header: Option<(RoomState, u64, bool)>,
    is_room_shared: bool,
    /// True if the current part has records of the whole shard, or of a shared system room.
    needs_spare: bool,
}

impl Cutter {
    pub fn new(shard: ShardId) -> Cutter {
        Cutter {
            pieces: Vec::new(),
            shard,
            part: Vec::new(),
            part_bytes: 0,
            room: None,
            room_bytes: 0,
            header: None,
            is_room_shared: false,
            needs_spare: false,
        }
    }

    pub fn push(&mut self, record: BackupRecord) -> Result<()> {
        let room = room_of(self.shard, &record.key);
        if room != self.room {
            let chance = |ended: RoomUid| xxh3_64(ended.to_string().as_bytes()) % SHARED_PART_BYTES;
            if room.is_none() || self.room.is_none_or(|ended| chance(ended) < self.room_bytes) {
                self.cut();
            }
            (self.room, self.room_bytes, self.header) = (room, 0, None);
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
        let begins_content =
            self.room_bytes >= SHARED_PART_BYTES && is_content(&record) && !self.part.last().is_some_and(is_content);
        if becomes_large || begins_content {
            self.cut();
        }
        // A room's header stays with its name, which decides about a spare.
        let ends_part = self.room_bytes > 0 && xxh3_64(&record.key) % PART_BYTES < bytes;
        self.needs_spare |= room.is_none() || self.is_room_shared;
        self.part.push(record);
        self.part_bytes += bytes;
        self.room_bytes += bytes;
        if ends_part || self.part_bytes >= FULL_PART_BYTES {
            self.cut();
        }
        Ok(())
    }

    /// Ends the current part.
    pub fn cut(&mut self) {
        if std::mem::take(&mut self.part_bytes) > 0 {
            let records = std::mem::take(&mut self.part);
            self.pieces.push(Piece::Records {
                shard: self.shard,
                records,
                needs_spare: std::mem::take(&mut self.needs_spare),
            });
        }
    }

    fn describe(&mut self, room: RoomUid, record: &BackupRecord) -> Result<()> {
        match (meaning(self.shard, room, &record.key, record.value.clone())?, self.header) {
            (Meaning::RoomHeader { state, revision, has_documents }, _) => {
                self.header = Some((state, revision.0, has_documents))
            }
            (Meaning::RoomName { project, name }, Some((RoomState::Active, revision, has_documents))) => {
                let (project, name) = (project.to_string(), name.to_string());
                let room =
                    SavedRoom { project, name, uid: room.to_string(), revision, has_documents: Some(has_documents) };
                self.is_room_shared = room.is_shared();
                self.pieces.push(Piece::Room(room));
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
