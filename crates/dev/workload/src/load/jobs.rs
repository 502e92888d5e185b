//! Jobs in several rooms: one actor sends and cancels them, a pool of two answers in streams, and another actor reads.

mod readers;
mod worker;

use conclave_proto::time::duration_of_ms;
use conclave_proto::v1::{CancelJobRequest, ListStreamsRequest, NewItem, SendItemsRequest};
use conclave_types::limits::MAX_ITEM_TIME_MS;
use tokio::sync::watch;

use super::Workload;
use super::actor::{Actor, pace};
use super::files::{call, until_stopped};
pub use readers::{found, number, read_back, read_outcome};
pub use worker::{commit_request, consume_request};

pub const ROOMS: [&str; 3] = ["pooled-a", "pooled-b", "pooled-c"];
const QUEUE: &str = "prompts";
/// Number of a worker's turns between two sends. An attempt takes about as many.
const SLOWDOWN: u32 = 6;

pub fn start_actors(workload: &mut Workload) {
    let [sender, reader, first, second] = [(); 4].map(|()| workload.actor(0, &workload.stop.subscribe()));
    let sender = Actor { pace: pace(sender.pace.period() * SLOWDOWN), ..sender };
    let (latest, sent) = watch::channel(String::new());
    for actor in [first, second] {
        let (stopped, mut sent) = (actor.stopped(), sent.clone());
        workload.actors.spawn(until_stopped(stopped, async move {
            if sent.changed().await.is_ok() {
                worker::work(actor).await;
            }
        }));
    }
    workload.actors.spawn(until_stopped(sender.stopped(), send(sender, latest)));
    workload.actors.spawn(until_stopped(reader.stopped(), readers::follow(reader, sent)));
}

async fn send(mut actor: Actor, latest: watch::Sender<String>) {
    // A cluster with old hosts has neither jobs nor streams.
    let probe = ListStreamsRequest { parent: format!("rooms/{}", ROOMS[0]), ..Default::default() };
    while actor.turn().await && call(&actor, probe.clone()).await.is_err() {}
    while actor.turn().await {
        let room = actor.dice.pick(&ROOMS);
        let items = vec![NewItem { keep_result: Some(duration_of_ms(MAX_ITEM_TIME_MS)), ..Default::default() }];
        let request = SendItemsRequest { parent: format!("rooms/{room}/queues/{QUEUE}"), items, ..Default::default() };
        let Ok(sent) = call(&actor, request).await else { continue };
        let name = job_name(room, sent.first_item);
        actor.recorder.with_job(&name, |_| ());
        latest.send_replace(name.clone());
        if actor.dice.roll(5) == 0 {
            tokio::time::sleep(actor.dice.time(actor.pace.period())).await;
            let answer = call(&actor, CancelJobRequest { name: name.clone(), ..Default::default() }).await;
            actor.recorder.with_job(&name, |job| job.was_cancelled = answer.is_ok_and(|answer| answer.cancelled));
        }
    }
}

fn job_name(room: &str, item: u64) -> String {
    format!("rooms/{room}/jobs/{QUEUE}-{item}")
}

fn job_id(name: &str) -> String {
    name.rsplit('/').next().unwrap_or_default().to_owned()
}

/// Returns the name of a job's stream, or of its counter in `state`.
fn name_in(collection: &str, job: &str) -> String {
    job.replace("/jobs/", &format!("/{collection}/"))
}
