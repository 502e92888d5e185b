//! Follows room runs from their start to their deletion.

use anyhow::{Context, Result, ensure};
use conclave_client::{Client, Session};
use conclave_proto::v1::{AttachParticipantRequest, StartRunRequest};
use conclave_tests::claims::{says, within};
use conclave_tests::cluster::Cluster;
use conclave_tests::web::Web;
use conclave_tests::worker::Worker;
use futures::future::try_join_all;

use super::{QUICK, access, create_room, list_runs, start_cluster, start_run, wait_for_events, wait_until_idle};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn runs_start_with_a_request_or_a_participant_and_end_after_the_quiet_time() -> Result<()> {
    within(async {
        let (cluster, client) = start_cluster(1).await?;
        Box::pin(manage_runs_without_a_worker(&cluster, &client)).await?;
        Box::pin(access::check(&cluster, &client)).await?;

        create_room(&client, "busy").await?;
        let visitor = join(&client, "busy").await?;
        let mut worker = Worker::start_and_wait(&cluster, &QUICK).await?;
        let events = ["run.started participant", "participant.joined ada", "participant.left ada", "run.ended quiet"];
        wait_for_events(&client, "busy", &events[..2]).await?;
        Box::pin(run_with_only_a_passive_participant_ends(&client)).await?;
        // A later run has come and gone, so the participant has kept this one active beyond the quiet time.
        ensure!(list_runs(&client, "busy").await?[0].end_time.is_none(), "the run of an occupied room has ended");
        visitor.close().await;
        wait_for_events(&client, "busy", &events).await?;
        wait_until_idle(&cluster).await?;

        says(&worker.metrics().await?, &["conclave_jobs_running", r#"operation="run-check",outcome="ok""#])?;
        worker.process.terminate().await?;
        let log = worker.process.log();
        ensure!(!log.contains("ERROR") && !log.contains("panicked"), "{log}");
        Ok(())
    })
    .await
}

async fn manage_runs_without_a_worker(cluster: &Cluster, client: &Client) -> Result<()> {
    let started = try_join_all((0..8).map(|_| start_run(client, "lab"))).await?;
    ensure!(started.iter().all(|run| *run == started[0]), "concurrent starts made several runs: {started:?}");
    let id = started[0].id.as_str();
    let address = cluster.address();
    let token = cluster.token("ada").await?;
    ensure!(Web::new(&address, &token).get(&format!("/v1/rooms/-/runs/{id}")).await?["run"]["room"] == "lab");

    let prefix = ["runs", "--address", address.as_str(), "--token", token.as_str()];
    let command = |arguments: &[&str]| cluster.run(&[&prefix[..], arguments].concat());
    says(&command(&["list", "--active"])?, &[id, "lab"])?;
    says(&command(&["end", "lab", id])?, &[id])?;
    says(&command(&["events", "lab", id])?, &["run.started", "run.ended"])?;
    ensure!(!command(&["list", "--active"])?.contains(id) && !command(&["start", "lab"])?.contains(id));
    let runs = list_runs(client, "lab").await?;
    ensure!(runs.len() == 2 && runs[1].id == id, "the newest run is not the first: {runs:?}");
    command(&["delete", "lab", id])?;
    says(&command(&["get", "lab", id]).err().context("the run is still there")?.to_string(), &["no such run"])?;
    ensure!(list_runs(client, "lab").await? == runs[..1]);
    Ok(())
}

async fn run_with_only_a_passive_participant_ends(client: &Client) -> Result<()> {
    create_room(client, "served").await?;
    let _service = join(client, "served").await?;
    let events = ["run.started participant", "participant.joined ada", "run.ended quiet"];
    wait_for_events(client, "served", &events[..2]).await?;
    let passive_identities = vec!["ada".to_owned()];
    client
        .start_run(StartRunRequest { parent: "rooms/served".into(), passive_identities, ..Default::default() })
        .await?;
    wait_for_events(client, "served", &events).await
}

async fn join(client: &Client, room: &str) -> Result<Session> {
    let parent = format!("rooms/{room}");
    let session = Session::open(client, &parent).await?;
    session.attach_participant(AttachParticipantRequest { parent, ..Default::default() }).await?;
    Ok(session)
}
