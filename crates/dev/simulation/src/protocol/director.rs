//! Keeps the cluster table in place of the metadata group and its controller.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use anyhow::{Context, Result};
use conclave_cluster::apply::apply;
use conclave_cluster::balance::PendingReplicaMove;
use conclave_cluster::membership::listed;
use conclave_cluster::{
    Applied, Bootstrap, ChangeGroups, ChangePlacement, ClusterTable, GroupState, MetaCommand, Node, NodeState,
    PlannedGroup, Replica, Secret, TableWatch,
};
use conclave_placement::regroup::PlannedReassignment;
use conclave_raft::{Decision, Group, Reassignment, Verdict};
use conclave_types::{ClusterUuid, GroupId, ReplicaId, ShardId};
use conclave_workload::dice::Dice;
use tokio::sync::watch;

use super::host::{Host, node_of};
use super::{HOSTS, SHARDS, leader_of};

pub const ADOPTED: &str = "adoptions";
pub const REFUSED: &str = "refusals";
pub const RETURNED: &str = "returns to a former group";

pub struct Director {
    table: watch::Sender<Option<Arc<ClusterTable>>>,
    /// While true, the table does not change, as when the metadata group is down.
    pub is_down: bool,
    pub events: BTreeMap<String, u64>,
    former_groups: BTreeSet<(ShardId, GroupId)>,
}

impl Director {
    /// Founds `groups` groups on the first three hosts.
    pub fn found(groups: u16) -> Result<Director> {
        let node = |index| {
            let address = format!("host-{index}:1");
            Node { node: node_of(index), address, zone: String::new(), state: NodeState::Up, store: 1 }
        };
        let planned =
            |number: usize| PlannedGroup { nodes: (0..3).map(node_of).collect(), preferred_leader: number % 3 };
        let secret = Secret::new([1; 32]);
        let bootstrap = Bootstrap {
            cluster: ClusterUuid([1; 16]),
            replication: 3,
            nodes: (0..HOSTS).map(node).collect(),
            meta_replicas: (1..=3)
                .map(|id| Replica { replica: ReplicaId(id as u64), node: node_of(id), store: 1 })
                .collect(),
            groups: (0..groups.into()).map(planned).collect(),
            grouped_shards: Some(SHARDS),
            project: "default".parse()?,
            token_key: None,
            secret,
        };
        let (table, events, former_groups) = Default::default();
        let director = Director { table, is_down: false, events, former_groups };
        director.commit(MetaCommand::Bootstrap(Box::new(bootstrap)))?;
        Ok(director)
    }

    pub fn tables(&self) -> TableWatch {
        self.table.subscribe()
    }

    pub fn table(&self) -> Arc<ClusterTable> {
        self.table.borrow().clone().expect("the director begins by founding the cluster")
    }

    pub fn count(&mut self, event: &str) {
        *self.events.entry(event.to_owned()).or_default() += 1;
    }

    /// Begins to pass some shards of a random group to a random group on the same hosts, or to a new one.
    pub fn begin_reassignment(&self, dice: &mut Dice) -> Result<Reassignment> {
        let table = self.table();
        let source = *dice.pick(&table.grouping.group_of);
        let mut shards = Vec::from_iter(table.shards_of(source));
        dice.shuffle(&mut shards);
        shards.truncate(1 + dice.roll(shards.len()));
        let is_sibling = |group: &GroupId| self.hosts_of(*group) == self.hosts_of(source) && *group != source;
        let targets: Vec<_> = table.groups().filter(|group| group.is_shared()).filter(is_sibling).collect();
        let target = targets.get(dice.roll(targets.len().max(1))).copied();
        let is_unused =
            |group: &GroupId| group.is_shared() && Some(*group) != target && table.shards_of(*group).is_empty();
        let begin = vec![PlannedReassignment { source, target, shards: shards.into_iter().collect() }];
        self.change_groups(ChangeGroups {
            begin,
            delete: table.groups().filter(is_unused).collect(),
            ..Default::default()
        })?;
        self.table().grouping.running.last().cloned().context("the reassignment has not begun")
    }

