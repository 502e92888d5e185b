//! Runs the example of a pool's worker, whose jobs have a step and a wait, while its gateway is killed.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use conclave_client::Client;
use conclave_proto::time::duration_of_ms;
use conclave_proto::v1::{
    GetJobRequest, Job, JobState, JobValue, ListEntriesRequest, NewItem, SendItemsRequest, SignalJobRequest,
};
use conclave_tests::cluster::Cluster;
use conclave_tests::examples::GO;
use conclave_tests::fixture::with_cluster;
use conclave_tests::node::{report_skipped, test_name};
use conclave_tests::promise;
use conclave_workload::patience::eventually;
use rustix::process::{Pid, Signal, kill_process};
use tokio::time::timeout;

use super::{ENDED_WITHIN, spawn};

const ROOMS: [&str; 3] = ["shop-a", "shop-b", "shop-c"];
/// All jobs together fit into the worker's window.
const JOBS_PER_ROOM: usize = 4;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn go_pool_worker_runs_each_step_once_although_held_deliveries_come_again() {
    match GO.folder() {
        Ok(folder) => with_cluster(|cluster| async move { run(&folder, &mut *cluster.lock().await).await }).await,
        Err(lack) => report_skipped(&test_name(), &lack),
    }
}

async fn run(folder: &Path, cluster: &mut Cluster) -> Result<()> {
    cluster.wait_for_latest_feature_level().await?;
    let client = cluster.client_with_room("sender", "other").await?;
    let mut jobs = Vec::new();
    for room in ROOMS {
        cluster.client_with_room("sender", room).await?;
        let items = vec![NewItem { keep_result: Some(duration_of_ms(3_600_000)), ..Default::default() }; JOBS_PER_ROOM];
        let parent = format!("rooms/{room}/queues/refunds");
        client.send_items(SendItemsRequest { parent, items, ..Default::default() }).await?;
        jobs.extend((1..=JOBS_PER_ROOM).map(|item| format!("rooms/{room}/jobs/refunds-{item}")));
    }
    let worker = spawn(&["./pool-worker", "shop-*"], folder, &cluster.address(), &cluster.token("worker").await?)?;
    let last = &jobs[jobs.len() - 1];
    wait_for(&client, last, |state| state != JobState::Waiting).await?;
    cluster.restart_gateway()?;

    for name in &jobs {
        wait_for(&client, name, |state| state == JobState::Parked).await?;
        let value = Some(JobValue { data: name.clone().into(), ..Default::default() });
        let signal = SignalJobRequest { name: name.clone(), signal: "approval".into(), value, ..Default::default() };
        client.signal_job(signal).await?;
        let job = wait_for(&client, name, |state| state == JobState::Complete).await?;
        promise!(job.result.as_ref().is_some_and(|result| result.data == *name), "{name} has ended as {job:?}");
    }

    let id = worker.id().and_then(|id| Pid::from_raw(id.cast_signed())).context("the worker has ended")?;
    kill_process(id, Signal::TERM)?;
    let output = timeout(ENDED_WITHIN, worker.wait_with_output()).await.context("the worker does not stop")??;
    ensure!(output.status.success(), "the worker ended with {}", String::from_utf8_lossy(&output.stderr));
    check_reservations(&client, &String::from_utf8(output.stdout)?, jobs.len()).await
}

async fn wait_for(client: &Client, name: &str, is_expected: fn(JobState) -> bool) -> Result<Job> {
    eventually(name, || async {
        let job = client.get_job(GetJobRequest { name: name.to_owned() }).await?.job.context("no job")?;
        ensure!(is_expected(job.state()), "the job is {job:?}");
        Ok(job)
    })
    .await
}

/// The worker prints a line for each run of its step, which ends with the name under which the verdict is stored.
async fn check_reservations(client: &Client, printed: &str, jobs: usize) -> Result<()> {
    promise!(printed.lines().count() == jobs, "{jobs} jobs have run these steps:\n{printed}");
    let reserved = printed.lines().filter_map(|line| line.rsplit(' ').next());
    let expected: BTreeSet<_> = reserved.map(|reservation| (format!("verdicts/{reservation}"), 1)).collect();
    let mut stored = BTreeSet::new();
    for room in ROOMS {
        let request = ListEntriesRequest { parent: format!("rooms/{room}"), ..Default::default() };
        stored.extend(client.list_entries(request).await?.entries.into_iter().map(|entry| (entry.key, entry.version)));
    }
    promise!(stored == expected, "the verdicts are {stored:?} after these steps:\n{printed}");
    Ok(())
}
