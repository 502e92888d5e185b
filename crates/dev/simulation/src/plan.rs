//! Derives a run's configuration from a seed: cluster, machines, network, workload and mix of faults.

use std::time::Duration;

use conclave_cluster::{BalanceOptions, FoundingOptions};
use conclave_raft::RaftOptions;
use conclave_workload::dice::Dice;
use serde::Serialize;

use crate::disk::Pace;
use crate::nemesis::Kind;

/// Cluster sizes to choose from. Common sizes appear more than once, so that they are chosen more often.
const HOSTS: [usize; 8] = [3, 3, 3, 4, 5, 5, 6, 7];
/// Duration of the fault-free phase at the end of the workload. The phase is long enough for keepalive pings to detect
/// all broken connections.
pub const HEAL: Duration = Duration::from_secs(20);
/// Limits for a run that tests lease expiry: the time between two faults, and the total duration.
const EXPIRY_FAULT_INTERVAL: Duration = Duration::from_secs(4);
const EXPIRY_MAX_DURATION: Duration = Duration::from_secs(20 * 60);
const TICKS_MS: [u64; 4] = [1, 2, 2, 5];
const SHARDS: [u16; 4] = [1, 2, 4, 8];
/// Minimum and maximum number of fault kinds per run. Each run uses only some of the kinds, so that runs differ more
/// from each other. A run with all kinds could also miss bugs, because one kind of fault can hide a bug that another
/// kind triggers.
const KINDS: (usize, usize) = (3, 10);

/// Number of queue sends per thousand that carry large items. This rate gives only about a dozen large sends per run.
/// The rate is low because large items slow down the simulation.
///
/// Only runs with an even seed send large items. The regression tests in `tests/finds.rs` use odd seeds, so large items
/// do not change the runs that those tests reproduce.
const LARGE_SENDS: usize = 15;

/// Number of hosts that create the cluster in the growth scenario and in the scenario with copied disks.
pub const FOUNDERS: usize = 3;
/// Number of hosts to which the cluster grows before its founders are replaced.
pub const GROWN_HOSTS: usize = 5;

/// The way in which one of the cluster's initial hosts leaves, in the scenario that grows the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub enum Departure {
    /// The operator drains the running host, which moves its replicas to other hosts, and then removes the host.
    Drained,
    /// The host crashes and never restarts. The other hosts rebuild its replicas, and the operator then removes it.
    Killed,
}

/// A delay that lasts.
#[derive(Debug, Clone, Copy, Serialize)]
pub struct Slowness {
    pub round_trip: Duration,
    pub spread: Spread,
}

/// The messages that a lasting delay affects.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub enum Spread {
    AllHosts,
    /// Each message of each host has a random part of the delay.
    Jitter,
    OneHost,
}

/// The fixed configuration of one run.
#[derive(Debug, Clone, Serialize)]
pub struct Plan {
    pub seed: u64,
    /// Number of machines, including those that join during the run.
    pub hosts: usize,
    pub gateways: usize,
    pub shards: u16,
    pub rooms: usize,
    /// Smallest step of simulated time. Network messages are delivered at the start of a step.
    pub tick: Duration,
    /// Time that a simulated client waits between two of its actions.
    pub pace: Duration,
    /// Number of queue sends per thousand that carry large items.
    pub large_sends: usize,
    /// True if the workload includes files.
    pub has_files: bool,
    /// Minimum and maximum network latency of a message.
    pub latency: (Duration, Duration),
    /// Longest time that an fsync takes on a simulated disk without faults.
    pub sync: Duration,
    /// Error of each host's wall clock, in milliseconds.
    pub clock_offsets: Vec<i64>,
    pub kinds: Vec<Kind>,
    /// Maximum time between the starts of two consecutive faults.
    pub quiet: Duration,
    /// If set, the run uses the workload that tests lease expiry instead of the general workload. The run ends once
    /// this many leases of queue items have expired.
    pub expiries: Option<u64>,
    /// The way in which each of the cluster's initial hosts leaves it. Empty except in the growth scenario, which adds
    /// hosts and then replaces the initial ones.
    pub departures: Vec<Departure>,
    /// True if the run clones a host and resets a disk. It then injects faults twice, each time for `harm`.
    pub copies: bool,
    /// True if a host returns with a nearly full disk, instead of random faults.
    pub has_full_disk: bool,
    /// True if a group loses its majority for good. The run then has a client and checks of its own.
    pub repairs: bool,
    /// True if shards keep changing their groups. With an odd seed, the cluster begins with single groups.
    pub regroups: bool,
    /// True if the run has only Raft groups, without rooms, gateways and controller.
    pub is_protocol_only: bool,
    /// If set, the run has this delay instead of random faults.
    pub slowness: Option<Slowness>,
    /// True if the run has disks that hang or are slow for long, instead of random faults.
    pub has_bad_disks: bool,
    /// Duration of the phase in which faults are injected. The phase starts at the workload's first write. A run that
    /// tests lease expiry ends the phase earlier, once enough leases have expired. A run that adds and replaces hosts
    /// divides this duration among its stages.
    pub harm: Duration,
    /// Duration of the recovery phase, in which the workload keeps running after the last injected fault.
    pub heal: Duration,
    #[serde(skip)]
    pub raft: RaftOptions,
    #[serde(skip)]
    pub balance: BalanceOptions,
}

