//! Compares Conclave's key-value state with a cluster of three etcd members.
//!
//! Both systems get the same clients, each with its own connection. Start with [`work`], which defines the workloads
//! and targets, and [`client`], which defines the traits that [`etcd`] and [`ours`] implement. [`requests`], [`watch`],
//! [`increment`] and [`size`] generate the load.

mod change;
mod client;
mod etcd;
mod increment;
mod ours;
mod requests;
pub mod rooms;
mod rows;
mod size;
mod watch;
mod work;

use anyhow::{Context, Result, ensure};
use conclave_bench::probe::Round;
use conclave_bench::report::Row;
use tokio::time::timeout;

use crate::comparison::{ROUNDS, TURN_TIMEOUT, run_systems_alternately};
use client::Site;
use etcd::Etcd;
use ours::Ours;
use rows::Labels;
use work::{Form, GROUPS, System, WORKS, Work};

/// Result of one workload on one system in one round.
struct Measurement {
    system: System,
    work: Work,
    round: Round,
    /// Set only for [`Work::Watch`].
    watch_check: Option<watch::Check>,
}

/// Measures the given workload groups or, if none is given, all groups.
pub async fn run(groups: &[String]) -> Result<Vec<Row>> {
    for group in groups {
        ensure!(GROUPS.contains(&group.as_str()), "there is no `{group}`; there are {}", GROUPS.join(", "));
    }
    let is_selected = |group: &str| groups.is_empty() || groups.iter().any(|selected| selected == group);
    let labels = Labels { etcd_version: etcd::version()? };
    println!("etcd {}", labels.etcd_version);

    let works: Vec<Work> = WORKS.into_iter().filter(|work| is_selected(work.group())).collect();
    let measurements =
        if works.is_empty() { Vec::new() } else { Box::pin(measure_etcd_and_conclave_alternately(&works)).await? };
    let mut rows = rows::costs(&works, &measurements, &labels);
    // The rows with targets come last, so that they stay on the screen.
    rows.extend(rows::ratios(&works, &measurements, &labels));
    if is_selected("increment") {
        let results = timeout(TURN_TIMEOUT, Box::pin(increment::run())).await.context("the increments do not end")?;
        rows.extend(increment::rows(&results?, &labels));
    }
    if is_selected("size") {
        rows.extend(timeout(TURN_TIMEOUT, Box::pin(size::run())).await.context("the group `size` does not end")??);
    }
    Ok(rows)
}

/// Measures etcd and Conclave alternately, once each per round. Returns the measurements grouped by system, in the
/// order of the rounds.
async fn measure_etcd_and_conclave_alternately(works: &[Work]) -> Result<Vec<Measurement>> {
    #[derive(Clone, Copy)]
    enum Servers {
        Etcd,
        Ours,
    }
    let name = |servers| match servers {
        Servers::Etcd => etcd::NAME,
        Servers::Ours => conclave_bench::report::OURS,
    };
    let turn = async |servers| match servers {
        Servers::Etcd => Box::pin(measure_workloads_on_etcd(works)).await,
        Servers::Ours => Box::pin(measure_conclave(works)).await,
    };
    let all = run_systems_alternately(ROUNDS, &[Servers::Etcd, Servers::Ours], name, turn).await?;
    Ok(all.into_iter().flat_map(|servers| servers.turns).flatten().collect())
}

async fn measure_workloads_on_etcd(works: &[Work]) -> Result<Vec<Measurement>> {
    let etcd = Etcd::start().await?;
    let mut measurements = Vec::new();
    for work in works {
        measurements.push(measure(&etcd, *work).await?);
    }
    Ok(measurements)
}

/// Measures each workload with unary calls and with session frames, on one cluster.
async fn measure_conclave(works: &[Work]) -> Result<Vec<Measurement>> {
    let bench = ours::start_cluster().await?;
    let mut measurements = Vec::new();
    for work in works {
        for form in Form::COMPARED_IN_TURNS {
            measurements.push(measure(&Ours { bench: &bench, form }, *work).await?);
        }
    }
    Ok(measurements)
}

async fn measure(site: &impl Site, work: Work) -> Result<Measurement> {
    let measured = match work {
        Work::Put { clients } => requests::put(site, clients).await.map(|round| (round, None)),
        Work::CompareAndSet { clients } => requests::compare_and_set(site, clients).await.map(|round| (round, None)),
        Work::Get { clients } => requests::get(site, clients).await.map(|round| (round, None)),
        Work::Watch => watch::round(site).await.map(|(round, check)| (round, Some(check))),
    };
    let system = site.system();
    let description = format!("{}: {}, {}", system.name(), work.title(), work.config());
    let (round, watch_check) = measured.with_context(|| description.clone())?;
    println!("  {description}: {:.0} {}", round.rate(), work.unit());
    Ok(Measurement { system, work, round, watch_check })
}
