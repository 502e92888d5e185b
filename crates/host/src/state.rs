//! Serves a room's key-value state on the leader.
//!
//! [`requests`] validates the fields of requests, [`reads`] answers reads, and [`turns`] orders the clients that
//! compete for one key. Watches are feeds of [`crate::events`].

pub mod reads;
pub mod requests;
pub mod turns;
