//! Turns the stored data of a stopped replica into a group with a single member.
//!
//! This bypasses Raft: entries that only other replicas had are lost. The caller must make sure that the new group
//! never talks to the former members.

use std::collections::{BTreeMap, BTreeSet};

use conclave_storage::{Engine, EngineError, EngineView, Family, KeyRange, WriteBatch};
use conclave_types::{Generation, GroupId, ReplicaId, ShardId};

use crate::machines::{Machines, OpenMachine};
use crate::ownership::store::{put_owner, put_record, read_owner, read_record, repair_key};
use crate::ownership::{Decision, GroupRecord, Verdict};
use crate::sections::{Section, decode_sections, decode_step, is_step};
use crate::stored_log::{StoredLog, index_after};
use crate::types::{Entry, EntryPayload, LeaderId, LogId, Membership, StoredMembership, Vote};
use crate::{Committed, PeerAddress, StateMachineError, keys, snapshot};

/// The log and state that a store has of one group. Both may be empty. The group must not be open.
pub struct StoppedReplica<'a> {
    engine: &'a dyn Engine,
    group: GroupId,
    log: StoredLog,
    applied: Option<LogId>,
}

impl<'a> StoppedReplica<'a> {
    /// Returns each group of shards of which the store has a log, whether or not the store's table knows it.
    pub fn read_all_with_shards(engine: &'a dyn Engine) -> Result<Vec<Self>, EngineError> {
        let (mut all, mut last) = (Vec::new(), GroupId::META);
        loop {
            let rest = KeyRange { from: keys::log(last).to, to: keys::log(GroupId(u16::MAX)).to };
            let next = engine.scan(Family::Log, rest).next().transpose()?;
            let Some(prefix) = next.and_then(|(key, _)| key.first_chunk().copied()) else { return Ok(all) };
            last = GroupId(u16::from_be_bytes(prefix));
            all.push(StoppedReplica::read(engine, last)?);
        }
    }

    pub fn read(engine: &'a dyn Engine, group: GroupId) -> Result<Self, EngineError> {
        let applied = snapshot::read_snapshot_meta(engine, group)?.last_log_id;
        Ok(StoppedReplica { engine, group, log: StoredLog::read(engine, group)?, applied })
    }

    /// True if the store has neither log entries nor state of the group.
    pub fn is_empty(&self) -> bool {
        self.applied.is_none() && self.log.last.is_none()
    }

    /// True if the replica has learnt that the entry at `index` was committed.
    pub fn is_known_committed(&self, index: u64) -> bool {
        index < index_after(self.log.committed)
    }

    /// Returns the commands that are in the log but not yet in the state. This includes commands that are not known to
    /// be committed, because the leader may have acknowledged them.
    pub fn unapplied(&self) -> impl Iterator<Item = Result<Committed, EngineError>> {
        self.entries().filter_map(|entry| entry.map(|entry| command_of(&entry)).transpose())
    }

    /// Shows `visit` each section that [`Self::apply_rest_of_log`] would apply, with its log index. Returns the record
    /// after the last entry. Writes nothing.
    pub fn preview(
        &self,
        mut visit: impl FnMut(u64, Section) -> Result<(), StateMachineError>,
    ) -> Result<GroupRecord, StateMachineError> {
        self.replay(|entry, replayed| {
            let Some(command) = command_of(entry).filter(|command| !is_step(&command.payload)) else { return Ok(()) };
            let mut sections = decode_sections(self.group, &command)?;
            sections.retain(|section| replayed.record.holds(section.holding));
            sections.into_iter().try_for_each(|section| visit(command.index, section))
        })
    }

    /// Applies the [unapplied](Self::unapplied) commands. After a crash, a second call continues where this one ended.
    ///
    /// Steps change only the group's record, because one that was never committed can contradict another group's log.
    /// Sections cannot: a leader proposes them only after it has applied the step that began their holding. The groups
    /// may therefore be replayed in any order.
    pub fn apply_rest_of_log(self, open: OpenMachine) -> Result<(), StateMachineError> {
        let mut machines = Machines::per_shard(self.group, open);
        let replayed = self.replay(|entry, Replayed { record, members }| {
            let mut writes = WriteBatch::new();
            machines.follow(record);
            match command_of(entry) {
                Some(command) if is_step(&command.payload) => put_record(&mut writes, self.group, record),
                Some(command) => drop(machines.as_one().apply(&[command], &mut writes)?),
                None => put_members(&mut writes, self.group, members),
            }
            put_log_id(&mut writes, Family::State, &keys::applied(self.group), entry.log_id);
            self.engine.write(writes)?;
            machines.as_one().written();
            Ok(())
        });
        replayed.map(drop)
    }

