//! Defines the stored records of the outbox.

use std::collections::BTreeMap;

use conclave_types::{ParticipantName, ProjectId, RoomName, RoomNumber, RoomUid, Slot, Timestamp};

use crate::codec::{Reader, Record, Writer};
use crate::keys::Keys;
use crate::state::load;
use crate::{TableError, TableReads};

/// The positions of a shard's outbox. Events are numbered from 1 without gaps.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct OutboxHeader {
    /// Number of the last event that was removed.
    pub handled: u64,
    /// Number of the newest event.
    pub last: u64,
    /// Number of notifications that did not fit.
    pub dropped: u64,
    /// True once a worker has asked for events.
    pub is_followed: bool,
}

/// One event; see `OutboxEvent` in the API.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OutboxEvent {
    pub kind: String,
    pub time: Timestamp,
    pub room: Option<RoomUid>,
    pub participant: Option<ParticipantName>,
    pub data: BTreeMap<String, String>,
}

/// A room that has events in the outbox.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OutboxRoom {
    pub project: ProjectId,
    pub name: RoomName,
    pub events: u64,
}

impl OutboxHeader {
    /// Returns the number of stored events.
    pub fn pending(&self) -> u64 {
        self.last.saturating_sub(self.handled)
    }

    pub(crate) fn load(reads: &(impl TableReads + ?Sized), keys: &Keys) -> Result<Self, TableError> {
        Ok(load(reads, &keys.outbox_header())?.unwrap_or_default())
    }
}

impl Record for OutboxHeader {
    const NAME: &'static str = "outbox header";

    fn write(&self, writer: &mut Writer) {
        writer.varint(self.handled);
        writer.varint(self.last);
        writer.varint(self.dropped);
        writer.u8(self.is_followed.into());
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        Ok(OutboxHeader {
            handled: reader.varint()?,
            last: reader.varint()?,
            dropped: reader.varint()?,
            is_followed: reader.flag()?,
        })
    }
}

impl Record for OutboxEvent {
    const NAME: &'static str = "outbox event";

    fn write(&self, writer: &mut Writer) {
        writer.bytes(self.kind.as_bytes());
        writer.time(self.time);
        writer.u8(self.room.is_some().into());
        if let Some(room) = self.room {
            writer.varint(room.slot.0.into());
            writer.varint(room.number.0);
        }
        writer.optional_participant(self.participant.as_ref());
        writer.varint(self.data.len() as u64);
        for (name, value) in &self.data {
            writer.bytes(name.as_bytes());
            writer.bytes(value.as_bytes());
        }
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        let kind = reader.text()?;
        let time = reader.time()?;
        let room = if reader.flag()? { Some(read_room(reader)?) } else { None };
        let participant = reader.optional_participant()?;
        let mut data = BTreeMap::new();
        for _ in 0..reader.varint()? {
            data.insert(reader.text()?, reader.text()?);
        }
        Ok(OutboxEvent { kind, time, room, participant, data })
    }
}

fn read_room(reader: &mut Reader) -> Result<RoomUid, TableError> {
    let slot = u16::try_from(reader.varint()?).map_err(|_| reader.damaged("its slot"))?;
    Ok(RoomUid { slot: Slot(slot), number: RoomNumber(reader.varint()?) })
}

impl Record for OutboxRoom {
    const NAME: &'static str = "room of the outbox";

    fn write(&self, writer: &mut Writer) {
        writer.bytes(self.project.as_bytes());
        writer.bytes(self.name.as_bytes());
        writer.varint(self.events);
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        Ok(OutboxRoom {
            project: reader.text()?.parse().map_err(|_| reader.damaged("its project"))?,
            name: reader.text()?.parse().map_err(|_| reader.damaged("its name"))?,
            events: reader.varint()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assert_bytes<T: Record + PartialEq + std::fmt::Debug>(record: T, bytes: &[u8]) {
        assert_eq!(&record.encode()[..], bytes);
        assert_eq!(T::decode(record.encode()), Ok(record));
    }

    #[test]
    fn outbox_record_encodings_are_stable() {
        assert_bytes(OutboxHeader { handled: 2, last: 3, dropped: 4, is_followed: true }, &[1, 2, 3, 4, 1]);
        let indexed = OutboxRoom { project: "p".parse().unwrap(), name: "r".parse().unwrap(), events: 5 };
        assert_bytes(indexed, &[1, 1, b'p', 1, b'r', 5]);
        let room = Some(RoomUid { slot: Slot(7), number: RoomNumber(8) });
        let data = [("a".to_owned(), "b".to_owned())].into();
        let event = OutboxEvent { kind: "k".into(), time: Timestamp(6), room, participant: None, data };
        assert_bytes(event, &[1, 1, b'k', 6, 1, 7, 8, 0, 1, 1, b'a', 1, b'b']);
    }
}
