//! The scenarios that every library must pass. The results are read with the Rust client.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use conclave_proto::v1::{
    CreateQueueRequest, DeleteEntryRequest, Entry, ErrorReason, GetQueueRequest, GetRoomRequest, ListEntriesRequest,
    ListItemsRequest, NewItem, PutEntryRequest, QueueSettings, QueueTotals, SendItemsRequest, StateLimits,
    UpdateStateLimitsRequest,
};
use conclave_tests::cluster::free_address;
use conclave_workload::patience::eventually;
use futures::FutureExt;
use futures::future::try_join_all;
use rustix::process::Signal;
use serde_json::{Value, json};
use tokio::time::timeout;

use super::{Player, Stage};

/// Enough to start an interpreter on a busy machine, and less than the libraries retry.
const AT_ONCE: Duration = Duration::from_secs(25);

/// Runs all scenarios: directly, and then behind nginx with tokens that last five seconds.
pub(super) async fn all(stage: &Stage, direct: &Player) -> Result<()> {
    let proxied = Player { name: "proxied", is_proxied: true, ..direct.clone() };
    for player in [direct, &proxied] {
        Box::pin(on_a_healthy_cluster(stage, player)).await.context(player.name)?;
    }
    for player in [direct, &proxied] {
        Box::pin(jobs_survive_kills(stage, player)).await.context(player.name)?;
    }
    Ok(())
}

/// Runs the scenarios that kill no server. They mostly wait, so they run at the same time.
async fn on_a_healthy_cluster(stage: &Stage, player: &Player) -> Result<()> {
    let short_ones = async {
        wrong_address_or_token_fails_at_once(stage, player).await.context("wrong address or token")?;
        misfit_is_dead_lettered(stage, player).await.context("an item that does not fit")?;
        paused_lock_holder_cannot_write(stage, player).await.context("a paused lock holder")
    };
    let long_job = async { job_outlasts_ten_leases(stage, player).await.context("a long job") };
    let sigterm = async { sigterm_finishes_or_hands_over_each_job(stage, player).await.context("SIGTERM") };
    let watch = async { watch_passes_a_gap_and_an_expiry(stage, player).await.context("a watch") };
    try_join_all([short_ones.boxed_local(), long_job.boxed_local(), watch.boxed_local(), sigterm.boxed_local()])
        .await
        .map(drop)
}

pub(super) async fn each_job_has_one_effect(stage: &Stage, sender: &Player, worker: &Player) -> Result<()> {
    const JOBS: u64 = 100;
    let room = stage.room(worker, "jobs").await?;
    stage.play(sender, &["send", &room, &JOBS.to_string()])?.finish().await?;
    let worker = stage.play(worker, &["work", &room, "30000"])?;
    wait_for_acks(stage, &room, JOBS).await?;
    worker.finish().await?;
    check_effects(stage, &room, JOBS).await
}

/// Checks that each job has one effect while the room's leader, the gateway and two workers are killed.
async fn jobs_survive_kills(stage: &Stage, player: &Player) -> Result<()> {
    let jobs: u64 = 10_000;
    let room = stage.room(player, "kills").await?;
    let mut cluster = stage.cluster.lock().await;
    let leader = cluster.leader_of(&room).await?;
    let start_worker = || stage.play(player, &["work", &room, "2000"]);
    let (survivor, first, second) = (start_worker()?, start_worker()?, start_worker()?);
    let sender = stage.play(player, &["send", &room, &jobs.to_string()])?;

    wait_for_acks(stage, &room, jobs / 10).await?;
    drop(first);
    cluster.kill_host(leader)?;
    wait_for_acks(stage, &room, jobs / 2).await?;
    drop(second);
    cluster.restart_gateway()?;
    cluster.start_host(leader)?;
    let all = wait_for_acks(stage, &room, jobs).await?;
    sender.finish().await?;
    survivor.finish().await?;

    ensure!((all.sent, all.acked, all.dead) == (jobs, jobs, 0), "the queue of jobs has {all:?}");
    check_effects(stage, &room, jobs).await
}

