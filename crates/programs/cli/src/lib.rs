//! The `conclave` binary's command line, configuration and startup code.
//!
//! Only this crate assembles the components into the roles `dev`, `host` and `gateway`. It also supplies their storage
//! engine, clock, threads and runtime. The code is in a library so that tests can call it without starting a process.
//! Among the other crates, only the test cluster needs the library.
//!
//! Start with [`flags`] and [`grammar`] (command line) and [`config`] (configuration), then [`roles`] and [`verbs`].

pub mod allocator;
pub mod config;
pub mod container_tool;
pub mod contexts;
pub mod doctor;
pub mod flags;
pub mod free_memory;
pub mod grammar;
pub mod open_files;
pub mod roles;
pub mod runtime;
pub mod verbs;

mod disk_watchdog;
mod listen;
mod log_output;
mod log_thread;
mod memory;
mod origin;
mod system_clock;
