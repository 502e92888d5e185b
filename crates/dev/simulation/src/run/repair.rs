//! The scenario in which a group loses its majority, and the operator gives the hosts up.
//!
//! ```text
//! writes ─► a lag, move or split ─► cut the majority off ─► repair under power cuts ─► the majority returns ─► check
//! ```
//! Odd seeds take the metadata group. The lost hosts keep running behind the cut, which is the worst case.
//! A repair may lose writes, so the workload's checker does not apply; [`rooms`] has the promises that remain.

mod rooms;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use conclave_cluster::balance::PendingReplicaMove;
use conclave_cluster::repair::{Consent, give_up};
use conclave_cluster::{ChangePlacement, ClusterTable, Isolation, MetaClient, MetaCommand, NodeState};
use conclave_raft::{GroupStatus, Leadership, log_range, read_owner};
use conclave_storage::Family;
use conclave_types::{Clock, GroupId, NodeUuid, ReplicaId};
use conclave_workload::dice::Dice;
use parking_lot::Mutex;

use super::World;
use crate::invariants::{Invariants, placement};
use crate::machine::{Machine, leader_of, newest_table};
use crate::outcome::{Finding, Violated};
use crate::plan::Plan;
use crate::wire;
use rooms::Room;

/// Time limit for each step. Keepalive pings find every broken connection well within it.
const STEP_TIMEOUT: Duration = Duration::from_secs(90);
/// Time in which a write or a small move reaches every running replica.
const SETTLE: Duration = Duration::from_secs(2);
const GATEWAY: &str = "gateway-0";

/// The work that is under way when the majority is lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Circumstance {
    /// The survivor is down, and misses writes. In the metadata group all survivors also miss a move, which the other
    /// hosts then forget in a restart.
    Lag,
    Move,
    Split,
}

pub(super) fn play(world: &mut World, plan: &Plan) -> Result<Finding> {
    let dice = Dice::new(plan.seed ^ 0x5eed_0011);
    let mut script = Script { world, dice, lost: Vec::new(), tasks: Vec::new(), rooms: Vec::new() };
    script.until("the cluster is calm", |world| placement::differences(&world.machines).is_empty().then_some(()))?;
    script.create_rooms(plan.rooms)?;
    let first = script.rooms[0].shard;
    let group = if plan.seed.is_multiple_of(2) { script.table()?.group_of(first) } else { GroupId::META };
    let circumstance = [Circumstance::Lag, Circumstance::Move, Circumstance::Split][(plan.seed / 2 % 3) as usize];
    script.lose_majority(group, circumstance)?;
    let former = script.repair(group)?;
    script.write_rooms()?;
    script.let_lost_hosts_return(&former)?;
    script.write_rooms()?;
    let mut found = world.wait_until_replicas_match_table()?;
    found.extend(world.compare_replica_states()?);
    Ok(if found.is_empty() { Finding::Nothing } else { Finding::Violations(found) })
}

struct Script<'a> {
    /// Its machines exclude the lost ones.
    world: &'a mut World,
    dice: Dice,
    lost: Vec<Arc<Machine>>,
    /// Names of the nodes on which the operator and the client have worked.
    tasks: Vec<String>,
    rooms: Vec<Room>,
}

