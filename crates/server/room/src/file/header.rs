//! Counts the files of a room and of a shard, and enforces their limits.

use conclave_types::file::{
    DEFAULT_DOWNLOAD_GRACE_MS, DEFAULT_MAX_EMBEDDED_BYTES, DEFAULT_MAX_FILES, DEFAULT_MAX_OBJECT_BYTES, MAX_UPLOADS,
};
use conclave_types::{ContentId, Revision, RoomUid, Timestamp};

use crate::codec::{Reader, Record, Writer, damaged};
use crate::keys::Keys;
use crate::state::{State, load};
use crate::transaction::ApplyError;
use crate::trash::held::held_bytes;
use crate::{FileQuota, FileRefusal, Home, Refusal, TableError, TableReads, Tables};

/// Totals and limits of a room's files.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct FilesHeader {
    pub files: u64,
    pub uploads: u64,
    /// Embedded content of files and uploads.
    pub embedded_bytes: u64,
    /// Content of files and uploads in object stores.
    pub object_bytes: u64,
    /// Embedded content that waits for its removal.
    pub retired_bytes: u64,
    /// The part of `retired_bytes` that is in the trash.
    pub trashed_bytes: u64,
    pub parts: u64,
    pub changes: u64,
    /// Revision of the newest change that is no longer stored.
    pub trimmed_to: Revision,
    pub last_id: ContentId,
    pub limits: FileLimits,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FileLimits {
    pub max_files: u64,
    pub max_embedded_bytes: u64,
    pub max_object_bytes: u64,
    pub download_grace_ms: u64,
}

impl Default for FileLimits {
    fn default() -> Self {
        FileLimits {
            max_files: DEFAULT_MAX_FILES,
            max_embedded_bytes: DEFAULT_MAX_EMBEDDED_BYTES,
            max_object_bytes: DEFAULT_MAX_OBJECT_BYTES,
            download_grace_ms: DEFAULT_DOWNLOAD_GRACE_MS,
        }
    }
}

impl FilesHeader {
    pub(crate) fn load(reads: &(impl TableReads + ?Sized), keys: &Keys, room: RoomUid) -> Result<Self, TableError> {
        Ok(load(reads, &keys.files_header(room))?.unwrap_or_default())
    }

    /// Runs `change` on the header of an active room, and stores the header. Refuses a change that makes a total grow
    /// beyond its limit, so a room that is over a lowered limit can still shrink.
    pub(super) fn update<T>(
        state: &mut State<'_>,
        room: RoomUid,
        change: impl FnOnce(&mut State<'_>, &mut FilesHeader) -> Result<T, ApplyError>,
    ) -> Result<T, ApplyError> {
        state.active_room(room)?.ok_or(Refusal::RoomNotFound)?;
        let before = FilesHeader::load(&state.overlay, &state.keys, room)?;
        let mut header = before;
        let result = change(state, &mut header)?;
        header.check_growth(state, room, &before)?;
        if header != before {
            state.overlay.put(state.keys.files_header(room), header.encode());
        }
        Ok(result)
    }

    /// Like [`Self::check_growth_since`], but what the trash holds in a table server's room does not count.
    pub(crate) fn check_growth(&self, state: &State<'_>, room: RoomUid, before: &Self) -> Result<(), ApplyError> {
        if self.check_growth_since(before).is_ok() {
            return Ok(());
        }
        let (mut relaxed, held) = (*self, held_bytes(&state.overlay, &state.keys, room)?);
        relaxed.limits.max_embedded_bytes += held;
        relaxed.limits.max_object_bytes += held;
        Ok(relaxed.check_growth_since(before)?)
    }

    fn check_growth_since(&self, before: &FilesHeader) -> Result<(), FileRefusal> {
        let totals = [
            (FileQuota::Files, self.files, before.files, self.limits.max_files),
            (FileQuota::Uploads, self.uploads, before.uploads, MAX_UPLOADS),
            (FileQuota::EmbeddedBytes, self.embedded_bytes, before.embedded_bytes, self.limits.max_embedded_bytes),
            (FileQuota::ObjectBytes, self.object_bytes, before.object_bytes, self.limits.max_object_bytes),
        ];
        for (quota, now, before, limit) in totals {
            if now > limit.max(before) {
                return Err(FileRefusal::Full { quota, limit });
            }
        }
        Ok(())
    }

    pub(crate) fn bytes_in(&mut self, home: &Home) -> &mut u64 {
        match home {
            Home::Embedded => &mut self.embedded_bytes,
            Home::Objects(_) => &mut self.object_bytes,
        }
    }

    /// Ids follow the clock, so a room that is created again or restored does not repeat the ids that clients hold.
    pub(super) fn allocate_id(&mut self, now: Timestamp) -> ContentId {
        const IDS_PER_MS: u64 = 1 << 12;
        self.last_id = ContentId((self.last_id.0 + 1).max(now.0.saturating_mul(IDS_PER_MS)));
        self.last_id
    }
}

/// Lowers a total. A total that would become negative is damaged.
pub(crate) fn subtract(total: &mut u64, amount: u64) -> Result<(), TableError> {
    *total = total.checked_sub(amount).ok_or_else(|| damaged(FilesHeader::NAME, "it counts less than is stored"))?;
    Ok(())
}

impl Record for FilesHeader {
    const NAME: &'static str = "header of files";

