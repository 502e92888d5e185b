//! Stores the records of native services that belong to a room, such as schedules. This crate must not know any such
//! service, hosts or the gateway's internals.
//!
//! A record is a message of the API, encoded as protobuf, under its resource [`Name`] in a system room of its project.
//! Start with [`Store`]. [`fields`] checks the parts that many requests share, and [`rooms`] follows a record's room.

mod name;

mod store;

pub mod fields;
pub mod rooms;

pub use name::{ALL_ROOMS, Collection, Name};
pub use store::{Store, Versioned, put};

pub type Result<T> = std::result::Result<T, conclave_client::ClientError>;
