//! Shared code of the benchmarks: the cluster under test, workloads, resource readings, and result rows.
//!
//! Two programs use this library. `conclave-bench` measures Conclave alone, and `bench/compare` compares Conclave with
//! other systems.
//!
//! Start reading at [`send`]. [`probe`] reads resource usage before and after each round, [`report`] defines result
//! rows, and [`ratio`] compares two systems.

pub mod availability;
pub mod backup;
pub mod bench;
pub mod chat;
pub mod commit;
pub mod counts;
pub mod curves;
pub mod disk_probe;
pub mod document;
pub mod fan_out;
pub mod flags;
pub mod host_status;
pub mod idle;
pub mod jobs;
pub mod libraries;
pub mod load;
pub mod mesh;
pub mod moves;
pub mod neighbours;
pub mod open_loop;
pub mod parc;
pub mod plot;
pub mod probe;
pub mod ratio;
pub mod receive;
pub mod report;
pub mod restart;
pub mod send;
pub mod stop;
pub mod summary;
pub mod sustained;
pub mod tls;
pub mod usage;
pub mod waiting;
pub mod wipe;
pub mod writers;

/// Folder for result files, relative to the workspace root.
pub const RESULTS: &str = "bench/results";
