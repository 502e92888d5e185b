//! Runs the calls of one room in order.

use std::sync::Arc;
use std::time::Duration;

use conclave_client::CallSender;
use conclave_edge::budget::{Held, Share};
use conclave_edge::refusal;
use conclave_proto::internal::v1::TableCall;
use conclave_proto::status::ApiError;
use futures::FutureExt;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};
use tracing::info;

use super::caller::{self, Caller};
use super::owned_room::OwnedRoom;
use super::parking::Parking;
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
        let budgets = [&tenure.calls, &tenure.spools_mib, &tenure.databases_mib];
        let [bytes, spools, databases] = budgets.map(|all| all.share(&call.project, &call.room_uid));
        tasks.spawn(serve(tenure, call.project.clone(), Parking::new(spools, databases), rx));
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
            _ => caller::refuse(request.output, &refusal(ApiError::overloaded(Duration::from_secs(1)))),
        }
    }
}

async fn serve(
    tenure: Arc<Tenure>,
    project: String,
    mut parking: Parking,
    mut requests: mpsc::Receiver<(Request, Held)>,
) {
    let mut owned: Option<OwnedRoom> = None;
    let mut snapshots_from = Instant::now();
    loop {
        let mut arriving = Box::pin(async {
            let request = timeout(IDLE_TIMEOUT, requests.recv()).await.ok()??;
            Some((request, tenure.running.take(&project).await))
        });
        let next = tokio::select! {
            biased;
            () = tenure.slot_wanted.notified(), if owned.is_some() => {
                if let Some(room) = owned.take() {
                    Box::pin(room.park(&mut parking)).await;
                }
                (&mut arriving).await
            }
            next = &mut arriving => next,
        };
        drop(arriving);
        let Some((first, _turn)) = next else { return };
        // The calls that wait already join the first one's commit.
        let mut waiting = Some(first);
        while let Some((request, _bytes)) = waiting {
            owned = Box::pin(answer(&tenure, owned, &mut parking, request)).await;
            waiting = owned.as_ref().filter(|room| room.can_defer_commit()).and_then(|_| requests.try_recv().ok());
        }
        if let Some(room) = &mut owned
            && Box::pin(room.settle()).await.is_err()
        {
            owned = None;
        }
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

/// Runs one call, whose reply may wait for [`OwnedRoom::settle`]. Returns the room unless it has failed.
async fn answer(
    tenure: &Arc<Tenure>,
    owned: Option<OwnedRoom>,
    parking: &mut Parking,
    Request { call, mut output }: Request,
) -> Option<OwnedRoom> {
    if output.closed().now_or_never().is_some() {
        return owned;
    }
    let caller = Caller::new(&tenure.edge, &call, output);
    let taken = match owned {
        Some(room) => Ok(room),
        None => Box::pin(OwnedRoom::take(tenure, &call, parking)).await,
    };
    match taken {
        Ok(room) => Box::pin(room.answer(&call, caller)).await,
        Err(failure) => {
            caller.fail(&failure);
            None
        }
    }
}