impl Script<'_> {
    fn lose_majority(&mut self, group: GroupId, circumstance: Circumstance) -> Result<()> {
        let before = self.table()?;
        let (mut members, mut others): (Vec<_>, Vec<_>) =
            self.world.machines.iter().cloned().partition(|machine| machine.replica_status(group).is_some());
        self.dice.shuffle(&mut members);
        self.dice.shuffle(&mut others);
        let survivors = members.split_off(members.len() / 2 + 1);
        let lagging = if circumstance == Circumstance::Lag { &survivors[..1] } else { &[] };
        lagging.iter().for_each(|machine| self.cut_power(machine));
        self.write_rooms()?;
        self.wait(SETTLE)?;

        let is_stale = group == GroupId::META && circumstance == Circumstance::Lag;
        let node = |machine: &Arc<Machine>| machine.node_uuid_in_table(&before);
        match circumstance {
            Circumstance::Lag if is_stale => {
                survivors[1..].iter().for_each(|machine| self.cut_power(machine));
                let to = others.first().and_then(node).context("all hosts have a metadata replica")?;
                self.move_replica(&members.iter().filter_map(node).collect(), to)?;
            }
            Circumstance::Lag => {}
            Circumstance::Move => {
                let drained = if group == GroupId::META { others.first() } else { survivors.first() };
                self.begin_drain(drained.and_then(node).context("no host to drain")?)?;
            }
            Circumstance::Split => self.begin_split(group)?,
        }
        let moment = self.dice.time(Duration::from_millis(60));
        self.wait(moment)?;

        self.cut_off(members);
        self.accept_losses(&before, lagging);
        if is_stale {
            self.world.machines.clone().iter().for_each(|machine| self.cut_power(machine));
        }
        let stopped = if is_stale { self.world.machines.clone() } else { lagging.to_vec() };
        stopped.iter().for_each(|machine| self.start(machine));
        // Elections behind the cut take the former group's term past that of the heir.
        for machine in self.lost.clone().iter().cycle().take(2 * self.lost.len()) {
            self.cut_power(machine);
            self.start(machine);
            self.wait(SETTLE)?;
        }
        Ok(())
    }

    /// Moves a replica of a group that has two among the `doomed` nodes, so that the group will keep its majority.
    fn move_replica(&mut self, doomed: &BTreeSet<NodeUuid>, to: NodeUuid) -> Result<()> {
        let table = self.table()?;
        let mut change = ChangePlacement::keeping(&table);
        let candidates = table.placements().filter(|(_, placement)| placement.replica_on(to).is_none());
        let moves = candidates.filter_map(|(group, placement)| match Vec::from_iter(&placement.nodes() & doomed)[..] {
            [from, _] => Some(PendingReplicaMove { group, from: Some(from), to: Some(to) }),
            _ => None,
        });
        change.begin.extend(moves.filter(|planned| !table.moves.running.contains_key(&planned.group)));
        self.propose(MetaCommand::ChangePlacement(Box::new(change)))?;
        self.wait(SETTLE)
    }

    fn begin_drain(&mut self, node: NodeUuid) -> Result<()> {
        self.propose(MetaCommand::SetNodeState { node, state: NodeState::Draining })?;
        let is_moving = |table: &Arc<ClusterTable>| !table.moves.running.is_empty();
        self.world.until(SETTLE, |world| newest_table(&world.machines).filter(is_moving)).map(drop)
    }

    /// Isolates a shard, of `group` if it has several, and waits for its release.
    fn begin_split(&mut self, group: GroupId) -> Result<()> {
        let table = self.table()?;
        let rank = |source: GroupId| (table.shards_of(source).len() > 1, source == group);
        let shard = self.rooms.iter().map(|room| room.shard).max_by_key(|shard| rank(table.group_of(*shard)));
        let shard = shard.context("no room")?;
        self.propose(MetaCommand::IsolateShard { shard, isolation: Some(Isolation::Operator) })?;
        let has_released = |machine: &Arc<Machine>| {
            read_owner(&*machine.disk.engine(), shard).ok().flatten().is_some_and(|owner| !owner.is_active())
        };
        self.world.until(SETTLE, |world| world.machines.iter().any(has_released).then_some(())).map(drop)
    }

    fn cut_off(&mut self, lost: Vec<Arc<Machine>>) {
        self.world.machines.retain(|machine| lost.iter().all(|lost| lost.name != machine.name));
        // The lost hosts may have committed entries at the indexes that the heirs will use.
        self.world.invariants = Invariants::default();
        for machine in &lost {
            machine.allow_exit_after_removal_from_cluster();
            self.other_nodes().iter().for_each(|other| self.world.sim.partition(machine.name.as_str(), other.as_str()));
        }
        self.lost = lost;
    }

    /// Returns the replicas from before the repair of each repaired group.
    fn repair(&mut self, group: GroupId) -> Result<BTreeSet<(GroupId, ReplicaId)>> {
        let (before, client) = (self.table()?, self.meta_client());
        let lost: BTreeSet<NodeUuid> = self.lost.iter().filter_map(|lost| lost.node_uuid_in_table(&before)).collect();
        let open: Vec<GroupStatus> = self.world.machines.iter().flat_map(|machine| machine.replicas()).collect();
        let now = self.world.machines[0].clock.wall();
        let (known, consent) = (before.clone(), Consent { lost: lost.clone(), accepts_missing_shards: true, now });
        let command = self.spawn(async move {
            // A power cut may interrupt the command, which the operator then repeats.
            while let Err(error) = Box::pin(give_up(&client, &known, &consent)).await {
                tracing::info!(target: "conclave_simulation", %error, "the repair is repeated");
                tokio::time::sleep(SETTLE).await;
            }
        });
        let is_done = |table: &Arc<ClusterTable>| table.nodes_not_removed().all(|node| !lost.contains(&node.node));
        let table = self.until("the hosts are given up", |world| newest_table(&world.machines).filter(is_done))?;

        let is_repaired = |one: GroupId| one == group || table.placement(one).is_some_and(|it| it.heir().is_some());
        let is_erased = |one: &&GroupStatus| {
            let has_shards = !table.shards_of(one.group).is_empty();
            group == GroupId::META && has_shards && table.has_replica_left_group(one.group, one.replica)
        };
        if let Some(GroupStatus { group, replica, .. }) = open.iter().find(is_erased) {
            return Err(violation(format!("the repaired table erases the healthy replica {} of {group}", replica.0)));
        }
        let heirs = table.groups().filter(|one| is_repaired(*one)).flat_map(|one| table.members(one));
        let heirs: Vec<&str> = heirs.map(|(_, node)| node.address.as_str()).collect();
        for _ in 0..self.dice.roll(4) {
            let (address, moment) = (*self.dice.pick(&heirs), self.dice.time(Duration::from_millis(40)));
            self.wait(moment)?;
            let host = self.world.machines.iter().find(|machine| wire::address(&machine.name) == address).cloned();
            let host = host.context("an heir has no machine")?;
            self.cut_power(&host);
            self.start(&host);
        }
        self.until("the command ends", |_| command.lock().take())?;
        self.until("the metadata group has a leader", |world| leader_of(&world.machines, GroupId::META))?;
        for node in table.nodes_not_removed().filter(|node| node.state == NodeState::Draining) {
            self.propose(MetaCommand::SetNodeState { node: node.node, state: NodeState::Up })?;
        }
        let repaired = |replica: &GroupStatus| is_repaired(replica.group) && replica.replica < before.next_replica;
        let former = self.lost.iter().flat_map(|machine| machine.replicas()).filter(repaired);
        Ok(former.map(|replica| (replica.group, replica.replica)).collect())
    }

    /// The hosts must notice their removal, lead no remaining replica meanwhile, and keep their data.
    fn let_lost_hosts_return(&mut self, former: &BTreeSet<(GroupId, ReplicaId)>) -> Result<()> {
        let lost = std::mem::take(&mut self.lost);
        let has_log = |machine: &Machine, group| machine.disk.engine().scan(Family::Log, log_range(group)).count() > 0;
        let mut logs = Vec::new();
        for machine in &lost {
            let voting = machine.replicas().into_iter().filter(|one| former.contains(&(one.group, one.replica)));
            logs.extend(voting.filter(|one| has_log(machine, one.group)).map(|one| (machine.clone(), one.group)));
            self.other_nodes().iter().for_each(|other| self.world.sim.repair(machine.name.as_str(), other.as_str()));
        }
        let follows_former = |replica: &GroupStatus| match &replica.leadership {
            Leadership::Follower { leader: Some((leader, _)), .. } => former.contains(&(replica.group, *leader)),
            _ => false,
        };
        let misled = self.until("the lost hosts notice their removal", |world| {
            let misled = world.machines.iter().flat_map(|machine| machine.replicas()).find(follows_former);
            (misled.is_some() || lost.iter().all(|machine| machine.has_noticed_its_removal())).then_some(misled)
        })?;
        if let Some(replica) = misled {
            return Err(violation(format!("a replica of {} follows a leader from before the repair", replica.group)));
        }
        self.wait(SETTLE)?;
        if let Some((machine, group)) = logs.iter().find(|(machine, group)| !has_log(machine, *group)) {
            return Err(violation(format!("{} has erased its former replica of {group}", machine.name)));
        }
        lost.iter().for_each(|machine| self.cut_power(machine));
        Ok(())
    }

    fn propose(&mut self, command: MetaCommand) -> Result<()> {
        let hosts: Vec<String> = self.world.machines.iter().map(|machine| wire::address(&machine.name)).collect();
        let client = self.meta_client();
        Ok(self.run("a command commits", async move {
            client.propose(&hosts, &command, STEP_TIMEOUT).await.map(drop)
        })??)
    }

    fn run<T: 'static>(&mut self, what: &str, task: impl Future<Output = T> + 'static) -> Result<T> {
        let result = self.spawn(task);
        self.until(what, |_| result.lock().take())
    }

    /// Runs `task` on a new node, which does not reach the lost hosts.
    fn spawn<T: 'static>(&mut self, task: impl Future<Output = T> + 'static) -> Arc<Mutex<Option<T>>> {
        let (name, result) = (format!("task-{}", self.tasks.len()), Arc::<Mutex<Option<T>>>::default());
        let slot = result.clone();
        self.world.sim.client(name.as_str(), async move {
            let value = task.await;
            *slot.lock() = Some(value);
            // The node must still answer packets for its closed connections.
            std::future::pending().await
        });
        self.lost.iter().for_each(|lost| self.world.sim.partition(lost.name.as_str(), name.as_str()));
        self.tasks.push(name);
        result
    }

    fn other_nodes(&self) -> Vec<String> {
        let hosts = self.world.machines.iter().map(|machine| machine.name.clone());
        hosts.chain(self.tasks.iter().cloned()).chain([GATEWAY.to_owned()]).collect()
    }

    fn meta_client(&self) -> MetaClient {
        let settings = &self.world.machines[0].settings;
        MetaClient::over(settings.network.clone(), settings.token.clone())
    }

    fn table(&mut self) -> Result<Arc<ClusterTable>> {
        self.until("a host has the table", |world| newest_table(&world.machines))
    }

    fn until<T>(&mut self, what: &str, look: impl FnMut(&mut World) -> Option<T>) -> Result<T> {
        tracing::info!(target: "conclave_simulation", until = what, "waiting");
        let found = self.world.until(STEP_TIMEOUT, look)?;
        found.ok_or_else(|| violation(format!("waited {STEP_TIMEOUT:?} in vain until {what}")))
    }

    fn wait(&mut self, time: Duration) -> Result<()> {
        self.world.until(time, |_| None::<()>).map(drop)
    }

    fn cut_power(&mut self, machine: &Machine) {
        machine.drop_process_handles();
        self.world.sim.crash(machine.name.as_str());
        machine.disk.lose_power();
    }

    fn start(&mut self, machine: &Machine) {
        self.world.sim.bounce(machine.name.as_str());
    }
}

fn violation(what: String) -> anyhow::Error {
    anyhow!(Violated(what))
}
