//! Project tasks: the commands that developers and CI use to set up, run, test, check and benchmark Conclave.
//!
//! This crate must not depend on any workspace crate: it has to build in seconds on a machine that cannot build RocksDB
//! yet. Start reading at [`setup`], which every task runs first. Then read [`test_run`] and [`checks`].
#![expect(clippy::print_stdout, reason = "a command line tool talks to its terminal")]

mod agents;
mod bounded;
mod cargo;
mod checkout;
mod checks;
mod clients;
mod comparison;
mod compilers;
mod deny;
mod engine;
mod everything;
mod features;
mod install;
mod kube;
mod layering;
mod leash;
mod links;
mod long_run;
mod mutations;
mod needs;
mod pack_mesh;
mod packages;
mod page;
mod programs;
mod quick_build;
mod release;
mod released;
mod reports;
mod runtimes;
mod scale;
mod setup;
mod shipped;
mod simulation;
mod sizes;
mod soak;
mod space;
mod steps;
mod tally;
mod test_run;
mod wrapper;

use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};

use anyhow::{Context, Result, bail};

use crate::cargo::Cargo;
use crate::quick_build::QuickBuild;
use crate::scale::small_or_full;
use crate::setup::Purpose;
use crate::steps::{Skips, Steps};

const USAGE: &str = "\
cargo xtask <task>

  dev [args]            build, then start three hosts and a gateway on loopback; arguments go to `conclave dev`
  try [args]            build without RocksDB, and start `conclave dev` in memory; data is lost at exit
  install [--root DIR]  build both optimised programs, and copy them to DIR/bin; the default is ~/.cargo/bin
  test                  run the gate: the checks and tests of CI; the last line is `N passed, N failed`
  test -p CRATE [args]  build and test only that crate; arguments such as a test's name go to cargo-nextest
  test <args>           build all crates, and run the tests that these arguments of cargo-nextest select
  ci                    run only the checks: links, format, layering, dependencies, linters and rustdoc; changes no file
  fix                   apply automatic fixes and rewrite the generated files
  features              update crates/dev/features and Cargo.lock after a change of dependencies

Long runs, which `test` leaves out or runs at a smaller size:

  long NAME [--seed S]  run one test at length, and write a report; NAME and the flag for its size are one of:
    power [--cuts N]        cut the power of loaded hosts
    damage [--damages N]    damage the files of hosts
    torture [--minutes N]   inject random faults
    chain [--items N]       pass items through three stages of workers while processes are killed
    files [--mib N]         transfer a large file while hosts are killed
    transfers [--rounds N]  move amounts between SQL rows through rounds of faults
    fuzz [--minutes N]      fuzz updates, messages, frames and log entries
  mutations             plant seven bugs, one at a time, and check that the suites catch each
  sim [--seeds FROM..TO] [--minutes M] [--seed N] [--mutations] [--expiries N] [--grow] [--copies] [--slow]
      [--disks] [--repair] [--regroup] [--protocol] [--optimised]
                        simulate many seeds and write a report; --seed prints the timeline of one; --mutations counts
                        the seeds that catch each planted bug; --expiries lets leases expire while leaders are killed;
                        --grow grows a cluster from three to five hosts and then replaces the first three;
                        --copies clones a host and resets a disk to an earlier state;
                        --slow delays the network for the whole run; --regroup keeps reassigning shards;
                        --disks makes disks hang or slows them;
                        --repair lets a group lose its majority, and repairs it;
                        --protocol runs only Raft groups, and gives each reassignment a mishap;
                        --optimised makes a separate, faster build for a long run
  agents [editors | direct | pair | conformance]
                        let Codex, Gemini CLI, Cline and opencode work in teams, and run the MCP conformance suite
  soak [--minutes N]    use every feature on the programs that ship, while roles are killed, and write a report
  kube --cluster FOLDER [--steps A,B] [--keep]
                        start Kubernetes with the scripts in FOLDER, and run the commands of docs/kubernetes.md in it

Benchmarks, packages and tools:

  advisories            check third-party crates for known vulnerabilities; needs the internet
  bench [what]          build, then run the load generator; bench/README.md lists the benchmarks
  bench nats, bench rabbitmq, bench yjs [group…], bench etcd [group…], bench calls [group…], bench libraries
                        build or install that system, then compare Conclave with it
  bench files [group…]  compare files with the object store of NATS, and time small writes beside an upload
  bench tables [group…] compare tables with LanceDB, and measure the recall of memories on LoCoMo
  bench commit [group…] compare commits with single writes, and commit into a document in which editors type
  bench sustained [work] [--long]
                        send batches for minutes and report the longest call; `bench nats sustained` compares with NATS
  bench wide [feature…] [interface…] [--scale FACTOR] [--clock wall|cpu|client]
                        time every feature through each interface, on a small and a large input, beside a yardstick
  bench moves           add and replace hosts under load, and report the pause of writes in each move
  bench wipe            empty a host's data folder under load, and report the time until full redundancy
  bench everything      run all benchmarks; about three hours
  release [STEP…] [--list] [--again] [--image NAME]
                        make the image, packages, chart and libraries, then test those files; see deploy/README.md
  package-mesh [--target TRIPLE]
                        build only `conclave-mesh`, without RocksDB, then make its archive and a checksum
  dashboards            build, then draw the dashboards of a loaded cluster into docs/; needs Python and Prometheus
  page                  rebuild the assets of the console; needs Node
  setup                 install the tools for building, checking and testing; other tasks install what they need

