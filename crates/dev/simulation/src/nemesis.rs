//! Injects the faults of a simulation run, chosen from the run's seed, and heals them again.
//!
//! Healing a network link removes all faults on that link, so only one network fault is active at a time. Process, disk
//! and clock faults can overlap with the network fault. Each machine has at most one process, disk or clock fault at a
//! time.

mod kind;
mod network;
mod targeted;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use conclave_workload::dice::Dice;
use conclave_workload::load::{Begun, Faults};
use tokio::sync::watch;
use turmoil::Sim;

use crate::machine::{Machine, Order};
use crate::plan::Plan;
pub use kind::Kind;
use network::{Cut, Wires};

/// Time that a host gets for a graceful shutdown before it is killed.
const DRAIN_WITHIN: Duration = Duration::from_secs(30);
/// Maximum number of extra crashes when hosts crash repeatedly in quick succession.
const STORM: usize = 4;
/// Maximum time that a host stays up between two crashes in quick succession. `DOWN_FOR` is the maximum time that the
/// host stays down.
const UP_FOR: Duration = Duration::from_millis(900);
const DOWN_FOR: Duration = Duration::from_millis(700);
/// Delay before restarting a host that exited because its disk is full.
const START_AGAIN_AFTER: Duration = Duration::from_millis(500);
const TWO_HOURS_MS: i64 = 7_200_000;

/// A currently active fault.
struct Active {
    kind: Kind,
    ends: Duration,
    harm: FaultState,
    begun: Option<Begun>,
}

enum FaultState {
    /// Hosts that are down. `again` is the number of further crashes planned for them.
    Down {
        hosts: Vec<usize>,
        again: usize,
    },
    /// Hosts that are running for now, but will crash again as part of a series of quick crashes.
    Up {
        hosts: Vec<usize>,
        again: usize,
    },
    /// A host that was asked to shut down gracefully.
    Draining {
        host: usize,
        down: bool,
    },
    Gateway(usize),
    Network(Cut),
    /// A host whose disk is slow, or hangs.
    Disk(usize),
    /// A host whose disk is full. If `start_at` is set, the host is down and restarts at that time.
    FullDisk {
        host: usize,
        start_at: Option<Duration>,
    },
    Clock {
        host: usize,
        by: i64,
    },
    /// A one-off fault that needs no healing.
    Passed,
}

pub struct Nemesis {
    dice: Dice,
    kinds: Vec<Kind>,
    quiet: Duration,
    machines: Vec<Arc<Machine>>,
    gateways: Vec<String>,
    wires: Wires,
    /// Tells the workload to overload a room by posting many messages at once.
    flood: watch::Sender<bool>,
    active: Vec<Active>,
    next: Duration,
    pub counts: BTreeMap<Kind, u64>,
}

impl Nemesis {
    pub fn new(plan: &Plan, machines: Vec<Arc<Machine>>, gateways: Vec<String>, flood: watch::Sender<bool>) -> Nemesis {
        Nemesis {
            dice: Dice::new(plan.seed ^ 0x5eed_0002),
            kinds: plan.kinds.clone(),
            quiet: plan.quiet,
            wires: Wires { gateways: gateways.clone(), latency: plan.latency },
            machines,
            gateways,
            flood,
            active: Vec::new(),
            next: Duration::ZERO,
            counts: BTreeMap::new(),
        }
    }

    /// Heals expired faults and injects the next fault if it is due.
    pub fn act(&mut self, sim: &mut Sim<'_>, now: Duration, faults: &Faults) {
        self.heal_expired_faults(sim, now, faults);
        if now < self.next {
            return;
        }
        self.next = now + Duration::from_millis(50) + self.dice.time(self.quiet);
        let kind = *self.dice.pick(&self.kinds);
        if let Some((harm, lasts, detail)) = self.inflict(sim, kind) {
            tracing::info!(target: "conclave_simulation", ?kind, %detail, ?lasts, "fault");
            let begun = faults.begin(kind.name(), detail, Vec::new());
            *self.counts.entry(kind).or_default() += 1;
            self.active.push(Active { kind, ends: now + lasts, harm, begun: Some(begun) });
        }
    }

    /// Heals all faults. Hosts that are shutting down gracefully get time to finish.
    pub fn heal(&mut self, sim: &mut Sim<'_>, now: Duration, faults: &Faults) {
        for active in &mut self.active {
            match &mut active.harm {
                FaultState::Down { again, .. } => *again = 0,
                FaultState::Up { .. } => active.harm = FaultState::Passed,
                _ => {}
            }
            if !matches!(active.harm, FaultState::Draining { .. }) {
                active.ends = now;
            }
        }
        self.heal_expired_faults(sim, now, faults);
    }

    /// Returns true if no fault is active.
    pub fn has_no_active_fault(&self) -> bool {
        self.active.is_empty()
    }

