//! Command-line options of the simulation and sweep binaries.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, bail};

use crate::plan::Plan;

pub const USAGE: &str = "\
conclave-simulation --seed N [--seconds 60] [--expiries N] [--grow] [--copies] [--slow] [--hosts N] [--history FILE]
                    [--timeline FILE] [--log FILTER] [--disks] [--no-files] [--regroup] [--protocol]
conclave-sweep [--mutations] [--seeds FROM..TO] [--minutes N] [--seconds 60] [--expiries N] [--grow] [--hosts N]
               [--copies] [--slow] [--disks] [--jobs N] [--twice] [--ledger FILE] [--no-files] [--regroup] [--protocol]

The first plays one seed and prints what came of it as one line of JSON; the second plays many, each in a process of its
own, and sums up. With --expiries a seed takes as long as it takes to let so many leases end under kills of leaders; one
seed, unless --seeds says more. With --grow the cluster grows from three to five hosts and then replaces the
first three. With --copies a short run clones one host and resets one disk to an earlier state. With --no-files the
workload leaves out files. With --slow the network has a lasting delay instead of random faults. With --regroup shards
keep changing their groups. With --protocol only Raft groups run, and each reassignment meets a chosen mishap.
With --full-disk a host returns with a nearly full disk, and needs snapshots.
With --repair a group loses its majority for good, and the operator gives the hosts up.
With --disks one disk or all disks hang or are slow for long.
";

/// Options of the command line.
#[derive(Debug, Clone)]
pub struct Options {
    pub seeds: std::ops::Range<u64>,
    pub seconds: u64,
    /// If set, each seed runs the workload that tests lease expiry instead of the general workload. A run ends once
    /// this many leases of queue items have expired.
    pub expiries: Option<u64>,
    /// Run the growth scenario: the cluster grows from three to five hosts, and then replaces the three original hosts.
    pub grow: bool,
    /// Run the scenario that clones a host and resets a disk. It ignores `seconds`.
    pub copies: bool,
    /// Run the scenario with a lasting delay. It ignores `seconds`.
    pub slow: bool,
    /// Run the scenario in which a host returns with a nearly full disk. It ignores `seconds` and `hosts`.
    pub full_disk: bool,
    /// Run the scenario with disks that hang or are slow. It ignores `seconds` and `hosts`.
    pub disks: bool,
    /// Run the scenario in which a group loses its majority. It ignores the other scenarios, `seconds` and `hosts`.
    pub repair: bool,
    /// Add constant reassignment to the run.
    pub regroup: bool,
    /// Run the scenario with only Raft groups and reassignments.
    pub protocol: bool,
    /// True if the workload includes files.
    pub has_files: bool,
    pub hosts: Option<usize>,
    pub minutes: Option<u64>,
    pub jobs: usize,
    /// Run each seed twice and check that the runs are identical.
    pub twice: bool,
    /// Mutation testing: inject known bugs one at a time, and count how many seeds run before each bug is detected.
    pub mutations: bool,
    pub history: Option<PathBuf>,
    pub timeline: Option<PathBuf>,
    pub ledger: Option<PathBuf>,
    pub log: String,
}

