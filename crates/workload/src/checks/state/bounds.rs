//! Derives bounds for a room's revision at a given time, from the replies to operations on its state. The checks need
//! them for operations without a revision of their own: failed conditions and writes with an unknown outcome.

use crate::history::{History, Operation};

pub struct RevisionBounds {
    /// For each reply, in time order: its time, and the highest revision in any reply so far.
    reached: Vec<(u64, u64)>,
    /// One pair for each invocation, in time order. The pair holds the invocation's time, and the lowest room revision
    /// that this operation or any later one observed.
    found_later: Vec<(u64, u64)>,
}

impl RevisionBounds {
    pub fn of(history: &History, room: usize) -> RevisionBounds {
        let (mut reached, mut found_later) = (Vec::new(), Vec::new());
        for operation in history.of_room(room).filter(|operation| operation.call.accesses_key_value_state()) {
            let (Some(answered), Some(revision)) = (operation.answered, operation.revision()) else { continue };
            reached.push((answered, revision));
            // A write that created a revision saw the room at the previous revision, so subtract one.
            found_later
                .push((operation.invoked, revision.saturating_sub(operation.certainly_created_revision().into())));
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
