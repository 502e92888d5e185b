//! Actors that write, move, delete, list and download a few files, in a room of their own.

mod readers;
mod writers;

use bytes::Bytes;
use conclave_client::ClientError;
use conclave_proto::methods::Call;
use conclave_proto::time::duration_of_ms;
use conclave_proto::v1::{FileLimits, UpdateFileLimitsRequest};
use tokio::time::timeout;
use tonic::Status;

use super::Workload;
use super::actor::{ANSWER_WITHIN, Actor, pace};
use crate::dice::Dice;

pub use readers::read_back;

pub const ROOM: &str = "load-files";
pub const ROOM_NAME: &str = "rooms/load-files";
/// Factor by which these actors act less often than the others.
const SLOWDOWN: u32 = 4;
/// Lifetime of abandoned uploads and of replaced versions: short, so that their removal meets faults too.
const LIFETIME_MS: u64 = 3_000;

pub fn start_actors(workload: &mut Workload) {
    let [first, second, reader] = [(); 3].map(|()| {
        let actor = workload.actor(0, &workload.stop.subscribe());
        Actor { name: ROOM_NAME.to_owned(), pace: pace(actor.pace.period() * SLOWDOWN), ..actor }
    });
    workload.actors.spawn(until_stopped(first.stopped(), writers::write(first, workload.load.large_sends)));
    workload.actors.spawn(until_stopped(second.stopped(), writers::write(second, workload.load.large_sends)));
    workload.actors.spawn(until_stopped(reader.stopped(), readers::read(reader)));
}

/// Ends an actor in the middle of a transfer, whose calls together could outlast the time limit for stopping.
pub async fn until_stopped(stopped: impl Future<Output = ()>, work: impl Future<Output = ()>) {
    tokio::select! {
        biased;
        () = stopped => {}
        () = work => {}
    }
}

/// Waits until all hosts support files, and sets the room's grace time.
async fn prepare_room(actor: &mut Actor) {
    while actor.turn().await {
        let limits = Some(FileLimits { download_grace: Some(duration_of_ms(LIFETIME_MS)), ..Default::default() });
        let request = UpdateFileLimitsRequest { parent: ROOM_NAME.to_owned(), limits, ..Default::default() };
        if call(actor, request).await.is_ok() {
            return;
        }
    }
}

pub async fn call<R: Call>(actor: &Actor, request: R) -> Result<R::Response, ClientError> {
    match timeout(ANSWER_WITHIN, Box::pin(actor.client.call(request))).await {
        Ok(result) => result,
        Err(_) => Err(Status::deadline_exceeded("no answer in time").into()),
    }
}

fn file_name(path: &str) -> String {
    format!("{ROOM_NAME}/files/{path}")
}

/// Returns the content of the write that has this size.
fn content(size: u64) -> Bytes {
    let mut dice = Dice::new(size);
    (0..size).map(|_| dice.roll(256) as u8).collect()
}
