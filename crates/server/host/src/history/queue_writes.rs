//! Keeps the newest writes to a shard's queues in memory.
//!
//! The records are derived from the applied commands and their outcomes, so they change neither the log nor the stored
//! state. Every replica keeps them, so they survive a change of leader, but not a restart of all replicas.

use std::collections::BTreeMap;

use bytes::Bytes;
use conclave_proto::v1::{self, queue_write::Kind};
use conclave_room::{CancelResult, Command, DeliveryResult, Operation, Origin, Outcome};
use conclave_types::{DeliveryId, ParticipantName, QueueName, Revision, RoomUid, Timestamp};
use parking_lot::Mutex;

/// Maximum number of records of one shard, which then take about 300 KB.
const MAX_RECORDS: usize = 4_096;
/// Number of a room's newest records in which a new record looks for equal names, to share their memory.
const SEARCHED_FOR_NAMES: usize = 32;

#[derive(Debug, Clone)]
pub struct QueueWrite {
    pub revision: Revision,
    pub time: Timestamp,
    pub participant: Option<ParticipantName>,
    pub queue: QueueName,
    pub kind: Kind,
    pub items: u32,
    first_item: u64,
    attempt: u32,
    bytes: u32,
}

impl QueueWrite {
    pub fn summary(&self) -> v1::QueueWrite {
        v1::QueueWrite {
            kind: self.kind.into(),
            queue: self.queue.to_string(),
            item_count: self.items.into(),
            first_item: self.first_item,
            attempt: self.attempt,
            size_bytes: self.bytes.into(),
        }
    }
}

/// The records of one shard.
#[derive(Default)]
pub struct QueueWrites(Mutex<Rooms>);

#[derive(Default)]
struct Rooms {
    rooms: BTreeMap<RoomUid, Room>,
    count: usize,
    /// A room without records has had no write after this time. `None` before the first log entry.
    kept_after: Option<Timestamp>,
}

struct Room {
    /// Oldest first.
    writes: Vec<QueueWrite>,
    kept_after: Option<Timestamp>,
}

impl QueueWrites {
    /// Returns a room's records after a revision, oldest first.
    pub fn after(&self, room: RoomUid, revision: Revision) -> Vec<QueueWrite> {
        let all = self.0.lock();
        let writes = all.rooms.get(&room).map_or(&[][..], |room| &room.writes);
        writes[writes.partition_point(|write| write.revision <= revision)..].to_vec()
    }

    /// Returns the time after which all writes of a room are recorded, or `None` if recording has not begun.
    pub fn kept_after(&self, room: RoomUid) -> Option<Timestamp> {
        let all = self.0.lock();
        all.rooms.get(&room).map_or(all.kept_after, |room| room.kept_after)
    }
}

impl Rooms {
    fn push(&mut self, room: RoomUid, mut write: QueueWrite) {
        // Trimming first keeps a full vector from doubling for one record.
        if self.count >= MAX_RECORDS {
            self.trim();
        }
        let room = self.rooms.entry(room).or_insert(Room { writes: Vec::new(), kept_after: self.kept_after });
        let newest = || room.writes.iter().rev().take(SEARCHED_FOR_NAMES);
        if let Some(earlier) = newest().find(|earlier| earlier.queue == write.queue) {
            write.queue.clone_from(&earlier.queue);
        }
        if let Some(earlier) = newest().find(|earlier| earlier.participant == write.participant) {
            write.participant.clone_from(&earlier.participant);
        }
        room.writes.push(write);
        self.count += 1;
    }

    fn last_revision(&self, room: RoomUid) -> Revision {
        self.rooms.get(&room).and_then(|room| room.writes.last()).map_or(Revision(0), |write| write.revision)
    }

