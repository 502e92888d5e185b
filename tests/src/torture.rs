//! The torture test: injects random, overlapping faults under load, then heals them, reads all data back and checks the
//! history. Meanwhile, shards keep changing their groups.
//!
//! A seed determines the faults, their hosts and their durations. Process timing is not deterministic, so a seed
//! repeats a run only approximately.
//!
//! Some faults hit a majority of hosts or all hosts, and acknowledged writes must survive even these faults. File
//! damage never hits a majority: the test damages no store while another store is being rebuilt. With two of the three
//! copies damaged, data would be lost.
//!
//! [`schedule`] chooses the next fault, and [`stage`] injects it. [`outage`] computes outage times from the recorded
//! requests and responses, and [`report`] formats the result.

pub mod kind;
pub mod outage;
pub mod report;
pub mod schedule;
mod stage;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use conclave_client::Client;
use tokio::time::Instant;

use crate::cluster::GROUP_PER_HOST;
use crate::site::{Layout, Site};
use conclave_workload::checks::{Demand, verify_history};
use conclave_workload::load::{Load, Workload};
use conclave_workload::patience::eventually;
use kind::Kind;
use report::Summary;
use schedule::Schedule;
use stage::FaultInjector;

/// Number of rooms under load. It is enough for most of the cluster's four shards to get a room.
const ROOMS: usize = 4;
const PARTICIPANTS: usize = 4;
/// Time without faults at the start and at the end of a run.
const CALM: Duration = Duration::from_secs(4);
/// Interval at which the test restarts exited hosts, heals faults whose time is over, and checks whether the next fault
/// is due.
const LOOK: Duration = Duration::from_millis(100);
/// A torture run must inject, on average, at least one fault per this many seconds. A run with fewer faults fails,
/// because it has tested too little.
const SECONDS_PER_FAULT: u64 = 8;
/// Maximum time by which a run is extended in order to reach the required numbers of faults and operations.
const MAX_OVERTIME: Duration = Duration::from_secs(60);
/// Number of sends of maximum-size items while a disk is full. The items add up to about two segments of the
/// write-ahead log, so the host must start a new segment. The host then flushes the previous segment's data to SST
/// files, and needs disk space for those files.
const SENDS_ON_A_FULL_DISK: u32 = 24;
/// Minimum number of large items that the workload must send per minute of the run.
const LARGE_ITEMS_PER_MINUTE: u64 = 10;
/// Sets the minimum frequency of full-disk faults. For every this many seconds of its duration, a torture run must
/// inject one `DiskFull` fault and one `DiskFullThenKill` fault.
const SECONDS_PER_FULL_DISK: u64 = 300;
/// One hung disk would take up half of a shorter run.
const SHORTEST_RUN_WITH_HANGS: Duration = Duration::from_secs(60);
/// Minimum rate that a torture run must reach for each kind of operation, despite the faults.
const OPERATIONS_PER_SECOND: u64 = 2;

#[derive(Debug, Clone)]
pub struct Options {
    pub lasts: Duration,
    pub seed: u64,
    pub layout: Layout,
    /// File for the summary, if any.
    pub report: Option<PathBuf>,
    /// Folder for the history of a failed run.
    pub histories: PathBuf,
}

