//! The table server: holds a lease, accepts the calls of gateways, and queues them by room.

mod caller;
mod engine;
mod failure;
mod group;
mod lease;
mod owned_room;
mod parking;
mod queue;
mod receipts;

use std::collections::HashMap;
use std::convert::Infallible;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use conclave_client::{ClientError, IncomingCall, Offer, Session};
use conclave_edge::Edge;
use conclave_edge::budget::{Budget, Turns};
use conclave_proto::internal::v1::TableCall;
use conclave_proto::v1::{Tool, Toolkit};
pub(crate) use engine::Engine;
pub(crate) use failure::Failure;
use prost::Message;
use queue::{Queue, Request};
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tracing::info;
use uuid::Uuid;

use crate::{confinement, directory};

/// File name of the engine's program.
pub const PROGRAM: &str = "conclave-tables";
/// Pause between two looks for the program, and between two leases.
const PAUSE: Duration = Duration::from_millis(250);
/// Time for giving up the lease. Otherwise it expires.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(2);
/// Longest wait of [`Server::ready`]. It covers several elections.
const READY_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Options {
    /// Path of the engine's program. The server waits until it exists.
    pub program: PathBuf,
    /// Folder for the local copies of databases.
    pub cache: PathBuf,
    /// Time after which a silent server is no longer listed.
    pub lease: Duration,
    /// Time for which one call may compute.
    pub time_limit: Duration,
    /// Memory of one engine.
    pub memory_bytes: u64,
    /// Maximum number of engines.
    pub max_rooms: usize,
}

/// One of any number of equal table servers.
pub struct Server {
    edge: Edge,
    options: Options,
    /// Notified when a lease begins.
    listed: Arc<Notify>,
}

/// A server during one lease. All its engines and queued calls end with the lease.
struct Tenure {
    id: String,
    edge: Edge,
    options: Options,
    /// One place for each engine.
    slots: Turns,
    /// One place for each room with a running call. The reserve keeps some engines idle, and so open to other projects.
    running: Turns,
    /// The bytes of the calls that wait or run.
    calls: Budget,
    /// Asks the room that has been idle longest to give up its engine.
    slot_wanted: Notify,
    /// The size of the parked spools.
    spools_mib: Budget,
    /// The size of the parked databases.
    databases_mib: Budget,
}

impl Server {
    pub fn new(edge: Edge, options: Options) -> Server {
        Server { edge, options, listed: Arc::default() }
    }

    /// Waits a bounded time until gateways can find the server. Does not wait if the engine's program is missing.
    pub fn ready(&self) -> impl Future<Output = ()> + use<> {
        wait_until_listed(self.options.program.clone(), self.listed.clone())
    }

    /// Serves until [`Edge::closing`] fires. Gateways repeat the calls that this interrupts at other servers.
    pub async fn run(self) -> io::Result<()> {
        let Server { edge, options, listed } = self;
        std::fs::create_dir_all(&options.cache)?;
        let private = std::fs::Permissions::from_mode(0o700);
        let cache =
            tempfile::Builder::new().prefix("conclave-tables-").permissions(private).tempdir_in(&options.cache)?;
        let options = Options { cache: cache.path().to_owned(), ..options };
        edge.closing().run_until_cancelled(wait_for_file(&options.program)).await;
        edge.closing().run_until_cancelled(confinement::report(options.clone())).await;
        while !edge.closing().is_cancelled() {
            let tenure = Arc::new(Tenure {
                id: Uuid::new_v4().simple().to_string(),
                edge: edge.clone(),
                options: options.clone(),
                slots: Turns::new(options.max_rooms),
                running: Turns::with_reserve(options.max_rooms),
                calls: Budget::new(queue::MAX_SERVER_BYTES),
                slot_wanted: Notify::new(),
                spools_mib: Budget::new(options.max_rooms * parking::MIB_PER_ENGINE),
                databases_mib: Budget::new(parking::DATABASES_MIB),
            });
            if let Some(Err(error)) = edge.closing().run_until_cancelled(Box::pin(tenure.serve(&listed))).await {
                info!(%error, "table server has no lease, and asks for a new one");
            }
            let _ = timeout(LEAVE_TIMEOUT, Box::pin(directory::leave(&edge, &tenure.id))).await;
            edge.closing().run_until_cancelled(sleep(PAUSE)).await;
        }
        Ok(())
    }
}

impl Tenure {
    async fn serve(self: &Arc<Self>, listed: &Notify) -> Result<Infallible, ClientError> {
        let room = directory::call_room(&self.edge, &self.id);
        room.prepare().await?;
        let session = Session::open(&room.actor.client()?, &room.path()).await?;
        let tools = vec![Tool { name: directory::TOOL.into(), ..Default::default() }];
        let offer = session.offer(Toolkit { name: self.id.clone(), tools, ..Default::default() }).await?;
        tokio::select! {
            ended = Box::pin(lease::keep(self, listed)) => ended,
            ended = self.accept(offer) => ended,
        }
    }

    async fn accept(self: &Arc<Self>, mut offer: Offer) -> Result<Infallible, ClientError> {
        let mut arriving = JoinSet::new();
        let mut rooms = JoinSet::new();
        let mut queues: HashMap<String, Queue> = HashMap::new();
        loop {
            tokio::select! {
                call = offer.next() => drop(arriving.spawn(receive(call?))),
                Some(arrived) = arriving.join_next() => {
                    let Ok(Some(request)) = arrived else { continue };
                    let queue = queues.entry(request.call.room_uid.clone());
                    queue.or_insert_with(|| Queue::start(self.clone(), &request.call, &mut rooms)).push(request);
                }
                Some(_) = rooms.join_next() => queues.retain(|_, queue| queue.is_open()),
            }
        }
    }
}

async fn receive(IncomingCall { input, output, .. }: IncomingCall) -> Option<Request> {
    let call = TableCall::decode(input.last().await.ok()?.data).ok()?;
    Some(Request { call, output })
}

async fn wait_for_file(path: &Path) {
    while !path.is_file() {
        sleep(PAUSE).await;
    }
}

async fn wait_until_listed(program: PathBuf, listed: Arc<Notify>) {
    if program.is_file() {
        let _ = timeout(READY_TIMEOUT, listed.notified()).await;
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn readiness_waits_for_the_lease_only_if_the_program_exists() {
        let program = tempfile::NamedTempFile::new().unwrap();
        let listed = Arc::new(Notify::new());
        let is_ready = |program: &Path| wait_until_listed(program.into(), listed.clone()).now_or_never().is_some();
        assert!(is_ready(&program.path().join("missing")));
        assert!(!is_ready(program.path()));
        listed.notify_one();
        assert!(is_ready(program.path()));
    }
}
