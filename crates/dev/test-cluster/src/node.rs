//! Running gateways and workers.

use anyhow::Result;
use bytes::Bytes;
use conclave_cli::config::{self, GatewayConfig};
use conclave_cli::roles::embedded::{Embedding, Serving};
use conclave_client::Client;
use conclave_edge::{Edge, Limits};
use conclave_network::Network;
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tower::ServiceExt;

use crate::network;

/// A gateway with all edges and native services.
pub struct Gateway {
    network: Network,
    task: Task,
}

impl Gateway {
    pub(crate) fn start(config: GatewayConfig, embedding: Embedding) -> Result<Gateway> {
        let (clients, network) = network::listen();
        let stop = embedding.stop.clone();
        Ok(Gateway { network, task: Task::spawn(embedding.gateway(config, clients)?, stop) })
    }

    pub fn client(&self, credential: &str) -> Result<Client> {
        Ok(self.connect()?.with_token(credential)?)
    }

    /// Sends a request whose URI is a path, and reads the whole response.
    pub async fn http(&self, request: Request<impl Into<Bytes>>) -> Result<Response<Bytes>> {
        let request = request.map(|body| tonic::body::Body::new(Full::new(body.into())));
        let (head, body) = self.connect()?.channel().oneshot(request).await?.into_parts();
        Ok(Response::from_parts(head, body.collect().await?.to_bytes()))
    }

    /// Stops the gateway as SIGTERM does.
    pub async fn stop(self) -> Result<()> {
        self.task.stop().await
    }

    fn connect(&self) -> Result<Client> {
        Ok(Client::connect_lazy_over(&self.network, "localhost:7400")?)
    }
}

/// A worker with all jobs. Dropping it ends them at their next await, as a crash would.
pub struct Worker {
    /// Reaches system rooms, for as long as the worker runs.
    pub edge: Edge,
    task: Task,
}

impl Worker {
    pub(crate) fn start(
        config: &config::WorkerConfig,
        embedding: Embedding,
        adapt: impl FnOnce(&mut conclave_worker::Worker),
    ) -> Result<Worker> {
        let stop = embedding.stop.clone();
        let (serving, environment) = embedding.worker(config, adapt)?;
        Ok(Worker { edge: Edge::new("test", environment, Limits::default()), task: Task::spawn(serving, stop) })
    }

    /// Stops the worker as SIGTERM does, so that it hands its jobs back.
    pub async fn stop(self) -> Result<()> {
        self.task.stop().await
    }
}

struct Task {
    serving: AbortOnDropHandle<()>,
    stop: CancellationToken,
}

impl Task {
    fn spawn(serving: Serving, stop: CancellationToken) -> Task {
        // The panic shows the cause, also if the test never stops this node.
        let serving = tokio::spawn(async { serving.await.expect("a node failed") });
        Task { serving: AbortOnDropHandle::new(serving), stop }
    }

    async fn stop(self) -> Result<()> {
        self.stop.cancel();
        Ok(self.serving.await?)
    }
}
