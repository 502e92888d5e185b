//! Applies a shard's committed log entries to the room state machine.
//!
//! One call of `apply` may cover several log entries. Their writes reach the engine only after the call returns. Until
//! then they are in a pending write batch, through which later entries see the writes of earlier ones.
//!
//! Commands also produce effects: notifications such as "this queue has ready items". The method `written` handles the
//! effects once the write batch is in the engine. A follower handles only the effects about documents, because it needs
//! them to compact its documents.

use std::iter::repeat_n;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use conclave_faults::{Bug, CAN_INJECT, is_counting, planted};
use conclave_raft::{Committed, Reply, StateMachine, StateMachineError};
use conclave_room::operation::AckDeliveries;
use conclave_room::{Applied, Batch, Command, Effect, NewValue, Operation, Role, TableError, TableReads, Warm};
use conclave_room_wire::log::RecentNames;
use conclave_storage::{Engine, EngineError, Family, WriteBatch};
use conclave_telemetry::instruments::HostInstruments;
use conclave_types::{RoomUid, ShardId, Timestamp};
use parking_lot::RwLock;
use tokio::sync::watch;
use tracing::error;

use crate::documents::edited::Edited;
use crate::documents::marks::Marks;
use crate::history::queue_writes::{QueueWrites, Recorder};
use crate::queues::counts::{CumulativeQueueCounts, QueueOperationKind, Tally};
use crate::rooms::index::NameChange;
use crate::rooms::watchers::RoomWatchers;
use crate::shard::directory::ProjectSlots;
use crate::shard::leadership::LeaderState;
use crate::shard::room_names::RoomNames;
use crate::shard::tables::EngineTables;

/// State shared between the state machine and the rest of its shard.
pub struct SharedShardState {
    /// The leader state, if this replica is the leader.
    pub leading: RwLock<Option<Arc<LeaderState>>>,
    /// The time at which the leader must next fire the shard's timers, for example to end a lease.
    pub next_advance: watch::Sender<Option<Timestamp>>,
    /// Pending requests to compact documents and to remove the data of deleted documents.
    pub marks: Marks,
    /// Edited documents for which a version has yet to be saved automatically.
    pub edited: Edited,
    pub project_slots: ProjectSlots,
    pub room_names: RoomNames,
    pub room_watchers: Arc<RoomWatchers>,
    /// Running totals of queue item counts. They cover only the time in which this replica was the leader.
    pub queues: CumulativeQueueCounts,
    pub queue_writes: QueueWrites,
    /// Number of Raft snapshots that have replaced this replica's state since the replica started.
    pub snapshots_installed: AtomicU64,
    /// Number of writes that this replica has applied as the leader.
    pub led_writes: AtomicU64,
    pub instruments: Arc<HostInstruments>,
}

impl Default for SharedShardState {
    fn default() -> Self {
        SharedShardState {
            leading: RwLock::new(None),
            next_advance: watch::channel(None).0,
            marks: Marks::default(),
            edited: Edited::default(),
            project_slots: ProjectSlots::default(),
            room_names: RoomNames::default(),
            room_watchers: Arc::default(),
            queues: CumulativeQueueCounts::default(),
            queue_writes: QueueWrites::default(),
            snapshots_installed: AtomicU64::new(0),
            led_writes: AtomicU64::new(0),
            instruments: Arc::default(),
        }
    }
}

impl SharedShardState {
    /// Reads when the shard's timers must fire next, and notifies the leader's timer task if that time changed.
    pub fn plan_next_advance(&self, shard: ShardId, engine: &dyn Engine) {
        self.plan_next_advance_after_change(shard, engine, Timestamp(0));
    }

    /// Like [`Self::plan_next_advance`], after timers were added or removed whose earliest deadline is `changed`. Reads
    /// nothing if those timers are all later than the planned time, as they are for most writes.
    ///
    /// The read happens under the lock of the `next_advance` channel, so a concurrent caller cannot overwrite the
    /// result with an outdated time.
    fn plan_next_advance_after_change(&self, shard: ShardId, engine: &dyn Engine, changed: Timestamp) {
        self.next_advance.send_if_modified(|planned| {
            if planned.is_some_and(|planned| planned < changed) {
                return false;
            }
            match conclave_room::next_advance(shard, &EngineTables(engine)) {
                Ok(next) => std::mem::replace(planned, next) != next,
                Err(reason) => {
                    error!(shard = shard.0, %reason, "cannot read the index of deadlines");
                    false
                }
            }
        });
    }
}