impl Plan {
    /// Derives the configuration of a run from `seed`. `lasts` is the simulated time of the phase with faults plus the
    /// fault-free phase after it. If `hosts` is set, it replaces the cluster size that the seed would select.
    pub fn new(seed: u64, lasts: Duration, hosts: Option<usize>) -> Plan {
        let mut dice = Dice::new(seed ^ 0x5eed_0001);
        let hosts = hosts.unwrap_or(*dice.pick(&HOSTS));
        // Leave `DiskFull` out of the shuffle and add it separately below. Shuffling a longer list would select
        // different faults for every seed, so known seeds would no longer reproduce the bugs that they found.
        let mut kinds: Vec<Kind> = Kind::ALL.into_iter().filter(|kind| *kind != Kind::DiskFull).collect();
        dice.shuffle(&mut kinds);
        kinds.truncate(KINDS.0 + dice.roll(KINDS.1 - KINDS.0 + 1));
        kinds.extend(seed.is_multiple_of(4).then_some(Kind::DiskFull));
        let longest_way = Duration::from_micros(*dice.pick(&[500, 1_000, 2_000, 5_000, 15_000]));
        Plan {
            seed,
            hosts,
            gateways: 1 + dice.roll(2),
            shards: *dice.pick(&SHARDS),
            rooms: 2 + dice.roll(2),
            tick: Duration::from_millis(*dice.pick(&TICKS_MS)),
            pace: Duration::from_millis(200 + dice.roll(400) as u64),
            large_sends: if seed.is_multiple_of(2) { LARGE_SENDS } else { 0 },
            has_files: true,
            latency: (longest_way / 10, longest_way),
            sync: Duration::from_micros(*dice.pick(&[100, 500, 1_000, 4_000, 10_000])),
            clock_offsets: (0..hosts).map(|_| dice.roll(500) as i64 - 250).collect(),
            kinds,
            quiet: Duration::from_millis(500 + dice.roll(4_000) as u64),
            expiries: None,
            departures: Vec::new(),
            copies: false,
            has_full_disk: false,
            slowness: None,
            has_bad_disks: false,
            repairs: false,
            regroups: false,
            is_protocol_only: false,
            harm: lasts.saturating_sub(HEAL),
            heal: HEAL,
            raft: raft(&mut dice),
            // Add any new use of `dice` after all existing ones. Using `dice` earlier would shift the random sequence,
            // so existing seeds would produce different plans.
            balance: BalanceOptions {
                balance_leaders_after: Some(Duration::from_secs(*dice.pick(&[1, 3, 10]))),
                ..BalanceOptions::default()
            },
        }
    }

    /// Returns a plan for a simulation that kills leaders repeatedly while `expiries` leases on queue items expire.
    pub fn for_lease_expiry_test(seed: u64, expiries: u64, hosts: Option<usize>) -> Plan {
        Plan {
            expiries: Some(expiries),
            kinds: vec![Kind::CrashLeader, Kind::CrashLeader, Kind::CrashLeader, Kind::Transfer],
            quiet: EXPIRY_FAULT_INTERVAL,
            harm: EXPIRY_MAX_DURATION,
            ..Plan::new(seed, HEAL, hosts)
        }
    }

