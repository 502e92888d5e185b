//! The `conclave` binary's command line, configuration and startup code.
//!
//! This is the only place where components are assembled into the roles `dev`, `host` and `gateway` and given their
//! engine, clock, threads and runtime. No other crate needs this library; it is separate from the binary so that its
//! tests need not start a process.
//!
//! Start with [`flags`] (command line) and [`config`] (configuration), then [`roles`] and [`verbs`].

pub mod config;
pub mod doctor;
pub mod flags;
pub mod roles;
pub mod verbs;

mod log_thread;
mod system_clock;
