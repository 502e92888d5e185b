//! Holds what all requests of one gateway's edge share, and makes the edge's calls to the gateway.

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

/// Number of connections to the gateway. Each carries up to 4,096 streams, and each mirror needs one stream.
const CONNECTIONS: usize = 16;
/// Maximum number of concurrent calls to the gateway. Leaves most of the gateway's own limit to other clients.
const MAX_CALLS: usize = 512;
/// Time after which a call stops counting against `MAX_CALLS`. Calls to a shard without a leader must not block others.
const COUNTED_FOR: Duration = Duration::from_millis(500);
/// Time limit of one call, including the time that it queues. The gateway itself retries for 10 s.
const CALL_TIMEOUT: Duration = Duration::from_secs(15);
/// Time after its last sign of life at which a window stops being live, unless claims end sooner.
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

    /// Returns the time for which a window stays live without a sign of life.
    pub fn window_ttl(&self) -> Duration {
        self.options.claim_ttl.min(WINDOW_TTL)
    }

    /// Counts one waiting call or event stream for as long as the permit is held.
    pub fn admit_wait(&self) -> Result<OwnedSemaphorePermit> {
        self.waits.clone().try_acquire_owned().map_err(|_| Error::unavailable("too many calls wait at this gateway"))
    }

    /// Returns the edge's own token for a project.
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
        // The caller may be a response body, which is not polled while its client does not read. A task of its own
        // keeps such a call from holding its permit.
        match AbortOnDropHandle::new(tokio::spawn(timeout(CALL_TIMEOUT, call))).await {
            Ok(Ok(answer)) => answer,
            _ => Err(Status::unavailable("the cluster did not answer in time").into()),
        }
    }
}
