//! Keeps content that has left its path: first for the downloads that have begun, and then until it is removed.

use conclave_types::file::{DEFAULT_MAX_EMBEDDED_BYTES, MAX_RETIRED_MS};
use conclave_types::{ContentId, FilePath, RoomUid, Timestamp};

use super::header::subtract;
use crate::codec::{Reader, Record, Writer};
use crate::keys::Due;
use crate::state::{State, load};
use crate::{File, FileContent, FilesHeader, Home, TableError};

/// Number of a moved file's latest paths at which downloads still find it.
const MAX_FORMER_PATHS: usize = 8;
/// The grace time while a room has more retired content than it may have files. A room that replaces its files quickly
/// would otherwise fill its shard. A download that is running reads often enough to keep its version.
const SHORT_GRACE_MS: u64 = 2_000;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Retired {
    /// Deadline of the record's timer.
    pub due: Timestamp,
    /// `None` for an upload, and once the removal has begun.
    pub version: Option<FormerVersion>,
    /// `None` if the file was only moved or is in the trash, and so still owns its parts.
    pub parts: Option<OwnedParts>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct FormerVersion {
    pub file: File,
    pub paths: Vec<FilePath>,
    pub retire_time: Timestamp,
}

/// Enough about some parts to remove them without reading them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct OwnedParts {
    pub home: Home,
    /// No part has this index or a higher one.
    pub end: u64,
    pub count: u64,
    pub size_bytes: u64,
}

impl OwnedParts {
    pub(super) fn of(content: &FileContent) -> Self {
        let count = content.part_count();
        OwnedParts { home: content.home.clone(), end: count, count, size_bytes: content.size_bytes }
    }

    /// Takes the parts out of the room's quota.
    pub(crate) fn retire(self, header: &mut FilesHeader) -> Result<Self, TableError> {
        subtract(header.bytes_in(&self.home), self.size_bytes)?;
        if self.home == Home::Embedded {
            header.retired_bytes += self.size_bytes;
        }
        Ok(self)
    }
}

/// Retires a file that is replaced or deleted.
pub(super) fn retire_file(
    state: &mut State<'_>,
    header: &mut FilesHeader,
    room: RoomUid,
    path: &FilePath,
    file: File,
) -> Result<(), TableError> {
    let parts = OwnedParts::of(&file.content).retire(header)?;
    subtract(&mut header.files, 1)?;
    keep_readable(state, header, room, path, file, Some(parts))
}

/// Lets downloads read `file` at `path` for the room's grace time.
pub(super) fn keep_readable(
    state: &mut State<'_>,
    header: &FilesHeader,
    room: RoomUid,
    path: &FilePath,
    file: File,
    parts: Option<OwnedParts>,
) -> Result<(), TableError> {
    let id = file.content.id;
    let mut paths = vec![path.clone()];
    if let Some(earlier) = load::<Retired>(&state.overlay, &state.keys.retired_content(room, id))? {
        state.unschedule(earlier.due, &Due::Content(room, id));
        paths.extend(earlier.version.into_iter().flat_map(|version| version.paths).filter(|former| former != path));
        paths.truncate(MAX_FORMER_PATHS);
    }
    let mut grace_ms = header.limits.download_grace_ms;
    if header.retired_bytes.saturating_sub(header.trashed_bytes)
        > header.limits.max_embedded_bytes.max(DEFAULT_MAX_EMBEDDED_BYTES)
    {
        grace_ms = grace_ms.min(SHORT_GRACE_MS);
    }
    let version = Some(FormerVersion { file, paths, retire_time: state.clock() });
    let retired = Retired { due: state.clock().plus_ms(grace_ms), version, parts };
    retired.store(state, room, id);
    Ok(())
}

impl Retired {
    /// Stores the record and starts its timer.
    pub(super) fn store(&self, state: &mut State<'_>, room: RoomUid, id: ContentId) {
        state.overlay.put(state.keys.retired_content(room, id), self.encode());
        state.schedule(self.due, &Due::Content(room, id));
    }

    /// Returns the later deadline that a read at `now` needs, if less than half of the grace time is left.
    pub fn extended_deadline(&self, now: Timestamp, grace_ms: u64) -> Option<Timestamp> {
        let deadline = now.plus_ms(grace_ms).min(self.version.as_ref()?.retire_time.plus_ms(MAX_RETIRED_MS));
        (self.due <= now.plus_ms(grace_ms / 2) && deadline > self.due).then_some(deadline)
    }
}

impl Record for Retired {
    const NAME: &'static str = "retired content";

    fn write(&self, writer: &mut Writer) {
        writer.time(self.due);
        writer.u8(self.version.is_some().into());
        if let Some(version) = &self.version {
            version.file.write(writer);
            writer.varint(version.paths.len() as u64);
            version.paths.iter().for_each(|path| writer.bytes(path.as_bytes()));
            writer.time(version.retire_time);
        }
        writer.u8(self.parts.is_some().into());
        if let Some(parts) = &self.parts {
            writer.bytes(parts.home.store().as_bytes());
            writer.varint(parts.end);
            writer.varint(parts.count);
            writer.varint(parts.size_bytes);
        }
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        let mut retired = Retired { due: reader.time()?, version: None, parts: None };
        if reader.flag()? {
            retired.version = Some(FormerVersion {
                file: File::read(reader)?,
                paths: (0..reader.varint()?).map(|_| reader.file_path()).collect::<Result<_, _>>()?,
                retire_time: reader.time()?,
            });
        }
        if reader.flag()? {
            retired.parts = Some(OwnedParts {
                home: Home::of(reader.text()?),
                end: reader.varint()?,
                count: reader.varint()?,
                size_bytes: reader.varint()?,
            });
        }
        Ok(retired)
    }
}
