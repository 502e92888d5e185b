//! The edge for programs that are written with MeshAgent's SDKs. It translates their WebSocket protocol into one
//! session of `conclave.v1` for each connection, and must not know hosts, shards or the gateway's internals.
//!
//! A connection passes through these modules:
//!
//! 1. [`handshake`] reads the request, and [`join`] makes the caller a participant of the room.
//! 2. [`serve`] moves packets between the socket, [`wire`] and the [`outbox`].
//! 3. [`requests`] runs each request as a task, with the handler that [`dispatch`] chooses.
//!
//! [`rest`] manages projects, [`login`] signs the command line in, and [`aliases`] finds a room by its name.
//!
//! To add a built-in toolkit, write a module like [`developer`] and add its row to the table in [`dispatch`].

mod aliases;
mod call;
mod connection;
mod containers;
mod content;
mod dataset;
mod developer;
mod dispatch;
mod error;
mod grants;
mod handshake;
mod inputs;
mod join;
mod limits;
mod livekit;
mod login;
mod mail;
mod memory;
mod messaging;
mod models;
mod outbox;
mod participant_streams;
mod queues;
mod records;
mod requests;
mod rest;
mod room_call;
mod room_grants;
mod rooms;
mod secrets;
mod serve;
mod services;
mod sqlite;
mod storage;
mod sync;
mod toolkits;
mod unserved;
mod version;
mod wire;
mod workloads;

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::routing::any;
use conclave_edge::containers::ContainerStreams;
use conclave_edge::{Edge, HttpService, web};

pub use livekit::LiveKit;
pub use mail::admit_sender;
pub use room_grants::admit_by_grant;

/// The path under which a gateway mounts this edge.
pub const PATHS: [&str; 1] = ["/meshagent"];

/// Settings of the edge.
#[derive(Debug, Clone)]
pub struct Options {
    /// Time after which an SDK's call fails if the tool has neither answered nor sent an event.
    pub tool_timeout: Duration,
    /// The server for which `livekit.connect` signs tokens.
    pub livekit: Option<LiveKit>,
}

impl Default for Options {
    fn default() -> Options {
        Options { tool_timeout: Duration::from_secs(600), livekit: None }
    }
}

/// The state that all connections at one gateway share.
struct Shared {
    edge: Edge,
    options: Options,
    models: HttpService,
    refusals: handshake::RefusalLog,
    containers: Arc<dyn ContainerStreams>,
    rooms: rooms::Rooms,
    sync: sync::Shared,
    working_rooms: conclave_edge::work::WorkingRooms,
}

/// Returns the edge's HTTP service. `models` is the service of the model proxy.
pub fn service(
    edge: Edge,
    options: Options,
    models: HttpService,
    containers: Arc<dyn ContainerStreams>,
) -> HttpService {
    let shared = Arc::new(Shared {
        edge,
        working_rooms: Default::default(),
        options,
        models,
        refusals: Default::default(),
        containers,
        rooms: Default::default(),
        sync: Default::default(),
    });
    let router = Router::new()
        .route("/meshagent/rooms/{*room}", any(models::answer_in_room))
        .route("/meshagent/openai/{*path}", any(models::answer))
        .route("/meshagent/anthropic/{*path}", any(models::answer))
        .route("/meshagent/files/{*path}", any(storage::api::answer))
        .route("/meshagent/tunnel/{*path}", any(containers::tunnel::answer))
        .fallback(unserved::unknown_path);
    web::service(router.merge(rest::routes()).method_not_allowed_fallback(unserved::unknown_method).with_state(shared))
}