    /// Returns a plan in which the cluster grows from three to five hosts and then replaces each of its three original
    /// hosts.
    ///
    /// Such a run has many hosts and is slow to simulate. To speed it up, the plan uses long simulation ticks, few
    /// shards and a light workload.
    pub fn for_growth(seed: u64, lasts: Duration) -> Plan {
        let mut dice = Dice::new(seed ^ 0x5eed_0004);
        let mut plan = Plan::new(seed, lasts, Some(GROWN_HOSTS + FOUNDERS));
        plan.kinds.retain(|kind| *kind != Kind::Flood);
        plan.kinds.extend([Kind::Crash, Kind::Isolate]);
        let mut departures = vec![Departure::Drained; FOUNDERS];
        if !seed.is_multiple_of(2) {
            // Mark a host as lost after only a few seconds. Many faults last longer, so even hosts that later return
            // get marked as lost.
            plan.balance.replace_after = Some(Duration::from_secs(*dice.pick(&[2, 3, 5])));
            departures[..1 + dice.roll(FOUNDERS)].fill(Departure::Killed);
            dice.shuffle(&mut departures);
        }
        Plan {
            departures,
            gateways: 1,
            shards: *dice.pick(&[2, 2, 4]),
            rooms: 2,
            tick: Duration::from_millis(5),
            pace: Duration::from_millis(500),
            large_sends: 0,
            quiet: plan.quiet.min(Duration::from_secs(3)),
            ..plan
        }
    }

    /// Returns a plan for a short run on a small cluster, in which a host is cloned and a disk is reset.
    pub fn for_copies(seed: u64) -> Plan {
        let mut plan = Plan::new(seed, HEAL, Some(FOUNDERS));
        // A flood is slow to simulate, and a gateway needs longer than `heal` to notice that a cut has ended.
        plan.kinds.retain(|kind| !matches!(kind, Kind::Flood | Kind::GatewayCut));
        plan.kinds.push(Kind::Crash);
        // Only the leader to which a follower has acknowledged an entry can miss that entry.
        plan.balance.balance_leaders_after = None;
        Plan {
            copies: true,
            gateways: 1,
            shards: plan.shards.min(2),
            rooms: 1,
            tick: Duration::from_millis(5),
            pace: Duration::from_millis(400),
            large_sends: 0,
            quiet: Duration::from_secs(2),
            harm: Duration::from_secs(3),
            heal: Duration::from_secs(6),
            ..plan
        }
    }

    /// Returns a plan with a lasting delay and the default timeouts. Nine consecutive seeds cover all kinds of delay.
    pub fn for_slowness(seed: u64) -> Plan {
        let round_trip = Duration::from_millis([1_500, 700, 400][(seed / 3 % 3) as usize]);
        let spread = [Spread::AllHosts, Spread::Jitter, Spread::OneHost][(seed % 3) as usize];
        Plan {
            slowness: Some(Slowness { round_trip, spread }),
            copies: false,
            // Some shards have no room, and rest.
            shards: 4,
            pace: Duration::from_secs(1),
            raft: RaftOptions::default(),
            ..Plan::for_copies(seed)
        }
    }

    /// Returns a plan with disks that hang or are slow, and the default timeouts.
    pub fn for_bad_disks(seed: u64) -> Plan {
        let mut plan = Plan { slowness: None, has_bad_disks: true, rooms: 2, ..Plan::for_slowness(seed) };
        plan.balance.balance_leaders_after = (!seed.is_multiple_of(2)).then_some(Duration::from_secs(1));
        plan
    }

    /// Returns a plan in which a host returns with a nearly full disk. Logs are short, so it needs snapshots.
    pub fn for_full_disk(seed: u64) -> Plan {
        let plan = Plan::for_copies(seed);
        let raft = RaftOptions { compact_after_entries: 10, keep_log_entries: 0, ..plan.raft.clone() };
        Plan { has_full_disk: true, copies: false, shards: 4, rooms: 2, raft, ..plan }
    }

