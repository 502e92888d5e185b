//! Flags of `conclave tables`.

use clap::{Arg, Args};

use super::WorkerFlags;
use super::roles::present;
use crate::config::options::{self, Spec};

/// Starts of the names of the flags that concern a table server. The help hides the other flags of a worker.
const SHOWN: [&str; 10] = [
    "config",
    "hosts",
    "cluster-token",
    "next-token",
    "node-tls",
    "probe-listen",
    "log",
    "lease",
    "object-store",
    "tables",
];

#[derive(Debug, Clone, Default, Args)]
#[command(mut_args(hide_unless_relevant))]
pub struct TableServerFlags {
    #[command(flatten)]
    pub node: WorkerFlags,
    #[command(flatten)]
    pub engines: EngineFlags,
}

/// Flags shared by `tables` and `dev`.
#[derive(Debug, Clone, Default, Args)]
pub struct EngineFlags {
    /// Path of conclave-tables, unless it lies beside this program
    #[arg(long, value_name = "FILE")]
    pub tables_program: Option<String>,
    /// Folder for local copies of databases
    #[arg(long, value_name = "FOLDER")]
    pub tables_cache: Option<String>,
    /// Time for which one call may compute: 100ms to 5m
    #[arg(long, value_name = "DURATION")]
    pub tables_time_limit: Option<String>,
    /// Memory of one room's engine: 128 to 65536
    #[arg(long, value_name = "MIB")]
    pub tables_memory_mib: Option<String>,
    /// Number of rooms that have an engine at once: 1 to 4096
    #[arg(long, value_name = "COUNT")]
    pub tables_max_rooms: Option<String>,
}

impl EngineFlags {
    pub(crate) fn given(&self) -> Vec<(&'static Spec, String)> {
        present([
            (&options::TABLES_PROGRAM, &self.tables_program),
            (&options::TABLES_CACHE, &self.tables_cache),
            (&options::TABLES_TIME_LIMIT, &self.tables_time_limit),
            (&options::TABLES_MEMORY_MIB, &self.tables_memory_mib),
            (&options::TABLES_MAX_ROOMS, &self.tables_max_rooms),
        ])
    }
}

fn hide_unless_relevant(flag: Arg) -> Arg {
    let is_relevant = flag.get_long().is_some_and(|name| SHOWN.iter().any(|start| name.starts_with(start)));
    flag.hide(!is_relevant)
}
