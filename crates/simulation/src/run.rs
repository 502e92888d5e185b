//! One simulation run: starts a cluster and a workload, injects and heals faults, reads the data back and checks it.
//!
//! ```text
//! start ──first writes──► inject faults ──► heal: no faults, progress is required ──► read back ──► check
//! ```
//! The replicas' internal invariants ([`crate::invariants`]) are checked periodically between ticks.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use conclave_workload::checks::{Demand, Verdict, overlaps, soonest, verify_history, violations};
use conclave_workload::dice::Dice;
use conclave_workload::history::History;
use conclave_workload::load::Faults;
use parking_lot::Mutex;
use tempfile::TempDir;
use tokio::sync::watch;
use turmoil::Sim;

use crate::clock::{MachineClock, Now};
use crate::disk::Disk;
use crate::invariants::{Invariants, applied};
use crate::machine::{Machine, Settings};
use crate::nemesis::Nemesis;
use crate::outcome::{Expired, Finding, Outcome, Violated};
use crate::plan::{HEAL, Plan};
use crate::trace::Trace;
use crate::{client, edge, wire};

/// Time limit for a new cluster to serve the workload's first writes.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(60);
/// Time limit for the workload to read back all its data after the faults have ended.
const READ_WITHIN: Duration = Duration::from_secs(240);
/// Time limit for all replicas to apply the last write.
const SETTLES_WITHIN: Duration = Duration::from_secs(15);
/// Minimum number of leader changes in a run that tests lease expiry. With fewer, the run does not count as a pass.
const FEWEST_LEADER_CHANGES: u64 = 5;
/// Number of simulation ticks between two checks of the replicas' status (`LOOK_EVERY`), and between two comparisons of
/// their Raft logs (`COMPARE_EVERY`).
const LOOK_EVERY: u64 = 25;
const COMPARE_EVERY: u64 = 500;
const CLUSTER_TOKEN: &str = "a-cluster-token-for-simulations";
/// Maximum number of unread TCP segments per connection.
const TCP_SEGMENTS: usize = 65_536;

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
    /// Number of expired leases, counted twice: first from the deliveries that clients received, second as the queues
    /// report it.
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
    stage: Arc<WorkloadSharedState>,
    trace: Arc<Trace>,
    ticks: u64,
    history: Option<History>,
    expired: Option<Expired>,
    _folders: TempDir,
}

