//! Tests of workers, outboxes, system rooms and room runs, with real processes.

mod access;
mod failures;
mod handlers;
mod runs;

use anyhow::{Context, Result, ensure};
use conclave_client::Client;
use conclave_proto::v1::{CreateRoomRequest, ListRunEventsRequest, ListRunsRequest, Run, StartRunRequest};
use conclave_tests::cluster::Cluster;
use conclave_tests::worker::sum_over_shards;
use conclave_workload::patience::eventually;
pub use handlers::start_gateway;

const SHARDS: u16 = 2;
/// Settings with which runs end, and work changes hands, within seconds.
const QUICK: [(&str, &str); 2] = [("CONCLAVE_WORKER_LEASE", "2s"), ("CONCLAVE_WORKER_RUN_QUIET", "1s")];

/// Starts a cluster without workers that has the room `lab`.
async fn start_cluster(hosts: usize) -> Result<(Cluster, Client)> {
    let cluster = Cluster::start(hosts, SHARDS).await?;
    let client = cluster.client_with_room("ada", "lab").await?.with_request_ids();
    eventually("the feature level", || list_runs(&client, "-")).await?;
    Ok((cluster, client))
}

async fn create_room(client: &Client, room: &str) -> Result<()> {
    client.create_room(CreateRoomRequest { name: format!("rooms/{room}"), ..Default::default() }).await?;
    Ok(())
}

async fn start_run(client: &Client, room: &str) -> Result<Run> {
    let request = StartRunRequest { parent: format!("rooms/{room}"), ..Default::default() };
    client.start_run(request).await?.run.context("no run")
}

/// Lists all runs, in small pages.
async fn list_runs(client: &Client, room: &str) -> Result<Vec<Run>> {
    let mut request = ListRunsRequest { parent: format!("rooms/{room}"), page_size: 20, ..Default::default() };
    let mut runs = Vec::new();
    loop {
        let page = client.list_runs(request.clone()).await?;
        runs.extend(page.runs);
        if page.next_page_token.is_empty() {
            return Ok(runs);
        }
        request.page_token = page.next_page_token;
    }
}

/// Waits until the room has exactly one run, with these events. Each is written as its type and cause or participant.
async fn wait_for_events(client: &Client, room: &str, expected: &[&str]) -> Result<()> {
    eventually("the events of a run", || async {
        let runs = list_runs(client, room).await?;
        ensure!(runs.len() == 1, "{room} has the runs {runs:?}");
        let request = ListRunEventsRequest { parent: runs[0].name.clone(), ..Default::default() };
        let mut found = Vec::new();
        for event in client.list_run_events(request).await?.events {
            let detail = event.data.get("cause").or(event.data.get("participant")).context("no detail")?;
            found.push(format!("{} {detail}", event.r#type));
        }
        ensure!(found == expected, "{room} has the events {found:?}");
        Ok(())
    })
    .await
}

/// Waits until the hosts hold no event and no job.
async fn wait_until_idle(cluster: &Cluster) -> Result<()> {
    eventually("the end of all work", || async {
        for metric in ["outbox_pending", "queue_backlog_ready", "queue_backlog_leased", "queue_backlog_delayed"] {
            let sum = sum_over_shards(cluster, &format!("conclave_{metric}")).await?;
            ensure!(sum == Some(0), "{metric} is {sum:?}");
        }
        Ok(())
    })
    .await
}
