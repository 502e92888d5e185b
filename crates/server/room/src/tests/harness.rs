//! Test harness: one shard over in-memory tables, with helpers to build commands and to inspect outcomes and effects.

mod commands;
mod commits;
mod entries;

use std::cell::Cell;
use std::collections::BTreeSet;

use bytes::Bytes;
use conclave_types::limits::FORMER_DOCUMENT_MS;
use conclave_types::{
    DocumentNumber, FeatureLevel, Revision, RoomNumber, RoomUid, SessionId, ShardId, Slot, Timestamp,
};

use crate::keys::Keys;
use crate::local::{CHUNK_BYTES, CompactionPlan, plan_compaction};
use crate::memory::MemoryTables;
use crate::state::ShardHeader;
use crate::{
    Applied, Batch, Change, Command, DeliveredItem, DeliveryResult, DocumentView, Effect, Outcome, Pairs, QueueView,
    Stamp, TableError, TableReads, Warm, Writes, read,
};

pub(super) use commands::*;
pub(super) use commits::*;
pub(super) use entries::*;

pub(super) const SHARD: ShardId = ShardId(0);
pub(super) const SLOT: Slot = Slot(7);
/// Id of the first room that a shard creates.
pub(super) const ROOM: RoomUid = RoomUid { slot: SLOT, number: RoomNumber(1) };
pub(super) const SESSION: SessionId = SessionId([5; 16]);
pub(super) const START: u64 = 1_000_000;
pub(super) const MINUTE: u64 = 60_000;

pub(super) struct Shard {
    pub tables: MemoryTables,
    /// Cache of decoded records, left by the last applied log entry. The next log entry reuses the cache, as in a real
    /// replica.
    pub warm: Warm,
    pub now: u64,
    pub level: FeatureLevel,
}

impl Shard {
    pub fn new() -> Self {
        Shard { tables: MemoryTables::default(), warm: Warm::default(), now: START, level: FeatureLevel::LATEST }
    }

    /// Creates a shard that contains the room [`ROOM`].
    pub fn with_room() -> Self {
        let mut shard = Shard::new();
        assert_eq!(shard.run(create_room("room")), Outcome::RoomCreated { room: ROOM, revision: Revision(1) });
        shard
    }

    pub fn entry(&mut self, commands: Vec<Command>) -> Applied {
        self.warm.requests.check_answers();
        let mut batch = Batch::new(SHARD, &self.tables, std::mem::take(&mut self.warm)).unwrap();
        let applied = batch.apply(Stamp { level: self.level, ..stamp(self.now) }, commands).unwrap();
        let (writes, warm) = batch.finish();
        self.warm = warm;
        self.tables.write(writes);
        applied
    }

    pub fn run(&mut self, command: impl Into<Command>) -> Outcome {
        let mut outcomes = self.entry(vec![command.into()]).outcomes;
        assert_eq!(outcomes.len(), 1);
        outcomes.remove(0)
    }

    /// Returns the number of key-value pairs that a function reads.
    pub fn count_pairs_read(&self, function: impl FnOnce(&dyn TableReads)) -> usize {
        let tables = CountingTables { tables: &self.tables, read: Cell::new(0) };
        function(&tables);
        tables.read.get()
    }

    /// Returns the number of key-value pairs that a command reads. The command's writes are discarded.
    pub fn count_reads_of_command(&self, command: impl Into<Command>) -> usize {
        self.count_pairs_read(|tables| {
            let mut batch = Batch::new(SHARD, tables, Warm::default()).unwrap();
            batch.apply(Stamp { level: self.level, ..stamp(self.now) }, vec![command.into()]).unwrap();
        })
    }

    pub fn lease(&mut self, max_items: u32) -> Vec<DeliveredItem> {
        leased(self.run(lease(max_items)))
    }

    /// Leases `count` items, each to a different consumer, so that the leases expire independently.
    pub fn lease_to_separate_consumers(&mut self, count: usize) {
        for consumer in 0..count {
            let deliveries = leased(self.run(lease_command_for_consumer(&format!("worker {consumer}"), 1, 0)));
            assert_eq!(deliveries.len(), 1);
        }
    }

    /// Moves the test clock forward without applying an entry.
    pub fn wait(&mut self, ms: u64) {
        self.now += ms;
    }

    /// Applies `Advance` commands, as a leader would, until no timer is due. Returns the number of commands.
    pub fn advance(&mut self) -> usize {
        for steps in 1..10_000 {
            if self.run(advance(512)) == (Outcome::Advanced { more: false }) {
                return steps;
            }
        }
        panic!("advance makes no progress");
    }

    /// Advances time until the room has forgotten its deleted documents and the old paths of its renamed documents.
    pub fn wait_until_removed_documents_expire(&mut self) {
        self.wait(FORMER_DOCUMENT_MS);
        self.advance();
    }

    /// Returns the deadline of the earliest timer.
    pub fn next_due(&self) -> Option<u64> {
        let keys = Keys::new(SHARD);
        let from = keys.lowest_timer_key_for_deadline(ShardHeader::load(&self.tables, &keys).unwrap().due_from);
        let (key, _) = self.tables.scan(&from, &keys.timer_index_end_key()).next()?.unwrap();
        Some(keys.parse_timer_key(&key).unwrap().0.0)
    }

    /// Returns the (ready, leased) counts of the queue that [`send`] and [`lease`] use.
    pub fn sizes(&self) -> (u64, u64) {
        let view = read::queue(&self.tables, SHARD, ROOM, &queue()).unwrap();
        view.map_or((0, 0), |view| (view.ready, view.leased))
    }