/// Runs the simulation that `plan` configures, and returns the result.
pub fn run(plan: &Plan, now: Arc<Now>) -> Outcome {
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
            .enable_random_order()
            .build();
        let trace = Arc::<Trace>::default();
        let hosts: Vec<String> = (0..plan.hosts).map(|host| format!("host-{host}")).collect();
        let gateways: Vec<String> = (0..plan.gateways).map(|gateway| format!("gateway-{gateway}")).collect();
        let settings = Arc::new(Settings {
            hosts: hosts.iter().map(|host| wire::address(host)).collect(),
            token: CLUSTER_TOKEN.parse()?,
            shards: plan.shards,
            raft: plan.raft.clone(),
            network: wire::network(trace.clone()),
            trace: trace.clone(),
        });
        // Put the process id in the folder name, to keep the run deterministic. Under the simulated clock, `tempfile`
        // tries the same names in every process, so parallel processes would collide. After three collisions,
        // `tempfile` draws from the run's seeded random generator. That extra draw would change all later random
        // choices of the run.
        let prefix = format!("conclave-simulation-{:010}-", std::process::id());
        let folders = tempfile::Builder::new().prefix(&prefix).tempdir_in(tmpfs_or_temp_folder())?;
        let mut dice = Dice::new(plan.seed ^ 0x5eed_0003);
        let mut machines = Vec::new();
        for (host, name) in hosts.iter().enumerate() {
            let clock = MachineClock { now: now.clone(), ..MachineClock::default() };
            clock.offset.add(plan.clock_offsets[host]);
            let disk = Arc::new(Disk::new(plan.disk(), dice.fork()));
            let machine = Machine::new(name.clone(), clock, disk, folders.path().join(name), settings.clone());
            machines.push(machine.clone());
            sim.host(name.as_str(), move || machine.clone().run());
        }
        let clock = MachineClock { now: now.clone(), ..MachineClock::default() };
        for (gateway, name) in gateways.iter().enumerate() {
            let (settings, clock, seed) = (settings.clone(), clock.clone(), plan.seed ^ gateway as u64);
            sim.host(name.as_str(), move || edge::run(settings.clone(), clock.clone(), seed));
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
        sim.client("load", client::run(load, stage.clone()));
        let nemesis = Nemesis::new(plan, machines.clone(), gateways, stage.flood.clone());
        let invariants = Invariants::default();
        Ok(World {
            sim,
            now,
            machines,
            nemesis,
            invariants,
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
        let Some(faults) = self.until(STARTUP_TIMEOUT, |world| world.stage.faults.lock().clone())? else {
            return Ok(Finding::Violations(vec!["the cluster was not born, and nothing was wrong".into()]));
        };
        let harm_ends = self.sim.elapsed() + plan.harm;
        while self.sim.elapsed() < harm_ends && !self.stage.has_enough_faults.load(Ordering::Relaxed) {
            let now = self.sim.elapsed();
            self.nemesis.act(&mut self.sim, now, &faults);
            self.tick()?;
        }
        let now = self.sim.elapsed();
        self.nemesis.heal(&mut self.sim, now, &faults);
        let drained = self.until(STARTUP_TIMEOUT, |world| {
            let now = world.sim.elapsed();
            world.nemesis.heal(&mut world.sim, now, &faults);
            world.nemesis.has_no_active_fault().then_some(())
        })?;
        if drained.is_none() {
            return Err(anyhow!("the nemesis could not heal what it did"));
        }
        let healed = faults.now();
        let calm_ends = self.sim.elapsed() + plan.heal;
        while self.sim.elapsed() < calm_ends {
            self.tick()?;
        }
        self.stage.stop.send_replace(true);
        let Some(read) = self.until(READ_WITHIN, |world| world.stage.history.lock().take())? else {
            return Ok(Finding::Violations(vec![format!("not everything could be read back within {READ_WITHIN:?}")]));
        };
        let history = match read {
            Ok(history) => history,
            Err(error) => return Ok(Finding::Violations(vec![format!("reading back: {error:#}")])),
        };
        let mut found = self.invariants.compare_logs(&self.machines)?;
        found.extend(self.compare_replica_states()?);
        found.extend(stalled(&history, healed));
        Ok(self.check_history(plan, history, found))
    }

    /// Waits until the replicas of each group reach the same applied index, then compares their states.
    fn compare_replica_states(&mut self) -> Result<Vec<String>> {
        let mut states = applied::states(&self.machines)?;
        let end = self.sim.elapsed() + SETTLES_WITHIN;
        while !applied::behind(&states).is_empty() && self.sim.elapsed() < end {
            for _ in 0..LOOK_EVERY {
                self.tick()?;
            }
            states = applied::states(&self.machines)?;
        }
        let behind =
            applied::behind(&states).into_iter().map(|what| format!("{what} {SETTLES_WITHIN:?} after the end"));
        Ok(behind.chain(applied::differing(&states)).collect())
    }

    fn check_history(&mut self, plan: &Plan, history: History, found: Vec<String>) -> Finding {
        match plan.expiries {
            Some(wanted) => self.check_lease_expiry_run(wanted, history, found),
            None => self.check_general_workload_run(plan, history, found),
        }
    }

    /// Checks a run that tests lease expiry: no invariant was violated, at least `wanted` leases expired, and leaders
    /// changed often enough.
    fn check_lease_expiry_run(&mut self, wanted: u64, history: History, mut found: Vec<String>) -> Finding {
        let (leases, counted) = self.stage.expired.lock().unwrap_or_default();
        let rooms = 0..history.rooms.len();
        let soonest = rooms.clone().filter_map(|room| soonest(&history, room)).min();
        let expired = Expired {
            leases,
            counted,
            overlaps: rooms.map(|room| overlaps(&history, room).len() as u64).sum(),
            leader_changes: self.invariants.leader_change_count(),
            soonest_ms: soonest.unwrap_or_default() / 1_000,
        };
        found.extend(violations(&history).iter().map(ToString::to_string));
        if counted < leases {
            found.push(format!("{leases} leases ended, and queues count {counted} failed deliveries"));
        }
        let mut missing = Vec::new();
        if leases < wanted {
            missing.push(format!("{leases} leases ended, wanted are {wanted}"));
        }
        if expired.leader_changes < FEWEST_LEADER_CHANGES {
            missing.push(format!("{} changes of leaders", expired.leader_changes));
        }
        self.expired = Some(expired);
        self.history = Some(history);
        finding(found, missing)
    }

    fn check_general_workload_run(&mut self, plan: &Plan, history: History, mut found: Vec<String>) -> Finding {
        // A run passes only with a minimum number of operations and faults. The minimums are far below those of a
        // normal run, so they reject only a run that barely made progress.
        let demand = Demand::new(plan.harm.as_secs() / 4).require_total_faults(plan.harm.as_secs() / 10);
        let verdict = verify_history(&history, &demand);
        let missing = match &verdict {
            Verdict::Ok(_) => Vec::new(),
            Verdict::Violations(_, violations) => {
                found.extend(violations.iter().map(ToString::to_string));
                Vec::new()
            }
            Verdict::NotEnoughEvidence(_, missing) => missing.clone(),
        };
        self.history = Some(history);
        finding(found, missing)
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
        outcome.expired = self.expired;
        if let Some(history) = self.history.take() {
            outcome.record_history(history);
        }
    }
}

fn finding(found: Vec<String>, missing: Vec<String>) -> Finding {
    match (found.is_empty(), missing.is_empty()) {
        (false, _) => Finding::Violations(found),
        (true, false) => Finding::NotEnoughEvidence(missing),
        (true, true) => Finding::Nothing,
    }
}

/// Returns a violation for each room that acknowledged no write within `HEAL` after all faults were healed.
fn stalled(history: &History, healed: u64) -> Vec<String> {
    let serves = |room: usize| {
        let mut writes =
            history.of_room(room).filter(|operation| operation.is_write() && operation.revision().is_some());
        writes.any(|write| {
            write.answered.is_some_and(|answered| (healed..healed + HEAL.as_micros() as u64).contains(&answered))
        })
    };
    let rooms = (0..history.rooms.len()).filter(|room| !serves(*room));
    rooms.map(|room| format!("room {room}: no write was acknowledged within {HEAL:?} after all was healed")).collect()
}

/// Returns a tmpfs folder if there is one, or else the temporary folder. Simulated hosts write and fsync real identity
/// files, and tmpfs avoids waiting for a real disk.
fn tmpfs_or_temp_folder() -> std::path::PathBuf {
    let shared = std::path::PathBuf::from("/dev/shm");
    if shared.is_dir() { shared } else { std::env::temp_dir() }
}
