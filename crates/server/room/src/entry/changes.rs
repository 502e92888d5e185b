//! Records the newest changes to a room's key-value entries. The records serve watchers and history requests. They are
//! also used to check the write condition that nothing under a key prefix has changed.
//!
//! Change records are keyed by revision, so a search for one key prefix must read all records in a revision range. To
//! keep the records small, an entry larger than [`MAX_INLINE_BYTES`] is stored outside its change record, and is read
//! only when needed. Once the records exceed the room's limits, a write deletes the oldest of them. Invariant: every
//! change after the revision `StateHeader::trimmed_to` is stored.

use bytes::Bytes;
use conclave_types::{EntryKey, ParticipantName, Revision, RoomUid, Timestamp};

use super::{Entry, StateHeader};
use crate::codec::{Reader, Record, Writer, damaged};
use crate::keys::Keys;
use crate::state::{State, load};
use crate::{Change, ChangeKind, Effect, TableError, TableReads, Tables};

/// Maximum encoded size of an entry that is stored inside its change record.
const MAX_INLINE_BYTES: usize = 512;
/// Maximum number of old records that one write deletes from the history of entry changes.
const TRIM_STEP: u64 = 1_024;
/// A room may exceed its limits on change records by 1/128 before the oldest records are deleted. This slack lets one
/// scan delete many records, where otherwise every write would have to delete one.
const SLACK_DIVISOR: u64 = 128;

/// A change of one entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EntryChange {
    /// The entry was created or changed. Holds the entry after the write.
    Written(Box<Entry>),
    Deleted,
    Expired,
}

/// Stored change. The revision is part of the storage key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ChangeRecord {
    pub key: EntryKey,
    pub time: Timestamp,
    /// Participant that made the change, or `None` if the entry expired.
    pub participant: Option<ParticipantName>,
    kind: StoredChangeKind,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum StoredChangeKind {
    /// Holds the encoded entry.
    WrittenInline(Bytes),
    /// The entry was too large to store inline. The encoded entry has `bytes` bytes and is stored under
    /// [`Keys::large_entry_of_change_key`].
    WrittenSeparately {
        bytes: u64,
    },
    Deleted,
    Expired,
}

impl ChangeRecord {
    /// Returns the size of this change, as counted towards the room's `max_change_bytes` limit.
    pub fn size_bytes(&self) -> u64 {
        let entry_bytes = match &self.kind {
            StoredChangeKind::WrittenInline(entry) => entry.len() as u64,
            StoredChangeKind::WrittenSeparately { bytes } => *bytes,
            StoredChangeKind::Deleted | StoredChangeKind::Expired => 0,
        };
        self.key.as_bytes().len() as u64 + entry_bytes
    }

    /// Returns the change that this record describes. For a write, the result includes the written entry. `revision` is
    /// the revision under which this record is stored.
    pub fn load_change(
        &self,
        reads: &(impl TableReads + ?Sized),
        keys: &Keys,
        room: RoomUid,
        revision: Revision,
    ) -> Result<EntryChange, TableError> {
        let entry = match &self.kind {
            StoredChangeKind::WrittenInline(entry) => Entry::decode(entry.clone())?,
            StoredChangeKind::WrittenSeparately { .. } => load(reads, &keys.large_entry_of_change_key(room, revision))?
                .ok_or_else(|| damaged(Entry::NAME, "missing for a change"))?,
            StoredChangeKind::Deleted => return Ok(EntryChange::Deleted),
            StoredChangeKind::Expired => return Ok(EntryChange::Expired),
        };
        Ok(EntryChange::Written(Box::new(entry)))
    }
}

/// Makes a change to an entry's record, stores the change, and emits it to watchers.
pub(super) fn record(
    state: &mut State<'_>,
    header: &mut StateHeader,
    room: RoomUid,
    revision: Revision,
    key: &EntryKey,
    change: EntryChange,
) -> Result<(), TableError> {
    let encoded = if let EntryChange::Written(entry) = &change { Some(entry.encode()) } else { None };
    match &encoded {
        Some(entry) => state.overlay.put(state.keys.entry(room, key), entry.clone()),
        None => state.overlay.delete(state.keys.entry(room, key)),
    }
    let kind = match encoded {
        Some(entry) if entry.len() <= MAX_INLINE_BYTES => StoredChangeKind::WrittenInline(entry),
        Some(entry) => {
            let bytes = entry.len() as u64;
            state.overlay.put(state.keys.large_entry_of_change_key(room, revision), entry);
            StoredChangeKind::WrittenSeparately { bytes }
        }
        None if change == EntryChange::Expired => StoredChangeKind::Expired,
        None => StoredChangeKind::Deleted,
    };
    let participant = state.actor().participant.clone().filter(|_| kind != StoredChangeKind::Expired);
    let record = ChangeRecord { key: key.clone(), time: state.clock(), participant, kind };
    state.overlay.put(state.keys.entry_change(room, revision), record.encode());
    header.changes += 1;
    header.change_bytes += record.size_bytes();
    trim(state, header, room)?;

    let ChangeRecord { key, time, participant, .. } = record;
    let kind = ChangeKind::EntryChanged { key, change };
    // If a change names a session, the host does not send the change to that session. Leave `session` empty, so that
    // the writer's own watches also receive this change, in order with other writers' changes.
    state.emit(Effect::Changed(Change {
        room,
        revision,
        commit_revision: Revision(0),
        time,
        participant,
        session: None,
        kind,
    }));
    Ok(())
}

