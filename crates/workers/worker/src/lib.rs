//! Runs work that no request waits for. A worker is a client of `conclave.v1`, keeps nothing that it could lose, and
//! may be killed at any moment. This crate must not know the native services, hosts or the gateway's internals.
//!
//! ```text
//! commit ──► outbox of its shard ──► relay: listeners ──► job queues ──► runner: handler
//! ```
//!
//! Start with [`Worker`], then read [`relay`], [`queues`] and [`runner`]. See `docs/design/workers.md`.

mod worker;

mod relay;

mod queues;

mod runner;

pub mod objects;

mod acks;
mod distant;
mod disturb;
mod leases;
mod metrics;
mod places;
mod retry;
mod turns;

pub use conclave_edge::jobs::{Event, Job};
pub use distant::review;
pub use disturb::disturb;
pub use queues::Dispatch;
pub use worker::{Attempt, Handler, JobKind, Next, Worker};
