//! `cargo xtask long NAME`: the tests that have a long run, each with its amount of work and its time limit.

use std::process::{Command, ExitCode};
use std::time::Duration;

use anyhow::{Context, Result, bail};

use crate::cargo::{SUITES, SUITES_TARGET};
use crate::long_run::{self, LongTestRunOptions};
use crate::programs::{SEAWEEDFS_VARIABLE, seaweedfs};
use crate::setup::Purpose;

#[derive(Debug)]
struct Long {
    /// Also the title of the report.
    name: &'static str,
    test: &'static str,
    /// Flag for the amount of work, and its default. A release must pass with that amount.
    size: (&'static str, u32),
    /// Environment variable that tells the test the amount. It takes `--minutes` as seconds.
    variable: &'static str,
    /// Seconds allowed for an amount of work on a busy two-core machine. They exceed the test's own limits, so that a
    /// slow test fails by itself and prints its logs.
    limit: fn(u64) -> u64,
}

const RUNS: [Long; 7] = [
    Long {
        name: "power",
        test: "power::power_cuts_lose_no_acknowledged_write",
        size: ("--cuts", 100),
        variable: "CONCLAVE_POWER_CUTS",
        limit: |cuts| 30 * cuts,
    },
    Long {
        name: "damage",
        test: "damage::damaged_data_is_never_served_and_the_host_repairs_itself",
        size: ("--damages", 500),
        variable: "CONCLAVE_DAMAGES",
        limit: |damages| 20 * damages,
    },
    Long {
        name: "torture",
        test: "torture::random_faults_of_all_kinds_lose_no_acknowledged_write",
        size: ("--minutes", 20),
        variable: "CONCLAVE_TORTURE_SECONDS",
        limit: |seconds| 600 + seconds,
    },
    Long {
        name: "chain",
        test: "commits::chain::each_result_exists_once_although_workers_hosts_and_gateways_are_killed",
        size: ("--items", 100_000),
        variable: "CONCLAVE_CHAIN_ITEMS",
        limit: |items| 300 + items / 200,
    },
    Long {
        name: "files",
        test: "files::both_homes_keep_every_byte_under_faults_and_leave_nothing_behind",
        size: ("--mib", 1_024),
        variable: "CONCLAVE_FILES_MIB",
        limit: |_| 3_600,
    },
    Long {
        name: "transfers",
        test: "sql::transfers::sum_holds_and_no_transfer_is_lost_doubled_or_read_late_under_faults",
        size: ("--rounds", 30),
        variable: "CONCLAVE_TRANSFER_ROUNDS",
        limit: |rounds| 120 * rounds,
    },
    Long {
        name: "fuzz",
        test: "no_fuzz_input_crashes_or_violates_an_invariant",
        size: ("--minutes", 10),
        variable: "CONCLAVE_FUZZ_SECONDS",
        limit: |seconds| 600 + seconds,
    },
];

pub fn run(arguments: &[String]) -> Result<ExitCode> {
    let (long, size, mut seed) = parse(arguments)?;
    let build = crate::prepared_quick_build(Purpose::Faults)?;
    let (flag, (mut package, mut target)) = (long.size.0, (SUITES, SUITES_TARGET));
    let amount = u64::from(size) * if flag == "--minutes" { 60 } else { 1 };
    let mut environment = vec![(long.variable, amount.to_string())];
    match long.name {
        "files" => environment.push((SEAWEEDFS_VARIABLE, seaweedfs(&build.cargo.tools())?.display().to_string())),
        "transfers" => drop(build.build_for_tests(&["--bin", crate::engine::BINARY])?),
        "fuzz" => {
            (package, target) = ("conclave-fuzz", "fuzz");
            // The time selects new inputs; `cargo xtask test` already covers the low seeds.
            seed = seed.or(Some(long_run::printed(Command::new("date").arg("+%s"))?.parse()?));
        }
        _ => {}
    }
    environment.extend(seed.map(|seed| ("CONCLAVE_SEED", seed.to_string())));
    let seed = seed.map_or_else(String::new, |seed| format!(" --seed {seed}"));
    let command = format!("cargo xtask long {} {flag} {size}{seed}", long.name);
    let (title, test, limit) = (long.name, long.test, Duration::from_secs((long.limit)(amount)));
    long_run::run(&build, &LongTestRunOptions { title, package, target, test, environment, limit, command })
}

/// Returns the named run, its amount of work, and the seed if one is given.
fn parse(arguments: &[String]) -> Result<(&'static Long, u32, Option<u64>)> {
    let Some(long) = RUNS.iter().find(|long| arguments.first().is_some_and(|name| name == long.name)) else {
        bail!("`cargo xtask long` needs one of these names: {}", RUNS.map(|long| long.name).join(", "));
    };
    let ((flag, mut size), mut seed) = (long.size, None);
    for pair in arguments[1..].chunks(2) {
        let not_a_number = || format!("{}: not a whole number, or too large", pair.join(" "));
        match pair {
            [given, value] if given == flag => size = value.parse().with_context(not_a_number)?,
            [given, value] if given == "--seed" => seed = Some(value.parse().with_context(not_a_number)?),
            _ => bail!("expected `{flag} N` or `--seed S`, not `{}`", pair.join(" ")),
        }
    }
    anyhow::ensure!(size > 0, "{flag} must be above zero");
    Ok((long, size, seed))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_run_takes_its_own_flag_with_a_positive_number_and_a_seed() {
        let read = |line: &str| {
            let arguments: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
            parse(&arguments).map(|(long, size, seed)| (long.name, size, seed))
        };
        assert_eq!(read("power").unwrap(), ("power", 100, None));
        assert_eq!(read("torture --seed 7 --minutes 3").unwrap(), ("torture", 3, Some(7)));
        for wrong in ["", "powr", "power --minutes 3", "power --cuts many", "power --cuts 0", "power --cuts", "power 3"]
        {
            assert!(read(wrong).is_err(), "{wrong}");
        }
    }
}
