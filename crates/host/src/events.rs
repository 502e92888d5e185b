//! Delivers a room's events to listeners.
//!
//! [`changes`] encodes what a log entry changed, and [`ephemeral`] encodes messages that are never stored. The [`hub`]
//! buffers both for listeners. A [`feed`] delivers them to one listener: first from storage, then from the hub once it
//! has caught up.

pub mod changes;
pub mod ephemeral;
pub mod feed;
pub mod hub;
pub mod update;
