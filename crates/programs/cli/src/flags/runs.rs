//! Flags of `conclave runs …`.

use clap::{Args, Subcommand};
use conclave_types::RoomName;

#[derive(Debug, Clone, Subcommand)]
pub enum RunsCommand {
    /// List runs, newest first
    List {
        /// Name of the room; without it, all rooms
        room: Option<RoomName>,
        /// List only the runs that have not ended
        #[arg(long)]
        active: bool,
        /// Maximum number of runs
        #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..))]
        limit: u32,
    },
    /// Start a run, or prolong the active one
    Start {
        /// Name of the room
        room: RoomName,
    },
    /// Print one run
    Get(RunArgs),
    /// List the events of a run, oldest first
    Events(RunArgs),
    /// End a run now; participants stay connected
    End(RunArgs),
    /// End a run, and delete it with its events
    Delete(RunArgs),
}

#[derive(Debug, Clone, Args)]
pub struct RunArgs {
    /// Name of the room
    pub room: RoomName,
    /// Id of the run
    pub id: String,
}