    /// Heals expired faults without injecting new ones.
    pub fn heal_expired_faults(&mut self, sim: &mut Sim<'_>, now: Duration, faults: &Faults) {
        let mut left = Vec::new();
        for mut active in std::mem::take(&mut self.active) {
            if self.is_over(sim, &mut active, now) {
                tracing::info!(target: "conclave_simulation", kind = ?active.kind, "healed");
                if let Some(begun) = active.begun.take() {
                    faults.end(begun);
                }
            } else {
                left.push(active);
            }
        }
        self.active = left;
    }

    /// Moves an active fault to its next phase, and heals the fault if its time is over. Returns true once the fault is
    /// fully healed.
    fn is_over(&mut self, sim: &mut Sim<'_>, active: &mut Active, now: Duration) -> bool {
        if let FaultState::Draining { host, down } = &mut active.harm {
            let name = &self.machines[*host].name;
            if !*down && (!sim.is_host_running(name.as_str()) || now > active.ends + DRAIN_WITHIN) {
                // End the process: the host has either exited, or its shutdown takes so long that an operator would
                // kill it.
                sim.crash(name.as_str());
                self.machines[*host].drop_process_handles();
                self.machines[*host].simulate_process_crash();
                *down = true;
            }
            if !*down || now < active.ends {
                return false;
            }
            sim.bounce(name.as_str());
            return true;
        }
        if let FaultState::FullDisk { host, start_at } = &mut active.harm {
            self.supervise(sim, *host, start_at, now);
        }
        if now < active.ends {
            return false;
        }
        match &active.harm {
            FaultState::FullDisk { host, start_at } => {
                let (host, is_down) = (*host, start_at.is_some());
                self.machines[host].disk.free();
                // In half of the cases, crash the process right after freeing disk space. The crash then hits writes
                // that have just succeeded but are not synced yet.
                if is_down || self.dice.roll(2) == 0 {
                    if !is_down {
                        self.crash_host(sim, host);
                    }
                    active.ends = now + self.dice.time(DOWN_FOR);
                    active.harm = FaultState::Down { hosts: vec![host], again: 0 };
                    return false;
                }
            }
            FaultState::Down { hosts, again } => {
                let (hosts, again) = (hosts.clone(), *again);
                for host in &hosts {
                    sim.bounce(self.machines[*host].name.as_str());
                }
                if again > 0 {
                    // Keep the hosts up only briefly, so that the next crash often hits while they recover from the
                    // previous crash.
                    active.ends = now + Duration::from_millis(5) + self.dice.time(UP_FOR);
                    active.harm = FaultState::Up { hosts, again: again - 1 };
                    return false;
                }
            }
            FaultState::Up { hosts, again } => {
                let (hosts, again) = (hosts.clone(), *again);
                for host in &hosts {
                    self.crash_host(sim, *host);
                }
                active.ends = now + Duration::from_millis(10) + self.dice.time(DOWN_FOR);
                active.harm = FaultState::Down { hosts, again };
                return false;
            }
            FaultState::Gateway(gateway) => sim.bounce(self.gateways[*gateway].as_str()),
            FaultState::Network(cut) => self.wires.heal(sim, cut),
            FaultState::Disk(host) => {
                self.machines[*host].disk.change_disk_speed(|pace| *pace = active.kind.healed(*pace))
            }
            FaultState::Clock { host, by } => self.machines[*host].clock.offset.add(-*by),
            FaultState::Draining { .. } | FaultState::Passed => {}
        }
        true
    }

    /// Stops a host whose disk rejected a write, and restarts it after a delay.
    fn supervise(&self, sim: &mut Sim<'_>, host: usize, start_at: &mut Option<Duration>, now: Duration) {
        let machine = &self.machines[host];
        if start_at.is_none() && machine.disk.has_failed_a_write() {
            sim.crash(machine.name.as_str());
            machine.drop_process_handles();
            machine.simulate_process_crash();
            *start_at = Some(now + START_AGAIN_AFTER);
        }
        if start_at.is_some_and(|at| at <= now) {
            *start_at = None;
            sim.bounce(machine.name.as_str());
        }
    }

    fn crash_host(&mut self, sim: &mut Sim<'_>, host: usize) {
        let machine = &self.machines[host];
        machine.drop_process_handles();
        sim.crash(machine.name.as_str());
        // Two out of three crashes are power cuts.
        match self.dice.roll(3) {
            0 => machine.simulate_process_crash(),
            _ => machine.disk.lose_power(),
        }
    }

