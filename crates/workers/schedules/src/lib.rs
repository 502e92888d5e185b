//! Schedules, which send items to queues at chosen times. This crate is only a client of `conclave.v1`.
//!
//! A [`timetable`] computes the times, and [`records`] defines what is stored. Gateways serve the [`service`], which
//! checks [`settings`]. A worker does each [`run`], and a [`watermark`] keeps it from sending an item twice.

mod timetable;
mod zones;

mod records;

mod service;
mod settings;

mod finished;
mod pace;
mod restore;
mod run;
mod watermark;

pub use restore::{keeper, restore};
pub use run::add_jobs;
pub use service::add_methods;
pub use timetable::Timetable;