pub struct ShardMachine {
    shard: ShardId,
    engine: Arc<dyn Engine>,
    signals: Arc<SharedShardState>,
    /// Notifications for the host that the last applied log entries produced. They wait here until the entries' changes
    /// are written to storage, and the method `written` handles them.
    effects: Vec<Effect>,
    /// Numbers of queue items that the last applied log entries sent, delivered, acknowledged and so on. These numbers
    /// are not yet added to the metrics.
    tally: Tally,
    /// The kind of queue operation of each command in the entry being applied. This is a field, not a local variable,
    /// only to reuse the allocation.
    actions: Vec<QueueOperationKind>,
    recorder: Recorder,
    names: RecentNames,
    /// Cache of the records that were decoded while the previous batch of entries was applied. The cache never becomes
    /// outdated: only this state machine changes those records, and `replaced` clears the cache when the whole state is
    /// replaced.
    warm: Warm,
    /// Earliest deadline of the timers that the last applied entries added or removed.
    changed_deadline: Option<Timestamp>,
    /// The names that the last applied entries changed, and the rooms if a listing is watched on this host.
    changed_names: Vec<NameChange>,
    changed_rooms: Vec<RoomUid>,
}

impl ShardMachine {
    pub fn new(shard: ShardId, engine: Arc<dyn Engine>, signals: Arc<SharedShardState>) -> Self {
        ShardMachine {
            shard,
            engine,
            signals,
            effects: Vec::new(),
            tally: Tally::default(),
            actions: Vec::new(),
            recorder: Recorder::default(),
            names: RecentNames::default(),
            warm: Warm::default(),
            changed_deadline: None,
            changed_names: Vec::new(),
            changed_rooms: Vec::new(),
        }
    }
}

impl StateMachine for ShardMachine {
    fn apply(&mut self, entries: &[Committed], writes: &mut WriteBatch) -> Result<Vec<Reply>, StateMachineError> {
        let tables = EngineTables(&*self.engine);
        if CAN_INJECT && !is_counting() {
            self.warm.requests.check_answers();
        }
        let is_counted = self.signals.leading.read().is_some();
        // Clients write only through a leader state, so none appears between one of their entries and its effects.
        let role = if is_counted || entries.iter().any(|entry| entry.awaited) { Role::Leader } else { Role::Follower };
        let batch = Batch::new(self.shard, &tables, std::mem::take(&mut self.warm)).map_err(stopped)?;
        let mut batch = batch.with_role(role);
        let mut replies = Vec::with_capacity(entries.len());
        for entry in entries {
            self.signals.instruments.traced.applying(&entry.payload);
            let (stamp, mut commands) = self
                .names
                .decode_batch(&entry.payload)
                .map_err(|error| StateMachineError::Entry { index: entry.index, reason: error.to_string() })?;
            if planted(Bug::IgnoreFence) {
                commands
                    .iter_mut()
                    .try_for_each(|command| unfence(self.shard, &tables, &mut command.operation))
                    .map_err(stopped)?;
            }
            if is_counted {
                let actions =
                    |command: &Command| repeat_n(QueueOperationKind::of(&command.operation), command.outcomes());
                self.actions.extend(commands.iter().flat_map(actions));
                self.signals.led_writes.fetch_add(self.actions.len() as u64, Ordering::Relaxed);
            }
            self.recorder.note(&commands);
            let applied = if entry.awaited { batch.apply(stamp, commands) } else { batch.follow(stamp, commands) };
            let Applied { outcomes, effects, endings, clock } = applied.map_err(stopped)?;
            self.recorder.record(&outcomes, clock, &self.signals.queue_writes);
            self.actions.drain(..).zip(&outcomes).for_each(|(action, outcome)| self.tally.count(action, outcome));
            if is_counted {
                self.tally.count_expiries_and_dead_letters(endings);
            }
            if self.effects.is_empty() {
                self.effects = effects;
            } else {
                self.effects.extend(effects);
            }
            replies.push(if entry.awaited { Box::new(outcomes) as Reply } else { Box::new(()) });
        }
        let are_rooms_watched = is_counted && !self.signals.room_watchers.is_empty();
        self.warm = batch.finish_into(|key, value| {
            if are_rooms_watched {
                self.changed_rooms.extend(conclave_room::read::parse_room_header_key(self.shard, key));
            }
            let deadline = conclave_room::timer_deadline(self.shard, key);
            self.changed_deadline = self.changed_deadline.into_iter().chain(deadline).min();
            if let Some((slot, project, room)) = conclave_room::read::parse_directory_key(self.shard, key) {
                self.signals.project_slots.insert(project.clone(), slot);
                self.signals.room_names.begin_change(&(project.clone(), room.clone()));
                self.changed_names.push(NameChange { project, name: room, is_taken: value != NewValue::Deleted });
            }
            match value {
                NewValue::Deleted => writes.delete(Family::State, key),
                NewValue::Borrowed(value) => writes.put(Family::State, key, value),
                NewValue::Shared(value) => writes.put_without_copying(Family::State, key, value),
            }
        });
        Ok(replies)
    }

