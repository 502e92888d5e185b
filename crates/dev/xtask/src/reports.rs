//! Defines the long-running test tasks that write reports. Each task has a test suite, an amount of work (such as a
//! number of power cuts) and a time limit.

use std::process::{Command, ExitCode};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};

use crate::cargo::{SUITES, SUITES_TARGET};
use crate::long_run::{self, LongTestRunOptions};
use crate::programs::{SEAWEEDFS_VARIABLE, seaweedfs};
use crate::quick_build::QuickBuild;

/// A test suite whose amount of work, such as the number of power cuts, is given on the command line.
struct Suite {
    /// Name of the xtask command that runs the suite. Also the title of the suite's report.
    title: &'static str,
    flag: &'static str,
    /// Environment variable that tells the suite how much work to do, such as the number of power cuts.
    variable: &'static str,
    /// Default amount of work. A release must pass the suite with this amount.
    default: u64,
    test: &'static str,
    /// Time allowed for each unit of work, such as one power cut. The time suffices on a busy two-core machine.
    each: Duration,
}

const POWER: Suite = Suite {
    title: "power",
    flag: "--cuts",
    variable: "CONCLAVE_POWER_CUTS",
    default: 100,
    test: "power::power_cuts_lose_no_acknowledged_write",
    each: Duration::from_secs(30),
};

const DAMAGE: Suite = Suite {
    title: "damage",
    flag: "--damages",
    variable: "CONCLAVE_DAMAGES",
    default: 500,
    test: "damage::damaged_data_is_never_served_and_the_host_repairs_itself",
    each: Duration::from_secs(20),
};

/// `cargo xtask power --cuts N`
pub fn power(build: &QuickBuild, arguments: &[String]) -> Result<ExitCode> {
    run(build, &POWER, arguments)
}

/// Runs `cargo xtask damage --damages N`, the test suite that damages store files N times.
pub fn damage(build: &QuickBuild, arguments: &[String]) -> Result<ExitCode> {
    run(build, &DAMAGE, arguments)
}

/// Default length of a torture run (a workload under random faults) in minutes. A release requires a run of this
/// length.
const TORTURE_MINUTES: u64 = 20;
/// Time that a torture run may take beyond its requested duration. The run needs this time to start, and to read back
/// and check all data at the end.
const AROUND_TORTURE: Duration = Duration::from_secs(600);

/// `cargo xtask torture --minutes N --seed S`
pub fn torture(build: &QuickBuild, arguments: &[String]) -> Result<ExitCode> {
    let (minutes, seed) = parse_minutes_and_seed(TORTURE_MINUTES, arguments)?;
    let lasts = Duration::from_secs(minutes * 60);
    let mut environment = vec![("CONCLAVE_TORTURE_SECONDS", lasts.as_secs().to_string())];
    environment.extend(seed.map(|seed| ("CONCLAVE_SEED", seed.to_string())));
    let seed = seed.map_or_else(String::new, |seed| format!(" --seed {seed}"));
    let run = LongTestRunOptions {
        title: "torture",
        package: SUITES,
        target: SUITES_TARGET,
        test: "torture::random_faults_of_all_kinds_lose_no_acknowledged_write",
        environment,
        limit: lasts + AROUND_TORTURE,
        command: format!("cargo xtask torture --minutes {minutes}{seed}"),
    };
    long_run::run(build, &run)
}

/// Default number of items for `cargo xtask chain`, the test that passes items through a chain of workers.
const CHAIN_ITEMS: u64 = 100_000;
/// Fixed part of the time limit for `cargo xtask chain`; `EACH_CHAIN_ITEM` is added per item. The total exceeds the
/// test's own timeout, so that a test that is too slow fails by itself and can still print its logs.
const AROUND_CHAIN: Duration = Duration::from_secs(300);
const EACH_CHAIN_ITEM: Duration = Duration::from_millis(5);

/// Implements `cargo xtask chain --items N`, a long test that passes items through a chain of workers while it kills
/// workers, hosts and gateways.
pub fn chain(build: &QuickBuild, arguments: &[String]) -> Result<ExitCode> {
    let items = number("--items", CHAIN_ITEMS, arguments)?;
    let run = LongTestRunOptions {
        title: "chain",
        package: SUITES,
        target: SUITES_TARGET,
        test: "commits::chain::each_result_exists_once_although_workers_hosts_and_gateways_are_killed",
        environment: vec![("CONCLAVE_CHAIN_ITEMS", items.to_string())],
        limit: AROUND_CHAIN + EACH_CHAIN_ITEM * u32::try_from(items)?,
        command: format!("cargo xtask chain --items {items}"),
    };
    long_run::run(build, &run)
}

/// Default size of the large file.
const FILES_MIB: u64 = 1_024;
const FILES_LIMIT: Duration = Duration::from_secs(60 * 60);

/// Runs the suite `files` in its full form, for the command `cargo xtask files --mib N`.
pub fn files(build: &QuickBuild, arguments: &[String]) -> Result<ExitCode> {
    let mib = number("--mib", FILES_MIB, arguments)?;
    let server = seaweedfs(&build.cargo.tools())?.display().to_string();
    let run = LongTestRunOptions {
        title: "files",
        package: SUITES,
        target: SUITES_TARGET,
        test: "files::both_homes_keep_every_byte_under_faults_and_leave_nothing_behind",
        environment: vec![("CONCLAVE_FILES_MIB", mib.to_string()), (SEAWEEDFS_VARIABLE, server)],
        limit: FILES_LIMIT,
        command: format!("cargo xtask files --mib {mib}"),
    };
    long_run::run(build, &run)
}

/// Default number of rounds of faults beside the transfers.
const TRANSFER_ROUNDS: u64 = 30;

