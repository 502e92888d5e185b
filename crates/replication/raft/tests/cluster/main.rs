//! Tests Raft groups of three hosts in one process. Each host has its own runtime and memory engine, so a kill stops
//! all its tasks at once, and a power cut discards its unsynced writes.

mod harness;

mod bad_disks;
mod damage;
mod durability;
mod elections;
mod erase;
mod failover;
mod heartbeats;
mod lagging;
mod leadership;
mod local_writes;
mod membership;
mod proposals;
mod resting;
mod rollback;
mod shutdown;
mod snapshots;
mod space;
