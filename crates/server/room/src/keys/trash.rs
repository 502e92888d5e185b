//! Builds the keys of the trash: the entries in their rooms, and the shard's indexes of them.

use std::ops::{Range, RangeInclusive};

use conclave_types::{DocumentNumber, ProjectId, Revision, RoomName, RoomNumber, RoomUid, Slot, Timestamp};

use super::{CLASS_TRASH, Keys, Tag, escape, name, smallest_greater_key, take, unescape};
use crate::codec::damaged;
use crate::{TableError, TrashPosition};

const TOTAL: u8 = 0;
const BY_AGE: u8 = 1;
const BY_NAME: u8 = 2;

impl Keys {
    pub fn trash_entry(&self, room: RoomUid, revision: Revision) -> Vec<u8> {
        self.key_with_revision(room, Tag::Trash, revision)
    }

    pub fn trash_entries(&self, room: RoomUid, revisions: &RangeInclusive<Revision>) -> Range<Vec<u8>> {
        self.trash_entry(room, *revisions.start())..smallest_greater_key(self.trash_entry(room, *revisions.end()))
    }

    /// Returns the key that tells a replica to keep the content of a document in the trash.
    pub fn trashed_document(&self, room: RoomUid, document: DocumentNumber) -> Vec<u8> {
        [self.room(room, Tag::TrashedDocument, 0), document.0.to_be_bytes().into()].concat()
    }

    pub fn held_bytes(&self, room: RoomUid) -> Vec<u8> {
        self.room(room, Tag::HeldBytes, 0)
    }

    pub fn held_prefix(&self, room: RoomUid, prefix: &[u8]) -> Vec<u8> {
        [&self.room(room, Tag::HeldPrefix, 0), prefix].concat()
    }

    pub fn all_trashed_rooms(&self) -> Range<Vec<u8>> {
        [self.class(CLASS_TRASH, 0), vec![BY_NAME]].concat()..self.class(CLASS_TRASH + 1, 0)
    }

    pub fn trash_total(&self, project: &ProjectId) -> Vec<u8> {
        self.trash_of_project(TOTAL, project)
    }

    pub fn trash_totals(&self) -> Range<Vec<u8>> {
        let [start, end] = [TOTAL, BY_AGE].map(|index| [self.class(CLASS_TRASH, 0), vec![index]].concat());
        start..end
    }

    pub fn parse_project_of_trash_total(&self, key: &[u8]) -> Result<ProjectId, TableError> {
        let project = key.strip_prefix(&self.trash_totals().start[..]).and_then(|mut rest| unescape(&mut rest));
        project.and_then(name).ok_or_else(|| damaged("size of a project's trash", "key"))
    }

    pub fn trash_by_age(&self, project: &ProjectId, position: TrashPosition) -> Vec<u8> {
        [self.trash_of_project(BY_AGE, project), position.to_bytes()].concat()
    }

    pub fn trash_since(&self, project: &ProjectId, from: Timestamp) -> Range<Vec<u8>> {
        let prefix = self.trash_of_project(BY_AGE, project);
        [&prefix[..], &from.0.to_be_bytes()].concat()..[&prefix[..], &[0xff; TrashPosition::BYTES + 1]].concat()
    }

    pub fn parse_trash_position(key: &[u8]) -> Result<TrashPosition, TableError> {
        let bytes = key.last_chunk::<{ TrashPosition::BYTES }>();
        bytes.and_then(|bytes| TrashPosition::from_bytes(bytes)).ok_or_else(|| damaged("index of the trash", "key"))
    }

    pub fn trashed_room(&self, project: &ProjectId, name: &RoomName, room: RoomUid, revision: Revision) -> Vec<u8> {
        [self.trashed_room_prefix(project, name, revision), room.number.0.to_be_bytes().into()].concat()
    }

    pub fn trashed_rooms(
        &self,
        project: &ProjectId,
        name: &RoomName,
        revisions: &RangeInclusive<Revision>,
    ) -> Range<Vec<u8>> {
        let end = [self.trashed_room_prefix(project, name, *revisions.end()), vec![0xff; 9]].concat();
        self.trashed_room_prefix(project, name, *revisions.start())..end
    }

    pub fn parse_trashed_room(key: &[u8]) -> Result<(Revision, RoomNumber), TableError> {
        let rest = key.len().checked_sub(8).and_then(|end| key.get(..end)).unwrap_or_default();
        Ok((Keys::parse_trailing_revision(rest)?, RoomNumber(Keys::parse_trailing_number(key)?)))
    }

    fn trashed_room_prefix(&self, project: &ProjectId, name: &RoomName, revision: Revision) -> Vec<u8> {
        let mut key = self.trash_of_project(BY_NAME, project);
        escape(name.as_bytes(), &mut key);
        key.extend_from_slice(&revision.0.to_be_bytes());
        key
    }

    fn trash_of_project(&self, index: u8, project: &ProjectId) -> Vec<u8> {
        let mut key = self.class(CLASS_TRASH, 96);
        key.push(index);
        escape(project.as_bytes(), &mut key);
        key
    }
}

impl TrashPosition {
    const BYTES: usize = 26;

    /// Returns bytes that sort as positions do.
    pub fn to_bytes(self) -> Vec<u8> {
        let TrashPosition { wall_time, room, revision } = self;
        let slot = room.slot.0.to_be_bytes();
        [&wall_time.0.to_be_bytes()[..], &slot, &room.number.0.to_be_bytes(), &revision.0.to_be_bytes()].concat()
    }

    pub fn from_bytes(mut bytes: &[u8]) -> Option<TrashPosition> {
        let wall_time = Timestamp(u64::from_be_bytes(take(&mut bytes)?));
        let slot = Slot(u16::from_be_bytes(take(&mut bytes)?));
        let number = RoomNumber(u64::from_be_bytes(take(&mut bytes)?));
        let revision = Revision(u64::from_be_bytes(take(&mut bytes)?));
        bytes.is_empty().then_some(TrashPosition { wall_time, room: RoomUid { slot, number }, revision })
    }
}

#[cfg(test)]
mod tests {
    use conclave_types::ShardId;

    use super::*;

    #[test]
    fn keys_of_the_trash_are_stable() {
        let (keys, project) = (Keys::new(ShardId(0)), "p".parse().unwrap());
        let room = RoomUid { slot: Slot(2), number: RoomNumber(3) };
        let position = TrashPosition { wall_time: Timestamp(1), room, revision: Revision(4) };
        let [one, three, four] = [1_u64, 3, 4].map(u64::to_be_bytes);
        assert_eq!(keys.trash_entry(room, Revision(4)), [&[0, 1, 2, 0, 2][..], &three, &[0x88], &four].concat());
        assert_eq!(keys.trash_total(&project), b"\0\x01\x0d\x00p\0\0");
        let by_age = keys.trash_by_age(&project, position);
        assert_eq!(by_age, [&b"\0\x01\x0d\x01p\0\0"[..], &one, &[0, 2], &three, &four].concat());
        assert_eq!(Keys::parse_trash_position(&by_age), Ok(position));
        let by_name = keys.trashed_room(&project, &"r".parse().unwrap(), room, Revision(4));
        assert_eq!(by_name, [&b"\0\x01\x0d\x02p\0\0r\0\0"[..], &four, &three].concat());
        assert_eq!(Keys::parse_trashed_room(&by_name), Ok((Revision(4), RoomNumber(3))));
    }
}
