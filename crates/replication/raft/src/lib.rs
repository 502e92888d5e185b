//! Wraps openraft: Raft groups that replicate opaque payloads and share one storage engine per node.
//!
//! No other crate depends on openraft directly. This crate must not know rooms, shard maps or gRPC: payloads are bytes,
//! peers are reached through the [`PeerTransport`] trait, and the [`StateMachine`] interprets the entries.
//!
//! Start with [`group`] (the caller's API), [`state_machine`] (the trait that applies entries) and [`log_writer`]
//! (durability). [`ownership`] decides which shards a group carries.

pub mod group;
pub mod limits;
pub mod log_writer;
pub mod node;
pub mod options;
pub mod ownership;
pub mod peers;
pub mod state_machine;

mod acknowledged;
mod append_answer;
mod apply;
mod apply_lane;
mod blocking;
mod catch_up;
mod commit_notice;
mod disk_claims;
mod disk_health;
mod group_log;
mod handler;
mod keys;
mod log_cache;
mod log_scrub;
mod log_store;
mod machines;
mod milestones;
mod network;
mod pace;
mod pulse;
mod recovery;
mod rest;
mod sections;
mod snapshot;
#[cfg(test)]
mod store_suite;
mod stored_log;
mod timing;
mod types;
mod wire;

pub use blocking::run as run_blocking;
pub use disk_claims::{DiskClaim, VoterDisk};
pub use disk_health::{DiskCondition, DiskHealth};
pub use group::{
    Group, GroupStatus, InitializeGroupError, LeaderTerm, Leadership, LeadershipTransferError, LocalWriteError,
    MembershipError, ProposeError, Proposed, ReadBarrierError, ReassignError,
};
pub use keys::{group_range, log as log_range, shard_range};
pub use log_writer::{LogSyncer, LogWriter, Step};
pub use machines::OpenMachine;
pub use node::{OpenReplicaError, RaftNode};
pub use options::RaftOptions;
pub use ownership::store::{read_owner, read_record};
pub use ownership::{Decision, GroupRecord, Holding, Owner, Reassignment, Verdict};
pub use peers::{Lane, PeerAddress, PeerCall, PeerError, PeerHandler, PeerTransport};
pub use recovery::{StoppedReplica, unapplied_commands};
pub use sections::{Section, SectionReplies, encode_sections};
pub use state_machine::{Committed, LOCAL_CLASS, Reply, StateMachine, StateMachineError};
pub use stored_log::read_raw_log_entries;