pub(super) async fn job_outlasts_ten_leases(stage: &Stage, player: &Player) -> Result<()> {
    let room = stage.room(player, "long").await?;
    send(stage, &room, json!({"id": 0, "hold_ms": 10_100})).await?;
    let worker = stage.play(player, &["work", &room, "1000"])?;
    let all = wait_for_acks(stage, &room, 1).await?;
    worker.finish().await?;
    ensure!((all.delivered, all.failed) == (1, 0), "the job lost its lease: {all:?}");
    check_effects(stage, &room, 1).await
}

pub(super) async fn sigterm_finishes_or_hands_over_each_job(stage: &Stage, player: &Player) -> Result<()> {
    let room = stage.room(player, "sigterm").await?;
    let name = format!("rooms/{room}/queues/jobs");
    // If the handover counted as an attempt, the job would become a dead letter.
    let settings = Some(QueueSettings { max_attempts: Some(1), ..Default::default() });
    stage.client.create_queue(CreateQueueRequest { name: name.clone(), settings, ..Default::default() }).await?;
    for (id, hold_ms) in [3_000, 600_000, 0].into_iter().enumerate() {
        send(stage, &room, json!({"id": id, "hold_ms": hold_ms})).await?;
    }
    let worker = stage.play(player, &["work", &room, "600000"])?;
    wait_for_acks(stage, &room, 1).await?;
    worker.terminate().await?;
    let request = GetQueueRequest { name, ..Default::default() };
    let left = stage.client.get_queue(request).await?.queue.unwrap_or_default();
    ensure!((left.size, left.leased_count) == (1, 0), "{left:?}");
    check_effects(stage, &room, 2).await
}

async fn misfit_is_dead_lettered(stage: &Stage, player: &Player) -> Result<()> {
    let room = stage.room(player, "misfit").await?;
    send(stage, &room, json!({"id": "seven"})).await?;
    let worker = stage.play(player, &["work", &room, "30000"])?;
    let dead = eventually("a dead letter", || async {
        let request = ListItemsRequest { parent: format!("rooms/{room}/queues/jobs.dead"), ..Default::default() };
        stage.client.list_items(request).await?.items.pop().and_then(|item| item.dead_letter).context("there is none")
    });
    let dead = dead.await?;
    ensure!(matches!(&dead.failures[..], [only] if only.reason.contains("id")), "the dead letter is {dead:?}");
    send(stage, &room, json!({"id": 0})).await?;
    wait_for_acks(stage, &room, 1).await?;
    worker.finish().await?;
    check_effects(stage, &room, 1).await
}

