//! Keeps what was deleted, so that it can be brought back. `docs/design/trash.md` gives the reasons for this design.
//!
//! ```text
//! delete → entry ── restore ─────────────────────────→ back in use
//!            '───── purge, expiry, the bound → erase → removed in steps
//! ```
//!
//! An entry lies in its room's key range, under the revision of the deletion. Invariant: each entry has one timer, and
//! is listed and counted in the shard's [`index`].

pub(crate) mod change;
pub(crate) mod held;
pub(crate) mod index;
pub(crate) mod timers;

use conclave_types::trash::MIN_TRASH_ENTRY_BYTES;
use conclave_types::{DocumentNumber, FilePath, ParticipantName, Revision, RoomUid, Timestamp};

use crate::codec::{Reader, Record, Writer};
use crate::document::DocumentMetadata;
use crate::keys::{Due, Keys, Tag};
use crate::state::{State, load};
use crate::transaction::ApplyError;
use crate::{File, Home, Refusal, TableError, TableReads, Tables, document, file, object_prefix, outbox, room};

pub use held::{Held, HeldKind};

/// The terms on which a deletion goes to the trash. The leader takes them from the project's settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TrashTerms {
    pub deleter: ParticipantName,
    /// The leader's wall clock, by which the entries of all shards are ordered.
    pub wall_time: Timestamp,
    pub period_ms: u64,
    /// The bound of the project's trash.
    pub max_bytes: u64,
    /// The size that the leader has measured, because replicas compact documents independently. 0 for a file.
    pub size_bytes: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TrashEntry {
    pub content: TrashContent,
    pub size_bytes: u64,
    pub deleter: ParticipantName,
    /// Wall clock time of the deletion.
    pub wall_time: Timestamp,
    pub period_ms: u64,
    /// Deadline of the entry's timer, on the shard's clock.
    pub due: Timestamp,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TrashContent {
    /// The room that holds the entry. `table_bytes` lie in another shard, and are not part of the entry's size.
    Room {
        table_bytes: u64,
    },
    Document(TrashedDocument),
    File(FilePath, Box<File>),
    Held(Held),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TrashedDocument {
    pub(crate) number: DocumentNumber,
    pub(crate) header: DocumentMetadata,
}

impl TrashedDocument {
    pub fn path(&self) -> &str {
        self.header.path.as_str()
    }
}

impl TrashEntry {
    /// Returns the size of all that the entry keeps.
    pub fn total_bytes(&self) -> u64 {
        match self.content {
            TrashContent::Room { table_bytes } => self.size_bytes.saturating_add(table_bytes),
            _ => self.size_bytes,
        }
    }

    /// Returns the size with which the entry counts towards its project's bound.
    pub fn counted_bytes(&self) -> u64 {
        self.total_bytes().max(MIN_TRASH_ENTRY_BYTES)
    }
}

/// Stores the entry of a deletion that has taken `revision`.
pub(crate) fn insert(
    state: &mut State<'_>,
    room: RoomUid,
    revision: Revision,
    content: TrashContent,
    size_bytes: u64,
    terms: &TrashTerms,
) -> Result<(), TableError> {
    let TrashTerms { deleter, wall_time, period_ms, max_bytes, .. } = terms.clone();
    let due = state.clock().plus_ms(period_ms);
    let entry = TrashEntry { content, size_bytes, deleter, wall_time, period_ms, due };
    state.overlay.put(state.keys.trash_entry(room, revision), entry.encode());
    state.schedule(due, &Due::Trash(room, revision));
    index::add(state, room, revision, &entry, Some(max_bytes))
}

/// Removes an entry that has not expired, and hands its content to the caller.
pub(crate) fn take(state: &mut State<'_>, room: RoomUid, revision: Revision) -> Result<TrashEntry, ApplyError> {
    let entry = find(state, room, revision)?.filter(|entry| entry.due > state.clock());
    let entry = entry.ok_or(Refusal::TrashEntryNotFound)?;
    remove(state, room, revision, &entry)?;
    Ok(entry)
}

/// Removes an entry, and begins the removal of its content.
pub(crate) fn erase(
    state: &mut State<'_>,
    room: RoomUid,
    revision: Revision,
    entry: TrashEntry,
) -> Result<(), TableError> {
    remove(state, room, revision, &entry)?;
    // The removal of the whole room covers the content, but must still find the objects.
    if state.room(room)?.is_none_or(|header| header.state == room::RoomState::Deleting) {
        return release_object(state, room, &entry);
    }
    match entry.content {
        TrashContent::Room { .. } => room::delete::erase_withdrawn(state, room),
        TrashContent::Document(trashed) => {
            document::trash::erase(state, room, trashed.number);
            Ok(())
        }
        TrashContent::File(_, file) => file::trash::erase(state, room, *file),
        TrashContent::Held(held) => {
            held::erase(state, room, held);
            Ok(())
        }
    }
}

/// Call this for each key of a deleted room, before deleting the key.
pub(crate) fn release_record(state: &mut State<'_>, room: RoomUid, key: &[u8]) -> Result<(), TableError> {
    if state.keys.split_room_data_key(key)?.0 != Tag::Trash as u8 {
        return Ok(());
    }
    let revision = Keys::parse_trailing_revision(key)?;
    find(state, room, revision)?.map_or(Ok(()), |entry| erase(state, room, revision, entry))
}

pub(crate) fn find(state: &State<'_>, room: RoomUid, revision: Revision) -> Result<Option<TrashEntry>, TableError> {
    find_in(&state.overlay, &state.keys, room, revision)
}

pub(crate) fn find_in(
    reads: &(impl TableReads + ?Sized),
    keys: &Keys,
    room: RoomUid,
    revision: Revision,
) -> Result<Option<TrashEntry>, TableError> {
    load(reads, &keys.trash_entry(room, revision))
}

fn remove(state: &mut State<'_>, room: RoomUid, revision: Revision, entry: &TrashEntry) -> Result<(), TableError> {
    state.overlay.delete(state.keys.trash_entry(room, revision));
    state.unschedule(entry.due, &Due::Trash(room, revision));
    index::remove(state, room, revision, entry)
}

fn release_object(state: &mut State<'_>, room: RoomUid, entry: &TrashEntry) -> Result<(), TableError> {
    match &entry.content {
        TrashContent::File(_, file) if file.content.home != Home::Embedded => {
            outbox::release_object(state, object_prefix(room, file.content.id))
        }
        _ => Ok(()),
    }
}

const ROOM: u8 = 1;
const DOCUMENT: u8 = 2;
const FILE: u8 = 3;
const HELD: u8 = 4;

impl Record for TrashEntry {
    const NAME: &'static str = "entry of the trash";

    fn write(&self, writer: &mut Writer) {
        writer.varint(self.size_bytes);
        writer.bytes(self.deleter.as_bytes());
        writer.time(self.wall_time);
        writer.varint(self.period_ms);
        writer.time(self.due);
        match &self.content {
            TrashContent::Room { table_bytes } => {
                writer.u8(ROOM);
                writer.varint(*table_bytes);
            }
            TrashContent::Document(TrashedDocument { number, header }) => {
                writer.u8(DOCUMENT);
                number.write(writer);
                header.write(writer);
            }
            TrashContent::File(path, file) => {
                writer.u8(FILE);
                writer.bytes(path.as_bytes());
                file.write(writer);
            }
            TrashContent::Held(held) => {
                writer.u8(HELD);
                held.write(writer);
            }
        }
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        Ok(TrashEntry {
            size_bytes: reader.varint()?,
            deleter: reader.participant()?,
            wall_time: reader.time()?,
            period_ms: reader.varint()?,
            due: reader.time()?,
            content: match reader.u8()? {
                ROOM => TrashContent::Room { table_bytes: reader.varint()? },
                DOCUMENT => TrashContent::Document(TrashedDocument {
                    number: DocumentNumber::read(reader)?,
                    header: DocumentMetadata::read(reader)?,
                }),
                FILE => TrashContent::File(reader.file_path()?, Box::new(File::read(reader)?)),
                HELD => TrashContent::Held(Held::read(reader)?),
                _ => return Err(reader.damaged("unknown kind")),
            },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_of_an_entry_is_stable() {
        let mut entry = TrashEntry {
            content: TrashContent::Room { table_bytes: 6 },
            size_bytes: 2,
            deleter: "a".parse().unwrap(),
            wall_time: Timestamp(3),
            period_ms: 4,
            due: Timestamp(5),
        };
        assert_eq!(&entry.encode()[..], [1, 2, 1, b'a', 3, 4, 5, 1, 6]);
        assert_eq!(TrashEntry::decode(entry.encode()).as_ref(), Ok(&entry));
        let header = DocumentMetadata::decode(b"\x01\x01p\x01\x02\x03\x04\x05\x06"[..].into()).unwrap();
        entry.content = TrashContent::Document(TrashedDocument { number: DocumentNumber(9), header });
        assert_eq!(&entry.encode()[7..], [2, 9, 1, b'p', 1, 2, 3, 4, 5, 6]);
        assert_eq!(TrashEntry::decode(entry.encode()), Ok(entry));
    }
}
