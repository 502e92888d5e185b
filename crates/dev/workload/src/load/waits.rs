//! Jobs that wait: one actor sends, signals and cancels parents, and a pool of two runs them and their children.
//!
//! They share the rooms of [`super::jobs`], in a queue of their own.

mod ending;
mod worker;

use conclave_client::ClientError;
use conclave_proto::time::duration_of_ms;
use conclave_proto::v1::*;
use conclave_types::limits::MAX_ITEM_TIME_MS;
use tokio::sync::watch;

use super::actor::{Actor, pace};
use super::files::{call, until_stopped};
use super::jobs::ROOMS;
use super::{Workload, queues};
pub use ending::read_back;

const QUEUE: &str = "families";
/// The name of all signals.
const SIGNAL: &str = "go";
const MOST_SIGNALS: usize = 3;
/// Number of a worker's turns between two calls of the sender.
const SLOWDOWN: u32 = 4;

pub fn start_actors(workload: &mut Workload) {
    let [sender, first, second] = [(); 3].map(|()| workload.actor(0, &workload.stop.subscribe()));
    let sender = Actor { pace: pace(sender.pace.period() * SLOWDOWN), ..sender };
    let (ready, is_ready) = watch::channel(false);
    for actor in [first, second] {
        let (stopped, mut is_ready) = (actor.stopped(), is_ready.clone());
        workload.actors.spawn(until_stopped(stopped, async move {
            if is_ready.changed().await.is_ok() {
                worker::work(actor).await;
            }
        }));
    }
    workload.actors.spawn(until_stopped(sender.stopped(), send(sender, ready)));
}

async fn send(mut actor: Actor, ready: watch::Sender<bool>) {
    while actor.turn().await && prepare(&actor).await.is_err() {}
    ready.send_replace(true);
    while actor.turn().await {
        let room = actor.dice.pick(&ROOMS);
        let request = SendItemsRequest { parent: queue_name(room), items: vec![item("")], ..Default::default() };
        if let Ok(sent) = call(&actor, request).await {
            accompany(&mut actor, &job_name(room, sent.first_item)).await;
        }
    }
}

/// Fails while the cluster has hosts that know no waits.
async fn prepare(actor: &Actor) -> anyhow::Result<()> {
    call(actor, ListJobWaitsRequest { parent: format!("rooms/{}", ROOMS[0]), ..Default::default() }).await?;
    for room in ROOMS {
        // A parent that ran out of attempts would leave a child that waits for ever.
        let settings = QueueSettings { max_attempts: Some(0), ..Default::default() };
        queues::make(&actor.client, queue_name(room), settings).await?;
    }
    Ok(())
}

/// Gives a parent some signals, and then cancels it or lets it finish. The end of the run closes what this leaves open.
async fn accompany(actor: &mut Actor, name: &str) {
    actor.recorder.with_waiting_job(name, |_| ());
    for value in 0..actor.dice.roll(MOST_SIGNALS + 1) as u32 {
        // Signals without a pause pile up before the job waits for them.
        if actor.dice.roll(2) == 0 {
            actor.turn().await;
        }
        if signal(actor, name, Some(value)).await.is_ok() {
            actor.recorder.with_waiting_job(name, |job| job.signals.push(value));
        }
    }
    actor.turn().await;
    if actor.dice.roll(4) == 0 {
        let answer = call(actor, CancelJobRequest { name: name.into(), ..Default::default() }).await;
        actor.recorder.with_waiting_job(name, |job| job.was_cancelled = answer.is_ok_and(|answer| answer.cancelled));
    } else {
        let _ = close(actor, name).await;
    }
}

/// Gives a job its last signal. An acknowledged one is never repeated, which would hide a lost wake-up.
async fn close(actor: &Actor, name: &str) -> Result<(), ClientError> {
    if !actor.recorder.with_waiting_job(name, |job| job.is_closed) {
        match signal(actor, name, None).await {
            Err(error) if error.reason != Some(ErrorReason::JobEnded) => return Err(error),
            _ => actor.recorder.with_waiting_job(name, |job| job.is_closed = true),
        }
    }
    Ok(())
}

async fn signal(actor: &Actor, name: &str, value: Option<u32>) -> Result<SignalJobResponse, ClientError> {
    let request = SignalJobRequest {
        name: name.into(),
        signal: SIGNAL.into(),
        value: value.map(|value| JobValue { data: value.to_string().into(), ..Default::default() }),
        request_id: value.map(|value| format!("{name} {value}")).unwrap_or_default(),
        if_first: false,
    };
    match call(actor, request.clone()).await {
        Err(error) if error.is_transient() => call(actor, request).await,
        answer => answer,
    }
}

fn item(body: &str) -> NewItem {
    NewItem { body: body.to_owned().into(), keep_result: Some(duration_of_ms(MAX_ITEM_TIME_MS)), ..Default::default() }
}

fn queue_name(room: &str) -> String {
    format!("rooms/{room}/queues/{QUEUE}")
}

fn job_name(room: &str, item: u64) -> String {
    format!("rooms/{room}/jobs/{QUEUE}-{item}")
}
