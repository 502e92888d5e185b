//! Flags of `conclave room jobs …`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use conclave_types::job::MAX_STEP_NAME_BYTES;
use conclave_types::{JobId, RoomName};

use super::queue::text_parser_with_max_bytes;
use super::{QueueArgs, client, duration};

#[derive(Debug, Clone, Subcommand)]
pub enum JobsCommand {
    /// Print a job's state, progress and result, and the waits for which it is parked
    Get(JobArgs),
    /// Print a job and its changes until it ends; fails unless the job becomes complete
    Watch(JobArgs),
    /// List the jobs of a queue that have a record
    List(QueueArgs),
    /// List a job's steps in the order of their ends, and then its open waits
    Steps(JobArgs),
    /// List what the jobs of a room wait for
    Waits {
        /// Name of the room
        room: RoomName,
    },
    /// Give a job a signal; the job keeps it until it waits for it
    Signal {
        #[command(flatten)]
        signal: SignalArgs,
        /// Fail if the job has had a signal of this name
        #[arg(long)]
        if_first: bool,
    },
    /// Print the URL of a page whose button gives a signal without a token, unless the job has had one of this name
    Url {
        #[command(flatten)]
        signal: SignalArgs,
        /// Time for which the URL works, at most 366 days; it ends earlier if the token does [default: 7 days]
        #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
        ttl: Option<Duration>,
    },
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

#[derive(Debug, Clone, Args)]
pub struct SignalArgs {
    #[command(flatten)]
    pub target: JobArgs,
    /// Name of the signal, such as approval
    #[arg(value_parser = text_parser_with_max_bytes(MAX_STEP_NAME_BYTES))]
    pub signal: String,
    #[command(flatten)]
    pub value: SignalValue,
}

#[derive(Debug, Clone, Args)]
#[group(multiple = false)]
pub struct SignalValue {
    /// The signal's value as JSON
    #[arg(long, value_parser = client::json)]
    pub json: Option<String>,
    /// The signal's value as text
    #[arg(long)]
    pub text: Option<String>,
    /// A file whose bytes are the signal's value; - means standard input
    #[arg(long, value_name = "FILE")]
    pub file: Option<PathBuf>,
}
