//! Project tasks: the commands that developers and CI use to set up, run, test, check and benchmark Conclave.
//!
//! This crate must not depend on any workspace crate: it has to build in seconds on a machine that cannot build RocksDB
//! yet. Start reading at [`setup`], which every task runs first. Then read [`test_run`] and [`checks`].
#![expect(clippy::print_stdout, reason = "a command line tool talks to its terminal")]

mod bounded;
mod cargo;
mod checkout;
mod checks;
mod clients;
mod comparison;
mod compilers;
mod deny;
mod everything;
mod kube;
mod layering;
mod leash;
mod links;
mod long_run;
mod mutations;
mod pack_kubernetes;
mod pack_mesh;
mod pack_release;
mod packages;
mod page;
mod programs;
mod prose;
mod quick_build;
mod released;
mod repeat;
mod reports;
mod setup;
mod simulation;
mod sizes;
mod space;
mod tally;
mod test_run;
mod wrapper;

use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};

use anyhow::{Context, Result, bail};

use crate::cargo::Cargo;
use crate::setup::Purpose;

const USAGE: &str = "\
cargo xtask <task>

  dev [args]            build, then start three hosts and a gateway on loopback; arguments go to `conclave dev`
  test [filter]         run every test; the last line is `N passed, N failed`, and `, N skipped` if any was
  try [args]            build without RocksDB, in minutes, and start `conclave dev` in memory; data is lost at exit
  repeat <suite> [--times 10] [filter]
                        build once, then run a suite repeatedly; stop at the first failure and keep its output
  power [--cuts N]      cut the power of loaded hosts N times and write a report
  damage [--damages N]  damage the files of hosts N times and write a report
  mutations             plant seven bugs, one at a time, and check that the suites catch each
  torture [--minutes N] [--seed S]
                        inject random faults for N minutes and write a report
  chain [--items N]     pass N items through three stages of workers while processes are killed, and write a report
  sim [--seeds FROM..TO] [--minutes M] [--seed N] [--mutations] [--expiries N] [--grow]
                        simulate many seeds and write a report; --seed prints the timeline of one; --mutations counts
                        the seeds that catch each planted bug; --expiries lets leases expire while leaders are killed;
                        --grow grows a cluster from three to five hosts and then replaces the first three
  fuzz [--minutes N] [--seed S]
                        fuzz updates, messages, frames and log entries for N minutes and write a report
  ci                    check format, lints, documentation, layering, generated files, links and the rules of deny.toml;
                        changes no file
  advisories            check third-party crates for known vulnerabilities; needs the internet
  fix                   apply automatic fixes and rewrite the generated files
  sample --seed N       print 100 random sentences and names, to test whether readers understand them
  bench [what]          build, then run the load generator; bench/README.md lists the benchmarks
  bench nats, bench rabbitmq, bench yjs [group…], bench etcd [group…]
                        build or install that system, then compare Conclave with it
  bench commit [group…] compare commits with single writes, and commit into a document in which editors type
  bench sustained [work] [--long]
                        send batches for minutes and report the longest call; `bench nats sustained` compares with NATS
  bench moves           add and replace hosts under load, and report the pause of writes in each move
  bench wipe            empty a host's data folder under load, and report the time until full redundancy
  bench everything      run all benchmarks; about three hours
  package               build, then make a release archive, a Debian package and the archive of `conclave-mesh`
  package-mesh [--target TRIPLE]
                        build only `conclave-mesh`, without RocksDB, then make its archive and a checksum
  package-kubernetes [--chart-only | --without-docker]
                        make the packaged chart and the archive of the image; needs Helm, and Docker or Buildah
  kube --cluster FOLDER [--steps A,B] [--keep]
                        start Kubernetes with the scripts in FOLDER, and run the commands of docs/kubernetes.md in it
  dashboards            build, then draw the dashboards of a loaded cluster into docs/; needs Python and Prometheus
  page                  rebuild the web page that `dev` serves; needs Node
  released              build version 0.1.0 once, for the upgrade tests
  setup                 install the tools for building, checking and testing; other tasks install what they need

CONCLAVE_BIN names a binary for `bench` and `kube` to use instead of a new build.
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
    match task.as_str() {
        "bench" if rest.iter().any(|argument| argument == "--help" || argument == "-h") => print_usage(),
        "dev" => dev(&prepared(Purpose::Build)?, &rest),
        "try" => run_in_memory_cluster(&prepared(Purpose::Trial)?, &rest),
        "test" => {
            let tally = test_run::run(&prepared(Purpose::Faults)?, &rest)?;
            println!("{tally}");
            Ok(if tally.failed == 0 && tally.passed > 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
        }
        "repeat" => repeat::run(&prepared(Purpose::Faults)?, &rest),
        leash::TASK => leash::run(&rest),
        "power" => reports::power(&prepared(Purpose::Faults)?, &rest),
        "damage" => reports::damage(&prepared(Purpose::Faults)?, &rest),
        "mutations" => mutations::run(&prepared(Purpose::Faults)?),
        "torture" => reports::torture(&prepared(Purpose::Faults)?, &rest),
        "chain" => reports::chain(&prepared(Purpose::Build)?, &rest),
        "fuzz" => reports::fuzz(&prepared(Purpose::Build)?, &rest),
        "sim" => simulation::run(&prepared(Purpose::Build)?, &rest),
        "ci" => checks::check(&prepared(Purpose::Build)?),
        "advisories" => deny::advisories(&Cargo::find()?),
        "sample" => prose::sample::run(Cargo::find()?.root(), &rest),
        "fix" => checks::fix(&prepared(Purpose::Build)?),
        "bench" if rest.first().is_some_and(|what| what == "everything") => everything::run(),
        "bench" => match comparison::Peer::named(&rest) {
            Some(peer) => comparison::run(&prepared(peer.purpose())?, peer, &rest),
            None => bench(&prepared(Purpose::Build)?, &rest),
        },
        "package" => pack_release::run(&prepared(Purpose::Build)?),
        "package-mesh" => pack_mesh::run(&prepared(Purpose::Trial)?, &rest),
        "package-kubernetes" => pack_kubernetes::run(&Cargo::find()?, &rest),
        "kube" => kube::run(&rest),
        "dashboards" => draw_dashboards(&prepared(Purpose::Faults)?),
        "page" => page::run(&Cargo::find()?),
        "released" => released::run(&prepared(Purpose::Build)?),
        "setup" => install_programs(&prepared(Purpose::Faults)?),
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

fn dev(cargo: &Cargo, arguments: &[String]) -> Result<ExitCode> {
    let binary = cargo.build_conclave_binary()?;
    let mut command = Command::new(&binary);
    command.arg("dev").args(arguments);
    let chose_data = |argument: &String| argument == "--ephemeral" || argument.starts_with("--data");
    if !arguments.iter().any(chose_data) {
        command.arg("--data").arg(cargo.root().join("data"));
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
    let generator = cargo.build_binary("conclave-bench")?;
    let mut command = Command::new(generator);
    command.args(arguments).env("CONCLAVE_BIN", product).envs([ONE_WORKER]).current_dir(cargo.root());
    replace_process(command)
}

fn draw_dashboards(cargo: &Cargo) -> Result<ExitCode> {
    let mut command = Command::new("python3");
    command.args(["-B", "tests/dashboards/main.py"]).arg(cargo.build_conclave_binary()?);
    command.envs([ONE_WORKER]).current_dir(cargo.root());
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
