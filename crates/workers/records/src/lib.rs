//! Stores the records of native services that belong to a room, such as schedules. This crate must not know any such
//! service, hosts or the gateway's internals.
//!
//! A record is a message of the API, encoded as protobuf, under its resource [`Name`] in a system room of its project.
//! Start with [`Store`]; a [`Directory`] holds the records whose names are unique across projects. [`fields`], [`mask`]
//! and [`etag`] check the parts that many requests share. [`rooms`], [`links`] and [`trash`] follow the life of a
//! room.

mod directory;
mod name;

mod store;

pub mod etag;
pub mod fields;
pub mod intake;
pub mod links;
pub mod mask;
pub mod requests;
pub mod restore;
pub mod rooms;
pub mod trash;

pub use directory::{Directory, Listed};
pub use name::{ALL_ROOMS, Collection, Name};
pub use store::{MAX_PLANS, Store, Versioned, contended, put};

pub type Result<T> = std::result::Result<T, conclave_client::ClientError>;
