//! The edge for programs that are written with MeshAgent's SDKs. It translates their WebSocket protocol into one
//! session of `conclave.v1` for each connection, and must not know hosts, shards or the gateway's internals.
//!
//! A connection passes through these modules:
//!
//! 1. [`handshake`] reads the request, and [`join`] makes the caller a participant of the room.
//! 2. [`serve`] moves packets between the socket, [`wire`] and the [`outbox`].
//! 3. [`requests`] runs each request as a task, with the handler that [`dispatch`] chooses.
//!
//! To add a built-in toolkit, write a module like [`developer`] and add its row to the table in [`dispatch`].

mod call;
mod connection;
mod content;
mod developer;
mod dispatch;
mod error;
mod grants;
mod handshake;
mod inputs;
mod join;
mod limits;
mod messaging;
mod outbox;
mod participant_streams;
mod queues;
mod requests;
mod rooms;
mod secrets;
mod serve;
mod storage;
mod sync;
mod toolkits;
mod wire;

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::routing::any;
use conclave_edge::{Edge, HttpService, web};
use http::StatusCode;

/// The path under which a gateway mounts this edge.
pub const PATHS: [&str; 1] = ["/meshagent"];

/// Settings of the edge.
#[derive(Debug, Clone)]
pub struct Options {
    /// Time after which an SDK's call fails if the tool has neither answered nor sent an event.
    pub tool_timeout: Duration,
}

impl Default for Options {
    fn default() -> Options {
        Options { tool_timeout: Duration::from_secs(600) }
    }
}

/// The state that all connections at one gateway share.
struct Shared {
    edge: Edge,
    options: Options,
    refusals: handshake::RefusalLog,
    rooms: rooms::Rooms,
    sync: sync::Shared,
}

/// Returns the edge's HTTP service.
pub fn service(edge: Edge, options: Options) -> HttpService {
    let shared = Arc::new(Shared {
        edge,
        options,
        refusals: Default::default(),
        rooms: Default::default(),
        sync: Default::default(),
    });
    let not_found = (StatusCode::NOT_FOUND, "not found: MeshAgent's rooms are WebSockets at /meshagent/rooms/ROOM");
    let router = Router::new().route("/meshagent/rooms/{*room}", any(handshake::answer)).fallback(not_found);
    web::service(router.with_state(shared))
}
