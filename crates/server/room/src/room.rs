//! Defines the records of a room. A room is a workspace whose changes are totally ordered.
//!
//! ```text
//! create → Active → delete → Deleting → (purge, in steps) → gone
//!             ⇅ delete, restore  ↑ erase
//!          Withdrawn ────────────╯
//! ```
//!
//! The fields that every command touches (state, revision, counters) are in a small header record. User-defined labels
//! can take up to half a mebibyte. The labels are in a separate record, so that sending a queue item does not rewrite
//! them.

pub(crate) mod create;
pub(crate) mod delete;
pub(crate) mod floor;
pub(crate) mod forget_lives;
pub(crate) mod lives;
pub(crate) mod lock;
pub(crate) mod move_project;
pub(crate) mod purge;
pub(crate) mod resume_life;
pub(crate) mod skipped;
pub(crate) mod update;
pub(crate) mod withdraw;

use std::collections::BTreeMap;

use conclave_types::{ProjectId, Revision, RoomName, RoomNumber, Timestamp};

use crate::codec::{Reader, Record, Writer};
use crate::{StateHeader, TableError};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RoomState {
    Active,
    /// The room's name is already free, and its data is being deleted incrementally.
    Deleting,
    /// The room's name is free, and its data is in the trash. Since feature level 5.
    Withdrawn,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RoomHeader {
    pub state: RoomState,
    /// True if the room cannot be deleted. Since feature level 5.
    pub is_locked: bool,
    pub revision: Revision,
    /// Revision at which the room's own metadata, annotations or retention limits were last set.
    pub etag: u64,
    pub create_time: Timestamp,
    pub update_time: Timestamp,
    /// Time of the last revision that a participant caused. `None` until there is one at feature level 5.
    pub activity_time: Option<Timestamp>,
    /// Number of queues ever created, which is also the newest queue's number.
    pub queues: u32,
    /// Number of existing queues that count towards the room's queue limit. An automatically created dead-letter queue
    /// counts only after its original queue is deleted.
    pub live_queues: u32,
    /// Number of deleted queues whose header records have not been removed yet.
    pub deleted_queues: u32,
    /// Highest item number that a deleted queue, an earlier room or a lost write may have issued. A new queue's item
    /// numbers start above this number. A late ack for such an item therefore never matches an item of a new queue.
    pub last_item: u64,
    /// Number of documents ever created, which is also the newest document's number.
    pub documents: u32,
    /// Documents that are not deleted.
    pub live_documents: u32,
    /// The header of the key-value state, once a write at feature level 4 has moved it here from its own record.
    /// A put changes both headers, and so writes one record less.
    pub state_header: Option<StateHeader>,
}

const STATE_ACTIVE: u8 = 1;
const STATE_DELETING: u8 = 2;
const STATE_WITHDRAWN: u8 = 3;
/// Set in the state's byte of a locked room.
const IS_LOCKED: u8 = 0x40;
/// Set in the state's byte if the header has an activity time. The later two of its three times are then stored as
/// differences, which together take about the space of one time.
const HAS_ACTIVITY: u8 = 0x80;

impl Record for RoomHeader {
    const NAME: &'static str = "room header";
    /// Format version 2 added the fields `documents` and `live_documents`.
    const VERSION: u8 = 2;

    fn write(&self, writer: &mut Writer) {
        let state = match self.state {
            RoomState::Active => STATE_ACTIVE,
            RoomState::Deleting => STATE_DELETING,
            RoomState::Withdrawn => STATE_WITHDRAWN,
        };
        let state = if self.is_locked { state | IS_LOCKED } else { state };
        writer.u8(if self.activity_time.is_some() { state | HAS_ACTIVITY } else { state });
        writer.revision(self.revision);
        writer.varint(self.etag);
        writer.time(self.create_time);
        match self.activity_time {
            Some(activity_time) => {
                writer.varint(self.update_time.0.wrapping_sub(self.create_time.0));
                writer.varint(activity_time.0.wrapping_sub(self.update_time.0));
            }
            None => writer.time(self.update_time),
        }
        for count in [self.queues, self.documents, self.live_documents] {
            writer.varint(count.into());
        }
        // Omit the next three fields in the common case, in which they add no information: no queue was ever deleted,
        // and every queue counts towards the room's queue limit. Records written by older releases also lack these
        // fields.
        if (self.live_queues, self.last_item, self.deleted_queues) != (self.queues, 0, 0) || self.state_header.is_some()
        {
            writer.varint(self.live_queues.into());
            writer.varint(self.last_item);
            writer.varint(self.deleted_queues.into());
        }
        if let Some(state_header) = &self.state_header {
            state_header.write(writer);
        }
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        let first = reader.u8()?;
        let state = match first & !(HAS_ACTIVITY | IS_LOCKED) {
            STATE_ACTIVE => RoomState::Active,
            STATE_DELETING => RoomState::Deleting,
            STATE_WITHDRAWN => RoomState::Withdrawn,
            _ => return Err(reader.damaged("unknown state")),
        };
        let (revision, etag, create_time) = (reader.revision()?, reader.varint()?, reader.time()?);
        let (update_time, activity_time) = if first & HAS_ACTIVITY == 0 {
            (reader.time()?, None)
        } else {
            let update_ms = create_time.0.wrapping_add(reader.varint()?);
            (Timestamp(update_ms), Some(Timestamp(update_ms.wrapping_add(reader.varint()?))))
        };
        let mut header = RoomHeader {
            state,
            is_locked: first & IS_LOCKED != 0,
            revision,
            etag,
            create_time,
            update_time,
            activity_time,
            queues: reader.u32()?,
            live_queues: 0,
            deleted_queues: 0,
            last_item: 0,
            documents: reader.u32()?,
            live_documents: reader.u32()?,
            state_header: None,
        };
        (header.live_queues, header.last_item, header.deleted_queues) =
            if reader.is_at_end() { (header.queues, 0, 0) } else { (reader.u32()?, reader.varint()?, reader.u32()?) };
        header.state_header = (!reader.is_at_end()).then(|| StateHeader::read(reader)).transpose()?;
        Ok(header)
    }

    fn expected_bytes(&self) -> usize {
        95
    }
}

pub(crate) type Labels = BTreeMap<String, String>;

pub(crate) fn label_bytes(labels: &Labels) -> usize {
    labels.iter().map(|(key, value)| key.len() + value.len()).sum()
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RoomNameAndLabels {
    pub project: ProjectId,
    pub name: RoomName,
    pub metadata: Labels,
    pub annotations: Labels,
}

impl Record for RoomNameAndLabels {
    const NAME: &'static str = "room labels";

    fn write(&self, writer: &mut Writer) {
        writer.bytes(self.project.as_bytes());
        writer.bytes(self.name.as_bytes());
        write_labels(writer, &self.metadata);
        write_labels(writer, &self.annotations);
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        Ok(RoomNameAndLabels {
            project: reader.text()?.parse().map_err(|_| reader.damaged("project"))?,
            name: reader.text()?.parse().map_err(|_| reader.damaged("room name"))?,
            metadata: read_labels(reader)?,
            annotations: read_labels(reader)?,
        })
    }
}

pub(crate) fn write_labels(writer: &mut Writer, labels: &Labels) {
    writer.varint(labels.len() as u64);
    for (key, value) in labels {
        writer.bytes(key.as_bytes());
        writer.bytes(value.as_bytes());
    }
}

pub(crate) fn read_labels(reader: &mut Reader) -> Result<Labels, TableError> {
    let count = reader.varint()?;
    (0..count).map(|_| Ok((reader.text()?, reader.text()?))).collect()
}

/// A room number is stored under the room's name, so that a room can be looked up by name.
impl Record for RoomNumber {
    const NAME: &'static str = "room directory";

    fn write(&self, writer: &mut Writer) {
        writer.varint(self.0);
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        reader.varint().map(RoomNumber)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_of_room_records_is_stable() {
        let header = RoomHeader {
            state: RoomState::Active,
            is_locked: false,
            revision: Revision(130),
            etag: 3,
            create_time: Timestamp(4),
            update_time: Timestamp(5),
            activity_time: None,
            queues: 6,
            live_queues: 6,
            deleted_queues: 0,
            last_item: 0,
            documents: 7,
            live_documents: 1,
            state_header: None,
        };
        assert_eq!(&header.encode()[..], [2, 1, 0x82, 1, 3, 4, 5, 6, 7, 1]);
        assert_eq!(RoomHeader::decode(header.encode()), Ok(header));
        let fewer = RoomHeader { live_queues: 5, last_item: 9, deleted_queues: 1, ..header };
        assert_eq!(&fewer.encode()[..], [2, 1, 0x82, 1, 3, 4, 5, 6, 7, 1, 5, 9, 1]);
        assert_eq!(RoomHeader::decode(fewer.encode()), Ok(fewer));
        let active = RoomHeader { activity_time: Some(Timestamp(8)), ..header };
        assert_eq!(&active.encode()[..], [2, 0x81, 0x82, 1, 3, 4, 1, 3, 6, 7, 1]);
        assert_eq!(RoomHeader::decode(active.encode()), Ok(active));
        let updated_later = RoomHeader { update_time: Timestamp(9), ..active };
        assert_eq!(RoomHeader::decode(updated_later.encode()), Ok(updated_later));
        let withdrawn = RoomHeader { state: RoomState::Withdrawn, is_locked: true, ..header };
        assert_eq!((withdrawn.encode()[1], RoomHeader::decode(withdrawn.encode())), (0x43, Ok(withdrawn)));
        let deleting = RoomHeader { state: RoomState::Deleting, ..header };
        assert_eq!(RoomHeader::decode(deleting.encode()), Ok(deleting));

        let labels = RoomNameAndLabels {
            project: "p".parse().unwrap(),
            name: "r".parse().unwrap(),
            metadata: [("k".into(), "v".into())].into(),
            annotations: Labels::new(),
        };
        assert_eq!(&labels.encode()[..], b"\x01\x01p\x01r\x01\x01k\x01v\x00");
        assert_eq!(RoomNameAndLabels::decode(labels.encode()), Ok(labels));
        assert_eq!(&RoomNumber(9).encode()[..], [1, 9]);
    }

    #[test]
    fn room_header_with_unknown_state_or_version_fails_to_decode() {
        assert!(RoomHeader::decode(vec![2, 1, 1, 1, 1, 1, 1, 1, 1].into()).is_ok());
        assert!(RoomHeader::decode(vec![2, 9, 1, 1, 1, 1, 1, 1, 1].into()).is_err());
        assert!(RoomHeader::decode(vec![3, 1, 1, 1, 1, 1, 1, 1, 1].into()).is_err());
    }
}
