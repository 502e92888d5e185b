//! Exports, imports and forks rooms, and deletes projects. This crate is only a client of `conclave.v1`.
//!
//! ```text
//! snapshot ──export──► chunks ──(frames, through a client)──► import ──► staging room ──job──► room
//! ```
//!
//! Start with [`frame`], which defines an archive. See `docs/design/archives.md`.

pub mod frame;

mod export;

mod records;

mod identity;
mod import;

mod service;

mod jobs;

mod client;

pub mod projects;
pub mod restore;

use conclave_client::{Client, ClientError};
use conclave_edge::{Edge, refusal};
use conclave_proto::status::ApiError;
use conclave_proto::v1::ErrorReason;
use conclave_records::Result;

pub use client::{Exporter, Importer};
pub use jobs::add_jobs;
pub use service::add_methods;

/// Times that a copy starts again, because a change of leader or a long pause has ended its export's snapshot.
pub const EXPORT_RESTARTS: usize = 3;

/// Returns a client that reaches all rooms of a project, and its system rooms.
fn system_client(edge: &Edge, project: &str) -> Result<Client> {
    edge.project_room(project, records::IMPORTS.purpose).actor.client()
}

/// Returns the resource name of the system room in which table servers store a room's databases.
fn tables_room(room_uid: &str) -> String {
    format!("rooms/{}tables-{room_uid}", conclave_types::system::ROOM_PREFIX)
}

fn invalid(problem: impl std::fmt::Display) -> ClientError {
    refusal(ApiError::new(ErrorReason::ArchiveInvalid, format!("the archive {problem}")))
}

fn unless<T>(expected: ErrorReason, result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(error) if error.reason == Some(expected) => Ok(None),
        result => result.map(Some),
    }
}

/// True if the same work may succeed a moment later.
fn is_temporary(error: &ClientError) -> bool {
    use ErrorReason::{ExportInterrupted, Overloaded, RateLimited, StaleEpoch};
    error.code == tonic::Code::Unavailable
        || matches!(error.reason, None | Some(Overloaded | RateLimited | StaleEpoch | ExportInterrupted))
}
