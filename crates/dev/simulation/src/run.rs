//! One simulation run: starts a cluster and a workload, injects and heals faults, reads the data back and checks it.
//!
//! ```text
//! start ──first writes──► inject faults ──► heal: no faults, progress is required ──► read back ──► check
//! ```
//! The replicas' internal invariants ([`crate::invariants`]) are checked periodically between ticks.

mod check;
mod copies;
mod disks;
mod full_disk;
mod repair;
mod slow;

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use conclave_workload::dice::Dice;
use conclave_workload::history::History;
use conclave_workload::load::Faults;
use parking_lot::Mutex;
use tempfile::TempDir;
use tokio::sync::watch;
use turmoil::Sim;

use crate::clock::{MachineClock, Now};
use crate::disk::Disk;
use crate::growth::Growth;
use crate::invariants::Invariants;
use crate::machine::{Machine, Settings, addresses_in_service};
use crate::nemesis::Nemesis;
use crate::outcome::{Expired, Finding, Outcome, Violated};
use crate::plan::Plan;
use crate::regrouping::Regrouping;
use crate::trace::Trace;
use crate::{client, edge, protocol, wire};

/// Time limit for a new cluster to serve the workload's first writes.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(60);
/// Time limit for the workload to read back all its data after the faults have ended.
const READ_WITHIN: Duration = Duration::from_secs(240);
/// Number of simulation ticks between two checks of the replicas' status (`LOOK_EVERY`), and between two comparisons of
/// their Raft logs (`COMPARE_EVERY`).
const LOOK_EVERY: u64 = 25;
const COMPARE_EVERY: u64 = 500;
const CLUSTER_TOKEN: &str = "a-cluster-token-for-simulations";
/// Maximum number of unread TCP segments per connection.
const TCP_SEGMENTS: usize = 65_536;
/// Local ports of outgoing connections. The range is wider than turmoil's default, because the metadata leader opens a
/// connection for each status request, and turmoil never frees the port of a failed connection attempt.
const EPHEMERAL_PORTS: RangeInclusive<u16> = 10_000..=u16::MAX;

/// State shared between the simulated client node that runs the workload and the code that drives the simulation.
pub struct WorkloadSharedState {
    /// Handle for recording injected faults in the workload's history. It is `None` until the workload is running.
    pub faults: Mutex<Option<Faults>>,
    /// Asks the workload to overload a room by posting many messages at once.
    pub flood: watch::Sender<bool>,
    /// Stops the workload.
    pub stop: watch::Sender<bool>,
    /// The workload sets this flag to stop the injection of faults early. While the flag is false, faults continue for
    /// the planned time.
    pub has_enough_faults: AtomicBool,
    /// Two counts of the expired leases. The first is derived from the deliveries that clients received. The second is
    /// reported by the queues.
    pub expired: Mutex<Option<(u64, u64)>>,
    /// The requests and responses that the workload recorded, or the error with which the workload failed.
    pub history: Mutex<Option<Result<History>>>,
}

struct World {
    sim: Sim<'static>,
    now: Arc<Now>,
    machines: Vec<Arc<Machine>>,
    nemesis: Nemesis,
    invariants: Invariants,
    /// The scenario that adds and removes hosts. Set only once that scenario is complete.
    growth: Option<Growth>,
    regrouping: Option<Regrouping>,
    /// For each copy of a disk that was started: its kind, and how it was refused.
    refused_copies: Vec<String>,
    stage: Arc<WorkloadSharedState>,
    trace: Arc<Trace>,
    ticks: u64,
    history: Option<History>,
    expired: Option<Expired>,
    _folders: TempDir,
}

/// Runs the simulation that `plan` configures, and returns the result.
pub fn run(plan: &Plan, now: Arc<Now>) -> Outcome {
    if plan.is_protocol_only {
        return protocol::run(plan, &now);
    }
    let mut outcome = Outcome::new(plan);
    match World::build(plan, now) {
        Err(error) => outcome.finding = Finding::Harness(format!("{error:#}")),
        Ok(mut world) => {
            let found = world.play(plan);
            world.report(&mut outcome);
            outcome.settle(found);
        }
    }
    outcome
}

