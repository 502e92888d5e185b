//! Flags of `conclave schedules …`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use conclave_types::RoomName;
use prost_types::Timestamp;

use super::client::parse_key_value_pair;
use super::duration;
use super::moment::moment;

#[derive(Debug, Clone, Subcommand)]
pub enum SchedulesCommand {
    /// Create a schedule; needs --queue, and one of --cron, --every and --at
    Create(Box<ScheduleChange>),
    /// Create a schedule, or replace all its settings; an unchanged timing keeps its next run
    Put(Box<ScheduleChange>),
    /// List schedules
    List {
        /// Name of the room; without it, all rooms
        room: Option<RoomName>,
    },
    /// Print a schedule and the times of its next runs
    Get(ScheduleArgs),
    /// Change the settings that are given
    Update(Box<ScheduleChange>),
    /// Stop running a schedule
    Pause(ScheduleArgs),
    /// Run a paused schedule again, counting from now
    Resume(ScheduleArgs),
    /// Send the item now
    Run(ScheduleArgs),
    /// List the last runs, newest first
    Runs(ScheduleArgs),
    /// Delete a schedule
    Delete(ScheduleArgs),
}

#[derive(Debug, Clone, Args)]
pub struct ScheduleArgs {
    /// Name of the room
    pub room: RoomName,
    /// Name of the schedule
    pub id: String,
}

#[derive(Debug, Clone, Args)]
pub struct ScheduleChange {
    #[command(flatten)]
    pub target: ScheduleArgs,
    /// Queue that gets the items
    #[arg(long)]
    pub queue: Option<String>,
    /// Cron expression, such as '0 9 * * MON-FRI'
    #[arg(long, value_name = "EXPRESSION", group = "timing")]
    pub cron: Option<String>,
    /// Time between runs, 1s to 8784h (366 days)
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, group = "timing")]
    pub every: Option<Duration>,
    /// Time of the only run, such as 2030-01-31T09:00:00Z
    #[arg(long, value_name = "TIME", value_parser = moment, group = "timing")]
    pub at: Option<Timestamp>,
    /// Time zone of --cron, such as Europe/Berlin [default: UTC]
    #[arg(long, value_name = "ZONE")]
    pub time_zone: Option<String>,
    /// The item, as text
    #[arg(long, group = "item")]
    pub text: Option<String>,
    /// The item, as JSON
    #[arg(long, group = "item")]
    pub json: Option<String>,
    /// A file whose bytes are the item; - is standard input
    #[arg(long, group = "item")]
    pub file: Option<PathBuf>,
    /// Header of the item; may be repeated
    #[arg(long = "header", value_name = "KEY=VALUE", value_parser = parse_key_value_pair)]
    pub headers: Vec<(String, String)>,
    /// Treatment of the runs that an outage has missed [default: one]
    #[arg(long, value_enum)]
    pub missed: Option<Missed>,
    /// Delay after which a run counts as missed [default: 1m]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    pub grace: Option<Duration>,
    /// Skip a run while the last item is still in the queue; `--skip-if-waiting=false` ends this
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub skip_if_waiting: Option<bool>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
pub enum Missed {
    /// Send one item for all of them
    One,
    /// Send an item for each
    All,
    /// Send nothing
    Skip,
}