/// Runs the torture test once. Fails if an invariant is violated, if the run had too few operations or faults, or if
/// the cluster did not recover.
pub async fn run(options: Options) -> Result<()> {
    // Without a reserve, a full disk makes the store's writes fail, which is the fault that the run is meant to try.
    let site = Site::start_with(options.layout, &[("CONCLAVE_CLUSTER_DISK_RESERVE_MIB", "0"), GROUP_PER_HOST])?;
    let clients = clients(&site).await?;
    let mut workload = Workload::start(clients, Load::new(ROOMS, options.seed)).await?;
    let _reassigning = site.cluster().keep_reassigning(options.layout.shards)?;
    let mut kinds = Kind::possible(&options.layout);
    kinds.retain(|kind| *kind != Kind::DiskHang || options.lasts >= SHORTEST_RUN_WITH_HANGS);
    let mut stage = FaultInjector::new(site, workload.faults(), workload.recorder().rooms(), options.seed);
    let schedule = Schedule::new(options.seed, kinds, options.layout.hosts);
    let demand = demand(options.lasts.as_secs(), &options.layout);
    let acted = act(&mut stage, schedule, &mut workload, options.lasts, &demand).await;
    stage.explain(acted)?;
    let history = stage.explain(workload.finish().await)?;
    let verdict = verify_history(&history, &demand);
    let summary = Summary::of(&history, &verdict, &options, &stage);
    eprintln!("{summary}");
    if let Some(path) = &options.report {
        std::fs::write(path, summary.to_string()).with_context(|| format!("report {}", path.display()))?;
    }
    stage.explain(verdict.settle("torture", &history, &options.histories))?;
    let unexplained = stage.unexplained();
    ensure!(unexplained.is_empty(), "hosts ended for no reason: {unexplained:?}\n{}", stage.last_lines());
    Ok(())
}

/// Returns the minimum numbers of operations and faults that a run must contain.
fn demand(seconds: u64, layout: &Layout) -> Demand {
    let demand = Demand::new(seconds * OPERATIONS_PER_SECOND)
        .require_minimum_fault_count(seconds / SECONDS_PER_FAULT)
        .large_items(seconds * LARGE_ITEMS_PER_MINUTE / 60);
    let full_disks = Kind::possible(layout).into_iter().filter(|kind| kind.fills_a_disk());
    full_disks.fold(demand, |demand, kind| demand.and(&kind.to_string(), seconds / SECONDS_PER_FULL_DISK))
}

/// Injects faults for the duration `lasts`, then heals all active faults. Goes on for longer if the run has too few
/// faults or operations so far. That happens in a short run when one fault has to wait until the cluster has recovered
/// from another, or when the faults stop the cluster for much of the time.
async fn act(
    stage: &mut FaultInjector,
    mut schedule: Schedule,
    workload: &mut Workload,
    lasts: Duration,
    demand: &Demand,
) -> Result<()> {
    let end = Instant::now() + lasts;
    let mut next = Instant::now() + CALM;
    let mut looks = tokio::time::interval(LOOK);
    let mut missing = demand.faults_in_all;
    let recorder = workload.recorder();
    let lacks_operations = || !demand.describe_operation_count_shortfalls(&recorder.tally()).is_empty();
    while Instant::now() + CALM < end || Instant::now() < end + MAX_OVERTIME && (missing > 0 || lacks_operations()) {
        looks.tick().await;
        stage.look().await?;
        if Instant::now() < next {
            continue;
        }
        let leaders = stage.leaders().await;
        let is_whole =
            schedule.needs_full_replication() && stage.has_no_active_fault() && stage.is_fully_replicated().await;
        if let Some(choice) = schedule.choose(&stage.situation(&leaders, is_whole)) {
            if choice.kind.fills_a_disk() {
                // Send large items, so that the host with the full disk needs more space. Any room will do, because all
                // shards of a host share one write-ahead log.
                workload.send_max_size_items(choice.hosts[0] % ROOMS, SENDS_ON_A_FULL_DISK);
            }
            stage.inflict(choice, &leaders).await?;
            missing = missing.saturating_sub(1);
        }
        next = Instant::now() + schedule.pause();
    }
    let end = end.max(Instant::now() + CALM);
    stage.heal_all().await?;
    while Instant::now() < end {
        looks.tick().await;
        stage.look().await?;
    }
    Ok(())
}

async fn clients(site: &Site) -> Result<Vec<Client>> {
    let mut clients = Vec::new();
    for index in 0..PARTICIPANTS {
        let token = site.cluster().token(&format!("participant-{index}")).await?;
        let connected = eventually("a connection", || async {
            Client::connect(&site.cluster().address(), &token).await.map_err(anyhow::Error::from)
        });
        clients.push(connected.await?);
    }
    Ok(clients)
}
