//! A cluster in one process, and the tests of native services, jobs and edges that run on it.
//!
//! It has one host with its data in memory, and the binary's own gateways and workers. Tests of elections, disks,
//! containers and the table engine belong to the simulation or the suites.
//!
//! All nodes run on the test's thread, in Tokio's paused time: the clock stands still while any task has work, and then
//! skips to the next timer. Waiting therefore costs little, and a busy machine causes no timeout.
//!
//! Start with [`TestCluster`], then read a test in `src/tests`.

mod cluster;

mod time;

mod host;
mod network;
mod node;
mod web_server;

pub use cluster::{PROJECT, TestCluster};
pub use node::{Gateway, Worker};
pub use time::{DAY, HOUR, MINUTE, START, advance, in_real_time, run_for, until};
pub use web_server::WebServer;

#[cfg(test)]
mod tests;
