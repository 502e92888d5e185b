//! Events of a room on their way to listeners.
//!
//! [`changes`] encodes what a log entry changed, and [`ephemeral`] encodes messages that are never stored. The [`hub`] holds
//! both for listeners. A [`feed`] brings them to one listener: from storage first, and from the hub once it has caught up.

pub mod changes;
pub mod ephemeral;
pub mod feed;
pub mod hub;
pub mod update;
