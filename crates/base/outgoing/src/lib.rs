//! Sends HTTP requests to servers outside the cluster.
//!
//! [`Outgoing`] is the one client for addresses that a tenant chooses, and [`AddressRule`] keeps it out of the
//! operator's own network. This crate uses no other Conclave crate, and must not know what a request means.

mod address;
mod client;
pub mod proxy;

pub use address::{AddressRule, InvalidRange};
pub use client::{Bounds, Outgoing, OutgoingError};