    /// Returns the writes that discard the log and the records, and keep the shards.
    pub fn discarding(&self) -> WriteBatch {
        let mut writes = WriteBatch::new();
        writes.delete_range(Family::Log, keys::log(self.group));
        writes.delete_range(Family::State, keys::group_range(self.group));
        writes
    }

    /// Returns the writes that discard the log, make `replica` the only member, and give it the store's copies of
    /// `shards`. The state then counts as a snapshot, so every later member receives a copy of it, with all changes
    /// that the caller made outside the log.
    pub fn into_only_member(
        self,
        replica: ReplicaId,
        address: PeerAddress,
        shards: &BTreeSet<ShardId>,
    ) -> Result<WriteBatch, EngineError> {
        let active = shards.iter().map(|shard| (*shard, Generation::FIRST)).collect();
        self.replacing(replica, address, GroupRecord { active, ..GroupRecord::default() })
    }

    /// Returns the write that must be durable before a store that also has running replicas applies the rest of this
    /// log. The store then erases no shard until [`Self::into_heir`].
    pub fn beginning_repair(group: GroupId) -> WriteBatch {
        let mut writes = WriteBatch::new();
        writes.put(Family::Node, repair_key(group), [1]);
        writes
    }

    /// Like [`Self::into_only_member`], for a group whose cluster goes on. The shards get a new `generation`. The
    /// record keeps the group's decisions, because the source of a reassignment may still ask for one.
    pub fn into_heir(
        self,
        replica: ReplicaId,
        address: PeerAddress,
        shards: &BTreeSet<ShardId>,
        generation: Generation,
    ) -> Result<WriteBatch, EngineError> {
        let group = self.group;
        let mut record = read_record(self.engine, group)?.unwrap_or_default();
        record.active = shards.iter().map(|shard| (*shard, generation)).collect();
        record.release = None;
        for shard in shards {
            if let Some(owner) = read_owner(self.engine, *shard)?.filter(|owner| owner.released_to == Some(group))
                && record.decided.is_none_or(|decided| decided.number <= owner.generation)
            {
                record.decided = Some(Decision { number: owner.generation, verdict: Verdict::Adopted });
            }
        }
        let mut writes = self.replacing(replica, address, record)?;
        writes.delete(Family::Node, repair_key(group));
        Ok(writes)
    }

    fn replacing(
        self,
        replica: ReplicaId,
        address: PeerAddress,
        record: GroupRecord,
    ) -> Result<WriteBatch, EngineError> {
        let group = self.group;
        let last = self.log.last.max(self.applied);
        let term = last.map(|last| last.leader_id.term).max(self.log.vote.map(|vote| vote.leader_id.term));
        let term = term.unwrap_or_default() + 1;
        // Index 0 is reserved for the entry that initializes a group.
        let log_id = LogId::new(LeaderId { term, node_id: replica.0 }, index_after(last).max(1));
        let members = Membership::new(vec![BTreeSet::from([replica.0])], BTreeMap::from([(replica.0, address)]))
            .map_err(|error| EngineError::Foreign(error.to_string()))?;

        let mut writes = WriteBatch::new();
        writes.delete_range(Family::Log, keys::log(group));
        let key = keys::vote(group);
        writes.put(Family::Log, &key, keys::encode_vote(&key, &Vote::new_committed(term, replica.0)));
        put_log_id(&mut writes, Family::Log, &keys::purged(group), log_id);
        put_log_id(&mut writes, Family::Log, &keys::committed(group), log_id);
        put_log_id(&mut writes, Family::State, &keys::applied(group), log_id);
        put_members(&mut writes, group, &StoredMembership::new(Some(log_id), members));
        match record == GroupRecord::first(group) {
            true => writes.delete(Family::State, keys::group_record(group)),
            false => put_record(&mut writes, group, &record),
        }
        record.listed(group).into_iter().for_each(|(shard, owner)| put_owner(&mut writes, shard, owner));
        Ok(writes)
    }

