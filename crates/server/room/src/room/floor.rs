//! Makes a new room's revisions and item numbers start above those of every earlier room with the same name.
//!
//! A name always hashes to the same slot, so one record per slot is enough, however many rooms are deleted. A room in a
//! slot that never lost a room starts at revision 1. One more record covers the whole shard after a
//! [jump](crate::jump), because the names of the lost rooms are unknown.

use conclave_types::{FeatureLevel, Revision, RoomUid, Slot};

use super::RoomHeader;
use crate::TableError;
use crate::codec::{Reader, Record, Writer};
use crate::state::{State, load};

/// Feature level from which deleting a room raises its slot's floor. Creating a room needs no level: a floor exists
/// only if all replicas understand it.
const FLOOR_LEVEL: FeatureLevel = FeatureLevel(3);

/// The highest revision and item number that earlier rooms may have issued.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Floor {
    pub revision: Revision,
    pub item: u64,
}

impl Floor {
    /// Returns the floor for a new room in `slot`.
    pub fn of_slot(state: &State<'_>, slot: Slot) -> Result<Floor, TableError> {
        let of_shard: Floor = load(&state.overlay, &state.keys.shard_floor())?.unwrap_or_default();
        Ok(of_shard.max(load(&state.overlay, &state.keys.slot_floor(slot))?.unwrap_or_default()))
    }

    /// Raises the floor of a room's slot to the last numbers of that room, which is being deleted.
    pub fn raise(state: &mut State<'_>, room: RoomUid, header: &RoomHeader) -> Result<(), TableError> {
        if state.level >= FLOOR_LEVEL {
            let item = header.last_item.max(state.highest_item_number(room)?);
            let floor = Floor::of_slot(state, room.slot)?.max(Floor { revision: header.revision, item });
            state.overlay.put(state.keys.slot_floor(room.slot), floor.encode());
        }
        Ok(())
    }

    pub fn max(self, other: Floor) -> Floor {
        Floor { revision: self.revision.max(other.revision), item: self.item.max(other.item) }
    }
}

impl Record for Floor {
    const NAME: &'static str = "floor of new rooms";

    fn write(&self, writer: &mut Writer) {
        writer.revision(self.revision);
        writer.varint(self.item);
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        Ok(Floor { revision: reader.revision()?, item: reader.varint()? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_of_a_floor_is_stable() {
        let floor = Floor { revision: Revision(300), item: 7 };
        assert_eq!(&floor.encode()[..], [1, 0xac, 2, 7]);
        assert_eq!(Floor::decode(floor.encode()), Ok(floor));
    }
}
