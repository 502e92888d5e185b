//! Room runs: the periods in which a room is in use. This crate is only a client of `conclave.v1`.
//!
//! [`records`] defines what the project's system room stores, and [`plan`] changes it. Gateways serve the [`service`].
//! Workers record [`activity`], and end a run after a [`quiet`] time. A room without a run has no job.

mod records;

mod plan;

mod service;

mod activity;
pub mod containers;
mod history;
mod quiet;
pub mod services;

use std::time::Duration;

use conclave_worker::Worker;

pub use activity::end_interrupted;
pub use service::add_methods;

/// Lets the worker start runs, and end each after `quiet_time` without activity.
pub fn add_jobs(worker: &mut Worker, quiet_time: Duration) {
    worker.listen(|_, events| std::future::ready(Ok(activity::jobs(&events))));
    worker.handle(activity::KIND, activity::record);
    worker.handle(quiet::KIND, move |attempt| quiet::check(attempt, quiet_time.as_millis() as u64));
}