impl World {
    fn build(plan: &Plan, now: Arc<Now>) -> Result<World> {
        let mut sim = turmoil::Builder::new()
            .rng_seed(plan.seed)
            .tick_duration(plan.tick)
            .simulation_duration(Duration::from_secs(24 * 60 * 60))
            .min_message_latency(plan.latency.0)
            .max_message_latency(plan.latency.1)
            .tcp_capacity(TCP_SEGMENTS)
            .ephemeral_ports(EPHEMERAL_PORTS)
            .enable_random_order()
            .build();
        let trace = Arc::<Trace>::default();
        let hosts: Vec<String> = (0..plan.hosts).map(|host| format!("host-{host}")).collect();
        let gateways: Vec<String> = (0..plan.gateways).map(|gateway| format!("gateway-{gateway}")).collect();
        let refusing = wire::RefusingMachines::default();
        let settings = Arc::new(Settings {
            founders: hosts[..plan.founders()].iter().map(|host| wire::address(host)).collect(),
            token: CLUSTER_TOKEN.parse()?,
            founding: plan.founding(),
            raft: plan.raft.clone(),
            balance: plan.balance.clone(),
            network: wire::network(trace.clone(), refusing.clone()),
            refusing,
            trace: trace.clone(),
        });
        // Put the process id in the folder name, to keep the run deterministic. `tempfile` derives its names from the
        // clock, which is simulated here, so parallel processes would otherwise try the same names. After three
        // collisions, `tempfile` draws from the run's seeded random generator. That extra draw would change all later
        // random choices of the run.
        let prefix = format!("conclave-simulation-{:010}-", std::process::id());
        let folders = tempfile::Builder::new().prefix(&prefix).tempdir_in(tmpfs_or_temp_folder())?;
        let mut dice = Dice::new(plan.seed ^ 0x5eed_0003);
        let mut machines = Vec::new();
        for (host, name) in hosts.iter().enumerate() {
            let clock = MachineClock { now: now.clone(), ..MachineClock::default() };
            clock.offset.add(plan.clock_offsets[host]);
            let disk = Arc::new(Disk::new(plan.disk(), dice.fork()));
            let machine = Machine::new(name.clone(), clock, disk, folders.path().join(name), settings.clone());
            if host < plan.founders() {
                machine.add_to_simulation_and_start(&mut sim, Vec::new());
            }
            machines.push(machine);
        }
        let clock = MachineClock { now: now.clone(), ..MachineClock::default() };
        for (gateway, name) in gateways.iter().enumerate() {
            let (settings, clock, seed) = (settings.clone(), clock.clone(), plan.seed ^ gateway as u64);
            // A gateway stores no host addresses across restarts, so pass it the current addresses at each start.
            let machines = machines.clone();
            sim.host(name.as_str(), move || {
                edge::run(settings.clone(), addresses_in_service(&machines), clock.clone(), seed)
            });
        }
        let stage = Arc::new(WorkloadSharedState {
            faults: Mutex::default(),
            flood: watch::channel(false).0,
            stop: watch::channel(false).0,
            has_enough_faults: AtomicBool::new(false),
            expired: Mutex::default(),
            history: Mutex::default(),
        });
        let load = client::Load { plan: plan.clone(), settings, gateways: gateways.clone(), clock };
        if !plan.repairs {
            sim.client("load", client::run(load, stage.clone()));
        }
        let nemesis = Nemesis::new(plan, machines.clone(), gateways, stage.flood.clone());
        Ok(World {
            sim,
            now,
            machines,
            nemesis,
            invariants: Invariants::default(),
            growth: None,
            regrouping: None,
            refused_copies: Vec::new(),
            stage,
            trace,
            ticks: 0,
            history: None,
            expired: None,
            _folders: folders,
        })
    }

    /// Runs all phases and checks the results.
    fn play(&mut self, plan: &Plan) -> Result<Finding> {
        if plan.repairs {
            return repair::play(self, plan);
        }
        let Some(faults) = self.until(STARTUP_TIMEOUT, |world| world.stage.faults.lock().clone())? else {
            return Ok(Finding::Violations(vec!["the cluster was not born, and nothing was wrong".into()]));
        };
        self.regrouping = plan.regroups.then(|| Regrouping::start(&mut self.sim, plan, self.machines.clone()));
        if plan.grows() {
            self.grow(plan, &faults)?;
        } else if plan.has_full_disk {
            full_disk::play(self, plan, &faults)?;
        } else if plan.copies {
            copies::play(self, plan, &faults)?;
        } else if plan.has_bad_disks {
            disks::play(self, plan, &faults)?;
        } else if let Some(slowness) = plan.slowness {
            slow::play(self, plan, slowness, &faults)?;
        } else {
            self.inject_faults(plan, &faults)?;
        }
        self.heal_all_faults(&faults)?;
        let healed = faults.now();
        let calm_ends = self.sim.elapsed() + plan.heal;
        while self.sim.elapsed() < calm_ends {
            self.tick()?;
        }
        self.regrouping.iter().for_each(Regrouping::stop);
        self.stage.stop.send_replace(true);
        let Some(read) = self.until(READ_WITHIN, |world| world.stage.history.lock().take())? else {
            return Ok(Finding::Violations(vec![format!("not everything could be read back within {READ_WITHIN:?}")]));
        };
        let history = match read {
            Ok(history) => history,
            Err(error) => return Ok(Finding::Violations(vec![format!("reading back: {error:#}")])),
        };
        self.check(plan, history, healed)
    }

