//! Holds what all requests to one edge share, and makes the edge's calls to its gateway.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, SystemTime};

use conclave_auth::EdgeKey;
use conclave_budget::{Budget, Held, Memory, Turn, Turns};
use conclave_client::{Client, ClientError};
use conclave_network::{Network, Peer};
use conclave_outgoing::Outgoing;
use conclave_proto::methods::Call;
use conclave_telemetry::trace;
use conclave_types::Clock;
use conclave_websocket::{Refused, Upgrade};
use futures::FutureExt;
use http::{HeaderMap, Request, Response};
use tokio::sync::{Semaphore, watch};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::{AbortOnDropHandle, TaskTracker};
use tracing::Span;

use crate::metrics::Instruments;
use crate::{Body, HttpService, unavailable};

/// Number of connections to the gateway. One task serves each connection, so several use more cores.
const CONNECTIONS: usize = 16;
/// Maximum number of concurrent calls of one project from one edge to the gateway. The gateway has its own limit on the
/// concurrent calls of all its clients. This number leaves most of that capacity to other clients.
const MAX_CALLS: usize = 512;
/// Time after which an unanswered call stops counting against `MAX_CALLS`. Otherwise, calls that wait for a shard
/// without a leader could use up the limit and block all other calls.
const COUNTED_FOR: Duration = Duration::from_millis(500);
/// Time limit of one call to the gateway. It includes the time that the call waits while `MAX_CALLS` other calls are
/// running. The limit exceeds the 10 s for which the gateway itself retries.
const CALL_TIMEOUT: Duration = Duration::from_secs(15);

/// Maximum number of one edge's requests through [`Outgoing::send`], which has the same limit for the whole process.
const MAX_OUTGOING: usize = 256;

/// The things that a gateway's process gives to all its edges.
#[derive(Clone)]
pub struct Environment {
    /// A network in which every address leads to the gateway.
    pub network: Network,
    /// The gateway's gRPC API without a connection.
    pub api: HttpService,
    /// Signs credentials that the gateway accepts.
    pub key: EdgeKey,
    pub signer: crate::TokenSigner,
    /// Changes whenever a key or token may have been revoked.
    pub revocations: watch::Receiver<()>,
    /// Cancelled when the gateway begins to stop.
    pub closing: CancellationToken,
    /// The work for which a stopping gateway waits.
    pub finishing: TaskTracker,
    /// The gateway's memory, in which mirrors count.
    pub memory: Memory,
    /// True if the gateway's port uses TLS.
    pub tls: bool,
    pub outgoing: Arc<Outgoing>,
    pub meter: Arc<dyn conclave_auth::meter::Meter>,
    /// The only source of the date for edges and workers, so that a test can move it.
    pub clock: Arc<dyn Clock>,
}

/// The budgets of one edge at one gateway. Edges share no budget, so the clients of one cannot shut out another's.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// Maximum number of waiting calls, event streams and WebSockets, counted together. Other participants may add 60%
    /// to those of the first. Default 50,000.
    pub max_waits: usize,
    /// Maximum size of the entries in all mirrors. Default 256 MiB.
    pub mirror_bytes: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Limits { max_waits: 50_000, mirror_bytes: 256 << 20 }
    }
}

/// One edge at one gateway. Clones are cheap and share everything.
#[derive(Clone)]
pub struct Edge(pub(crate) Arc<Shared>);

pub(crate) struct Shared {
    pub name: &'static str,
    pub environment: Environment,
    limits: Limits,
    pub instruments: Instruments,
    pub waits: Budget,
    pub mirror_budget: Budget,
    outgoing_turns: Turns,
    pub system_rooms: crate::system::SystemRooms,
    clients: Vec<Client>,
    next_client: AtomicUsize,
    /// The budget of each project, so that no project waits behind another one's calls.
    calls: parking_lot::Mutex<BTreeMap<Option<Arc<str>>, Arc<Semaphore>>>,
}

impl Edge {
    /// Creates the edge `name`, which connects at its first call. Must be called inside a tokio runtime.
    pub fn new(name: &'static str, environment: Environment, limits: Limits) -> Edge {
        let connect = |_| Client::connect_lazy_over(&environment.network, "gateway:80").expect("the address is valid");
        Edge(Arc::new(Shared {
            clients: (0..CONNECTIONS).map(connect).map(Client::with_request_ids).collect(),
            next_client: AtomicUsize::new(0),
            calls: Default::default(),
            waits: Budget::for_one(limits.max_waits),
            outgoing_turns: Turns::with_reserve(MAX_OUTGOING),
            mirror_budget: Budget::new(limits.mirror_bytes),
            system_rooms: Default::default(),
            instruments: Instruments::default(),
            name,
            environment,
            limits,
        }))
    }

    /// Returns the token that is cancelled when the gateway begins to stop. The edge must then end its open responses.
    pub fn closing(&self) -> &CancellationToken {
        &self.0.environment.closing
    }

