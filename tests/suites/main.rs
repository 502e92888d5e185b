//! The suites that start real processes, in one executable. `tests/README.md` describes them.
//!
//! Each test expects a process of its own, and `.config/nextest.toml` decides which tests may run at the same time.

mod access;
mod bad_input;
mod calls;
mod chart;
mod checkers;
mod clients;
mod commits;
mod crash_matrix;
mod damage;
mod documents;
mod editors;
mod faults;
mod files;
mod folders;
mod hooks;
mod hosts;
mod http_api;
mod libraries;
mod live_room;
mod mail;
mod mesh;
mod mesh_cli;
mod mesh_team;
mod meshagent;
mod mishaps;
mod mutation_targets;
mod oidc;
mod operation;
mod page;
mod parc;
mod parc_import;
mod power;
mod queues;
mod quickstart;
mod secrets;
mod slow_disk;
mod store;
mod telemetry;
mod tls;
mod torture;
mod trace;
mod upgrade;
mod workers;