    /// Injects faults until the time that `plan` gives for them is over, or until the workload signals that it needs no
    /// more faults.
    fn inject_faults(&mut self, plan: &Plan, faults: &Faults) -> Result<()> {
        let harm_ends = self.sim.elapsed() + plan.harm;
        while self.sim.elapsed() < harm_ends && !self.stage.has_enough_faults.load(Ordering::Relaxed) {
            let now = self.sim.elapsed();
            self.nemesis.act(&mut self.sim, now, faults);
            if let Some(regrouping) = &mut self.regrouping {
                regrouping.interrupt(&mut self.sim, &mut self.nemesis, faults);
            }
            self.tick()?;
        }
        Ok(())
    }

    fn heal_all_faults(&mut self, faults: &Faults) -> Result<()> {
        let now = self.sim.elapsed();
        self.nemesis.heal(&mut self.sim, now, faults);
        let drained = self.until(STARTUP_TIMEOUT, |world| {
            let now = world.sim.elapsed();
            world.nemesis.heal(&mut world.sim, now, faults);
            world.nemesis.has_no_active_fault().then_some(())
        })?;
        if drained.is_none() {
            return Err(anyhow!("the nemesis could not heal what it did"));
        }
        Ok(())
    }

    /// Injects faults while the cluster adds hosts and replaces its initial hosts.
    fn grow(&mut self, plan: &Plan, faults: &Faults) -> Result<()> {
        let mut growth = Growth::start(&mut self.sim, plan, self.machines.clone());
        while !growth.is_complete() {
            growth.act(&mut self.sim, &mut self.nemesis, faults)?;
            self.tick()?;
        }
        self.growth = Some(growth);
        Ok(())
    }

    /// Advances the simulation until `look` returns a value. Returns `None` on timeout.
    fn until<T>(&mut self, within: Duration, mut look: impl FnMut(&mut World) -> Option<T>) -> Result<Option<T>> {
        let end = self.sim.elapsed() + within;
        while self.sim.elapsed() < end {
            if let Some(found) = look(self) {
                return Ok(Some(found));
            }
            self.tick()?;
        }
        Ok(look(self))
    }

    fn tick(&mut self) -> Result<()> {
        let stepped = self.sim.step();
        self.now.set(self.sim.elapsed());
        stepped.map_err(|error| anyhow!(Violated(format!("a process ended: {error}"))))?;
        self.ticks += 1;
        let mut found = Vec::new();
        if self.ticks.is_multiple_of(LOOK_EVERY) {
            found.extend(self.invariants.look(&self.machines));
        }
        if self.ticks.is_multiple_of(COMPARE_EVERY) {
            found.extend(self.invariants.compare_logs(&self.machines).context("a disk cannot be read")?);
        }
        match found.is_empty() {
            true => Ok(()),
            false => Err(anyhow!(Violated(found.join("\n")))),
        }
    }

    fn report(&mut self, outcome: &mut Outcome) {
        outcome.simulated = self.sim.elapsed();
        outcome.digest = self.trace.digest();
        outcome.writes = self.trace.writes();
        outcome.bytes = self.trace.bytes();
        outcome.faults = self.nemesis.counts.iter().map(|(kind, count)| (kind.name().to_owned(), *count)).collect();
        outcome.faults.extend(self.refused_copies.drain(..).map(|refused| (refused, 1)));
        outcome.expired = self.expired;
        outcome.scenario_events = self.growth.as_ref().map(Growth::events).unwrap_or_default();
        outcome.scenario_events.extend(self.regrouping.iter().flat_map(Regrouping::events));
        if let Some(history) = self.history.take() {
            outcome.record_history(history);
        }
    }
}

/// Returns a tmpfs folder if there is one, or else the temporary folder. Simulated hosts write and fsync real identity
/// files, and tmpfs avoids waiting for a real disk.
fn tmpfs_or_temp_folder() -> std::path::PathBuf {
    let shared = std::path::PathBuf::from("/dev/shm");
    if shared.is_dir() { shared } else { std::env::temp_dir() }
}
