//! Keeps a database, table or memory in the trash of its table server's system room.
//!
//! The table server stores it as the entries and files under one prefix. These stay where they are, but are *held*:
//! they count against no limit, and are not exported. A prefix is held until it is taken back or has been erased.

use bytes::Bytes;
use conclave_types::{EntryKey, KeyPrefix, Revision, RoomName, RoomUid, Timestamp};

use super::{TrashContent, TrashTerms};
use crate::advance::Budget;
use crate::codec::{Reader, Record, Writer};
use crate::entry::delete_prefix;
use crate::keys::{Due, Keys};
use crate::state::{State, load};
use crate::transaction::{Apply, ApplyError, Target};
use crate::{FilesHeader, Outcome, Refusal, TableError, TableReads, Tables, file};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Held {
    /// Ends in `/`.
    pub prefix: KeyPrefix,
    /// The tenant's room.
    pub owner: RoomName,
    pub kind: HeldKind,
    pub path: String,
    pub branch: String,
    /// Only the table server reads it.
    pub payload: Bytes,
}

/// The numbers are stored, and equal those of `conclave.v1.TrashKind`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HeldKind {
    Database = 4,
    Table = 5,
    Memory = 6,
}

/// Hands a prefix to a new entry of the trash. Takes one revision. Needs feature level 5.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddToTrash {
    pub room: RoomUid,
    pub held: Box<Held>,
    /// The leader measures it, because one command cannot read that much.
    pub size_bytes: u64,
    /// `None` erases the prefix without an entry.
    pub trash: Option<Box<TrashTerms>>,
}

/// Removes such an entry, and keeps its data. Needs feature level 5.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TakeFromTrash {
    pub room: RoomUid,
    pub revision: Revision,
}

/// Marks a held prefix.
#[derive(Debug, PartialEq, Eq)]
struct Mark {
    size_bytes: u64,
    /// The last entry that has been erased. Steps resume there, to skip the RocksDB tombstones.
    erased_to: Option<EntryKey>,
}

/// The sum of a room's marks. Not stored while it is 0.
#[derive(Debug, PartialEq, Eq)]
struct HeldBytes(u64);

impl HeldKind {
    pub fn from_number(number: i32) -> Option<HeldKind> {
        [HeldKind::Database, HeldKind::Table, HeldKind::Memory].into_iter().find(|kind| *kind as i32 == number)
    }
}

impl Apply for AddToTrash {
    fn target(&self) -> Target<'_> {
        Target::Room(self.room)
    }

    fn payload_bytes(&self) -> usize {
        let Held { prefix, path, branch, payload, .. } = &*self.held;
        prefix.as_bytes().len() + path.len() + branch.len() + payload.len()
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let AddToTrash { room, held, size_bytes, trash } = self;
        state.active_room(room)?.ok_or(Refusal::RoomNotFound)?;
        let revision = state.next_revision(room)?;
        // An altered archive can give two databases one prefix. It must count only once.
        release(state, room, &held.prefix)?;
        state
            .overlay
            .put(state.keys.held_prefix(room, held.prefix.as_bytes()), Mark { size_bytes, erased_to: None }.encode());
        set_held_bytes(state, room, held_bytes(&state.overlay, &state.keys, room)? + size_bytes);
        match trash {
            Some(terms) => super::insert(state, room, revision, TrashContent::Held(*held), size_bytes, &terms)?,
            None => erase(state, room, *held),
        }
        Ok(Outcome::RoomUpdated { revision })
    }
}

impl Apply for TakeFromTrash {
    fn target(&self) -> Target<'_> {
        Target::Room(self.room)
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let TakeFromTrash { room, revision } = self;
        state.active_room(room)?.ok_or(Refusal::RoomNotFound)?;
        let TrashContent::Held(held) = super::take(state, room, revision)?.content else {
            return Err(Refusal::TrashEntryNotFound.into());
        };
        release(state, room, &held.prefix)?;
        FilesHeader::load(&state.overlay, &state.keys, room)?.check_growth(state, room, &FilesHeader::default())?;
        Ok(Outcome::RoomUpdated { revision: state.next_revision(room)? })
    }
}

/// Returns the size of the entries and files that the trash holds in a room.
pub(crate) fn held_bytes(reads: &(impl TableReads + ?Sized), keys: &Keys, room: RoomUid) -> Result<u64, TableError> {
    Ok(load::<HeldBytes>(reads, &keys.held_bytes(room))?.map_or(0, |held| held.0))
}

