//! Decides which tokens have ended with a deleted room.
//!
//! Deletions cut the time of a room's name into **lives**. A token for only that room belongs to the life in which it was
//! issued, and ends with it. A room that comes back [resumes](super::resume_life) its life.
//!
//! ```text
//! tokens of A │ tokens of B │ later tokens
//!        A is deleted  B is deleted     A is restored: its tokens and the later ones work
//! ```
//!
//! Tokens may last for any time, so the record stays until its project is [deleted](super::forget_lives).

use conclave_types::{RoomNumber, Timestamp};

use crate::TableError;
use crate::codec::{Reader, Record, Writer};

/// Number of deletions that are told apart. The tokens of earlier ones stay ended, also after a restore.
pub(crate) const MAX_DELETIONS: usize = 16;

/// Identifies a room among those of its name, also those in the backups of other clusters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RoomIdentity {
    pub number: RoomNumber,
    pub create_time: Timestamp,
}

/// The deletions of the rooms that had one name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RoomLives {
    /// The time of the last deletion that is not listed.
    unlisted_end: Option<Timestamp>,
    /// In the order of time.
    deletions: Vec<Deletion>,
    /// The life that the present room has resumed.
    resumed: Option<Life>,
}

/// A life is known by the number of its first room.
type Life = RoomNumber;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Deletion {
    /// Wall clock time.
    time: Timestamp,
    room: RoomIdentity,
    life: Life,
}

impl RoomLives {
    /// True if a token with this time belongs to a room that is gone.
    pub fn has_ended(&self, issued: Timestamp) -> bool {
        let next = self.deletions.iter().find(|deletion| issued <= deletion.time);
        self.unlisted_end.is_some_and(|end| issued <= end)
            || next.is_some_and(|deletion| Some(deletion.life) != self.resumed)
    }

    /// Returns the first time after all deletions.
    pub fn earliest_new_time(&self) -> Timestamp {
        let end = self.deletions.last().map(|last| last.time).max(self.unlisted_end);
        end.map_or(Timestamp(0), |end| end.plus_ms(1))
    }

    /// Returns the latest time that has ended.
    pub fn latest_ended_time(&self) -> Option<Timestamp> {
        let last = self.deletions.iter().rfind(|deletion| Some(deletion.life) != self.resumed);
        last.map(|deletion| deletion.time).max(self.unlisted_end)
    }

    /// Notes the deletion of the present room.
    pub(crate) fn end(&mut self, room: RoomIdentity, time: Timestamp) {
        let life = self.resumed.take().unwrap_or(room.number);
        self.deletions.push(Deletion { time: time.max(self.earliest_new_time()), room, life });
        if self.deletions.len() > MAX_DELETIONS {
            self.unlisted_end = self.unlisted_end.max(Some(self.deletions.remove(0).time));
        }
    }

    /// Lets the present room continue the life of `original`, which refused the tokens up to `earlier_end`.
    pub(crate) fn resume(&mut self, original: RoomIdentity, earlier_end: Option<Timestamp>) {
        match self.deletions.iter().find(|deletion| deletion.room == original) {
            Some(deletion) => self.resumed = Some(deletion.life),
            // The project was deleted too, or the room comes from another cluster.
            None => self.unlisted_end = self.unlisted_end.max(earlier_end),
        }
    }
}

impl Record for RoomLives {
    const NAME: &'static str = "lives of a room";

    fn write(&self, writer: &mut Writer) {
        writer.optional_time(self.unlisted_end);
        writer.varint(self.deletions.len() as u64);
        for Deletion { time, room, life } in &self.deletions {
            writer.time(*time);
            writer.varint(room.number.0);
            writer.time(room.create_time);
            writer.varint(life.0);
        }
        if let Some(life) = self.resumed {
            writer.varint(life.0);
        }
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        let unlisted_end = reader.optional_time()?;
        let mut deletions = Vec::new();
        for _ in 0..reader.varint()? {
            deletions.push(Deletion {
                time: reader.time()?,
                room: RoomIdentity { number: RoomNumber(reader.varint()?), create_time: reader.time()? },
                life: RoomNumber(reader.varint()?),
            });
        }
        let resumed = (!reader.is_at_end()).then(|| reader.varint().map(RoomNumber)).transpose()?;
        Ok(RoomLives { unlisted_end, deletions, resumed })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_of_room_lives_is_stable() {
        let room = RoomIdentity { number: RoomNumber(3), create_time: Timestamp(4) };
        let mut lives = RoomLives::default();
        lives.end(room, Timestamp(9));
        assert_eq!(&lives.encode()[..], [1, 0, 1, 9, 3, 4, 3]);
        assert_eq!(RoomLives::decode(lives.encode()).as_ref(), Ok(&lives));
        lives.resume(room, None);
        assert_eq!(&lives.encode()[..], [1, 0, 1, 9, 3, 4, 3, 3]);
        lives.unlisted_end = Some(Timestamp(2));
        assert_eq!(RoomLives::decode(lives.encode()), Ok(lives));
    }
}
