//! Records the newest changes of a room's files by revision, so that a watcher that reconnects can catch up.

use conclave_types::file::MAX_FILE_CHANGES;
use conclave_types::{ContentId, FilePath, ParticipantName, Revision, RoomUid, Timestamp};

use crate::codec::{Reader, Record, Writer, damaged};
use crate::keys::Keys;
use crate::outbox::{self, OutboxChange};
use crate::state::State;
use crate::{Change, ChangeKind, Effect, FileContent, FileWrite, FilesHeader, TableError, TableReads, Tables};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FileChange {
    pub path: FilePath,
    pub kind: FileChangeKind,
    pub id: ContentId,
    pub size_bytes: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FileChangeKind {
    Written,
    MovedTo(FilePath),
    Deleted,
}

/// A change as it is stored under its revision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredFileChange {
    pub time: Timestamp,
    pub participant: ParticipantName,
    pub change: FileChange,
}

/// Allocates the revision of a change, stores the change, and emits it to watchers and to the outbox.
pub(super) fn record(
    state: &mut State<'_>,
    header: &mut FilesHeader,
    write: &FileWrite,
    kind: FileChangeKind,
    content: &FileContent,
) -> Result<Revision, TableError> {
    let room = write.room;
    let revision = state.next_revision(room)?;
    let stored = StoredFileChange {
        time: state.clock(),
        participant: write.writer.clone(),
        change: FileChange { path: write.path.clone(), kind, id: content.id, size_bytes: content.size_bytes },
    };
    state.overlay.put(state.keys.file_change(room, revision), stored.encode());
    header.changes += 1;
    if header.changes > MAX_FILE_CHANGES {
        delete_oldest(state, header, room)?;
    }
    state.attribute_command_to(&write.writer);
    record_in_outbox(state, room, &stored.change)?;
    state.emit(Effect::Changed(Change {
        room,
        revision,
        commit_revision: Revision(0),
        time: stored.time,
        participant: Some(stored.participant),
        // Without a session, the writer's own subscriptions get the change too.
        session: None,
        kind: ChangeKind::FileChanged(stored.change),
    }));
    Ok(revision)
}

fn record_in_outbox(state: &mut State<'_>, room: RoomUid, change: &FileChange) -> Result<(), TableError> {
    let written = |path: &FilePath| OutboxChange::FileWritten { path: path.to_string(), size: change.size_bytes };
    let deleted = || OutboxChange::FileDeleted { path: change.path.to_string() };
    match &change.kind {
        FileChangeKind::Written => outbox::record(state, room, written(&change.path)),
        FileChangeKind::Deleted => outbox::record(state, room, deleted()),
        FileChangeKind::MovedTo(to) => {
            outbox::record(state, room, deleted())?;
            outbox::record(state, room, written(to))
        }
    }
}

fn delete_oldest(state: &mut State<'_>, header: &mut FilesHeader, room: RoomUid) -> Result<(), TableError> {
    let range = state.keys.file_changes(room, header.trimmed_to);
    let oldest = state.overlay.scan(&range.start, &range.end).next().transpose()?;
    let (oldest, _) = oldest.ok_or_else(|| damaged(FilesHeader::NAME, "it counts more changes than are stored"))?;
    header.changes -= 1;
    header.trimmed_to = Keys::parse_trailing_revision(&oldest)?;
    state.overlay.delete(oldest.into());
    Ok(())
}

const WRITTEN: u8 = 1;
const MOVED: u8 = 2;
const DELETED: u8 = 3;

impl Record for StoredFileChange {
    const NAME: &'static str = "change of a file";

    fn write(&self, writer: &mut Writer) {
        writer.time(self.time);
        writer.bytes(self.participant.as_bytes());
        writer.bytes(self.change.path.as_bytes());
        match &self.change.kind {
            FileChangeKind::Written => writer.u8(WRITTEN),
            FileChangeKind::Deleted => writer.u8(DELETED),
            FileChangeKind::MovedTo(to) => {
                writer.u8(MOVED);
                writer.bytes(to.as_bytes());
            }
        }
        writer.varint(self.change.id.0);
        writer.varint(self.change.size_bytes);
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        Ok(StoredFileChange {
            time: reader.time()?,
            participant: reader.participant()?,
            change: FileChange {
                path: reader.file_path()?,
                kind: match reader.u8()? {
                    WRITTEN => FileChangeKind::Written,
                    MOVED => FileChangeKind::MovedTo(reader.file_path()?),
                    DELETED => FileChangeKind::Deleted,
                    _ => return Err(reader.damaged("unknown kind")),
                },
                id: ContentId(reader.varint()?),
                size_bytes: reader.varint()?,
            },
        })
    }
}