    /// Moves a replica to the one host that has none, unless the group cannot move now.
    pub fn begin_move(&self, group: GroupId, from: usize) -> Result<()> {
        let (table, hosts) = (self.table(), self.hosts_of(group));
        let is_active = table.placement(group).is_some_and(|placement| placement.state == GroupState::Active);
        if !is_active || !hosts.contains(&from) || table.moves.running.contains_key(&group) {
            return Ok(());
        }
        let to = (0..HOSTS).find(|host| !hosts.contains(host)).map(node_of);
        let begin = vec![PendingReplicaMove { group, from: Some(node_of(from)), to }];
        self.commit(MetaCommand::ChangePlacement(Box::new(ChangePlacement {
            begin,
            ..ChangePlacement::keeping(&table)
        })))
    }

    /// Brings a random group back to the hosts of the first one, so that groups keep finding partners.
    pub fn align(&self, dice: &mut Dice) -> Result<()> {
        let table = self.table();
        let (group, wanted) = (*dice.pick(&table.grouping.group_of), self.hosts_of(table.grouping.group_of[0]));
        self.hosts_of(group).difference(&wanted).try_for_each(|from| self.begin_move(group, *from))
    }

    pub fn register_new_store(&self, host: usize) -> Result<()> {
        let Node { node, address, zone, store, .. } = self.table().nodes[&node_of(host)].clone();
        self.commit(MetaCommand::RegisterNode { node, address, zone, store: store + 1 })
    }

    pub fn hosts_of(&self, group: GroupId) -> BTreeSet<usize> {
        self.table().members(group).map(|(replica, _)| replica.node.0[0].into()).collect()
    }

    /// True if nothing is being created, moved or reassigned.
    pub fn is_idle(&self) -> bool {
        let table = self.table();
        table.moves.running.is_empty()
            && table.grouping.running.is_empty()
            && table.placements().all(|(_, placement)| placement.state == GroupState::Active)
    }

    pub fn are_groups_whole(&self, hosts: &[Arc<Host>]) -> bool {
        let table = self.table();
        let is_whole = |(group, _)| {
            let knows_members =
                |host: usize| hosts[host].group(group).is_some_and(|own| has_listed_voters(&table, &own));
            leader_of(hosts, group).is_some() && self.hosts_of(group).into_iter().all(knows_members)
        };
        self.is_idle() && table.placements().all(is_whole)
    }

    /// Activates groups, and ends moves and reassignments, as the controller would.
    pub fn record_progress(&mut self, hosts: &[Arc<Host>]) -> Result<()> {
        let table = self.table();
        if self.is_down {
            return Ok(());
        }
        for (group, placement) in table.placements() {
            let Some((_, leader)) = leader_of(hosts, group) else { continue };
            if placement.state == GroupState::Creating && leader.record().active.len() == table.shards_of(group).len() {
                self.commit(MetaCommand::ActivateGroup { group })?;
            }
            if table.moves.running.contains_key(&group) && has_listed_voters(&table, &leader) {
                let change = ChangePlacement { end: vec![group], ..ChangePlacement::keeping(&self.table()) };
                self.commit(MetaCommand::ChangePlacement(Box::new(change)))?;
            }
        }
        for running in &table.grouping.running {
            let mut closed = hosts.iter().filter_map(|host| host.group(running.source)?.record().closed);
            closed.find(|closed| closed.number == running.number).map_or(Ok(()), |closed| self.end(running, closed))?;
        }
        Ok(())
    }

    fn end(&mut self, running: &Reassignment, decision: Decision) -> Result<()> {
        self.count(if decision.verdict == Verdict::Adopted { ADOPTED } else { REFUSED });
        for shard in running.shards.iter().filter(|_| decision.verdict == Verdict::Adopted) {
            self.former_groups.insert((*shard, running.source));
            if self.former_groups.contains(&(*shard, running.target)) {
                self.count(RETURNED);
            }
        }
        self.change_groups(ChangeGroups { end: vec![decision], ..Default::default() })
    }

    fn change_groups(&self, change: ChangeGroups) -> Result<()> {
        self.commit(MetaCommand::ChangeGroups(Box::new(ChangeGroups { decided_at: self.table().revision, ..change })))
    }

    fn commit(&self, command: MetaCommand) -> Result<()> {
        tracing::info!(target: "conclave_simulation", ?command, "director");
        let before = self.table.borrow().clone();
        if let Applied::Changed(table) = apply(before.as_deref(), &command)? {
            self.table.send_replace(Some(Arc::new(ClusterTable::decode(&table.encode())?)));
        }
        Ok(())
    }
}

fn has_listed_voters(table: &ClusterTable, replica: &Group) -> bool {
    replica.is_membership_committed() && replica.status().voters.keys().eq(listed(table, replica.id()).keys())
}
