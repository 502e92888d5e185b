//! Background tasks that keep a host's store and its Raft groups healthy. None of them serves a client.

pub mod clocks;
pub mod disk_space;
pub mod garbage;
pub mod membership;
pub mod readiness;
pub mod reclaim;
pub mod scrub;
pub mod trash;