/// Returns the size of the held prefix with which an entry's key or a file's path starts.
pub(crate) fn held_prefix_len(
    reads: &dyn TableReads,
    keys: &Keys,
    room: RoomUid,
    name: &[u8],
) -> Result<Option<usize>, TableError> {
    for len in (1..=name.len()).filter(|len| name[len - 1] == b'/') {
        if reads.get(&keys.held_prefix(room, &name[..len]))?.is_some() {
            return Ok(Some(len));
        }
    }
    Ok(None)
}

pub(super) fn erase(state: &mut State<'_>, room: RoomUid, held: Held) {
    state.schedule(state.clock(), &Due::EraseHeld(room, held.prefix));
}

/// Removes some entries or files of a held prefix.
pub(crate) fn erase_step(
    state: &mut State<'_>,
    deadline: Timestamp,
    room: RoomUid,
    prefix: &KeyPrefix,
    budget: &mut Budget,
) -> Result<(), TableError> {
    let (due, key) = (Due::EraseHeld(room, prefix.clone()), state.keys.held_prefix(room, prefix.as_bytes()));
    state.unschedule(deadline, &due);
    budget.spend(1);
    let Some(mut mark) = load::<Mark>(&state.overlay, &key)? else { return Ok(()) };
    if delete_prefix::erase_some(state, room, prefix, &mut mark.erased_to, budget)?
        || file::trash::erase_some(state, room, prefix.as_str(), budget)?
        || delete_prefix::forget_changes(state, room)?
    {
        state.overlay.put(key, mark.encode());
        state.schedule(state.clock(), &due);
        return Ok(());
    }
    release(state, room, prefix)
}

fn release(state: &mut State<'_>, room: RoomUid, prefix: &KeyPrefix) -> Result<(), TableError> {
    let key = state.keys.held_prefix(room, prefix.as_bytes());
    let Some(mark) = load::<Mark>(&state.overlay, &key)? else { return Ok(()) };
    state.overlay.delete(key);
    set_held_bytes(state, room, held_bytes(&state.overlay, &state.keys, room)?.saturating_sub(mark.size_bytes));
    Ok(())
}

fn set_held_bytes(state: &mut State<'_>, room: RoomUid, bytes: u64) {
    match bytes {
        0 => state.overlay.delete(state.keys.held_bytes(room)),
        _ => state.overlay.put(state.keys.held_bytes(room), HeldBytes(bytes).encode()),
    }
}

impl Held {
    pub(super) fn write(&self, writer: &mut Writer) {
        writer.bytes(self.prefix.as_bytes());
        writer.bytes(self.owner.as_bytes());
        writer.u8(self.kind as u8);
        writer.bytes(self.path.as_bytes());
        writer.bytes(self.branch.as_bytes());
        writer.bytes(&self.payload);
    }

    pub(super) fn read(reader: &mut Reader) -> Result<Self, TableError> {
        Ok(Held {
            prefix: reader.text()?.parse().map_err(|_| reader.damaged("prefix"))?,
            owner: reader.text()?.parse().map_err(|_| reader.damaged("room"))?,
            kind: HeldKind::from_number(reader.u8()?.into()).ok_or_else(|| reader.damaged("unknown kind"))?,
            path: reader.text()?,
            branch: reader.text()?,
            payload: reader.bytes()?,
        })
    }
}

impl Record for Mark {
    const NAME: &'static str = "mark of a held prefix";

    fn write(&self, writer: &mut Writer) {
        writer.varint(self.size_bytes);
        self.erased_to.iter().for_each(|key| writer.bytes(key.as_bytes()));
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        let size_bytes = reader.varint()?;
        Ok(Mark { size_bytes, erased_to: (!reader.is_at_end()).then(|| reader.entry_key()).transpose()? })
    }
}

impl Record for HeldBytes {
    const NAME: &'static str = "size of a room's held prefixes";

    fn write(&self, writer: &mut Writer) {
        writer.varint(self.0);
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        reader.varint().map(HeldBytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encodings_are_stable() {
        let bytes = Bytes::from_static(b"\x02l/\x01r\x05\x01t\x01b\x01p");
        let held = Held::read(&mut Reader::inner(bytes.clone(), "held")).unwrap();
        assert_eq!((held.prefix.as_str(), held.kind, &*held.path, &*held.branch), ("l/", HeldKind::Table, "t", "b"));
        let mut writer = Writer::with_capacity(0);
        held.write(&mut writer);
        assert_eq!(writer.finish(), bytes);
        let mark = Mark { size_bytes: 7, erased_to: "k".parse().ok() };
        assert_eq!([mark.encode(), HeldBytes(9).encode()], [&b"\x01\x07\x01k"[..], b"\x01\x09"]);
        assert_eq!(Mark::decode(mark.encode()), Ok(mark));
    }
}
