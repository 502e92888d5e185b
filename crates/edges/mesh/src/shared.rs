//! Holds the state that all requests to an MCP server share. The MCP server runs inside a gateway, and this module also
//! makes its gRPC calls to that gateway.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use conclave_client::{Client, ClientError};
use conclave_network::Network;
use conclave_proto::methods::Call;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tonic::Status;

use crate::error::{Error, Result};
use crate::mirror::Mirrors;
use crate::{Credentials, Options};

/// Number of connections to the gateway. Each connection carries up to 4,096 streams. Each meshwork that is cached in
/// memory needs one stream to watch its room.
const CONNECTIONS: usize = 16;
/// Maximum number of concurrent calls from this crate to the gateway. The gateway has its own limit on the concurrent
/// calls of all its clients. This number leaves most of that capacity to other clients.
const MAX_CALLS: usize = 512;
/// Time after which an unanswered call stops counting against `MAX_CALLS`. Otherwise, calls that wait for a shard
/// without a leader could use up the limit and block all other calls.
const COUNTED_FOR: Duration = Duration::from_millis(500);
/// Time limit of one call to the gateway. It includes the time that the call waits while `MAX_CALLS` other calls are
/// running. The limit exceeds the 10 s for which the gateway itself retries.
const CALL_TIMEOUT: Duration = Duration::from_secs(15);
/// Time after which a silent window loses the right to act as its agent. If the option `claim_ttl` is shorter, that
/// time applies instead.
const WINDOW_TTL: Duration = Duration::from_secs(5 * 60);

pub(crate) struct Shared {
    pub options: Options,
    /// Cancelled when the gateway begins to stop.
    pub closing: CancellationToken,
    pub credentials: Arc<dyn Credentials>,
    pub mirrors: Mirrors,
    clients: Vec<Client>,
    next_client: AtomicUsize,
    calls: Arc<Semaphore>,
    waits: Arc<Semaphore>,
}

impl Shared {
    pub fn new(
        network: &Network,
        credentials: Arc<dyn Credentials>,
        options: Options,
        closing: CancellationToken,
    ) -> Shared {
        let connect = |_| Client::connect_lazy_over(network, "gateway:80").expect("the address is valid");
        Shared {
            clients: (0..CONNECTIONS).map(connect).map(Client::with_request_ids).collect(),
            next_client: AtomicUsize::new(0),
            calls: Arc::new(Semaphore::new(MAX_CALLS)),
            waits: Arc::new(Semaphore::new(options.max_waits)),
            mirrors: Mirrors::new(),
            options,
            closing,
            credentials,
        }
    }

    /// Returns how long an agent's window stays live after its last sign of life.
    pub fn editor_lease_duration(&self) -> Duration {
        self.options.claim_ttl.min(WINDOW_TTL)
    }

    /// Returns a permit for one waiting call or event stream. Fails if the gateway has reached its limit on these.
    pub fn acquire_wait_permit(&self) -> Result<OwnedSemaphorePermit> {
        self.waits.clone().try_acquire_owned().map_err(|_| Error::unavailable("too many calls wait at this gateway"))
    }

    /// Returns the token with which this service itself accesses a project's rooms.
    pub fn token(&self, project: &str) -> std::result::Result<String, ClientError> {
        self.credentials.token(project).ok_or_else(|| Status::unavailable("the cluster's keys are unknown").into())
    }

    pub fn client(&self, token: &str) -> std::result::Result<Client, ClientError> {
        self.clients[self.next_client.fetch_add(1, Ordering::Relaxed) % CONNECTIONS].with_token(token)
    }

    /// Makes one unary call with this token.
    pub async fn call<R: Call>(&self, token: &str, request: R) -> std::result::Result<R::Response, ClientError> {
        let (client, calls) = (self.client(token)?, self.calls.clone());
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
            _ => Err(Status::unavailable("the cluster did not answer in time").into()),
        }
    }
}
