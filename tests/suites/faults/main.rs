//! Tests one fault at a time: proves that the fault took effect, and checks the cluster's guarantees during and after
//! it.
//!
//! Every test runs the same load and ends with the same checks: no acknowledged write is lost, no unwritten value
//! appears, no read was stale, and all replicas have recovered by themselves.

mod clocks;
mod direct;
mod disks;
mod partitions;
mod pauses;
mod scene;