impl Options {
    /// Parses the arguments after the program name.
    pub fn parse(mut arguments: impl Iterator<Item = String>) -> Result<Options> {
        let mut options = Options {
            seeds: 0..50,
            seconds: 60,
            expiries: None,
            grow: false,
            copies: false,
            slow: false,
            full_disk: false,
            disks: false,
            repair: false,
            regroup: false,
            protocol: false,
            has_files: true,
            hosts: None,
            minutes: None,
            jobs: std::thread::available_parallelism().map_or(1, usize::from),
            twice: false,
            mutations: false,
            history: None,
            timeline: None,
            ledger: None,
            log: "info,openraft=error,turmoil=info".to_owned(),
        };
        let mut are_seeds_given = false;
        while let Some(flag) = arguments.next() {
            let mut value = || arguments.next().with_context(|| format!("{flag} needs a value\n\n{USAGE}"));
            match flag.as_str() {
                "--seed" => {
                    let seed = value()?.parse()?;
                    options.seeds = seed..seed + 1;
                    are_seeds_given = true;
                }
                "--seeds" => {
                    options.seeds = seeds(&value()?)?;
                    are_seeds_given = true;
                }
                "--seconds" => options.seconds = value()?.parse()?,
                "--expiries" => options.expiries = Some(value()?.parse()?),
                "--grow" => options.grow = true,
                "--copies" => options.copies = true,
                "--slow" => options.slow = true,
                "--full-disk" => options.full_disk = true,
                "--disks" => options.disks = true,
                "--repair" => options.repair = true,
                "--regroup" => options.regroup = true,
                "--protocol" => options.protocol = true,
                "--no-files" => options.has_files = false,
                "--hosts" => options.hosts = Some(value()?.parse()?),
                "--minutes" => options.minutes = Some(value()?.parse()?),
                "--jobs" => options.jobs = value()?.parse()?,
                "--twice" => options.twice = true,
                "--mutations" => options.mutations = true,
                "--history" => options.history = Some(value()?.into()),
                "--timeline" => options.timeline = Some(value()?.into()),
                "--ledger" => options.ledger = Some(value()?.into()),
                "--log" => options.log = value()?,
                _ => bail!("there is no flag {flag}\n\n{USAGE}"),
            }
        }
        if options.expiries.is_some() && !are_seeds_given {
            options.seeds = 0..1;
        }
        anyhow::ensure!(options.seconds >= 30, "--seconds: a run shorter than 30 s proves nothing");
        anyhow::ensure!(options.hosts.is_none_or(|hosts| (3..=7).contains(&hosts)), "--hosts: 3 to 7");
        anyhow::ensure!(
            !options.grow || (options.hosts.is_none() && options.expiries.is_none()),
            "--grow has its own hosts and workload: leave out --hosts and --expiries"
        );
        anyhow::ensure!(
            !options.copies || (options.hosts.is_none() && options.expiries.is_none() && !options.grow),
            "--copies has its own hosts and workload: leave out --hosts, --expiries and --grow"
        );
        anyhow::ensure!(
            !options.slow
                || (options.hosts.is_none() && options.expiries.is_none() && !options.grow && !options.copies),
            "--slow has its own hosts and workload: leave out --hosts, --expiries, --grow and --copies"
        );
        anyhow::ensure!(
            !options.regroup || !(options.copies || options.slow),
            "--regroup: leave out --copies and --slow"
        );
        anyhow::ensure!(
            !options.disks
                || !(options.grow || options.copies || options.slow || options.regroup || options.expiries.is_some()),
            "--disks is a scenario of its own: leave out --expiries, --grow, --copies, --slow and --regroup"
        );
        Ok(options)
    }
}

impl Options {
    /// Returns the configuration of the simulation run for `seed`.
    pub fn plan(&self, seed: u64) -> Plan {
        let plan = match self.expiries {
            _ if self.repair => return Plan::for_repair(seed),
            Some(expiries) => Plan::for_lease_expiry_test(seed, expiries, self.hosts),
            None if self.grow => Plan::for_growth(seed, Duration::from_secs(self.seconds)),
            None if self.copies => Plan::for_copies(seed),
            None if self.disks => Plan::for_bad_disks(seed),
            None if self.full_disk => Plan::for_full_disk(seed),
            None if self.slow => Plan::for_slowness(seed),
            None if self.regroup => {
                Plan::new(seed, Duration::from_secs(self.seconds), self.hosts.or(Some([3, 3, 4][seed as usize % 3])))
            }
            None => Plan::new(seed, Duration::from_secs(self.seconds), self.hosts),
        };
        let plan = if self.regroup { plan.with_regrouping() } else { plan };
        Plan { has_files: self.has_files, is_protocol_only: self.protocol, ..plan }
    }

    /// Returns the arguments that play `seed` with these options.
    pub fn arguments(&self, seed: u64) -> Vec<String> {
        let hosts = self.hosts.map(|hosts| hosts as u64);
        let numbers = [
            ("--seed", Some(seed)),
            ("--seconds", Some(self.seconds)),
            ("--expiries", self.expiries),
            ("--hosts", hosts),
        ];
        let switches = [
            ("--no-files", !self.has_files),
            ("--slow", self.slow),
            ("--full-disk", self.full_disk),
            ("--disks", self.disks),
            ("--copies", self.copies),
            ("--grow", self.grow),
            ("--repair", self.repair),
            ("--regroup", self.regroup),
            ("--protocol", self.protocol),
        ];
        let numbers = numbers.into_iter().filter_map(|(flag, number)| Some([flag.to_owned(), number?.to_string()]));
        numbers
            .flatten()
            .chain(switches.into_iter().filter(|(_, is_on)| *is_on).map(|(flag, _)| flag.to_owned()))
            .collect()
    }
}

/// Parses `FROM..TO` (TO excluded), or a number of seeds starting at zero.
fn seeds(text: &str) -> Result<std::ops::Range<u64>> {
    let (from, to) = text.split_once("..").unwrap_or(("0", text));
    let seeds = from.parse::<u64>()?..to.parse::<u64>()?;
    anyhow::ensure!(!seeds.is_empty(), "--seeds {text}: nothing lies between");
    Ok(seeds)
}