CONCLAVE_FULL=1 makes `test` run the full form: all suites, and more cases, seeds and faults.
CONCLAVE_BIN names a binary for `bench`, `kube` and `soak` to use instead of that of `release` or a new build.
CARGO_TARGET_DIR sets the build directory; the default is ${XDG_CACHE_HOME:-~/.cache}/conclave/target.
";

fn main() -> ExitCode {
    match run() {
        Ok(code) => code,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run() -> Result<ExitCode> {
    let mut arguments = std::env::args().skip(1);
    let task = arguments.next().unwrap_or_default();
    let rest: Vec<String> = arguments.collect();
    let runs_scripts =
        ["test", "ci", "agents", "release", "soak", "kube", "dashboards", "page"].contains(&task.as_str());
    if runs_scripts && let Some(path) = runtimes::path(&Cargo::find()?.tools())? {
        let mut again = Command::new(std::env::current_exe()?);
        again.arg(&task).args(&rest).env("PATH", path);
        return replace_process(again);
    }
    match task.as_str() {
        "bench" if rest.iter().any(|argument| argument == "--help" || argument == "-h") => print_usage(),
        "dev" => dev(&prepared_quick_build(Purpose::Build)?, &rest),
        "try" => run_in_memory_cluster(&prepared(Purpose::Trial)?, &rest),
        "install" => install::run(&rest),
        "test" if rest.is_empty() => run_steps(small_or_full(Purpose::Faults, Purpose::FullForm), test_run::everything),
        "test" => run_steps(Purpose::Build, |build, steps| test_run::selection(build, steps, &rest)),
        needs::TASK => needs::provide(&rest),
        "features" => features::rewrite(&Cargo::find()?).map(|()| ExitCode::SUCCESS),
        leash::TASK => leash::run(&rest),
        "long" => reports::run(&rest),
        "mutations" => mutations::run(&prepared_quick_build(Purpose::Faults)?),
        "agents" => agents::run(&prepared_quick_build(Purpose::Faults)?, &rest),
        engine::TASK => engine::build_for_dev(&QuickBuild::set_up(Cargo::find()?)?, &rest),
        "sim" => simulation::run(&prepared_quick_build(Purpose::Build)?, &rest),
        "ci" => run_steps(Purpose::Faults, checks::run),
        "advisories" => deny::advisories(&Cargo::find()?),
        "fix" => checks::fix(&prepared_quick_build(Purpose::Build)?),
        "bench" if rest.first().is_some_and(|what| what == "everything") => everything::run(),
        "bench" if rest.first().is_some_and(|what| what == "counts") => {
            bench_counts(&prepared_quick_build(Purpose::Build)?, &rest)
        }
        "bench" if rest.first().is_some_and(|what| what == "wide") => {
            bench_wide(&prepared(Purpose::Build)?, &rest[1..])
        }
        "bench" => match comparison::Peer::named(&rest) {
            Some(peer) => comparison::run(&prepared(peer.purpose())?, peer, &rest),
            None => bench(&prepared(Purpose::Build)?, &rest),
        },
        "release" => release::run(&rest),
        "soak" => soak::run(&rest),
        "package-mesh" => pack_mesh::run(&prepared(Purpose::Trial)?, &rest),
        "kube" => kube::run(&rest),
        "dashboards" => draw_dashboards(&prepared_quick_build(Purpose::Faults)?),
        "page" => page::run(&Cargo::find()?),
        "setup" => install_programs(&prepared(Purpose::FullForm)?),
        "" | "help" | "--help" | "-h" => print_usage(),
        unknown => bail!("there is no task `{unknown}`\n\n{USAGE}"),
    }
}

fn print_usage() -> Result<ExitCode> {
    print!("{USAGE}");
    Ok(ExitCode::SUCCESS)
}

/// Installs the system packages that `purpose` needs. Returns the [`Cargo`] value through which the task runs its
/// builds.
fn prepared(purpose: Purpose) -> Result<Cargo> {
    setup::run(purpose)?;
    Cargo::find()
}

fn prepared_quick_build(purpose: Purpose) -> Result<QuickBuild> {
    QuickBuild::set_up(prepared(purpose)?)
}

/// Runs a task that consists of counted steps, and prints their summary even if the task ends early.
fn run_steps(purpose: Purpose, task: impl FnOnce(&QuickBuild, &mut Steps) -> Result<()>) -> Result<ExitCode> {
    let mut steps = Steps::start(Skips::from_environment());
    let build = steps.timed("installing system packages", || prepared_quick_build(purpose))?;
    build.cargo.ensure_disk_space()?;
    if let Err(error) = task(&build, &mut steps) {
        steps.record(&format!("{error:#}"), tally::Tally::ONE_FAILED);
    }
    Ok(steps.finish())
}

/// Installs the external programs in their pinned versions, and prints their paths. Succeeds even if a program stays
/// missing, because the build needs none of them.
fn install_programs(cargo: &Cargo) -> Result<ExitCode> {
    for program in programs::ALL {
        match program.installed(&cargo.tools()) {
            Ok(path) => println!("found {}", path.display()),
            Err(error) => eprintln!("{error:#}"),
        }
    }
    println!("everything the build needs is here");
    Ok(ExitCode::SUCCESS)
}

fn dev(build: &QuickBuild, arguments: &[String]) -> Result<ExitCode> {
    let binary = build.build_conclave()?;
    engine::start_build_beside(&binary)?;
    let mut command = Command::new(&binary);
    command.arg("dev").args(arguments);
    let chose_data = |argument: &String| argument == "--ephemeral" || argument.starts_with("--data");
    if !arguments.iter().any(chose_data) {
        command.arg("--data").arg(build.cargo.root().join("data"));
    }
    replace_process(command)
}

fn run_in_memory_cluster(cargo: &Cargo, arguments: &[String]) -> Result<ExitCode> {
    println!(
        "This cluster keeps everything in memory: nothing survives its end. `cargo xtask dev` has one that lasts."
    );
    let mut command = Command::new(cargo.build_without_rocksdb()?);
    command.args(["dev", "--ephemeral"]).args(arguments);
    replace_process(command)
}

fn bench(cargo: &Cargo, arguments: &[String]) -> Result<ExitCode> {
    let product = cargo.named_or_shipped_binary()?;
    let generator = cargo.build_load_generator(cargo::BENCHMARKS)?;
    let mut command = Command::new(generator);
    command.args(arguments).env("CONCLAVE_BIN", product).envs([ONE_WORKER]).current_dir(cargo.root());
    replace_process(command)
}

/// Uses the test build, because only that has the counters.
fn bench_counts(build: &QuickBuild, arguments: &[String]) -> Result<ExitCode> {
    let artifacts = build.build_for_tests(&["--bin=conclave", "--bin", cargo::BENCHMARKS])?;
    let mut command = Command::new(artifacts.binary(cargo::BENCHMARKS)?);
    command.args(arguments).env("CONCLAVE_BIN", artifacts.binary("conclave")?);
    command.envs([ONE_WORKER]).current_dir(build.cargo.root());
    replace_process(with_libraries(&build.cargo, command)?)
}

fn bench_wide(cargo: &Cargo, arguments: &[String]) -> Result<ExitCode> {
    let mut command = Command::new(cargo.root().join("bench/wide/run.sh"));
    command.args(arguments).env("CONCLAVE_BIN", cargo.named_or_shipped_binary()?);
    replace_process(with_libraries(cargo, command)?)
}

/// Installs what the Python and TypeScript libraries need, and names it to `command`.
fn with_libraries(cargo: &Cargo, mut command: Command) -> Result<Command> {
    for pins in [&packages::TYPESCRIPT_LIBRARY, &packages::PYTHON_LIBRARY] {
        command.env(pins.variable, pins.installed(cargo.root(), &cargo.tools())?);
    }
    Ok(command)
}

fn draw_dashboards(build: &QuickBuild) -> Result<ExitCode> {
    let mut command = Command::new("python3");
    command.args(["-B", "tests/dashboards/main.py"]).arg(build.build_conclave()?);
    command.envs([ONE_WORKER]).current_dir(build.cargo.root());
    replace_process(command)
}

/// Limits each process to one Tokio worker thread instead of one per core, because three hosts, a gateway and the load
/// generator share one small machine.
pub const ONE_WORKER: (&str, &str) = ("TOKIO_WORKER_THREADS", "1");

/// Replaces this process with `command`, so that signals go directly to it.
pub fn replace_process(mut command: Command) -> Result<ExitCode> {
    let error = command.exec();
    Err(error).with_context(|| format!("cannot start {}", command.get_program().display()))
}
