//! The room host, which serves the shards that the cluster's table places on this node.
//!
//! This crate holds all room logic that needs an async runtime. `conclave-room` decides what a command does, and
//! `conclave-raft` replicates the command. This crate must not depend on a particular storage engine, and spawns no
//! threads.
//!
//! [`api`] receives calls and session frames, and passes each to the module for its kind of data, such as documents or
//! queues. A write then goes to the [`shard`]. Its [`group`] adds it to a log entry, and the shard's state machine
//! applies it. The outcome goes back the same way to the caller. [`node`] wires all parts together.

pub mod node;
pub mod recovery;

mod api;

// One module for each kind of data that a room holds.
mod calls;
mod documents;
mod events;
mod files;
mod history;
mod jobs;
mod outbox;

mod archive;
mod pools;
mod presence;
mod queues;
mod rooms;
mod state;
mod streams;

mod group;
mod shard;

mod backup;
mod disk_shares;
mod maintenance;

// Helpers that the other modules of this crate share.
mod cluster_time;
mod faults;
mod fields;
mod memory;
mod page;
mod scope;
mod secrets;
mod serving;
mod wall_times;
mod workers;

pub use documents::autosave::DEFAULT_INTERVAL as DEFAULT_VERSION_INTERVAL;
pub use group::reassigning::run as carry_out_reassignments;
pub use node::{Host, HostError, HostOptions, HostResources};
pub use workers::Blocking;
