//! The parts that all edges share. An *edge* serves a foreign protocol on a gateway's port, as a client of the
//! gateway's own API. This crate must not know any such protocol, nor hosts, shards or the gateway's internals.
//!
//! - [`Edge`] holds one edge's connections, budgets and metrics. Start reading there.
//! - A [`Caller`] is the verified owner of a credential. An [`Actor`] makes calls under a name.
//! - A [`Room`] reads typed records, and a [`Transaction`] writes them.
//! - A [`Mirror`] keeps a [`View`] of a room's state in memory, and retries transactions that are planned on it.
//! - [`Services`] serves native methods from [system rooms](Edge::project_room), and [`jobs`] hands work to workers.
//! - [`web`] and [`websocket`] serve clients, and [`outgoing`] calls other servers.
//!
//! `docs/design/edges.md` shows how the parts fit together.

mod actor;
mod caller;
pub mod containers;
mod edge;
mod effects;
pub mod files;
pub mod history;
pub mod jobs;
pub mod json;
mod makers;
mod metering;
mod metrics;
mod mirror;
mod room;
mod services;
pub mod slots;
mod system;
mod tokens;
mod transaction;
pub mod vault;
pub mod web;
pub mod work;

pub use actor::Actor;
pub use caller::{Caller, last_path_segment};
pub use conclave_auth::meter::{Account, Budget, Unmetered};
pub use conclave_budget as budget;
pub use conclave_network::Peer;
pub use conclave_outgoing as outgoing;
pub use conclave_websocket as websocket;
pub use edge::{Edge, Environment, Limits};
pub use metrics::{Operation, Outcome};
pub use mirror::{Change, Mirror, Mirrors, Turn, View};
pub use room::{Room, Stored, revision_of};
pub use services::{ServiceContext, Services, refusal};
pub use tokens::TokenSigner;
pub use transaction::{Committed, Transaction, to_json};
pub use web::{Body, HttpService};

/// Returns the error for a failure that may be temporary.
fn unavailable(message: impl Into<String>) -> conclave_client::ClientError {
    tonic::Status::unavailable(message).into()
}
