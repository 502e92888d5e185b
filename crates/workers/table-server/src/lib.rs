//! Carries the calls of databases, tables and memories to the engine of their room, and makes its changes durable.
//!
//! ```text
//! gateway: Router ──call──► Server ──socket──► conclave-tables, one process for each room
//!                             └──commit──► the room's system room
//! ```
//!
//! This crate is a client of `conclave.v1`. It must not know SQL, Arrow or the content of a record. Start with
//! [`Router`], then read [`Server`]. See `docs/design/table-servers.md`.

mod router;

mod methods;

mod directory;

mod server;

pub mod confinement;

mod storage;

mod cleanup;

pub use cleanup::add_jobs;
use conclave_auth::{Family, Need};
use methods::authorize;
pub use methods::{MemoryModels, add_methods};
pub use router::Router;
pub use server::{Options, PROGRAM, Server};

/// Returns the error for a call that no table server can take now.
fn unavailable(message: impl Into<String>) -> conclave_client::ClientError {
    let reason = conclave_proto::v1::ErrorReason::TablesUnavailable;
    conclave_edge::refusal(conclave_proto::status::ApiError::new(reason, message))
}

fn entry_gone() -> conclave_client::ClientError {
    let reason = conclave_proto::v1::ErrorReason::TrashEntryNotFound;
    let message = "the entry has expired, or was restored or purged; list the trash";
    conclave_edge::refusal(conclave_proto::status::ApiError::new(reason, message))
}