    pub fn view(&self, name: &str) -> QueueView {
        read::queue(&self.tables, SHARD, ROOM, &name.parse().unwrap()).unwrap().unwrap()
    }

    /// Returns a queue's numbers of items that are (ready, leased, delayed, waiting for an earlier item of their
    /// group).
    pub fn places(&self, name: &str) -> (u64, u64, u64, u64) {
        let view = self.view(name);
        (view.ready, view.leased, view.delayed, view.grouped)
    }

    pub fn document(&self, document: &str) -> Option<DocumentView> {
        read::document(&self.tables, SHARD, ROOM, &path(document)).unwrap()
    }

    /// Applies the writes that document compaction or cleanup ([`crate::local`]) returned.
    pub fn apply_replica_local_writes(&mut self, writes: Writes) {
        let local = Keys::new(SHARD).all_replica_local_keys();
        assert!(writes.iter().all(|(key, _)| local.contains(key)), "a local write outside its class");
        self.tables.write(writes);
    }

    /// Plans a compaction of a document, with at most one chunk in each step.
    pub fn plan_compaction(&self, document: DocumentNumber, base: &[u8], upto: u64) -> Option<CompactionPlan> {
        let base = Bytes::copy_from_slice(base);
        plan_compaction(&self.tables, SHARD, (ROOM, document), &base, Revision(upto), CHUNK_BYTES).unwrap()
    }

    /// Writes the steps of a compaction. Returns false if the precondition of a step does not hold.
    pub fn run_compaction(&mut self, plan: CompactionPlan) -> bool {
        for step in plan.steps {
            if !plan.precondition.holds(&self.tables).unwrap() {
                return false;
            }
            self.apply_replica_local_writes(step);
        }
        true
    }

    /// Checks that only the shard's header and the floor for new rooms are stored.
    #[track_caller]
    pub fn assert_no_room_data_is_left(&self) {
        let keys = Keys::new(SHARD);
        assert_eq!(self.tables.dump().into_keys().collect::<Vec<_>>(), [keys.shard(), keys.slot_floor(SLOT)]);
    }

    pub fn revision(&self) -> u64 {
        read::revision(&self.tables, SHARD, ROOM).unwrap().unwrap().0
    }
}

/// Table wrapper that counts the key-value pairs read.
struct CountingTables<'a> {
    tables: &'a MemoryTables,
    read: Cell<usize>,
}

impl CountingTables<'_> {
    fn count(&self) {
        self.read.set(self.read.get() + 1);
    }
}

impl TableReads for CountingTables<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, TableError> {
        self.count();
        self.tables.get(key)
    }

    fn scan(&self, from: &[u8], to: &[u8]) -> Pairs<'_> {
        Box::new(self.tables.scan(from, to).inspect(|_| self.count()))
    }
}

pub(super) fn leased(outcome: Outcome) -> Vec<DeliveredItem> {
    match outcome {
        Outcome::Leased { deliveries, .. } => deliveries,
        other => panic!("not leased: {other:?}"),
    }
}

pub(super) fn ids(deliveries: &[DeliveredItem]) -> Vec<(u64, u32)> {
    deliveries.iter().map(|delivered| (delivered.delivery.item, delivered.delivery.attempt)).collect()
}

pub(super) fn results(outcome: Outcome) -> Vec<DeliveryResult> {
    match outcome {
        Outcome::Settled { results, .. } => results,
        other => panic!("not settled: {other:?}"),
    }
}

/// Returns the expected outcome of a send in which no item was a duplicate.
pub(super) fn sent(first_item: u64, revision: u64) -> Outcome {
    Outcome::Sent { first_item, revision: Revision(revision), duplicates: Vec::new() }
}

/// Filters `effects` down to the change events for watchers.
pub(super) fn changes(effects: Vec<Effect>) -> Vec<Change> {
    let change = |effect| match effect {
        Effect::Changed(change) => Some(change),
        _ => None,
    };
    effects.into_iter().filter_map(change).collect()
}

/// Returns `effects` without the change events for watchers (`Effect::Changed`).
pub(super) fn hints(effects: Vec<Effect>) -> Vec<Effect> {
    effects.into_iter().filter(|effect| !matches!(effect, Effect::Changed(_))).collect()
}

/// Returns the names of the queues with a `QueueReady` effect.
pub(super) fn wakes(effects: Vec<Effect>) -> Vec<String> {
    let queue = |effect| match effect {
        Effect::QueueReady { queue, .. } => Some(queue.to_string()),
        _ => None,
    };
    effects.into_iter().filter_map(queue).collect()
}

/// Returns the names of the queues whose lease limit per consumer was raised.
pub(super) fn queues_with_raised_consumer_limit(effects: &[Effect]) -> BTreeSet<String> {
    let queue = |effect: &Effect| match effect {
        Effect::ConsumersFreed { queue, .. } => Some(queue.to_string()),
        _ => None,
    };
    effects.iter().filter_map(queue).collect()
}

/// Returns the (queue, consumer) pairs for which `effects` report that the consumer holds fewer leases than before.
pub(super) fn freed(effects: Vec<Effect>) -> BTreeSet<(String, String)> {
    let consumer = |effect| match effect {
        Effect::ConsumerFreed { queue, consumer, .. } => Some((queue.to_string(), consumer)),
        _ => None,
    };
    effects.into_iter().filter_map(consumer).collect()
}

/// Returns the metadata of a log entry with the given time and the latest feature level.
pub(super) fn stamp(time: u64) -> Stamp {
    Stamp { time: Timestamp(time), level: FeatureLevel::LATEST }
}
