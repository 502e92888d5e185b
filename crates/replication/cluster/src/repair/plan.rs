//! Decides from a survey where each group continues. Does no I/O.

use std::collections::{BTreeMap, BTreeSet};

use conclave_faults::{Bug, planted};
use conclave_types::{GroupId, NodeUuid, ShardId};

use super::carriers::Carriers;
use super::replicas::Replicas;
use super::{Consent, RepairError, Survey, metadata};
use crate::apply::MetaRefusal;
use crate::command::GiveUpNodes;
use crate::table::{ClusterTable, GroupState, Node};

/// A repair that has changed nothing yet.
#[derive(Debug)]
pub struct Plan {
    /// The node from which the metadata group continues, if it has no majority.
    pub metadata_heir: Option<NodeUuid>,
    pub command: GiveUpNodes,
    /// The shards of each group that continues from a survivor.
    pub continued: BTreeMap<GroupId, BTreeSet<ShardId>>,
    /// The shards that have no survivor.
    pub missing: BTreeSet<ShardId>,
    /// The table for which the command is meant.
    pub(super) table: ClusterTable,
}

impl Survey {
    pub fn plan(&self, lost: &BTreeSet<NodeUuid>) -> Result<Plan, RepairError> {
        self.check_hosts(lost)?;
        let replicas = Replicas::new(&self.table, &self.reports);
        let mut broken = replicas.groups_without_majority();
        let mut table = self.table.clone();
        let has_lost_metadata = broken.contains(&GroupId::META);
        if has_lost_metadata && !planted(Bug::TrustStaleTable) {
            metadata::list_found_replicas(&mut table, &replicas, &self.reports);
        }
        // The replicas of a new group must not change, because they initialize it from their list.
        let is_new = |group: GroupId| table.placement(group).is_some_and(|one| one.state == GroupState::Creating);
        let has_lost_replica = |group: GroupId| table.members(group).any(|(one, _)| lost.contains(&one.node));
        broken.extend(table.groups().filter(|group| is_new(*group) && has_lost_replica(*group)));

        let heir = |group: GroupId| Some((group, self.choose_heir(&table, &replicas, group)?));
        let mut heirs: BTreeMap<_, _> = table.groups().filter(|one| broken.contains(one)).filter_map(heir).collect();
        let metadata_heir = heirs.remove(&GroupId::META);
        let carriers = Carriers { table: &table, replicas: &replicas, owners: &self.owners, heirs: &heirs };
        let (end, carriers) = (carriers.ending(), carriers.changed()?);

        let mut shards_of: BTreeMap<GroupId, BTreeSet<ShardId>> = BTreeMap::new();
        for (shard, _) in table.shards() {
            shards_of.entry(carriers.get(&shard).copied().unwrap_or(table.group_of(shard))).or_default().insert(shard);
        }
        // A group with a survivor stays, because the rest of its log may have writes to the shards of another.
        let is_void = |group: GroupId| heirs.contains_key(&group) && (is_new(group) || replicas.best(group).is_none());
        let empty = table.placements().map(|(group, _)| group).filter(|group| !shards_of.contains_key(group));
        let delete: BTreeSet<GroupId> = empty.filter(|group| !group.is_shared() || is_void(*group)).collect();
        heirs.retain(|group, _| !delete.contains(group));

        shards_of.retain(|group, _| heirs.contains_key(group));
        let (continued, missing): (BTreeMap<_, _>, BTreeMap<_, _>) =
            shards_of.into_iter().partition(|(group, _)| replicas.best(*group).is_some() || is_new(*group));
        let command = GiveUpNodes { decided_at: table.revision, lost: lost.clone(), heirs, end, carriers, delete };
        Ok(Plan { metadata_heir, command, continued, missing: missing.into_values().flatten().collect(), table })
    }

    fn check_hosts(&self, lost: &BTreeSet<NodeUuid>) -> Result<(), RepairError> {
        if let Some(unknown) = lost.iter().find(|node| self.table.node(**node).is_none()) {
            return Err(MetaRefusal::UnknownNode(*unknown).into());
        }
        let check = |is_wrong: &dyn Fn(NodeUuid) -> bool, error: fn(String) -> RepairError| {
            let wrong = self.table.nodes_not_removed().filter(|node| is_wrong(node.node));
            let wrong: Vec<&str> = wrong.map(|node| node.address.as_str()).collect();
            if wrong.is_empty() { Ok(()) } else { Err(error(wrong.join(" and "))) }
        };
        check(&|node| lost.contains(&node) && self.reports.contains_key(&node), RepairError::Answers)?;
        check(&|node| !lost.contains(&node) && !self.reports.contains_key(&node), RepairError::Silent)?;
        check(&|node| !lost.contains(&node) && !self.owners.contains_key(&node), RepairError::TooOld)
    }

    /// Chooses the host of the best survivor, or without one, the host that stores most of the group's shards.
    fn choose_heir(&self, table: &ClusterTable, replicas: &Replicas<'_>, group: GroupId) -> Option<NodeUuid> {
        let shards = table.shards_of(group);
        let stored = |node: &&Node| self.owners[&node.node].keys().filter(|shard| shards.contains(shard)).count();
        let registered = table.nodes_not_removed();
        let registered =
            registered.filter(|node| self.reports.get(&node.node).is_some_and(|it| it.store == node.store));
        let fallback = || Some(registered.max_by_key(stored)?.node);
        replicas.best(group).map(|best| best.replica.node).or_else(fallback)
    }
}

impl Plan {
    pub(super) fn check(&self, consent: &Consent) -> Result<(), RepairError> {
        match self.missing.is_empty() || consent.accepts_missing_shards {
            true => Ok(()),
            false => Err(RepairError::MissingShards(self.missing.len())),
        }
    }
}
