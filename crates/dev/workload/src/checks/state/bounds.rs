//! Derives bounds for a room's revision at a given time, from the replies to operations on its state. The checks need
//! them for operations without a revision of their own: failed conditions and writes with an unknown outcome.

use crate::history::{History, Operation};

pub struct RevisionBounds {
    /// One pair for each reply, in time order. The pair holds the reply's time, and the highest room revision in this
    /// reply or any earlier one.
    reached: Vec<(u64, u64)>,
    /// One pair for each key-value operation whose reply has a revision, in order of start time. The pair holds the
    /// start time, and the lowest room revision that this operation or any later one observed.
    found_later: Vec<(u64, u64)>,
}

impl RevisionBounds {
    pub fn of(history: &History, room: usize) -> RevisionBounds {
        let (mut reached, mut found_later) = (Vec::new(), Vec::new());
        for operation in history.of_room(room).filter(|operation| operation.call.accesses_key_value_state()) {
            let (Some(answered), Some(revision)) = (operation.answered, operation.revision()) else { continue };
            reached.push((answered, revision));
            // Record the revision at which the operation found the room. A write that created a revision found the room
            // one revision earlier, so subtract one.
            found_later.push((
                operation.invoked,
                revision.saturating_sub(operation.has_certainly_created_a_revision().into()),
            ));
        }
        reached.sort_unstable();
        for index in 1..reached.len() {
            reached[index].1 = reached[index].1.max(reached[index - 1].1);
        }
        for index in (1..found_later.len()).rev() {
            found_later[index - 1].1 = found_later[index - 1].1.min(found_later[index].1);
        }
        RevisionBounds { reached, found_later }
    }

    /// Returns a revision that the room had reached before `time`.
    pub fn lowest_revision_at(&self, time: u64) -> u64 {
        let earlier = self.reached.partition_point(|(answered, _)| *answered < time);
        earlier.checked_sub(1).map_or(0, |index| self.reached[index].1)
    }

    /// Returns the lowest and the highest revision that the room can have had during an operation.
    pub fn during(&self, operation: &Operation) -> (u64, u64) {
        let answered = operation.answered.unwrap_or(u64::MAX);
        let first_later = self.found_later.partition_point(|(invoked, _)| *invoked <= answered);
        let highest = self.found_later.get(first_later).map_or(u64::MAX, |(_, revision)| *revision);
        (self.lowest_revision_at(operation.invoked), highest)
    }
}