async fn paused_lock_holder_cannot_write(stage: &Stage, player: &Player) -> Result<()> {
    let room = stage.room(player, "lock").await?;
    let mut paused = stage.play(player, &["lock", &room, "stale"])?;
    ensure!(paused.line().await? == "held");
    paused.signal(Signal::STOP)?;
    let mut next = stage.play(player, &["lock", &room, "fresh"])?;
    ensure!(next.line().await? == "held");
    // The next holder's fence must still hold after a renewal.
    let is_renewed = || async {
        ensure!(entries(stage, &room, "locks/").await?.iter().any(|lock| lock.version > 1));
        Ok(())
    };
    eventually("a renewal", is_renewed).await?;

    paused.say("write").await?;
    paused.signal(Signal::CONT)?;
    ensure!(paused.finish().await?.trim() == "lost");
    next.say("write").await?;
    ensure!(next.finish().await?.trim() == "written");
    let left = entries(stage, &room, "").await?;
    ensure!(matches!(&left[..], [report] if report.value == r#""fresh""# && report.version == 1), "{left:?}");
    Ok(())
}

/// Pauses a watcher until its token has expired and the room has dropped the changes that it missed.
async fn watch_passes_a_gap_and_an_expiry(stage: &Stage, player: &Player) -> Result<()> {
    let room = stage.room(player, "watch").await?;
    let (client, parent) = (&stage.client, format!("rooms/{room}"));
    let name = |key: &str| format!("{parent}/state/{key}");
    let put = |key: &str| PutEntryRequest { name: name(key), value: "1".into(), ..Default::default() };
    let limits = Some(StateLimits { max_changes: 1, ..Default::default() });
    client
        .update_state_limits(UpdateStateLimitsRequest { parent: parent.clone(), limits, ..Default::default() })
        .await?;
    client.put_entry(put("config/old")).await?;

    let file = tempfile::NamedTempFile::new()?;
    let mut watcher = stage.play(player, &["watch", &room, &file.path().display().to_string()])?;
    // On a busy machine, an interpreter can take longer to start than the token lasts.
    ensure!(watcher.line().await? == "ready");
    let create = ["token", "create", "--name", "player", "--expires", "9s"];
    let short_token = stage.cluster.lock().await.run_as_operator(&create).await?;
    std::fs::write(file.path(), short_token.trim())?;
    watcher.say("connect").await?;
    ensure!(serde_json::from_str::<Value>(&watcher.line().await?)? == json!({"config/old": 1}));
    watcher.signal(Signal::STOP)?;

    let expiring = client.with_token(short_token.trim())?;
    let has_expired = || async {
        let answer = expiring.get_room(GetRoomRequest { name: parent.clone(), ..Default::default() }).await;
        ensure!(answer.is_err_and(|error| error.reason == Some(ErrorReason::TokenExpired)));
        Ok(())
    };
    eventually("the token's expiry", has_expired).await?;
    std::fs::write(file.path(), &stage.token)?;
    client.delete_entry(DeleteEntryRequest { name: name("config/old"), ..Default::default() }).await?;
    for key in ["config/new", "other", "other"] {
        client.put_entry(put(key)).await?;
    }
    watcher.signal(Signal::CONT)?;
    while serde_json::from_str::<Value>(&watcher.line().await?)? != json!({"config/new": 1}) {}
    client.put_entry(put("config/live")).await?;
    while serde_json::from_str::<Value>(&watcher.line().await?)? != json!({"config/new": 1, "config/live": 1}) {}
    Ok(())
}

async fn wrong_address_or_token_fails_at_once(stage: &Stage, player: &Player) -> Result<()> {
    let closed_port = format!("http://{}", free_address()?);
    for (variable, value) in [("CONCLAVE_ADDRESS", closed_port.as_str()), ("CONCLAVE_TOKEN", "wrong")] {
        let mut command = stage.player_command(player, &["send", "stage", "1"])?;
        let output = timeout(AT_ONCE, command.env(variable, value).output()).await.context(variable)??;
        let errors = String::from_utf8_lossy(&output.stderr);
        ensure!(!output.status.success() && errors.contains(variable), "with a wrong {variable}: {errors}");
    }
    Ok(())
}

async fn send(stage: &Stage, room: &str, job: Value) -> Result<()> {
    let item = NewItem { body: job.to_string().into(), content_type: "application/json".into(), ..Default::default() };
    let parent = format!("rooms/{room}/queues/jobs");
    stage.client.send_items(SendItemsRequest { parent, items: vec![item], ..Default::default() }).await?;
    Ok(())
}

async fn totals(stage: &Stage, room: &str, queue: &str) -> Result<QueueTotals> {
    let request = GetQueueRequest { name: format!("rooms/{room}/queues/{queue}"), ..Default::default() };
    stage.client.get_queue(request).await?.queue.and_then(|queue| queue.totals).context("a queue without totals")
}

async fn wait_for_acks(stage: &Stage, room: &str, count: u64) -> Result<QueueTotals> {
    let look = || async {
        let all = totals(stage, room, "jobs").await?;
        ensure!(all.acked >= count, "fewer than {count} in {all:?}");
        Ok(all)
    };
    eventually("acknowledged jobs", look).await
}

async fn entries(stage: &Stage, room: &str, prefix: &str) -> Result<Vec<Entry>> {
    let (parent, prefix) = (format!("rooms/{room}"), prefix.to_owned());
    let mut request = ListEntriesRequest { parent, prefix, page_size: 1_000, ..Default::default() };
    let mut all = Vec::new();
    loop {
        let page = stage.client.list_entries(request.clone()).await?;
        all.extend(page.entries);
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() {
            return Ok(all);
        }
    }
}

async fn check_effects(stage: &Stage, room: &str, jobs: u64) -> Result<()> {
    let effects = entries(stage, room, "effects/").await?;
    let repeated = effects.iter().find(|effect| effect.value != "1");
    ensure!(repeated.is_none(), "a job took effect more than once: {repeated:?}");
    let counts = (effects.len() as u64, totals(stage, room, "done").await?.sent);
    ensure!(counts == (jobs, jobs), "{jobs} jobs left these numbers of entries and items: {counts:?}");
    Ok(())
}