    /// Runs `work` in a task that outlives its client. A stopping gateway waits for it, but no longer than `limit`.
    pub fn finish_before_stop<T: Send + 'static>(
        &self,
        limit: Duration,
        work: impl Future<Output = T> + Send + 'static,
    ) -> tokio::task::JoinHandle<Option<T>> {
        let closing = self.closing().clone();
        let work = Box::pin(Peer::current().scope(work));
        self.0.environment.finishing.spawn(async move {
            tokio::select! {
                result = work => Some(result),
                () = closing.cancelled().then(|()| tokio::time::sleep(limit)) => None,
            }
        })
    }

    /// True if the gateway's port uses TLS.
    pub fn tls(&self) -> bool {
        self.0.environment.tls
    }

    /// Returns the time by the gateway's clock. Measure durations with Tokio's `Instant`.
    pub fn now(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH + self.0.environment.clock.precise_wall()
    }

    /// Returns [`Self::now`] in milliseconds since the Unix epoch.
    pub fn now_ms(&self) -> u64 {
        self.0.environment.clock.wall().0
    }

    /// Returns [`Self::now`] in seconds since the Unix epoch.
    pub fn now_seconds(&self) -> u64 {
        self.now_ms() / 1_000
    }

    /// Returns the gateway's budget of memory, for the buffers that belong to no HTTP request.
    pub fn memory(&self) -> &Budget {
        self.0.environment.memory.budget()
    }

    /// Returns the client for all requests whose address a tenant chooses.
    pub fn outgoing(&self) -> &Outgoing {
        &self.0.environment.outgoing
    }

    /// Waits for a project's turn to use [`Outgoing::send`], so that its slow servers delay no other project.
    pub async fn outgoing_turn(&self, project: &str) -> Turn {
        self.0.outgoing_turns.take(project).await
    }

    /// Returns a permit for one waiting call, event stream or WebSocket. Fails beyond the share of [`Limits::max_waits`].
    /// Clients that have not shown a credential yet pass empty names, and so have one share together.
    pub fn acquire_wait_permit(&self, project: &str, participant: &str) -> Result<Held, ClientError> {
        let counted = conclave_budget::Footprint::current().count_connection(project, participant, 1);
        counted.map_err(|holder| crate::refusal(conclave_proto::status::ApiError::connections_used(holder)))?;
        self.0.waits.share(project, participant).take(1).map_err(|whose| {
            let limit = self.0.limits.max_waits;
            unavailable(format!("too many calls wait at this gateway: the {whose} has its share of {limit}; end some"))
        })
    }

    /// Accepts a WebSocket handshake. Return the response, and await [`Upgrade::socket`] in a task that holds a
    /// [wait permit](Self::acquire_wait_permit).
    pub fn upgrade<B>(&self, request: &mut Request<B>) -> Result<(Response<Body>, Upgrade), Refused> {
        Ok((conclave_websocket::accept(request.method(), request.headers())?, Upgrade::of(request)))
    }

    /// Returns the gateway's gRPC API, for requests that are already encoded and carry their own credential.
    pub fn api(&self) -> HttpService {
        self.0.environment.api.clone()
    }

    /// Opens a connection to the gateway, for a client in another process.
    pub async fn dial(&self) -> std::io::Result<Box<dyn conclave_network::Connection>> {
        match &self.0.environment.network {
            Network::Tls(network) | Network::Other(network) => network.dial("gateway:80").await,
            Network::System => Err(std::io::ErrorKind::Unsupported.into()),
        }
    }

    /// Returns a client for streams and sessions.
    pub fn client(&self, credential: &str) -> Result<Client, ClientError> {
        Ok(self.next_client().with_token(credential)?.with_headers(Peer::current().to_headers()))
    }

    /// Makes one unary call within the edge's budget of calls, and within 15 s. A write gets a request id.
    pub async fn call<R: Call>(&self, credential: &str, request: R) -> Result<R::Response, ClientError> {
        self.call_for(None, credential, request).await
    }

    /// Returns the budget of a project, or of the calls whose project is not known.
    fn call_budget(&self, project: Option<Arc<str>>) -> Arc<Semaphore> {
        let mut budgets = self.0.calls.lock();
        if !budgets.contains_key(&project) {
            budgets.retain(|_, budget| Arc::strong_count(budget) > 1);
        }
        budgets.entry(project).or_insert_with(|| Arc::new(Semaphore::new(MAX_CALLS))).clone()
    }

    /// Like [`Self::call`], within the budget of `project`.
    pub(crate) async fn call_for<R: Call>(
        &self,
        project: Option<Arc<str>>,
        credential: &str,
        request: R,
    ) -> Result<R::Response, ClientError> {
        let client = self.client_in_current_trace(credential)?;
        let calls = self.call_budget(project);
        let call = async move {
            let permit = calls.acquire().await;
            let mut call = pin!(client.call(request));
            if let Ok(answer) = timeout(COUNTED_FOR, &mut call).await {
                return answer;
            }
            drop(permit);
            call.await
        };
        // Run the call in its own task, so that it progresses even if this future is not polled. That happens when this
        // future runs inside an HTTP response body whose client has stopped reading. A stalled call would never release
        // its semaphore permit.
        match AbortOnDropHandle::new(tokio::spawn(timeout(CALL_TIMEOUT, call))).await {
            Ok(Ok(answer)) => answer,
            _ => Err(unavailable("the cluster did not answer in time")),
        }
    }

    fn client_in_current_trace(&self, credential: &str) -> Result<Client, ClientError> {
        let mut headers = HeaderMap::new();
        trace::inject(&Span::current(), &mut headers);
        Ok(self.client(credential)?.with_headers(headers))
    }

    fn next_client(&self) -> &Client {
        &self.0.clients[self.0.next_client.fetch_add(1, Ordering::Relaxed) % CONNECTIONS]
    }
}
