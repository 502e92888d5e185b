//! Decides which group carries each shard after a repair.
//!
//! The table is right unless a store has an owner from a reassignment that the table has not seen end. The newest such
//! owner then decides. A released shard goes to a repaired group, whose jump hides whatever its lost majority did.

use std::collections::{BTreeMap, BTreeSet};

use conclave_raft::{Decision, Owner, Reassignment, Verdict};
use conclave_types::{Generation, GroupId, NodeUuid, ShardId};

use super::RepairError;
use super::replicas::Replicas;
use super::survey::Owners;
use crate::table::ClusterTable;

pub(super) struct Carriers<'a> {
    pub table: &'a ClusterTable,
    pub replicas: &'a Replicas<'a>,
    pub owners: &'a BTreeMap<NodeUuid, Owners>,
    pub heirs: &'a BTreeMap<GroupId, NodeUuid>,
}

impl Carriers<'_> {
    /// Returns the reassignments that the repair ends. The others go on by themselves.
    pub fn ending(&self) -> BTreeSet<Generation> {
        self.table.grouping.running.iter().filter(|running| self.ends(running)).map(|running| running.number).collect()
    }

    /// Returns the group of each shard that the table lists in another.
    pub fn changed(&self) -> Result<BTreeMap<ShardId, GroupId>, RepairError> {
        let (grouping, ending) = (&self.table.grouping, self.ending());
        let is_news =
            |owner: &Owner| owner.generation > grouping.last_reassignment || ending.contains(&owner.generation);
        let mut changed = BTreeMap::new();
        for (shard, _) in self.table.shards() {
            let owners = self.owners.values().filter_map(|owners| owners.get(&shard).copied());
            let Some(newest) = owners.max_by_key(|owner| owner.rank()).filter(is_news) else { continue };
            let group = match newest.released_to {
                Some(target) => self.decide_release(shard, newest, target)?,
                None => newest.group,
            };
            if group != self.table.group_of(shard) && self.table.placement(group).is_some() {
                changed.insert(shard, group);
            }
        }
        Ok(changed)
    }

    fn ends(&self, running: &Reassignment) -> bool {
        self.heirs.contains_key(&running.source)
            || self.heirs.contains_key(&running.target)
            || self.closed_by(running.source).is_some_and(|closed| closed.number >= running.number)
    }

    fn decide_release(&self, shard: ShardId, owner: Owner, target: GroupId) -> Result<GroupId, RepairError> {
        let source = owner.group;
        let is_repaired = |group: GroupId| self.heirs.contains_key(&group);
        // A leader has applied every step of its group, so no decision can be hidden in that log.
        let is_settled = |group: GroupId| {
            let replicas = self.replicas.of(group);
            is_repaired(group) || replicas.is_empty() || replicas.iter().any(|found| found.status.leading)
        };
        if !(is_repaired(source) || is_repaired(target)) || !is_settled(source) || !is_settled(target) {
            return Err(RepairError::Busy);
        }
        let heir_has_it =
            |group: GroupId| self.heirs.get(&group).and_then(|node| self.owners.get(node)?.get(&shard)) == Some(&owner);
        let is_adopted =
            self.closed_by(source) == Some(Decision { number: owner.generation, verdict: Verdict::Adopted });
        Ok(if is_adopted || heir_has_it(target) && !heir_has_it(source) { target } else { source })
    }

    fn closed_by(&self, source: GroupId) -> Option<Decision> {
        self.replicas.of(source).iter().filter_map(|found| found.closed).max_by_key(|closed| closed.number)
    }
}
