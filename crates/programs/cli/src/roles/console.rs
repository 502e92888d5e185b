//! Mounts the console on a gateway.

use std::convert::Infallible;
use std::sync::Arc;

use conclave_access::sign_in;
use conclave_cluster::{ClusterTable, TableWatch};
use conclave_edge::HttpService;
use conclave_gateway::Gateway;
use http::{Request, StatusCode};
use tonic::body::Body;

pub(super) fn mount(gateway: &mut Gateway, tables: TableWatch) {
    let service = HttpService::new(tower::service_fn(move |request: Request<Body>| {
        let request = request.map(drop);
        let providers = Providers(tables.borrow().clone());
        let answering = tokio::task::spawn_blocking(move || conclave_page::answer(&request, &providers));
        async move {
            let answer = answering.await.unwrap_or_else(|_| conclave_page::failure(StatusCode::SERVICE_UNAVAILABLE));
            Ok::<_, Infallible>(answer.map(|bytes| Body::new(axum::body::Body::from(bytes))))
        }
    }));
    for path in conclave_page::PATHS {
        gateway.mount(path, service.clone());
    }
}

/// The identity providers in the cluster table, once the gateway has received it.
struct Providers(Option<Arc<ClusterTable>>);

impl conclave_page::SignIn for Providers {
    fn origins(&self) -> Vec<String> {
        self.0.as_deref().map(sign_in::origins).unwrap_or_default()
    }

    fn settings_json(&self) -> Option<String> {
        self.0.as_deref().map(sign_in::settings_json)
    }
}
