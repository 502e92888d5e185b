//! Creates, verifies, prunes and loads the backups of a cluster. `docs/design/backups.md` describes the format.
//!
//! This crate is used by `conclave backup` and by gateways. It must not know the storage engine in use, or the kinds of
//! data in a room. Start at [`Repository`], then read [`create`] and [`restore`].

mod manifest;
mod repository;

pub mod create;
pub mod files;
pub mod losses;
pub mod objects;
pub mod progress;
pub mod prune;
pub mod restore;
pub mod verify;

mod cutter;
mod databases;
mod folder;
mod index;
mod lock;
mod past;
mod seal;
mod snapshot;
mod store;
mod tables;

pub use manifest::{Manifest, SavedRoom, choose_id, is_id};
pub use repository::Repository;
pub use seal::Key;
pub use store::{DEFAULT_PATIENCE, Location};

/// Number of parts that are in transit at once. It bounds the memory.
const PARTS_AT_ONCE: usize = 8;

/// Returns the milliseconds since the Unix epoch by this machine's clock, because most commands run without a cluster.
fn now_ms() -> u64 {
    std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64
}
