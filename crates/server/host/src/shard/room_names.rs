//! Remembers the uids of the rooms that calls have named, so that most calls need no read of the directory.
//!
//! Invariant: each remembered uid is the one in the engine. A name is forgotten before its record changes, and no name
//! is remembered until that change is written.

use std::collections::HashMap;
use std::sync::Arc;

use conclave_room::RoomLives;
use conclave_types::{ProjectId, RoomName, RoomUid};
use parking_lot::Mutex;

/// Number of a shard's names at which all are forgotten.
const MAX_NAMES: usize = 1_024;

type Name = (ProjectId, RoomName);

/// The room that has a name, and the deletions of those that had it before.
#[derive(Clone)]
pub struct NamedRoom {
    pub uid: RoomUid,
    pub lives: Option<Arc<RoomLives>>,
}

#[derive(Default)]
pub struct RoomNames(Mutex<Known>);

#[derive(Default)]
struct Known {
    rooms: HashMap<Name, NamedRoom>,
    /// Number of changes that have ended.
    changes: u64,
    is_changing: bool,
}

impl RoomNames {
    pub fn find<E>(
        &self,
        name: Name,
        read: impl FnOnce() -> Result<Option<NamedRoom>, E>,
    ) -> Result<Option<NamedRoom>, E> {
        let known = self.0.lock();
        if let Some(room) = known.rooms.get(&name) {
            return Ok(Some(room.clone()));
        }
        let changes = known.changes;
        drop(known);
        let found = read()?;
        let mut known = self.0.lock();
        if let Some(room) = found.as_ref().filter(|_| !known.is_changing && known.changes == changes) {
            if known.rooms.len() >= MAX_NAMES {
                known.rooms.clear();
            }
            known.rooms.insert(name, room.clone());
        }
        Ok(found)
    }

    pub fn begin_change(&self, name: &Name) {
        let mut known = self.0.lock();
        known.rooms.remove(name);
        known.is_changing = true;
    }

    pub fn end_changes(&self) {
        let mut known = self.0.lock();
        known.changes += u64::from(std::mem::take(&mut known.is_changing));
    }

    /// Forgets all names, after a snapshot has replaced the directory. The replica serves no call meanwhile.
    pub fn clear(&self) {
        let mut known = self.0.lock();
        known.rooms.clear();
        known.changes += 1;
    }
}

#[cfg(test)]
mod tests {
    use conclave_types::{RoomNumber, Slot};

    use super::*;

    fn name() -> Name {
        ("shop".parse().unwrap(), "lab".parse().unwrap())
    }

    fn find(names: &RoomNames, stored: u64, meanwhile: impl FnOnce()) -> u64 {
        let read = || {
            meanwhile();
            Ok::<_, ()>(Some(NamedRoom { uid: RoomUid { slot: Slot(0), number: RoomNumber(stored) }, lives: None }))
        };
        names.find(name(), read).unwrap().unwrap().uid.number.0
    }

    #[test]
    fn name_is_remembered_until_it_changes_and_no_read_that_overlaps_a_change_is_kept() {
        let names = RoomNames::default();
        assert_eq!([find(&names, 1, || ()), find(&names, 2, || ())], [1, 1]);
        names.begin_change(&name());
        assert_eq!(find(&names, 2, || ()), 2);
        assert_eq!(find(&names, 3, || names.end_changes()), 3);
        assert_eq!(find(&names, 4, || names.clear()), 4);
        assert_eq!([find(&names, 5, || ()), find(&names, 6, || ())], [5, 5]);
    }
}
