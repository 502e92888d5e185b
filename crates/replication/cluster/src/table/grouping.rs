//! The part of the cluster table that says which group carries each shard, and which hosts hold each group.

mod wire;

use std::collections::{BTreeMap, BTreeSet};

use conclave_raft::Reassignment;
use conclave_types::limits::MAX_SHARDS;
use conclave_types::{Epoch, Generation, GroupId, NodeUuid, ReplicaId, ShardId};

use super::{ClusterTable, Replica, TableError};
pub(crate) use wire::{shard_from_wire, shards_from_wire};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Grouping {
    /// All groups but the metadata group. Only a shared group can be without shards.
    pub placements: BTreeMap<GroupId, Placement>,
    /// The group of each shard. The number of shards is a power of two, and never changes.
    ///
    /// This list follows a reassignment only at its end. Hosts serve by their own records.
    pub group_of: Vec<GroupId>,
    /// True while the controller may begin reassignments.
    pub regroups: bool,
    /// Number of shared groups that were ever created. Their ids are never reused.
    pub created_groups: u16,
    pub last_reassignment: Generation,
    /// A group takes part in at most one.
    pub running: Vec<Reassignment>,
    pub isolated: BTreeMap<ShardId, Isolation>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Placement {
    /// Version of this placement, starting at 1. It never falls for any shard.
    pub epoch: Epoch,
    pub state: GroupState,
    pub replicas: Vec<Replica>,
    /// The replica that should lead when all replicas are healthy.
    pub preferred_leader: ReplicaId,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GroupState {
    /// The group's replicas are assigned, but it is not known to have committed any entry.
    Creating,
    Active,
    /// The group has lost its majority. Its only listed replica is yet to be made from its host's store, and gets the
    /// shards at this generation.
    Repairing(Generation),
}

/// The reason why a shard gets a group of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Isolation {
    /// Lasts until an operator ends it.
    Operator,
    /// Lasts for a day.
    Load,
}

impl Grouping {
    /// Puts each shard into its single group, as versions up to 0.3.0 do.
    pub fn single(placements: Vec<Placement>) -> Grouping {
        let group_of: Vec<_> =
            (0..u16::MAX).take(placements.len()).map(|shard| ShardId(shard).single_group()).collect();
        Grouping { placements: group_of.iter().copied().zip(placements).collect(), group_of, ..Grouping::default() }
    }

    /// Returns the id of the next shared group, unless all ids are used up.
    pub fn next_group(&self) -> Option<GroupId> {
        GroupId::FIRST_SHARED.0.checked_add(self.created_groups).map(GroupId)
    }

    pub fn reassignment_of(&self, group: GroupId) -> Option<&Reassignment> {
        self.running.iter().find(|running| running.source == group || running.target == group)
    }

    pub(crate) fn add_shared_group(&mut self, placement: Placement) -> Result<GroupId, TableError> {
        let group = self.next_group().ok_or_else(|| TableError::new("group", "ids are used up"))?;
        self.created_groups += 1;
        self.placements.insert(group, placement);
        Ok(group)
    }
}

impl Placement {
    pub fn replica_on(&self, node: NodeUuid) -> Option<Replica> {
        self.replicas.iter().find(|replica| replica.node == node).copied()
    }

    /// Replaces the replicas. The preferred leader stays if it is among them.
    pub(crate) fn relist(&mut self, replicas: Vec<Replica>) {
        let preferred = replicas.iter().find(|replica| replica.replica == self.preferred_leader).or(replicas.first());
        self.preferred_leader = preferred.map_or(self.preferred_leader, |replica| replica.replica);
        self.epoch = Epoch(self.epoch.0 + 1);
        self.replicas = replicas;
    }

    /// Returns the replica from which the group continues, while it is being repaired.
    pub fn heir(&self) -> Option<Replica> {
        self.replicas.first().copied().filter(|_| matches!(self.state, GroupState::Repairing(_)))
    }

    pub fn nodes(&self) -> BTreeSet<NodeUuid> {
        self.replicas.iter().map(|replica| replica.node).collect()
    }
}

impl ClusterTable {
    pub fn shard_count(&self) -> u16 {
        u16::try_from(self.grouping.group_of.len()).expect("a checked table has at most 4,096 shards")
    }

    /// # Panics
    /// Panics if the cluster has no such shard.
    pub fn group_of(&self, shard: ShardId) -> GroupId {
        self.grouping.group_of[usize::from(shard.0)]
    }

    pub fn shards_of(&self, group: GroupId) -> BTreeSet<ShardId> {
        let candidates = group.single_shard().map_or(0..self.shard_count(), |shard| shard.0..shard.0 + 1);
        candidates
            .filter(|shard| self.grouping.group_of.get(usize::from(*shard)) == Some(&group))
            .map(ShardId)
            .collect()
    }

    pub fn placement(&self, group: GroupId) -> Option<&Placement> {
        self.grouping.placements.get(&group)
    }

    pub fn placements(&self) -> impl Iterator<Item = (GroupId, &Placement)> {
        self.grouping.placements.iter().map(|(group, placement)| (*group, placement))
    }

    /// Returns the placement of the shard's group.
    pub fn shard(&self, shard: ShardId) -> Option<&Placement> {
        self.placement(*self.grouping.group_of.get(usize::from(shard.0))?)
    }

    /// Returns each shard with the placement of its group.
    pub fn shards(&self) -> impl Iterator<Item = (ShardId, &Placement)> {
        (0..self.shard_count()).map(ShardId).filter_map(|shard| Some((shard, self.shard(shard)?)))
    }

    /// The groups that a node holds a replica of, without the metadata group.
    pub fn groups_on_node(&self, node: NodeUuid) -> impl Iterator<Item = (GroupId, &Placement, Replica)> {
        self.placements().filter_map(move |(group, placement)| Some((group, placement, placement.replica_on(node)?)))
    }

    pub(super) fn check_grouping(&self) -> Result<(), TableError> {
        let Grouping { placements, group_of, running, .. } = &self.grouping;
        let count = group_of.len();
        if !count.is_power_of_two() || count > usize::from(MAX_SHARDS) {
            let rule = format!("must be a power of two up to {MAX_SHARDS}, not {count}");
            return Err(TableError::new("shard_count", rule));
        }
        for placement in placements.values() {
            self.check_replicas("shards.replicas", &placement.replicas)?;
            if !placement.replicas.iter().any(|replica| replica.replica == placement.preferred_leader) {
                return Err(TableError::new("shards.preferred_leader", "must be one of the shard's replicas"));
            }
        }
        let may_carry = |(shard, group): (u16, &GroupId)| {
            placements.contains_key(group) && (group.is_shared() || *group == ShardId(shard).single_group())
        };
        if !(0..).zip(group_of).all(may_carry) {
            return Err(TableError::new("shards", "must each be in their single group or in a shared group"));
        }
        let mut busy = BTreeSet::new();
        for Reassignment { source, target, shards, .. } in running {
            if !target.is_shared() || !placements.contains_key(target) || !busy.insert(source) || !busy.insert(target) {
                return Err(TableError::new("reassignments", "must lead to a shared group, and share no group"));
            }
            if shards.is_empty() || !shards.is_subset(&self.shards_of(*source)) {
                return Err(TableError::new("reassignments.shards", "must be one or more shards of the source"));
            }
        }
        Ok(())
    }
}
