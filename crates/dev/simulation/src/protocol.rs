//! Tests the protocol of reassignments: real Raft groups on simulated disks, without rooms, gateways or gRPC.
//!
//! Each shard is a hash [`chain`]. A [`director`] takes the controller's place, keeps reassigning shards, and also does
//! what a controller would only do in an emergency. Each reassignment meets one [`mishap`].

mod chain;
mod director;
mod host;
mod mishap;
mod network;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, anyhow};
use conclave_raft::{Group, Leadership};
use conclave_types::{GroupId, ShardId};
use conclave_workload::dice::Dice;
use turmoil::Sim;

use self::chain::Oracle;
use self::director::Director;
use self::host::Host;
use self::mishap::Mishap;
use self::network::Network;
use crate::clock::Now;
use crate::invariants::owners::{self, Owners};
use crate::outcome::{Finding, Outcome, Violated};
use crate::plan::Plan;

/// Three replicas, and one host to move to.
const HOSTS: usize = 4;
const SHARDS: u16 = 4;
const TICK: Duration = Duration::from_millis(4);
/// Number of ticks between two rounds of the director, and between two checks of the owners.
const ROUND_TICKS: u64 = 8;
/// Time within which anything must happen that the run waits for.
const PATIENCE: Duration = Duration::from_secs(30);

pub fn events_that_a_test_must_cover() -> impl Iterator<Item = &'static str> {
    Mishap::ALL.iter().map(|mishap| mishap.name).chain([director::ADOPTED, director::REFUSED, director::RETURNED])
}

struct World<'a> {
    sim: Sim<'static>,
    now: &'a Now,
    dice: Dice,
    hosts: Vec<Arc<Host>>,
    network: Arc<Network>,
    oracle: Arc<Oracle>,
    director: Director,
    owners: Owners,
    /// The time at which each crashed host starts again.
    restarts: BTreeMap<usize, Duration>,
    ticks: u64,
}

pub fn run(plan: &Plan, now: &Now) -> Outcome {
    let mut outcome = Outcome { hosts: HOSTS, ..Outcome::new(plan) };
    let found = World::build(plan, now).and_then(|mut world| {
        let played = world.play(plan);
        outcome.simulated = world.sim.elapsed();
        outcome.digest = world.oracle.digest();
        outcome.operations = world.oracle.operations();
        outcome.scenario_events = std::mem::take(&mut world.director.events);
        played.map(|()| Finding::Nothing)
    });
    outcome.settle(found);
    outcome
}