    /// Injects a fault. Returns `None` if this kind cannot be injected now.
    fn inflict(&mut self, sim: &mut Sim<'_>, kind: Kind) -> Option<(FaultState, Duration, String)> {
        let (shortest, longest) = kind.lasts();
        let lasts = shortest + self.dice.time(longest - shortest);
        let free: Vec<usize> = self.hosts_in_service().filter(|host| !self.has_active_fault(*host)).collect();
        let harm = match kind {
            Kind::Crash | Kind::CrashLeader | Kind::CrashMajority | Kind::CrashAll | Kind::Storm => {
                let hosts = self.victims(kind, free)?;
                for host in &hosts {
                    self.crash_host(sim, *host);
                }
                let again = if kind == Kind::Storm { 1 + self.dice.roll(STORM) } else { 0 };
                FaultState::Down { hosts, again }
            }
            Kind::Restart => {
                let host = *self.pick_random_host(&free)?;
                self.machines[host].order(Order::Drain);
                FaultState::Draining { host, down: false }
            }
            Kind::Transfer => {
                let host = *self.pick_random_host(&free)?;
                self.machines[host].order(Order::Transfer(self.dice.roll(16)));
                FaultState::Passed
            }
            Kind::Flood => {
                // Overload a room with messages at most once per run. The thousands of operations are slow to simulate,
                // and a second overload tests nothing new.
                if self.counts.contains_key(&Kind::Flood) {
                    return None;
                }
                self.flood.send_replace(true);
                FaultState::Passed
            }
            Kind::GatewayCrash => {
                let taken = self.active.iter().any(|active| matches!(active.harm, FaultState::Gateway(_)));
                let gateway = self.dice.roll(self.gateways.len());
                if taken {
                    return None;
                }
                sim.crash(self.gateways[gateway].as_str());
                FaultState::Gateway(gateway)
            }
            Kind::SlowDisk | Kind::DiskHang => {
                let host = *self.pick_random_host(&free)?;
                self.machines[host].disk.change_disk_speed(|pace| *pace = kind.harmed(*pace));
                FaultState::Disk(host)
            }
            Kind::DiskFull => {
                let host = *self.pick_random_host(&free)?;
                self.machines[host].disk.fill();
                FaultState::FullDisk { host, start_at: None }
            }
            Kind::ClockJump => {
                let host = *self.pick_random_host(&free)?;
                // Allow only one clock jump at a time, so that most hosts keep a correct clock and no clock is shifted
                // twice.
                if self.active.iter().any(|active| matches!(active.harm, FaultState::Clock { .. })) {
                    return None;
                }
                let by = if self.dice.roll(2) == 0 { TWO_HOURS_MS } else { -TWO_HOURS_MS };
                self.machines[host].clock.offset.add(by);
                FaultState::Clock { host, by }
            }
            Kind::Isolate
            | Kind::OneWay
            | Kind::Ring
            | Kind::Split
            | Kind::Loss
            | Kind::Delay
            | Kind::Hang
            | Kind::GatewayCut => {
                if self.active.iter().any(|active| matches!(active.harm, FaultState::Network(_))) {
                    return None;
                }
                let hosts: Vec<String> = self.hosts_in_service().map(|host| self.machines[host].name.clone()).collect();
                FaultState::Network(self.wires.cut(sim, kind, &hosts, &mut self.dice))
            }
        };
        let detail = self.describe(&harm);
        Some((harm, lasts, detail))
    }

    fn victims(&mut self, kind: Kind, mut free: Vec<usize>) -> Option<Vec<usize>> {
        self.dice.shuffle(&mut free);
        let all = self.hosts_in_service().count();
        let wanted = match kind {
            Kind::CrashLeader => {
                free.retain(|host| self.machines[*host].leads());
                1
            }
            Kind::CrashMajority => all / 2 + 1,
            Kind::CrashAll => all,
            _ => 1,
        };
        free.truncate(wanted);
        (free.len() == wanted).then_some(free)
    }

    fn hosts_in_service(&self) -> impl Iterator<Item = usize> {
        (0..self.machines.len()).filter(|host| self.machines[*host].has_started_and_not_retired())
    }

    fn pick_random_host<'a>(&mut self, free: &'a [usize]) -> Option<&'a usize> {
        if free.is_empty() { None } else { Some(self.dice.pick(free)) }
    }

    fn has_active_fault(&self, host: usize) -> bool {
        self.active.iter().any(|active| match &active.harm {
            FaultState::Down { hosts, .. } | FaultState::Up { hosts, .. } => hosts.contains(&host),
            FaultState::Draining { host: draining, .. } => *draining == host,
            FaultState::Disk(harmed) | FaultState::FullDisk { host: harmed, .. } => *harmed == host,
            FaultState::Clock { host: jumped, .. } => *jumped == host,
            FaultState::Gateway(_) | FaultState::Network(_) | FaultState::Passed => false,
        })
    }

    fn describe(&self, harm: &FaultState) -> String {
        match harm {
            FaultState::Down { hosts, .. } | FaultState::Up { hosts, .. } => format!("hosts {hosts:?}"),
            FaultState::Draining { host, .. } | FaultState::Disk(host) | FaultState::FullDisk { host, .. } => {
                format!("host {host}")
            }
            FaultState::Gateway(gateway) => format!("gateway {gateway}"),
            FaultState::Network(cut) => cut.to_string(),
            FaultState::Clock { host, by } => format!("host {host} by {by} ms"),
            FaultState::Passed => String::new(),
        }
    }
}
