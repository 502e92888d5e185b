//! Serves a room's key-value state on the leader.
//!
//! [`requests`] validates the fields of requests, and [`reads`] answers reads. [`turns`] lets clients that update the
//! same key go one at a time. [`crate::events`] serves clients that watch the state for changes.

pub mod reads;
pub mod requests;
pub mod turns;
