//! Serves health checks and metrics on a separate port without TLS, for orchestrators whose probes cannot use TLS.

use std::sync::Arc;

use anyhow::{Context, Result};
use conclave_network::Incoming;
use conclave_telemetry::{Figures, Source, page};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;
use tonic::service::Routes;
use tonic::transport::Server;
use tonic_health::ServingStatus;
use tracing::{error, info};

use crate::config::Address;

/// Service names of the gRPC health checks: `READY` for readiness, and `LIVE` for liveness. A gateway uses the same
/// names on its client port.
const READY: &str = "";
const LIVE: &str = "live";

/// Binds the probe port, if one is configured.
pub(super) async fn bind(address: Option<&Address>) -> Result<Option<TcpListener>> {
    let Some(address) = address else { return Ok(None) };
    let listener = crate::listen::on(address).await.with_context(|| {
        format!("cannot listen on {address}: is another process there? Choose another --probe-listen")
    })?;
    let address = listener.local_addr()?;
    info!(%address, "listening for probes");
    Ok(Some(listener))
}

/// Returns a route that serves `source` as Prometheus metrics.
pub(super) fn metrics_page(source: Arc<dyn Source>) -> Routes {
    let metrics = axum::routing::get(move || async move { page::response(&Figures::of(&*source)) });
    let mut routes = Routes::default();
    let router = routes.axum_router_mut();
    *router = std::mem::take(router).route(page::PATH, metrics);
    routes
}

/// Serves the HTTP routes in `pages` and the gRPC health service, until the returned handle is dropped. The health
/// service reports the node as ready while `is_ready` returns true for the current value of `state`.
pub(super) fn spawn<T: Send + Sync + 'static>(
    listener: TcpListener,
    pages: Routes,
    mut state: watch::Receiver<T>,
    is_ready: fn(&T) -> bool,
) -> AbortOnDropHandle<()> {
    AbortOnDropHandle::new(tokio::spawn(async move {
        let (reporter, health) = tonic_health::server::health_reporter();
        reporter.set_service_status(READY, ServingStatus::NotServing).await;
        reporter.set_service_status(LIVE, ServingStatus::Serving).await;
        let report = async {
            loop {
                let is_serving = is_ready(&state.borrow_and_update());
                let status = if is_serving { ServingStatus::Serving } else { ServingStatus::NotServing };
                reporter.set_service_status(READY, status).await;
                if state.changed().await.is_err() {
                    return reporter.set_service_status(READY, ServingStatus::NotServing).await;
                }
            }
        };
        let router = Server::builder().accept_http1(true).add_routes(pages).add_service(health);
        if let ((), Err(reason)) = tokio::join!(report, router.serve_with_incoming(Incoming::from(listener))) {
            error!(%reason, "the probe listener failed");
        }
    }))
}