    /// Drops at least a quarter of the records, from the rooms that have the most.
    fn trim(&mut self) {
        let mut share = MAX_RECORDS;
        while self.count > MAX_RECORDS * 3 / 4 {
            share = share * 3 / 4;
            self.count = self.rooms.values().map(|room| room.writes.len().min(share)).sum();
        }
        self.rooms.retain(|_, room| {
            let excess = room.writes.len().saturating_sub(share);
            if let Some(dropped) = room.writes.drain(..excess).next_back() {
                room.kept_after = Some(dropped.time);
            }
            room.writes.shrink_to(2 * share);
            if share == 0 {
                self.kept_after = self.kept_after.max(room.kept_after);
            }
            share > 0
        });
    }
}

/// Notes the queue writes of a log entry before it is applied, because applying consumes the commands.
#[derive(Default)]
pub struct Recorder {
    pending: Vec<PendingWrite>,
    has_begun: bool,
}

struct PendingWrite {
    room: RoomUid,
    /// Positions of the command's outcomes among those of the log entry.
    outcomes: std::ops::Range<usize>,
    /// Position among the writes of its commit.
    part: usize,
    /// Number of sent items for each outcome.
    sent: usize,
    write: QueueWrite,
}

impl Recorder {
    pub fn note(&mut self, commands: &[Command]) {
        let mut next = 0;
        for command in commands {
            let outcomes = next..next + command.outcomes();
            next = outcomes.end;
            let writes = match &command.operation {
                Operation::Commit(commit) => &commit.writes[..],
                operation => std::slice::from_ref(operation),
            };
            for (part, operation) in writes.iter().enumerate() {
                if let Some((room, write, sent)) = intended_write(&command.origin, operation) {
                    let sent = sent / outcomes.len().max(1);
                    self.pending.push(PendingWrite { room, outcomes: outcomes.clone(), part, sent, write });
                }
            }
        }
    }

    /// Records those of the noted writes that took effect.
    pub fn record(&mut self, outcomes: &[Outcome], time: Timestamp, records: &QueueWrites) {
        if self.has_begun && self.pending.is_empty() {
            return;
        }
        self.has_begun = true;
        let mut all = records.0.lock();
        all.kept_after.get_or_insert(time);
        for mut pending in self.pending.drain(..) {
            let recorded = all.last_revision(pending.room);
            for outcome in outcomes.get(pending.outcomes.clone()).unwrap_or_default() {
                pending.count(outcome, recorded);
            }
            if pending.write.items > 0 {
                all.push(pending.room, QueueWrite { time, ..pending.write });
            }
        }
    }

    /// Forgets all records, because a snapshot has taken the replica past writes that it did not see.
    pub fn restart(&mut self, records: &QueueWrites) {
        *self = Recorder::default();
        *records.0.lock() = Rooms::default();
    }
}

/// Returns the room, a record that has no items yet, and the number of items to send.
fn intended_write(origin: &Origin, operation: &Operation) -> Option<(RoomUid, QueueWrite, usize)> {
    let (queue, kind, sent, delivery): (_, _, &[Bytes], Option<&DeliveryId>) = match operation.without_condition() {
        Operation::SendItems(send) => (&send.queue, Kind::Sent, &send.items, None),
        Operation::MergedSends(sends) => (&sends.queue, Kind::Sent, &sends.items, None),
        Operation::AckDeliveries(ack) => (&ack.queue, Kind::Acked, &[], ack.deliveries.first()),
        Operation::NackDeliveries(nack) if nack.reject => (&nack.queue, Kind::Rejected, &[], nack.deliveries.first()),
        Operation::NackDeliveries(nack) if nack.release => (&nack.queue, Kind::Released, &[], nack.deliveries.first()),
        Operation::NackDeliveries(nack) => (&nack.queue, Kind::Nacked, &[], nack.deliveries.first()),
        Operation::CancelItems(cancel) => (&cancel.queue, Kind::Cancelled, &[], None),
        Operation::MoveItems(moved) => (&moved.queue, Kind::Moved, &[], None),
        Operation::RedriveItems(redrive) => (&redrive.queue, Kind::Moved, &[], None),
        Operation::PurgeItems(purge) => (&purge.queue, Kind::Purged, &[], None),
        _ => return None,
    };
    let write = QueueWrite {
        revision: Revision(0),
        time: Timestamp(0),
        participant: match origin {
            Origin::Host => None,
            Origin::Call { participant } | Origin::Request { participant, .. } => Some(participant.clone()),
            Origin::Session(frame) => Some(frame.owner.clone()),
        },
        queue: queue.clone(),
        kind,
        items: 0,
        first_item: delivery.map_or(0, |delivery| delivery.item),
        attempt: delivery.map_or(0, |delivery| delivery.attempt),
        bytes: sent.iter().map(Bytes::len).sum::<usize>() as u32,
    };
    Some((operation.room()?, write, sent.len()))
}

