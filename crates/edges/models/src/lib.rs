//! The model proxy: an edge that passes requests to OpenAI, Anthropic or a compatible server with the operator's key,
//! and counts each project's tokens. It must not know hosts, shards or the gateway's internals.
//!
//! A request passes through these modules:
//!
//! 1. [`endpoint`] decides whether the path is served, and [`exchange`] checks the caller, the [`names`] in its request
//!    and their [`owners`].
//! 2. [`request`] relays HTTP, and [`socket`] relays a WebSocket. Both reach the server through [`provider`].
//! 3. A [`call`] holds a part of the [`budget`]. Its [`meter`] reads the answer, and the [`ledger`] stores the counts.

mod budget;
mod call;
mod counts;
mod endpoint;
mod estimate;
mod events;
mod exchange;
mod failure;
mod ledger;
mod limits;
mod meter;
mod names;
mod object;
mod owners;
mod provider;
mod request;
mod response;
mod socket;
mod usage;

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use conclave_edge::outgoing::Outgoing;
use conclave_edge::work::WorkingRooms;
use conclave_edge::{Body, Edge, HttpService, web};
use http::Response;

use endpoint::Kind;
use exchange::Exchange;
use failure::Failure;
pub use provider::{Provider, ProviderKey, ProviderUrl};
pub use usage::add_methods;

/// The path under which a gateway mounts this edge.
pub const PATHS: [&str; 1] = ["/models"];

/// The operator's providers. The default has none, which turns the proxy off.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Options {
    pub openai: Option<Provider>,
    pub anthropic: Option<Provider>,
    /// Time for which a stopping gateway lets answers go on.
    pub drain: std::time::Duration,
}

/// The state that all requests at one gateway share.
struct Shared {
    edge: Edge,
    options: Options,
    /// Has no address rule, because the operator chooses the addresses.
    outgoing: Outgoing,
    ledger: ledger::Ledger,
    working_rooms: WorkingRooms,
}

/// Returns the edge's HTTP service.
///
/// Another edge that has checked a credential by its own rules can pass the request to this service, with the
/// [`Caller`](conclave_edge::Caller) among the request's extensions.
pub fn service(edge: Edge, options: Options) -> HttpService {
    let ledger = ledger::Ledger::new(edge.clone(), options.drain + limits::LAST_WRITES);
    let shared =
        Shared { edge, options, outgoing: Outgoing::unrestricted(), ledger, working_rooms: WorkingRooms::default() };
    web::service(Router::new().fallback(answer).with_state(Arc::new(shared)))
}

async fn answer(State(shared): State<Arc<Shared>>, request: Request) -> Response<Body> {
    let operation = shared.edge.operation("proxy", request.headers());
    let relayed = async { Box::pin(relay(shared, request)).await.unwrap_or_else(|failure| failure.response()) };
    operation.answer(relayed).await
}

async fn relay(shared: Arc<Shared>, request: Request) -> Result<Response<Body>, Failure> {
    let (head, body) = request.map(Body::new).into_parts();
    let exchange = match Exchange::admit(shared, &head).await {
        Ok(exchange) => Arc::new(exchange),
        Err(failure) => {
            // Discard the body, or a client that is still sending would miss the refusal.
            let _ = web::read_body(body, 0).await;
            return Err(failure);
        }
    };
    match exchange.endpoint.kind {
        Kind::Socket => exchange.while_allowed(Box::pin(socket::open(&exchange, head))).await,
        _ => exchange.while_allowed(Box::pin(request::relay(&exchange, head.method, body))).await,
    }
}
