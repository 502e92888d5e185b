//! Runs the calls of one room in order.

use std::sync::Arc;
use std::time::Duration;

use conclave_client::{CallSender, ClientError};
use conclave_edge::budget::{Held, Share};
use conclave_edge::{Outcome, refusal};
use conclave_proto::internal::v1::{TableCall, TableReply};
use conclave_proto::methods::Method;
use conclave_proto::status::{ApiError, to_session_frame_status};
use conclave_proto::v1::CallItem;
use futures::FutureExt;
use http::HeaderMap;
use prost::Message;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};
use tracing::{debug, info};

use super::owned_room::OwnedRoom;
use super::parking::Parked;
use super::{Failure, Tenure};

/// Maximum number and total size of the calls that wait in one room.
const MAX_WAITING: usize = 256;
const MAX_WAITING_BYTES: usize = 64 << 20;
/// Maximum size of the calls that wait in all rooms of a server.
pub(super) const MAX_SERVER_BYTES: usize = 256 << 20;
/// Estimated memory of a waiting call, without its request.
const CALL_BYTES: usize = 4 << 10;
/// Time without a call after which a room's engine ends. Its spools last as long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10 * 60);
/// Time without snapshots after one was refused, so that a room near its quota can still delete rows.
const SNAPSHOT_PAUSE: Duration = Duration::from_secs(5 * 60);

/// A call, and the way back to its gateway. If it is dropped, the gateway repeats it.
pub struct Request {
    pub call: TableCall,
    pub output: CallSender,
}

pub struct Queue {
    tx: mpsc::Sender<(Request, Held)>,
    bytes: Share,
}

impl Queue {
    /// Starts the queue of the room that `call` names.
    pub(super) fn start(tenure: Arc<Tenure>, call: &TableCall, tasks: &mut JoinSet<()>) -> Queue {
        let (tx, rx) = mpsc::channel(MAX_WAITING);
        let [bytes, parking] = [&tenure.calls, &tenure.parking_mib].map(|all| all.share(&call.project, &call.room_uid));
        tasks.spawn(serve(tenure, parking, rx));
        Queue { tx, bytes }
    }

    pub fn is_open(&self) -> bool {
        !self.tx.is_closed()
    }

    pub fn push(&self, request: Request) {
        let bytes = self.bytes.take(CALL_BYTES + request.call.request.len()).ok();
        match (self.tx.try_reserve(), bytes.filter(|_| self.bytes.used() <= MAX_WAITING_BYTES)) {
            (Ok(place), Some(bytes)) => place.send((request, bytes)),
            // An earlier attempt may have taken effect, so only a first attempt can be refused.
            _ if request.call.repeated || !self.is_open() => request.output.fail(0, "the room's queue is full"),
            _ => reply(request.output, &error_reply(&refusal(ApiError::overloaded(Duration::from_secs(1))))),
        }
    }
}

async fn serve(tenure: Arc<Tenure>, parking: Share, mut requests: mpsc::Receiver<(Request, Held)>) {
    let mut owned: Option<OwnedRoom> = None;
    let mut parked: Option<Parked> = None;
    let mut snapshots_from = Instant::now();
    loop {
        let mut next = Box::pin(async {
            let request = timeout(IDLE_TIMEOUT, requests.recv()).await.ok()??;
            Some((request, tenure.running.take(parking.project()).await))
        });
        let next = tokio::select! {
            biased;
            () = tenure.slot_wanted.notified(), if owned.is_some() => {
                if let Some(room) = owned.take() {
                    parked = Box::pin(Parked::take_from(room, &tenure, &parking)).await;
                }
                next.await
            }
            next = &mut next => next,
        };
        let Some(((mut request, _bytes), _turn)) = next else { return };
        if request.output.closed().now_or_never().is_some() {
            continue;
        }
        owned = Box::pin(answer(&tenure, owned, &mut parked, request)).await;
        if let Some(room) = &mut owned
            && let Err(failure) = Box::pin(room.tidy(snapshots_from)).await
        {
            info!(%failure, "a database's snapshot or cleanup is postponed");
            if matches!(failure, Failure::Refused(_)) {
                snapshots_from = Instant::now() + SNAPSHOT_PAUSE;
            }
            owned = None;
        }
    }
}

/// Answers one call. Returns the room unless its engine may now differ from its storage.
async fn answer(
    tenure: &Arc<Tenure>,
    owned: Option<OwnedRoom>,
    parked: &mut Option<Parked>,
    Request { call, output }: Request,
) -> Option<OwnedRoom> {
    let name = Method::by_path(&call.method).map_or("unknown", |method| method.name);
    let operation = tenure.edge.operation(name, &HeaderMap::new());
    let answering = async {
        let mut room = match owned {
            Some(room) => room,
            None => Box::pin(OwnedRoom::take(tenure, &call)).await?,
        };
        if let Some(parked) = parked.take() {
            Box::pin(room.resume_spools(parked.folder.path())).await?;
        }
        Box::pin(room.answer(&call)).await.map(|answer| (room, answer))
    };
    match answering.await {
        Ok((room, answer)) => {
            operation.finish(if answer.error.is_empty() { Outcome::Ok } else { Outcome::Refused });
            reply(output, &answer);
            return Some(room);
        }
        Err(Failure::Refused(error)) => {
            info!(%error, room = call.room.as_str(), "a call has ended the room's engine");
            operation.finish(Outcome::Refused);
            reply(output, &error_reply(&error));
        }
        Err(Failure::Repeat(error)) => {
            debug!(%error, room = call.room.as_str(), "a call goes back to its gateway");
            operation.finish(Outcome::Failed);
            output.fail(0, &error.message);
        }
    }
    None
}

fn reply(output: CallSender, reply: &TableReply) {
    // This fails only if the gateway no longer waits.
    let _ = output.finish_with(CallItem { data: reply.encode_to_vec().into(), ..Default::default() });
}

fn error_reply(error: &ClientError) -> TableReply {
    TableReply { error: to_session_frame_status(&error.to_status()).encode_to_vec().into(), ..Default::default() }
}