impl<'a> World<'a> {
    fn build(plan: &Plan, now: &'a Now) -> Result<World<'a>> {
        let mut builder = turmoil::Builder::new();
        builder.rng_seed(plan.seed).tick_duration(TICK).simulation_duration(Duration::MAX).enable_random_order();
        let (mut sim, mut dice) = (builder.build(), Dice::new(plan.seed ^ 0x5eed_0007));
        let (network, oracle) = (Arc::<Network>::default(), Arc::<Oracle>::default());
        let director = Director::found(if plan.seed.is_multiple_of(2) { SHARDS } else { 2 })?;
        let host =
            |index| Host::start(&mut sim, index, director.tables(), network.clone(), oracle.clone(), dice.fork());
        let hosts = (0..HOSTS).map(host).collect();
        let (owners, restarts) = Default::default();
        Ok(World { sim, now, dice, hosts, network, oracle, director, owners, restarts, ticks: 0 })
    }

    fn play(&mut self, plan: &Plan) -> Result<()> {
        let mut due = Vec::new();
        while self.sim.elapsed() < plan.harm {
            if due.is_empty() {
                due = Mishap::ALL.to_vec();
                self.dice.shuffle(&mut due);
            }
            due.pop().map_or(Ok(()), |mishap| mishap.play(self))?;
        }
        self.until_calm()?;
        self.until_shards_serve(&(0..SHARDS).map(ShardId).collect::<Vec<_>>())?;
        self.oracle.stop_writes();
        let settled = self.until("the stores match the table", |world| world.differences().is_empty());
        violation(self.differences()).and(settled)
    }

    fn differences(&self) -> Vec<String> {
        let (table, mut found) = (self.director.table(), Vec::new());
        for host in &self.hosts {
            let engine = host.disk.engine();
            let differences = owners::differences(&table, host.node(), &*engine);
            let listed = table.shards().filter(|(_, placement)| placement.replica_on(host.node()).is_some());
            let behind = listed.filter_map(|(shard, _)| self.oracle.difference(&*engine, shard));
            found.extend(differences.into_iter().chain(behind).map(|what| format!("{}: {what}", host.name)));
        }
        found
    }

    fn tick(&mut self) -> Result<()> {
        self.sim.step().map_err(|error| anyhow!(Violated(format!("a process ended: {error}"))))?;
        let now = self.sim.elapsed();
        self.now.set(now);
        self.network.expire_rules(now);
        for (host, _) in self.restarts.extract_if(.., |_, at| *at <= now) {
            self.sim.bounce(self.hosts[host].name.as_str());
        }
        self.ticks += 1;
        if !self.ticks.is_multiple_of(ROUND_TICKS) {
            return Ok(());
        }
        let mut found = self.oracle.take_violations();
        for host in &self.hosts {
            let groups = host.groups();
            let fatal = groups.iter().filter_map(|group| Some((group.id().0, group.status().fatal?)));
            found.extend(fatal.map(|(group, reason)| format!("{}, group {group} broke: {reason}", host.name)));
            let process = (host.name.as_str(), host.incarnation());
            found.extend(self.owners.check(process, &*host.disk.engine(), groups.iter().map(Group::id))?);
        }
        violation(found)?;
        self.director.record_progress(&self.hosts)
    }

    fn pass(&mut self, time: Duration) -> Result<()> {
        (0..time.as_millis() / TICK.as_millis()).try_for_each(|_| self.tick())
    }

    fn until(&mut self, what: &str, holds: impl Fn(&World<'_>) -> bool) -> Result<()> {
        let end = self.sim.elapsed() + PATIENCE;
        while !holds(self) {
            if self.sim.elapsed() > end {
                let table = self.director.table();
                return violation(vec![format!(
                    "it never happens that {what}: {:?}, {:?}",
                    table.grouping, table.moves
                )]);
            }
            self.tick()?;
        }
        Ok(())
    }

    fn until_calm(&mut self) -> Result<()> {
        self.until("all groups are whole", |world| {
            world.restarts.is_empty() && world.network.has_no_rules() && world.director.are_groups_whole(&world.hosts)
        })
    }

    fn until_shards_serve(&mut self, shards: &[ShardId]) -> Result<()> {
        let before: Vec<_> = shards.iter().map(|shard| (*shard, self.oracle.length(*shard))).collect();
        self.until("the shards serve", |world| {
            before.iter().all(|(shard, length)| world.oracle.acknowledged(*shard) > *length)
        })
    }

    /// Cuts the power of a host, and starts it again after `down`.
    fn crash(&mut self, host: usize, down: Duration) {
        tracing::info!(target: "conclave_simulation", host, ?down, "crash");
        if self.restarts.insert(host, self.sim.elapsed() + down).is_none() {
            self.sim.crash(self.hosts[host].name.as_str());
            self.hosts[host].lose_power();
        }
    }

    /// Checks that `conclave recover` could replay every store now, and would find each acknowledged write in one.
    fn check_recovery(&self) -> Result<()> {
        let stores = self.hosts.iter().map(|host| host.disk.copy_contents()).collect::<Result<Vec<_>, _>>()?;
        violation(self.oracle.check_recovery(stores).unwrap_or_else(|error| vec![format!("recovery fails: {error}")]))
    }
}

/// Returns the host that leads `group` in the highest term, and its replica.
fn leader_of(hosts: &[Arc<Host>], group: GroupId) -> Option<(usize, Group)> {
    let led = hosts.iter().filter_map(|host| {
        let replica = host.group(group)?;
        let Leadership::Leader { term } = *replica.leadership().borrow() else { return None };
        Some((term, (host.index, replica)))
    });
    led.max_by_key(|(term, _)| *term).map(|(_, leader)| leader)
}

fn violation(found: Vec<String>) -> Result<()> {
    if found.is_empty() { Ok(()) } else { Err(anyhow!(Violated(found.join("\n")))) }
}
