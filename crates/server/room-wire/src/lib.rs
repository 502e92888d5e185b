//! Converts between the types of `conclave-room` and their form in log entries and in the public API.
//!
//! Only hosts link this crate, so clients and gateways do not depend on the state machine. This crate must not contain
//! networking, storage or the logic of commands.
//!
//! Start with the module [`log`], which encodes the payload of a log entry.

pub mod log;

pub mod archive;
pub mod entries;
pub mod files;
pub mod items;
pub mod output;
pub mod refusal;
pub mod results;
pub mod trash;