    /// Shows `visit` each unapplied entry, with the record and the members after it.
    fn replay(
        &self,
        mut visit: impl FnMut(&Entry, &Replayed) -> Result<(), StateMachineError>,
    ) -> Result<GroupRecord, StateMachineError> {
        let first = || if self.is_empty() { GroupRecord::default() } else { GroupRecord::first(self.group) };
        let record = read_record(self.engine, self.group)?.unwrap_or_else(first);
        let members = snapshot::read_snapshot_meta(self.engine, self.group)?.last_membership;
        let mut replayed = Replayed { record, members };
        self.drop_overtaken_shards(&mut replayed.record)?;
        for entry in self.entries() {
            let entry = entry?;
            if let EntryPayload::Membership(members) = &entry.payload {
                replayed.members = StoredMembership::new(Some(entry.log_id), members.clone());
            } else if let Some(step) = command_of(&entry).filter(|command| is_step(&command.payload)) {
                replayed.record.apply(self.group, decode_step(&step)?, &replayed.members);
                self.drop_overtaken_shards(&mut replayed.record)?;
            }
            visit(&entry, &replayed)?;
        }
        Ok(replayed.record)
    }

    /// A replica that has left its group may be behind a snapshot that another group has installed.
    fn drop_overtaken_shards(&self, record: &mut GroupRecord) -> Result<(), EngineError> {
        for (shard, generation) in record.active.clone() {
            if read_owner(self.engine, shard)?.is_some_and(|owner| owner.generation > generation) {
                record.active.remove(&shard);
            }
        }
        Ok(())
    }

    fn entries(&self) -> impl Iterator<Item = Result<Entry, EngineError>> {
        // A log whose last entry is older than the state was superseded by a snapshot, even if it is longer.
        let end = index_after(self.log.last.max(self.applied));
        (index_after(self.applied)..end).map(|index| {
            let key = keys::entry(self.group, index);
            let missing = || EngineError::Damaged(format!("group {}: log entry {index} is missing", self.group.0));
            keys::decode_entry(&key, self.engine.get(Family::Log, &key)?.ok_or_else(missing)?)
        })
    }
}

/// Like [`StoppedReplica::unapplied`], for a group that may be open. `view` must be a snapshot of the store.
pub fn unapplied_commands(view: &dyn EngineView, group: GroupId) -> Result<Vec<Committed>, EngineError> {
    let applied = snapshot::read_snapshot_meta(view, group)?.last_log_id;
    let rest = KeyRange { from: keys::entry(group, index_after(applied)), ..keys::all_entries_key_range(group) };
    let mut commands = Vec::new();
    for pair in view.scan(Family::Log, rest) {
        let (key, value) = pair?;
        let entry = keys::decode_entry(&key, value)?;
        commands.extend(command_of(&entry).filter(|_| Some(entry.log_id) > applied));
    }
    Ok(commands)
}

struct Replayed {
    record: GroupRecord,
    members: StoredMembership,
}

fn command_of(entry: &Entry) -> Option<Committed> {
    let EntryPayload::Normal(payload) = &entry.payload else { return None };
    Some(Committed { index: entry.log_id.index, payload: payload.bytes.clone(), awaited: false })
}

fn put_members(writes: &mut WriteBatch, group: GroupId, members: &StoredMembership) {
    let key = keys::membership(group);
    writes.put(Family::State, &key, keys::encode_stored_membership(&key, members));
}

