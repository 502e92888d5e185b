//! Delivers a room's events to subscribers.
//!
//! [`changes`] encodes events for the changes that log entries make. [`ephemeral`] encodes events for messages that are
//! never stored. The [`hub`] buffers both kinds of event in the leader's memory. A [`feed`] delivers events to one
//! subscriber. The feed reads from storage until the subscriber has caught up, and from the hub afterwards.

pub mod changes;
pub mod commits;
pub mod ephemeral;
pub mod feed;
pub mod files;
pub mod hub;
pub mod update;