impl PendingWrite {
    /// Adds the items that an outcome reports. The outcome of a retry has a revision up to `recorded`, and is ignored.
    fn count(&mut self, outcome: &Outcome, recorded: Revision) {
        let outcome =
            if let Outcome::Committed(commit) = outcome { commit.results.get(self.part) } else { Some(outcome) };
        let write = &mut self.write;
        let (items, revision) = match outcome {
            Some(Outcome::Sent { first_item, revision, duplicates }) => {
                if write.items == 0 {
                    write.first_item = *first_item;
                }
                (self.sent.saturating_sub(duplicates.len()), revision)
            }
            Some(Outcome::Settled { results, revision }) => {
                if results.first() != Some(&DeliveryResult::Done) {
                    (write.first_item, write.attempt) = (0, 0);
                }
                (results.iter().filter(|result| **result == DeliveryResult::Done).count(), revision)
            }
            Some(Outcome::ItemsCancelled { results, revision }) => {
                (results.iter().filter(|result| **result == CancelResult::Cancelled).count(), revision)
            }
            Some(Outcome::ItemsMoved { moved, revision, .. }) => (*moved as usize, revision),
            Some(Outcome::ItemsPurged { purged, revision, .. }) => (*purged as usize, revision),
            _ => return,
        };
        if *revision > recorded {
            write.items += items as u32;
            write.revision = *revision;
        }
    }
}

#[cfg(test)]
mod tests {
    use conclave_room::operation::PurgeItems;
    use conclave_types::{RoomNumber, Slot};

    use super::*;

    fn room(number: u64) -> RoomUid {
        RoomUid { slot: Slot(1), number: RoomNumber(number) }
    }

    fn purge(records: &QueueWrites, room: RoomUid, revision: u64) {
        let operation = PurgeItems { room, queue: "jobs".parse().expect("a name"), max_items: 1 }.into();
        let mut recorder = Recorder::default();
        recorder.note(&[Command { origin: Origin::Host, operation }]);
        let outcome = Outcome::ItemsPurged { purged: 1, left: 0, revision: Revision(revision) };
        recorder.record(&[outcome], Timestamp(revision), records);
    }

    #[test]
    fn a_busy_room_drops_its_own_records_and_not_those_of_a_quiet_room() {
        let records = QueueWrites::default();
        purge(&records, room(1), 1);
        (1..10_000).for_each(|revision| purge(&records, room(2), revision));
        assert_eq!(records.after(room(1), Revision(0)).len(), 1);
        let busy = records.after(room(2), Revision(0));
        assert!((MAX_RECORDS / 2..MAX_RECORDS).contains(&busy.len()));
        assert_eq!(records.kept_after(room(2)), Some(busy[0].time.minus_ms(1)));
    }

    #[test]
    fn records_of_a_full_room_share_their_names_and_have_no_spare_room() {
        let records = QueueWrites::default();
        (1..10_000).for_each(|revision| purge(&records, room(1), revision));
        let writes = &records.0.lock().rooms[&room(1)].writes;
        assert_eq!(writes.capacity(), MAX_RECORDS);
        assert!(writes.iter().all(|write| std::ptr::eq(write.queue.as_str(), writes[0].queue.as_str())));
    }

    #[test]
    fn many_rooms_stay_within_the_limit_and_report_what_was_dropped() {
        let records = QueueWrites::default();
        (1..10_000).for_each(|number| purge(&records, room(number), number));
        assert!(records.0.lock().rooms.len() <= MAX_RECORDS);
        assert!(records.kept_after(room(2)) >= Some(Timestamp(2)));
    }
}
