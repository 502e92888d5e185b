//! Turns the stored data of a stopped replica into a group with a single member.
//!
//! This bypasses Raft: entries that only other replicas had are lost. The caller must make sure that the new group
//! never talks to the former members.

use std::collections::{BTreeMap, BTreeSet};

use conclave_storage::{Engine, EngineError, Family, WriteBatch};
use conclave_types::{GroupId, ReplicaId};

use crate::stored_log::{StoredLog, index_after};
use crate::types::{EntryPayload, LeaderId, LogId, Membership, StoredMembership, Vote};
use crate::{Committed, PeerAddress, StateMachine, StateMachineError, keys, snapshot};

/// The log and state that a store has of one group. Both may be empty. The group must not be open.
pub struct StoppedReplica<'a> {
    engine: &'a dyn Engine,
    group: GroupId,
    log: StoredLog,
    applied: Option<LogId>,
}

impl<'a> StoppedReplica<'a> {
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
        self.commands().map(|command| command.map(|(_, command)| command))
    }

    /// Applies the [unapplied](Self::unapplied) commands. After a crash, a second call continues where this one ended.
    pub fn apply_rest_of_log(self, machine: &mut dyn StateMachine) -> Result<(), StateMachineError> {
        for command in self.commands() {
            let (log_id, command) = command?;
            let mut writes = WriteBatch::new();
            machine.apply(&[command], &mut writes)?;
            put_log_id(&mut writes, Family::State, &keys::applied(self.group), log_id);
            self.engine.write(writes)?;
            machine.written();
        }
        Ok(())
    }

    /// Returns the writes that discard the log and make `replica` the only member. The state then counts as a snapshot,
    /// so every later member receives a copy of it, with all changes that the caller made outside the log.
    pub fn into_only_member(self, replica: ReplicaId, address: PeerAddress) -> Result<WriteBatch, EngineError> {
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
        let key = keys::membership(group);
        let members = StoredMembership::new(Some(log_id), members);
        writes.put(Family::State, &key, keys::encode_stored_membership(&key, &members));
        Ok(writes)
    }

    fn commands(&self) -> impl Iterator<Item = Result<(LogId, Committed), EngineError>> {
        // A log whose last entry is older than the state was superseded by a snapshot, even if it is longer.
        let end = index_after(self.log.last.max(self.applied));
        (index_after(self.applied)..end).filter_map(|index| self.command_at(index).transpose())
    }

    fn command_at(&self, index: u64) -> Result<Option<(LogId, Committed)>, EngineError> {
        let key = keys::entry(self.group, index);
        let missing = || EngineError::Damaged(format!("group {}: log entry {index} is missing", self.group.0));
        let entry = keys::decode_entry(&key, self.engine.get(Family::Log, &key)?.ok_or_else(missing)?)?;
        let EntryPayload::Normal(payload) = entry.payload else { return Ok(None) };
        Ok(Some((entry.log_id, Committed { index, payload: payload.bytes, awaited: false })))
    }
}

fn put_log_id(writes: &mut WriteBatch, family: Family, key: &[u8], log_id: LogId) {
    writes.put(family, key, keys::encode_log_id(key, &log_id));
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use conclave_storage::{EngineView, MemoryEngine};
    use openraft::entry::RaftEntry as _;

    use super::*;
    use crate::Reply;
    use crate::types::Entry;

    const GROUP: GroupId = GroupId(7);

    /// Records the indexes of the entries that it applies.
    #[derive(Default)]
    struct Recorder(Vec<u64>);

    impl StateMachine for Recorder {
        fn apply(&mut self, entries: &[Committed], _: &mut WriteBatch) -> Result<Vec<Reply>, StateMachineError> {
            self.0.extend(entries.iter().map(|entry| entry.index));
            Ok(Vec::new())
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
        let mut machine = Recorder::default();
        StoppedReplica::read(engine, GROUP).unwrap().apply_rest_of_log(&mut machine).unwrap();
        machine.0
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
    }

    #[test]
    fn only_member_has_a_valid_log_without_entries() {
        for engine in [store(at(1, 4)), MemoryEngine::new()] {
            let address = PeerAddress { node: None, address: "a:1".into() };
            let writes = StoppedReplica::read(&engine, GROUP).unwrap().into_only_member(ReplicaId(9), address);
            engine.write(writes.unwrap()).unwrap();
            assert_eq!(engine.scan(Family::Log, keys::all_entries_key_range(GROUP)).count(), 0);
            let meta = snapshot::read_snapshot_meta(&engine, GROUP).unwrap();
            assert_eq!(StoredLog::read(&engine, GROUP).unwrap().purged, meta.last_log_id);
            assert_eq!(meta.last_membership.membership().voter_ids().collect::<Vec<_>>(), [9]);
        }
    }
}