    fn written(&mut self) {
        let (effects, tally) = (std::mem::take(&mut self.effects), std::mem::take(&mut self.tally));
        self.signals.room_names.end_changes();
        self.signals.marks.mark(&effects);
        self.signals.edited.note(&effects);
        let leading = self.signals.leading.read().clone();
        if let Some(leading) = leading {
            self.signals.queues.add(tally);
            self.changed_names.iter().for_each(|change| leading.room_names.note(change));
            self.signals.room_watchers.wake(self.shard, &self.changed_rooms, &self.changed_names);
            leading.documents.follow(&effects);
            leading.pools.note(&effects, &self.warm);
            leading.run(effects);
            // Only a leader fires timers. A follower reads them when it becomes leader.
            if let Some(changed) = self.changed_deadline.take() {
                self.signals.plan_next_advance_after_change(self.shard, &*self.engine, changed);
            }
        }
        self.changed_names.clear();
        self.changed_rooms.clear();
    }

    fn replaced(&mut self) -> Result<(), StateMachineError> {
        self.effects.clear();
        self.recorder.restart(&self.signals.queue_writes);
        self.tally = Tally::default();
        let outdated = std::mem::take(&mut self.warm);
        if planted(Bug::KeepRequestFilter) {
            self.warm.requests = outdated.requests;
        }
        self.signals.room_names.clear();
        self.signals.snapshots_installed.fetch_add(1, Ordering::SeqCst);
        self.signals.marks.request_scan_for_leftover_data();
        Ok(())
    }
}

/// Implements a bug that tests inject on purpose: an ack for an earlier delivery attempt of an item is accepted as an
/// ack for the current attempt.
fn unfence(shard: ShardId, tables: &impl TableReads, operation: &mut Operation) -> Result<(), TableError> {
    if let Operation::Commit(commit) = operation {
        return commit.writes.iter_mut().try_for_each(|write| unfence(shard, tables, write));
    }
    let Operation::AckDeliveries(AckDeliveries { room, queue, deliveries }) = operation else {
        return Ok(());
    };
    for delivery in deliveries {
        let attempt = conclave_room::read::attempt_number_if_in_flight(tables, shard, *room, queue, delivery.item)?;
        delivery.attempt = attempt.unwrap_or(delivery.attempt);
    }
    Ok(())
}

fn stopped(error: TableError) -> StateMachineError {
    StateMachineError::Engine(EngineError::Foreign(error.0))
}

