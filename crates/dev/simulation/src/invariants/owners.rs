//! Invariants of reassignments, checked on the stored records:
//!
//! - At each generation, a shard is active in only one group.
//! - A store's copy of an active shard belongs to the group that lists it.
//! - While a process runs, the owner of its copy never goes back.
//! - In the end, a store has only the shards and groups that the table lists for it.

use std::collections::{BTreeMap, BTreeSet};

use conclave_cluster::ClusterTable;
use conclave_raft::{Holding, Owner, group_range, log_range, read_owner, read_record, shard_range};
use conclave_storage::{Engine, EngineError, Family};
use conclave_types::{GroupId, NodeUuid, ShardId};

#[derive(Default)]
pub struct Owners {
    active_in: BTreeMap<Holding, GroupId>,
    /// The last owner that each process was seen with, and the number of that process.
    seen: BTreeMap<(String, ShardId), (u64, Owner)>,
}

impl Owners {
    /// Checks the store of the process `(machine, incarnation)`, which runs replicas of `groups`.
    pub fn check(
        &mut self,
        (machine, incarnation): (&str, u64),
        engine: &dyn Engine,
        groups: impl Iterator<Item = GroupId>,
    ) -> Result<Vec<String>, EngineError> {
        let (mut found, mut present) = (Vec::new(), BTreeSet::new());
        for group in groups {
            for (shard, listed) in read_record(engine, group)?.unwrap_or_default().listed(group) {
                let mut complain = |what: String| found.push(format!("{machine}, shard {}: {what}", shard.0));
                let (owner, holding) = (read_owner(engine, shard)?, Holding { shard, generation: listed.generation });
                if listed.is_active() && *self.active_in.entry(holding).or_insert(group) != group {
                    complain(format!("is active in the groups {} and {}", self.active_in[&holding].0, group.0));
                }
                if listed.is_active() && owner != Some(listed) {
                    complain(format!("group {} serves it, but its owner is {owner:?}", group.0));
                }
                let Some(owner) = owner else { continue };
                present.insert(shard);
                let before = self.seen.insert((machine.to_owned(), shard), (incarnation, owner));
                if before.is_some_and(|(process, before)| process == incarnation && before.rank() > owner.rank()) {
                    complain(format!("has the owner {owner:?} after {before:?}"));
                }
            }
        }
        self.seen.retain(|(name, shard), _| name != machine || present.contains(shard));
        Ok(found)
    }
}

/// Describes the shards and groups that `node` stores without being listed for them, and the shards that it lacks.
pub fn differences(table: &ClusterTable, node: NodeUuid, engine: &dyn Engine) -> Vec<String> {
    let has_keys = |family, range| engine.scan(family, range).next().is_some();
    let mut found = Vec::new();
    for (shard, placement) in table.shards() {
        let expected = placement.replica_on(node).map(|_| table.group_of(shard));
        let owner = read_owner(engine, shard).ok().flatten();
        let is_left_over = expected.is_none() && has_keys(Family::State, shard_range(shard));
        if is_left_over || owner.filter(|owner| owner.is_active()).map(|owner| owner.group) != expected {
            found.push(format!("shard {} has the owner {owner:?}, and the table lists {expected:?}", shard.0));
        }
    }
    let shared = (0..table.grouping.created_groups).map(|number| GroupId(GroupId::FIRST_SHARED.0 + number));
    for group in table.shards().map(|(shard, _)| shard.single_group()).chain(shared) {
        let is_listed = table.placement(group).is_some_and(|placement| placement.replica_on(node).is_some());
        if !is_listed && (has_keys(Family::Log, log_range(group)) || has_keys(Family::State, group_range(group))) {
            found.push(format!("the replica of group {} is not erased", group.0));
        }
    }
    found
}
