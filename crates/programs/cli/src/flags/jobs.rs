//! Flags of `conclave room jobs …` and `conclave pools …`.

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand};
use conclave_types::{JobId, QueueName, RoomName};

use super::QueueArgs;

#[derive(Debug, Clone, Subcommand)]
pub enum JobsCommand {
    /// Print a job's state, progress and result
    Get(JobArgs),
    /// Print a job and its changes until it ends; fails unless the job becomes complete
    Watch(JobArgs),
    /// List the jobs of a queue that have a record
    List(QueueArgs),
    /// Stop a job, even while it runs
    Cancel(JobArgs),
    /// Cancel a job unless it has ended, and delete its record
    Delete(JobArgs),
}

#[derive(Debug, Clone, Args)]
pub struct JobArgs {
    /// Name of the room
    pub room: RoomName,
    /// The queue's name and the item's number, such as prompts-12
    pub job: JobId,
}

#[derive(Debug, Clone, Subcommand)]
pub enum PoolsCommand {
    /// Print the backlog, and the rooms that have waited longest
    Get {
        /// Name of the queue in each room
        queue: QueueName,
        /// A room's name, or the start of names followed by * [default: the token's rooms]
        #[arg(long, value_name = "PATTERN", value_parser = NonEmptyStringValueParser::new())]
        rooms: Option<String>,
    },
}
