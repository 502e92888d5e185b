//! Holds the leader's part of a shard's outbox: the lease of the oldest events, and unreported changes of presence.
//!
//! The lease only keeps workers from repeating each other's work, so it need not survive the leader. Changes of
//! presence enter the log when a worker asks for events; without workers, presence writes nothing.

use std::collections::{HashSet, VecDeque};

use conclave_room::{PresenceChange, read};
use conclave_telemetry::Figures;
use conclave_telemetry::metric::LabelValue;
use conclave_telemetry::metrics::{OUTBOX_DROPPED, OUTBOX_PENDING};
use conclave_types::RoomUid;
use conclave_types::system::MAX_OUTBOX_BATCH;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::serving::Serving;

/// Number of unreported changes from which on only one arrival in each room is kept, which starts the room's run.
const MAX_DETAILED_CHANGES: usize = 1_024;
/// Maximum number of unreported changes.
const MAX_CHANGES: usize = 8_192;

/// The leader's state of one outbox.
#[derive(Default)]
pub struct Outbox {
    /// Wakes all waiting workers when there may be a new batch.
    pub ready: Notify,
    pub lease: Mutex<Option<Lease>>,
    unreported: Mutex<Unreported>,
}

/// One worker's turn to handle the events up to the number `last`.
#[derive(Debug, Clone, Copy)]
pub struct Lease {
    pub last: u64,
    pub end: Instant,
}

#[derive(Default)]
struct Unreported {
    changes: VecDeque<PresenceChange>,
    /// Rooms that have an arrival in `changes`.
    joined: HashSet<RoomUid>,
}

impl Outbox {
    /// Keeps a change of presence until a worker asks for events.
    pub fn note(&self, change: PresenceChange) {
        let mut unreported = self.unreported.lock();
        let count = unreported.changes.len();
        let is_first_arrival = count < MAX_CHANGES && change.joined && unreported.joined.insert(change.room);
        if is_first_arrival || count < MAX_DETAILED_CHANGES {
            unreported.changes.push_back(change);
            self.ready.notify_waiters();
        }
    }

    /// Removes and returns the oldest unreported changes.
    pub fn take_presence(&self) -> Vec<PresenceChange> {
        let mut unreported = self.unreported.lock();
        let count = unreported.changes.len().min(MAX_OUTBOX_BATCH);
        let changes: Vec<_> = unreported.changes.drain(..count).collect();
        for change in &changes {
            unreported.joined.remove(&change.room);
        }
        changes
    }
}

/// Reports the outboxes of the shards that this host leads.
pub fn add_metrics(figures: &mut Figures, serving: &Serving) {
    for shard in serving.shards.read().values().filter(|shard| shard.is_led_here()) {
        if let Ok(header) = read::outbox_header(&shard.tables(), shard.id()) {
            let label = LabelValue::Number(shard.id().0.into());
            figures.set_with_label(&OUTBOX_PENDING, label, header.pending());
            figures.set_with_label(&OUTBOX_DROPPED, label, header.dropped);
        }
    }
}

#[cfg(test)]
mod tests {
    use conclave_types::{RoomNumber, Slot};

    use super::*;

    fn arrival(room: u64) -> PresenceChange {
        let room = RoomUid { slot: Slot(1), number: RoomNumber(room) };
        let (participant, identity) = ("ada".parse().unwrap(), "ada".parse().unwrap());
        PresenceChange { room, participant, identity, role: String::new(), joined: true }
    }

    #[test]
    fn busy_room_does_not_hide_the_first_arrival_in_another_room() {
        let outbox = Outbox::default();
        (0..2 * MAX_CHANGES).for_each(|_| outbox.note(arrival(1)));
        outbox.note(arrival(2));
        let changes: Vec<_> = (0..10).flat_map(|_| outbox.take_presence()).collect();
        assert_eq!(changes[MAX_DETAILED_CHANGES..], [arrival(2)]);
    }
}