/// Deletes the oldest change records if the room keeps more of them than its limits allow.
pub(super) fn trim(state: &mut State<'_>, header: &mut StateHeader, room: RoomUid) -> Result<(), TableError> {
    let (max_changes, max_bytes) = (header.limits.max_changes, header.limits.max_change_bytes);
    if header.changes <= max_changes.saturating_add(max_changes / SLACK_DIVISOR)
        && header.change_bytes <= max_bytes.saturating_add(max_bytes / SLACK_DIVISOR)
    {
        return Ok(());
    }
    let mut to_delete = Vec::new();
    for stored in after(&state.overlay, &state.keys, room, header.trimmed_to).take(TRIM_STEP as usize) {
        let (revision, record) = stored?;
        let left = header.changes.checked_sub(1).zip(header.change_bytes.checked_sub(record.size_bytes()));
        (header.changes, header.change_bytes) =
            left.ok_or_else(|| damaged(StateHeader::NAME, "it counts fewer changes than are stored"))?;
        header.trimmed_to = revision;
        to_delete.push(state.keys.entry_change(room, revision));
        if let StoredChangeKind::WrittenSeparately { .. } = record.kind {
            to_delete.push(state.keys.large_entry_of_change_key(room, revision));
        }
        if header.changes <= max_changes && header.change_bytes <= max_bytes {
            break;
        }
    }
    to_delete.into_iter().for_each(|key| state.overlay.delete(key));
    Ok(())
}

/// Iterates over the stored changes after a revision, oldest first.
pub(crate) fn after<'a>(
    reads: &'a (impl TableReads + ?Sized),
    keys: &Keys,
    room: RoomUid,
    revision: Revision,
) -> impl Iterator<Item = Result<(Revision, ChangeRecord), TableError>> + 'a {
    let range = keys.entry_changes_key_range(room, revision);
    reads.scan(&range.start, &range.end).map(|pair| {
        let (key, value) = pair?;
        Ok((Keys::parse_trailing_revision(&key)?, ChangeRecord::decode(value)?))
    })
}

const WRITTEN_INLINE: u8 = 1;
const WRITTEN_SEPARATELY: u8 = 2;
const DELETED: u8 = 3;
const EXPIRED: u8 = 4;

impl Record for ChangeRecord {
    const NAME: &'static str = "change of a state entry";

    fn write(&self, writer: &mut Writer) {
        writer.bytes(self.key.as_bytes());
        writer.time(self.time);
        writer.optional_participant(self.participant.as_ref());
        match &self.kind {
            StoredChangeKind::WrittenInline(entry) => {
                writer.u8(WRITTEN_INLINE);
                writer.rest(entry);
            }
            StoredChangeKind::WrittenSeparately { bytes } => {
                writer.u8(WRITTEN_SEPARATELY);
                writer.varint(*bytes);
            }
            StoredChangeKind::Deleted => writer.u8(DELETED),
            StoredChangeKind::Expired => writer.u8(EXPIRED),
        }
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        Ok(ChangeRecord {
            key: reader.entry_key()?,
            time: reader.time()?,
            participant: reader.optional_participant()?,
            kind: match reader.u8()? {
                WRITTEN_INLINE => StoredChangeKind::WrittenInline(reader.rest()),
                WRITTEN_SEPARATELY => StoredChangeKind::WrittenSeparately { bytes: reader.varint()? },
                DELETED => StoredChangeKind::Deleted,
                EXPIRED => StoredChangeKind::Expired,
                _ => return Err(reader.damaged("unknown kind")),
            },
        })
    }

    fn expected_bytes(&self) -> usize {
        const OTHER_FIELDS_BYTES: usize = 48;
        let entry_bytes = if let StoredChangeKind::WrittenInline(entry) = &self.kind { entry.len() } else { 0 };
        OTHER_FIELDS_BYTES + self.key.as_bytes().len() + entry_bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_of_each_kind_of_change_is_stable() {
        let kinds: [(_, &[u8]); 4] = [
            (StoredChangeKind::WrittenInline(Bytes::from_static(b"xy")), b"\x01xy"),
            (StoredChangeKind::WrittenSeparately { bytes: 600 }, b"\x02\xd8\x04"),
            (StoredChangeKind::Deleted, b"\x03"),
            (StoredChangeKind::Expired, b"\x04"),
        ];
        for (kind, end) in kinds {
            let (key, participant) = ("k".parse().expect("a key"), "ada".parse().ok());
            let record = ChangeRecord { key, time: Timestamp(9), participant, kind };
            let bytes = Bytes::from([b"\x01\x01k\x09\x03ada", end].concat());
            assert_eq!(record.encode(), bytes);
            assert_eq!(ChangeRecord::decode(bytes), Ok(record));
        }
    }
}