    /// Returns a plan in which a group of a cluster of six loses its majority.
    pub fn for_repair(seed: u64) -> Plan {
        let plan = Plan::new(seed, HEAL, Some(6));
        Plan { repairs: true, gateways: 1, shards: 8, rooms: 12, tick: Duration::from_millis(5), ..plan }
    }

    /// Adds constant reassignment. That needs more shards than hosts, and moments in which all hosts are healthy.
    pub fn with_regrouping(self) -> Plan {
        Plan { regroups: true, shards: 8, quiet: self.quiet + Duration::from_secs(3), ..self }
    }

    pub fn founding(&self) -> FoundingOptions {
        let groups_per_host = (!self.regroups || self.seed.is_multiple_of(2)).then_some(1);
        FoundingOptions { shard_count: self.shards, groups_per_host, ..FoundingOptions::default() }
    }

    /// True if the run is the growth scenario, in which hosts are added and the original hosts are replaced.
    pub fn grows(&self) -> bool {
        !self.departures.is_empty()
    }

    /// Returns the number of hosts that create the cluster.
    pub fn founders(&self) -> usize {
        if self.grows() { FOUNDERS } else { self.hosts }
    }

    pub fn disk(&self) -> Pace {
        Pace { sync: self.sync, hangs: false }
    }
}

/// Picks random Raft options. Timeouts range from the values used in tests to those used in production. Most runs purge
/// the Raft log so often that followers constantly need snapshots. The remaining runs never purge the log.
fn raft(dice: &mut Dice) -> RaftOptions {
    let heartbeat = 50 + dice.roll(150) as u64;
    let election = heartbeat * 3 + dice.roll(300) as u64;
    let compact = *dice.pick(&[20, 100, 400, 50_000]);
    RaftOptions {
        heartbeat_interval: Duration::from_millis(heartbeat),
        heartbeat_min_interval: Duration::from_millis(if dice.roll(2) == 0 { 0 } else { heartbeat * 3 / 4 }),
        // Short enough that groups rest and wake in the gaps of the load.
        rest_after: Duration::from_millis(heartbeat * (1 + election % 4) / 2),
        election_timeout_min: Duration::from_millis(election),
        election_timeout_max: Duration::from_millis(election * 3 / 2),
        max_payload_entries: *dice.pick(&[1, 16, 256]),
        apply_queue: *dice.pick(&[1, 8, 64]),
        compact_after_entries: compact,
        keep_log_entries: *dice.pick(&[0, 10, 50, 200]),
        log_cache_bytes: *dice.pick(&[1 << 12, 1 << 20, 64 << 20]),
        ..RaftOptions::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plan_is_deterministic_per_seed_and_differs_between_seeds() {
        let plan = |seed| format!("{:?}", Plan::new(seed, Duration::from_secs(60), None));
        assert_eq!(plan(7), plan(7));
        assert_ne!(plan(7), plan(8));
    }

    #[test]
    fn growth_scenario_kills_initial_hosts_only_if_dead_hosts_are_replaced_soon() {
        for seed in 0..20 {
            let plan = Plan::for_growth(seed, Duration::from_secs(60));
            let replaces_soon = plan.balance.replace_after.is_some_and(|after| after < HEAL);
            assert_eq!(plan.departures.contains(&Departure::Killed), replaces_soon, "seed {seed}");
            assert_eq!(replaces_soon, seed % 2 == 1, "seed {seed}");
            assert_eq!((plan.founders(), plan.clock_offsets.len()), (3, 8), "seed {seed}");
        }
    }

    #[test]
    fn plans_cover_every_cluster_size_and_fault_kind() {
        let plans: Vec<Plan> = (0..200).map(|seed| Plan::new(seed, Duration::from_secs(60), None)).collect();
        for hosts in 3..=7 {
            assert!(plans.iter().any(|plan| plan.hosts == hosts), "no plan has {hosts} hosts");
        }
        for kind in Kind::ALL {
            assert!(plans.iter().any(|plan| plan.kinds.contains(&kind)), "no plan has {kind:?}");
        }
        assert!(plans.iter().all(|plan| plan.clock_offsets.len() == plan.hosts && plan.harm > Duration::ZERO));
    }
}
