//! The edge that serves all of `conclave.v1` as HTTP and JSON.
//!
//! This crate must not know any single method: routes, conversions and the OpenAPI document all come from the API's
//! descriptor. It checks no credential either. Each request becomes one gRPC call with the client's own token.
//! The one exception is [`content`], which transfers the bytes of files.
//!
//! Start reading at [`serve`]. `docs/design/http.md` explains the design.

mod call;
mod content;
mod events;
mod json;
mod openapi;
mod problem;
mod request;
mod routes;
mod serve;
mod template;
#[cfg(test)]
mod tests;

use conclave_edge::{Body, Edge, HttpService};
use http::Request;

pub use crate::json::read::merge_json;
pub use crate::json::{Invalid, content_field};
use crate::serve::Target;

/// The path prefixes to mount [`service`] on.
pub const PATHS: [&str; 1] = ["/v1"];

/// The settings of this edge. It has none, because the gateway's limits on calls and streams apply.
#[derive(Debug, Clone, Default)]
pub struct Options {}

pub fn service(edge: Edge, _: Options) -> HttpService {
    HttpService::new(tower::service_fn(move |request: Request<Body>| {
        let target = Target::of(&request);
        let operation = edge.operation(target.name(), request.headers());
        let clients = edge.clone();
        let answer = Box::pin(serve::answer(
            edge.api(),
            Box::new(move |credential: &str| clients.client(credential)),
            target,
            request,
        ));
        async move { Ok(operation.answer(answer).await) }
    }))
}