#[cfg(test)]
mod released;
#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use bytes::Bytes;
    use conclave_room::operation::{CreateRoom, LeaseItems, SendItems};
    use conclave_room::{Origin, Outcome};
    use conclave_room_wire::log::encode_batch;
    use conclave_storage::{EngineView, KeyRange, MemoryEngine};
    use conclave_types::{RoomNumber, Slot};

    use super::*;

    const SHARD: ShardId = ShardId(2);
    const ROOM: RoomUid = RoomUid { slot: Slot(7), number: RoomNumber(1) };

    /// A replica with its own store and state machine. `index` is the log index of the last applied entry.
    struct Replica {
        engine: Arc<MemoryEngine>,
        machine: ShardMachine,
        index: u64,
    }

    impl Replica {
        fn new() -> Self {
            let engine = Arc::new(MemoryEngine::new());
            let machine = ShardMachine::new(SHARD, engine.clone(), Arc::new(SharedShardState::default()));
            let mut replica = Replica { engine, machine, index: 0 };
            let (project, room) = ("acme".parse().unwrap(), "lab".parse().unwrap());
            let (metadata, annotations) = (BTreeMap::new(), BTreeMap::new());
            replica.apply(Operation::CreateRoom(CreateRoom { slot: ROOM.slot, project, room, metadata, annotations }));
            replica
        }

        fn apply(&mut self, operation: Operation) -> Outcome {
            self.index += 1;
            let command = Command { origin: Origin::Host, operation };
            let payload = encode_batch(Timestamp(self.index), &[command]);
            let mut writes = WriteBatch::new();
            let entry = Committed { index: self.index, payload, awaited: true };
            let replies = self.machine.apply(&[entry], &mut writes).unwrap();
            self.engine.write(writes).unwrap();
            self.machine.written();
            let [reply] = <[Reply; 1]>::try_from(replies).unwrap_or_else(|_| panic!("one reply for one entry"));
            reply.downcast::<Vec<Outcome>>().unwrap().remove(0)
        }

        /// Sends an item; returns its number.
        fn send(&mut self) -> u64 {
            let (queue, sender, items) = ("jobs".parse().unwrap(), "ada".parse().unwrap(), vec!["x".into()]);
            let send =
                Operation::SendItems(SendItems { room: ROOM, queue, create: true, sender, items, options: vec![] });
            match self.apply(send) {
                Outcome::Sent { first_item, .. } => first_item,
                other => panic!("{other:?}"),
            }
        }

        fn state(&self) -> BTreeMap<Vec<u8>, Bytes> {
            let all = KeyRange { from: vec![], to: vec![0xff] };
            self.engine
                .scan(Family::State, all)
                .map(|pair| pair.map(|(key, value)| (key.to_vec(), value)).unwrap())
                .collect()
        }

        fn replace_state(&mut self, state: &BTreeMap<Vec<u8>, Bytes>) {
            let mut writes = WriteBatch::new();
            self.state().into_keys().for_each(|key| writes.delete(Family::State, key));
            state.iter().for_each(|(key, value)| writes.put(Family::State, key, value));
            self.engine.write(writes).unwrap();
            self.machine.replaced().unwrap();
        }
    }

    #[test]
    fn installing_a_snapshot_clears_the_cache_of_decoded_records() {
        let (mut ahead, mut behind) = (Replica::new(), Replica::new());
        assert_eq!((ahead.send(), ahead.send(), ahead.send()), (1, 2, 3));
        assert_eq!(behind.send(), 1);
        behind.replace_state(&ahead.state());
        assert_eq!((ahead.send(), behind.send()), (4, 4));
        // Compare only the keys. The values contain timestamps, and this test uses the log index as the timestamp,
        // which differs between the two replicas.
        let items = |replica: &Replica| replica.state().keys().cloned().collect::<Vec<_>>();
        assert_eq!(items(&ahead), items(&behind));
    }

    #[test]
    fn only_commands_that_change_a_deadline_notify_the_timer() {
        let mut replica = Replica::new();
        replica.send();
        assert_eq!(replica.machine.changed_deadline, None, "a send waits for no time");
        let (queue, consumer, receiver) =
            ("jobs".parse().unwrap(), "worker".to_owned(), conclave_room::Receiver::Unnamed);
        let (create, max_items, lease_ms, again, take, window) = (false, 1, 30_000, false, false, 0);
        let lease = Operation::LeaseItems(LeaseItems {
            room: ROOM,
            queue,
            create,
            max_items,
            lease_ms,
            consumer,
            receiver,
            again,
            take,
            window,
        });
        replica.apply(lease);
        assert_eq!(replica.machine.changed_deadline, Some(Timestamp(replica.index + lease_ms + 1)));
    }
}
