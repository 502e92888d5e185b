//! Kills and pauses workers and a host while events and jobs are under way.

use anyhow::{Result, ensure};
use conclave_client::Client;
use conclave_proto::v1::DeleteRoomRequest;
use conclave_tests::claims::within;
use conclave_tests::cluster::Cluster;
use conclave_tests::worker::Worker;
use futures::future::try_join_all;
use rustix::process::Signal;

use super::{QUICK, create_room, list_runs, start_cluster, start_run, wait_for_events, wait_until_idle};

const ROOMS: usize = 48;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_event_or_job_is_lost_when_workers_and_a_host_die() -> Result<()> {
    within(async {
        let (mut cluster, client) = start_cluster(3).await?;
        Box::pin(every_run_ends_once_although_workers_fail(&cluster, &client)).await?;
        Box::pin(event_outlives_its_room_and_its_leader(&mut cluster, &client)).await?;
        ensure!(cluster.panics().is_empty(), "{:?}", cluster.panics());
        Ok(())
    })
    .await
}

async fn every_run_ends_once_although_workers_fail(cluster: &Cluster, client: &Client) -> Result<()> {
    let mut paused = Worker::start_and_wait(cluster, &QUICK).await?;
    let rooms: Vec<String> = (0..ROOMS).map(|number| format!("room-{number}")).collect();
    try_join_all(rooms.iter().map(|room| create_room(client, room))).await?;
    // Its calls go on waiting at the hosts, so it is given events and jobs that it does not handle.
    paused.process.signal(Signal::STOP)?;
    for rooms in rooms.chunks(ROOMS / 2) {
        let killed = Worker::start_and_wait(cluster, &QUICK).await?;
        try_join_all(rooms.iter().map(|room| start_run(client, room))).await?;
        drop(killed);
    }
    let _survivors = [Worker::start(cluster, &QUICK)?, Worker::start(cluster, &QUICK)?];
    for room in &rooms {
        wait_for_events(client, room, &["run.started request", "run.ended quiet"]).await?;
    }
    let runs = list_runs(client, "-").await?;
    ensure!(runs.len() == ROOMS, "{runs:?}");

    paused.process.signal(Signal::CONT)?;
    paused.metrics().await?;
    wait_until_idle(cluster).await?;
    paused.process.terminate().await?;
    ensure!(list_runs(client, "-").await? == runs, "the paused worker has changed a run");
    Ok(())
}

async fn event_outlives_its_room_and_its_leader(cluster: &mut Cluster, client: &Client) -> Result<()> {
    start_run(client, "lab").await?;
    let leader = cluster.leader_of("lab").await?;
    client.delete_room(DeleteRoomRequest { name: "rooms/lab".into(), ..Default::default() }).await?;
    cluster.kill_host(leader)?;
    // With the default quiet time, only the event can end the run during this test.
    let _worker = Worker::start(cluster, &QUICK[..1])?;
    wait_for_events(client, "lab", &["run.started request", "run.ended room_deleted"]).await
}
