//! Deterministic simulation: runs real hosts, gateways and clients in one process under simulated time. All faults
//! derive from one seed, so every failure is reproducible.
//!
//! A run ([`run`]) takes a plan ([`plan`]), builds machines ([`machine`]) with disks ([`disk`]), clocks ([`clock`]) and
//! a network ([`wire`]), runs a workload ([`client`]), injects faults ([`nemesis`]), and checks the results. A sweep
//! ([`sweep`]) runs many seeds, each in a separate process, because libraries keep per-process random state.
//! The growth scenario ([`growth`]) also adds and removes hosts during the run.
//! With [`regrouping`], shards keep changing their groups. [`protocol`] tests reassignments alone, and much faster.
//! Another scenario clones a host and resets a disk to an earlier state.
//!
//! This crate must not link RocksDB, whose threads do not follow simulated time. `cargo xtask sim` builds this crate
//! with special flags that seed the async runtime and route all randomness through the seeded generator.
#![expect(clippy::print_stdout, reason = "the commands of this package talk to their terminal")]

mod client;
pub mod clock;
mod disk;
mod edge;
mod growth;
mod invariants;
mod machine;
mod nemesis;
pub mod options;
pub mod outcome;
pub mod plan;
mod protocol;
mod regrouping;
pub mod run;
pub mod sweep;
pub mod timeline;
mod trace;
mod wire;