fn put_log_id(writes: &mut WriteBatch, family: Family, key: &[u8], log_id: LogId) {
    writes.put(family, key, keys::encode_log_id(key, &log_id));
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use conclave_storage::MemoryEngine;
    use openraft::entry::RaftEntry as _;

    use super::*;
    use crate::{Reply, StateMachine};

    const GROUP: GroupId = GroupId(7);

    /// Records the indexes of the entries that it applies.
    #[derive(Clone, Default)]
    struct Recorder(std::sync::Arc<parking_lot::Mutex<Vec<u64>>>);

    impl StateMachine for Recorder {
        fn apply(&mut self, entries: &[Committed], _: &mut WriteBatch) -> Result<Vec<Reply>, StateMachineError> {
            self.0.lock().extend(entries.iter().map(|entry| entry.index));
            Ok(entries.iter().map(|_| Box::new(()) as Reply).collect())
        }

        fn written(&mut self) {}

        fn replaced(&mut self) -> Result<(), StateMachineError> {
            Ok(())
        }
    }

    fn at(term: u64, index: u64) -> LogId {
        LogId::new(LeaderId { term, node_id: 1 }, index)
    }

    /// Returns a store with the entries 0 to 4 of term 1, of which 2 is the last that is known to be committed.
    fn store(applied: LogId) -> MemoryEngine {
        let mut writes = WriteBatch::new();
        for index in 0..5 {
            let key = keys::entry(GROUP, index);
            let entry = Entry::new(at(1, index), EntryPayload::Normal(Bytes::new().into()));
            writes.put(Family::Log, &key, keys::encode_entry(&key, &entry));
        }
        put_log_id(&mut writes, Family::Log, &keys::committed(GROUP), at(1, 2));
        put_log_id(&mut writes, Family::State, &keys::applied(GROUP), applied);
        let engine = MemoryEngine::new();
        engine.write(writes).unwrap();
        engine.sync().unwrap();
        engine
    }

    fn apply(engine: &MemoryEngine) -> Vec<u64> {
        let machine = Recorder::default();
        let applied = machine.0.clone();
        StoppedReplica::read(engine, GROUP)
            .unwrap()
            .apply_rest_of_log(Box::new(move |_| Box::new(machine.clone())))
            .unwrap();
        applied.lock().clone()
    }

    #[test]
    fn entries_past_the_commit_index_are_applied_once_despite_a_crash() {
        for kept in 0..=3 {
            let engine = store(at(1, 1));
            assert_eq!(apply(&engine), [2, 3, 4]);
            engine.crash_keeping(kept);
            assert_eq!(apply(&engine), [2, 3, 4][kept..]);
        }
    }

    #[test]
    fn entries_that_a_snapshot_superseded_are_not_applied() {
        assert!(apply(&store(at(2, 3))).is_empty());
        assert!(unapplied_commands(&store(at(2, 3)), GROUP).unwrap().is_empty());
        assert_eq!(unapplied_commands(&store(at(1, 1)), GROUP).unwrap().len(), 3);
    }

    #[test]
    fn released_shard_outlasts_a_repair_of_its_target_which_then_answers_that_it_adopted() {
        let (engine, shard) = (store(at(1, 4)), ShardId(2));
        let owner = crate::Owner { group: GroupId(4_097), generation: Generation(5), released_to: Some(GROUP) };
        let mut writes = StoppedReplica::beginning_repair(GROUP);
        put_owner(&mut writes, shard, owner);
        let refused = GroupRecord { decided: Some(Decision::refusal(Generation(5))), ..GroupRecord::default() };
        put_record(&mut writes, GROUP, &refused);
        engine.write(writes).unwrap();
        assert!(crate::ownership::store::sweeping(&engine).unwrap().is_empty());

        let stopped = StoppedReplica::read(&engine, GROUP).unwrap();
        let writes = stopped.into_heir(ReplicaId(9), PeerAddress::default(), &[shard].into(), Generation(6));
        engine.write(writes.unwrap()).unwrap();
        let decided = read_record(&engine, GROUP).unwrap().unwrap().decided;
        assert_eq!(decided, Some(Decision { number: Generation(5), verdict: Verdict::Adopted }));
        assert_eq!(read_owner(&engine, shard).unwrap(), Some(crate::Owner::active(GROUP, Generation(6))));
        assert_eq!(engine.get(Family::Node, &repair_key(GROUP)).unwrap(), None);
    }

    #[test]
    fn only_member_has_a_valid_log_without_entries() {
        for engine in [store(at(1, 4)), MemoryEngine::new()] {
            let address = PeerAddress { node: None, address: "a:1".into() };
            let writes = StoppedReplica::read(&engine, GROUP).unwrap().into_only_member(
                ReplicaId(9),
                address,
                &[ShardId(6)].into(),
            );
            engine.write(writes.unwrap()).unwrap();
            assert_eq!(engine.scan(Family::Log, keys::all_entries_key_range(GROUP)).count(), 0);
            let meta = snapshot::read_snapshot_meta(&engine, GROUP).unwrap();
            assert_eq!(StoredLog::read(&engine, GROUP).unwrap().purged, meta.last_log_id);
            assert_eq!(meta.last_membership.membership().voter_ids().collect::<Vec<_>>(), [9]);
        }
    }
}