    fn write(&self, writer: &mut Writer) {
        writer.varint(self.files);
        writer.varint(self.uploads);
        writer.varint(self.embedded_bytes);
        writer.varint(self.object_bytes);
        writer.varint(self.retired_bytes);
        writer.varint(self.parts);
        writer.varint(self.changes);
        writer.revision(self.trimmed_to);
        writer.varint(self.last_id.0);
        writer.varint(self.limits.max_files);
        writer.varint(self.limits.max_embedded_bytes);
        writer.varint(self.limits.max_object_bytes);
        writer.varint(self.limits.download_grace_ms);
        if self.trashed_bytes > 0 {
            writer.varint(self.trashed_bytes);
        }
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        Ok(FilesHeader {
            files: reader.varint()?,
            uploads: reader.varint()?,
            embedded_bytes: reader.varint()?,
            object_bytes: reader.varint()?,
            retired_bytes: reader.varint()?,
            parts: reader.varint()?,
            changes: reader.varint()?,
            trimmed_to: reader.revision()?,
            last_id: ContentId(reader.varint()?),
            limits: FileLimits {
                max_files: reader.varint()?,
                max_embedded_bytes: reader.varint()?,
                max_object_bytes: reader.varint()?,
                download_grace_ms: reader.varint()?,
            },
            trashed_bytes: if reader.is_at_end() { 0 } else { reader.varint()? },
        })
    }
}

/// Size of the embedded content of all rooms of a shard, including retired content. Not stored while it is 0.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct ShardFileBytes(pub u64);

impl ShardFileBytes {
    pub fn load(reads: &(impl TableReads + ?Sized), keys: &Keys) -> Result<Self, TableError> {
        Ok(load(reads, &keys.shard_file_bytes())?.unwrap_or_default())
    }

    /// Returns the total with `bytes` more, unless that exceeds `limit`.
    pub(super) fn with(state: &State<'_>, bytes: u64, limit: u64) -> Result<Self, ApplyError> {
        let total = Self::load(&state.overlay, &state.keys)?.0.saturating_add(bytes);
        if total > limit {
            return Err(FileRefusal::Full { quota: FileQuota::ShardBytes, limit }.into());
        }
        Ok(ShardFileBytes(total))
    }

    pub(super) fn release(state: &mut State<'_>, bytes: u64) -> Result<(), TableError> {
        let mut total = Self::load(&state.overlay, &state.keys)?;
        subtract(&mut total.0, bytes)?;
        total.store(state);
        Ok(())
    }

    pub(super) fn store(self, state: &mut State<'_>) {
        match self.0 {
            0 => state.overlay.delete(state.keys.shard_file_bytes()),
            _ => state.overlay.put(state.keys.shard_file_bytes(), self.encode()),
        }
    }
}

impl Record for ShardFileBytes {
    const NAME: &'static str = "size of a shard's files";

    fn write(&self, writer: &mut Writer) {
        writer.varint(self.0);
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        reader.varint().map(ShardFileBytes)
    }
}
