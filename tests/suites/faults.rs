//! Tests one fault at a time. Each test proves that its fault took effect, and checks the cluster's guarantees during
//! and after the fault.
//!
//! Every test runs the same load and ends with the same checks:
//! - No acknowledged write is lost.
//! - No value appears that no client wrote.
//! - No read was stale.
//! - All replicas have recovered by themselves.

mod clocks;
mod direct;
mod disks;
mod frozen_disk;
mod partitions;
mod pauses;
mod scene;
