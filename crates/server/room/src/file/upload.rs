//! Defines the record of an unfinished upload.

use std::collections::BTreeMap;

use conclave_types::{ContentId, FilePath, ParticipantName, RoomUid, Timestamp};

use super::header::subtract;
use super::retired::{OwnedParts, Retired};
use crate::codec::{Reader, Record, Writer};
use crate::keys::{Due, Keys};
use crate::state::{State, load};
use crate::{
    FileAttributes, FileCondition, FileContent, FileRefusal, FilesHeader, TableError, TableReads, Tables,
    UploadMismatch,
};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Upload {
    pub path: FilePath,
    /// The parts before the first missing one.
    pub received: FileContent,
    /// The parts after the first missing one, by index.
    pub(crate) early: BTreeMap<u64, EarlyPart>,
    /// Size of the whole content, once it is known.
    pub total_bytes: Option<u64>,
    pub attributes: FileAttributes,
    pub(crate) condition: FileCondition,
    pub writer: ParticipantName,
    pub create_time: Timestamp,
    pub(crate) ttl_ms: u64,
    pub expire_time: Timestamp,
    /// Deadline of the upload's timer. A part moves only `expire_time`; the timer follows when it fires.
    pub(crate) due: Timestamp,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct EarlyPart {
    pub size_bytes: u64,
    pub crc32c: u32,
}

impl Upload {
    /// Finds an upload only under its own path, because the caller's rights were checked for `path`.
    pub(crate) fn find(
        reads: &(impl TableReads + ?Sized),
        keys: &Keys,
        room: RoomUid,
        path: &FilePath,
        id: ContentId,
    ) -> Result<Option<Upload>, TableError> {
        Ok(load::<Upload>(reads, &keys.upload(room, id))?.filter(|upload| upload.path == *path))
    }

    pub(super) fn store(&self, state: &mut State<'_>, room: RoomUid) {
        state.overlay.put(state.keys.upload(room, self.received.id), self.encode());
    }

    /// Removes the record and its timer. The caller must give the parts a new owner.
    pub(super) fn remove(
        &self,
        state: &mut State<'_>,
        header: &mut FilesHeader,
        room: RoomUid,
    ) -> Result<(), TableError> {
        state.overlay.delete(state.keys.upload(room, self.received.id));
        state.unschedule(self.due, &Due::Content(room, self.received.id));
        subtract(&mut header.uploads, 1)
    }

    /// Ends the upload, and schedules the removal of its parts.
    pub(super) fn discard(
        &self,
        state: &mut State<'_>,
        header: &mut FilesHeader,
        room: RoomUid,
    ) -> Result<(), TableError> {
        self.remove(state, header, room)?;
        let retired = Retired { due: state.clock(), version: None, parts: Some(self.owned_parts().retire(header)?) };
        retired.store(state, room, self.received.id);
        Ok(())
    }

    pub(crate) fn owned_parts(&self) -> OwnedParts {
        OwnedParts {
            home: self.received.home.clone(),
            end: self.end_index(),
            count: self.received.part_count() + self.early.len() as u64,
            size_bytes: self.received.size_bytes + self.early.values().map(|part| part.size_bytes).sum::<u64>(),
        }
    }

    /// Returns the index after the last part that has arrived.
    pub(super) fn end_index(&self) -> u64 {
        self.early.last_key_value().map_or(self.received.part_count(), |(index, _)| index + 1)
    }

    pub(super) fn require(&self, holds: bool, mismatch: UploadMismatch) -> Result<(), FileRefusal> {
        let received_bytes = self.received.size_bytes;
        if holds { Ok(()) } else { Err(FileRefusal::UploadMismatch { mismatch, received_bytes }) }
    }
}

impl Record for Upload {
    const NAME: &'static str = "upload";

    fn write(&self, writer: &mut Writer) {
        writer.bytes(self.path.as_bytes());
        self.received.write(writer);
        writer.varint(self.early.len() as u64);
        for (index, part) in &self.early {
            writer.varint(*index);
            writer.varint(part.size_bytes);
            writer.varint(part.crc32c.into());
        }
        writer.varint(self.total_bytes.map_or(0, |bytes| bytes.saturating_add(1)));
        self.attributes.write(writer);
        self.condition.write(writer);
        writer.bytes(self.writer.as_bytes());
        writer.time(self.create_time);
        writer.varint(self.ttl_ms);
        writer.time(self.expire_time);
        writer.time(self.due);
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        Ok(Upload {
            path: reader.file_path()?,
            received: FileContent::read(reader)?,
            early: read_early_parts(reader)?,
            total_bytes: reader.varint()?.checked_sub(1),
            attributes: FileAttributes::read(reader)?,
            condition: FileCondition::read(reader)?,
            writer: reader.participant()?,
            create_time: reader.time()?,
            ttl_ms: reader.varint()?,
            expire_time: reader.time()?,
            due: reader.time()?,
        })
    }
}

fn read_early_parts(reader: &mut Reader) -> Result<BTreeMap<u64, EarlyPart>, TableError> {
    let count = reader.varint()?;
    (0..count)
        .map(|_| Ok((reader.varint()?, EarlyPart { size_bytes: reader.varint()?, crc32c: reader.u32()? })))
        .collect()
}
