//! `cargo xtask kube`: runs the commands of `docs/kubernetes.md` in a real Kubernetes cluster.
//!
//! [`cluster`] describes the scripts that start the Kubernetes cluster, [`page`] extracts the commands from the
//! documentation, [`steps`] and [`upgrade`] run those commands, and [`health`] checks Conclave after each step.
//! [`monitored`] is the last step, which tries the Ingress, the network policies, the alerts and the dashboards.

mod cluster;
mod health;
mod monitored;
mod page;
mod restore;
mod steps;
mod upgrade;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};

use self::cluster::Cluster;
use self::page::Page;
use self::steps::{STEPS, Step, Trial};
use crate::checkout;

/// The command-line options of this xtask command.
#[derive(Debug)]
struct Options {
    scripts: PathBuf,
    steps: Vec<&'static Step>,
    keep: bool,
}

impl Options {
    fn parse(arguments: &[String]) -> Result<Options> {
        let (mut scripts, mut keep) = (None, false);
        let mut steps = STEPS.iter().collect();
        let mut arguments = arguments.iter();
        while let Some(flag) = arguments.next() {
            let mut value = || arguments.next().with_context(|| format!("{flag} needs a value"));
            match flag.as_str() {
                "--cluster" => scripts = Some(PathBuf::from(value()?)),
                "--steps" => steps = value()?.split(',').map(Step::named).collect::<Result<_>>()?,
                "--keep" => keep = true,
                _ => bail!("kube has no option `{flag}`: its options are --cluster FOLDER, --steps A,B and --keep"),
            }
        }
        let scripts = scripts.context("kube needs --cluster FOLDER, the folder of the scripts that start a cluster")?;
        Ok(Options { scripts, steps, keep })
    }
}

/// Starts the Kubernetes cluster, runs the test steps until one fails, and prints how long each step took.
pub fn run(arguments: &[String]) -> Result<ExitCode> {
    let options = Options::parse(arguments)?;
    let root = checkout::root()?;
    let page = Page::read(&root)?;
    let cluster = Cluster::start(&options.scripts, &root, options.keep)?;
    let trial = Trial { cluster: &cluster, page: &page };

    let mut times = Vec::new();
    let mut result = Ok(ExitCode::SUCCESS);
    for step in options.steps {
        println!("\n== {}", step.name);
        let began = Instant::now();
        let outcome = step.run(&trial);
        times.push((step.name, began.elapsed(), outcome.is_ok()));
        if let Err(error) = outcome {
            cluster.print_pods_and_logs();
            result = Err(error.context(format!("step {} failed", step.name)));
            break;
        }
    }
    drop(cluster);
    print_step_times_and_results(&times);
    result
}

fn print_step_times_and_results(times: &[(&str, Duration, bool)]) {
    println!("\n{:<16} {:>7}  result", "step", "seconds");
    for (name, time, passed) in times {
        println!("{name:<16} {:>7}  {}", time.as_secs(), if *passed { "passed" } else { "FAILED" });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Options> {
        Options::parse(&line.split_whitespace().map(str::to_owned).collect::<Vec<_>>())
    }

    #[test]
    fn steps_option_selects_steps_in_the_given_order() {
        assert_eq!(parse("--cluster a").unwrap().steps.len(), STEPS.len());
        let options = parse("--steps upgrade,test --keep --cluster a").unwrap();
        assert_eq!(options.steps.iter().map(|step| step.name).collect::<Vec<_>>(), ["upgrade", "test"]);
        assert!(options.keep);
    }

    #[test]
    fn error_for_bad_options_says_how_to_correct_them() {
        for (line, remedy) in [
            ("", "needs --cluster FOLDER"),
            ("--cluster", "--cluster needs a value"),
            ("--cluster a --steps instal", "the steps are image, install-released"),
            ("--cluster a --fast", "its options are"),
        ] {
            let error = parse(line).unwrap_err().to_string();
            assert!(error.contains(remedy), "{line}: {error}");
        }
    }
}