/// Runs the command `cargo xtask transfers --rounds N`.
pub fn transfers(build: &QuickBuild, arguments: &[String]) -> Result<ExitCode> {
    let rounds = number("--rounds", TRANSFER_ROUNDS, arguments)?;
    build.build_for_tests(&["--bin", crate::engine::BINARY])?;
    let run = LongTestRunOptions {
        title: "transfers",
        package: SUITES,
        target: SUITES_TARGET,
        test: "sql::transfers::sum_holds_and_no_transfer_is_lost_doubled_or_read_late_under_faults",
        environment: vec![("CONCLAVE_TRANSFER_ROUNDS", rounds.to_string())],
        limit: Duration::from_secs(rounds.saturating_mul(120)),
        command: format!("cargo xtask transfers --rounds {rounds}"),
    };
    long_run::run(build, &run)
}

/// Default length of a fuzz run in minutes, for all targets together.
const FUZZ_MINUTES: u64 = 10;
/// Time that a fuzz run may take beyond its requested duration. The run needs this time to finish each fuzz target's
/// last inputs and to wait for hung workers.
const AROUND_FUZZ: Duration = Duration::from_secs(600);

/// Runs the fuzzer for the command `cargo xtask fuzz --minutes N --seed S`.
pub fn fuzz(build: &QuickBuild, arguments: &[String]) -> Result<ExitCode> {
    let (minutes, seed) = parse_minutes_and_seed(FUZZ_MINUTES, arguments)?;
    // Without `--seed`, derive the seed from the current time, so that this run tries new inputs. `cargo xtask test`
    // already covers the low seed numbers.
    let seed = seed.map_or_else(seed_from_current_time, Ok)?;
    let lasts = Duration::from_secs(minutes * 60);
    let run = LongTestRunOptions {
        title: "fuzz",
        package: "conclave-fuzz",
        target: "fuzz",
        test: "no_fuzz_input_crashes_or_violates_an_invariant",
        environment: vec![("CONCLAVE_FUZZ_SECONDS", lasts.as_secs().to_string()), ("CONCLAVE_SEED", seed.to_string())],
        limit: lasts + AROUND_FUZZ,
        command: format!("cargo xtask fuzz --minutes {minutes} --seed {seed}"),
    };
    long_run::run(build, &run)
}

fn seed_from_current_time() -> Result<u64> {
    let seconds = long_run::printed(Command::new("date").arg("+%s"))?;
    seconds.parse().with_context(|| format!("{seconds}: not a time"))
}

/// Parses `--minutes` and `--seed`. The parameter `minutes` is the default for `--minutes`. Returns `None` for the seed
/// if `--seed` is not given.
fn parse_minutes_and_seed(minutes: u64, arguments: &[String]) -> Result<(u64, Option<u64>)> {
    let (mut minutes, mut seed) = (minutes, None);
    let mut rest = arguments;
    while let [flag, value, behind @ ..] = rest {
        let number: u64 = value.parse().with_context(|| format!("{flag} {value}: not a number"))?;
        match flag.as_str() {
            "--minutes" => minutes = number,
            "--seed" => seed = Some(number),
            _ => bail!("expected `--minutes N` and `--seed S`, not `{flag}`"),
        }
        rest = behind;
    }
    ensure!(rest.is_empty(), "{} lacks its number", rest.join(" "));
    ensure!(minutes > 0, "--minutes must be above zero");
    Ok((minutes, seed))
}

fn run(build: &QuickBuild, suite: &Suite, arguments: &[String]) -> Result<ExitCode> {
    let size = number(suite.flag, suite.default, arguments)?;
    let run = LongTestRunOptions {
        title: suite.title,
        package: SUITES,
        target: SUITES_TARGET,
        test: suite.test,
        environment: vec![(suite.variable, size.to_string())],
        limit: suite.each.saturating_mul(u32::try_from(size)?),
        command: format!("cargo xtask {} {} {size}", suite.title, suite.flag),
    };
    long_run::run(build, &run)
}

/// Parses arguments of the form `<flag> N` and returns N, or `default` if there are no arguments.
pub fn number(flag: &str, default: u64, arguments: &[String]) -> Result<u64> {
    let number = match arguments {
        [] => default,
        [given, value] if given == flag => value.parse().with_context(|| format!("{flag} {value}: not a number"))?,
        _ => bail!("expected `{flag} N`, not `{}`", arguments.join(" ")),
    };
    ensure!(number > 0, "{flag} must be above zero");
    Ok(number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numeric_flag_has_a_default_and_accepts_only_a_positive_number() {
        let number = |arguments: &[&str]| {
            let arguments: Vec<String> = arguments.iter().map(|word| (*word).to_owned()).collect();
            number("--cuts", 100, &arguments)
        };
        assert_eq!(number(&[]).unwrap(), 100);
        assert_eq!(number(&["--cuts", "3"]).unwrap(), 3);
        for wrong in [&["--cut", "3"][..], &["--cuts", "many"], &["--cuts", "0"], &["--cuts"], &["3"]] {
            assert!(number(wrong).is_err(), "{wrong:?}");
        }
    }

    #[test]
    fn minutes_and_seed_flags_are_optional_and_validated() {
        let read = |arguments: &[&str]| {
            let arguments: Vec<String> = arguments.iter().map(|word| (*word).to_owned()).collect();
            parse_minutes_and_seed(20, &arguments)
        };
        assert_eq!(read(&[]).unwrap(), (20, None));
        assert_eq!(read(&["--seed", "7", "--minutes", "3"]).unwrap(), (3, Some(7)));
        for wrong in [&["--minutes"][..], &["--minutes", "0"], &["--minutes", "x"], &["--hours", "1"], &["3"]] {
            assert!(read(wrong).is_err(), "{wrong:?}");
        }
    }
}
