//! Flags of `conclave room streams …`.

use std::time::Duration;

use clap::{Args, Subcommand};
use conclave_types::job::KEEP_RANGE_MS;
use conclave_types::{JobId, RoomName, StreamPath};

use super::duration;

#[derive(Debug, Clone, Subcommand)]
pub enum StreamsCommand {
    /// Append text, or standard input as it arrives; creates a missing stream
    Append(AppendArgs),
    /// Print what the stream has now
    Get(ReadStreamArgs),
    /// Print the stream until its end; fails unless the stream becomes complete
    #[command(alias = "follow")]
    Watch {
        #[command(flatten)]
        from: ReadStreamArgs,
        /// Wait for a missing stream until this job ends [default: wait without a limit]
        #[arg(long)]
        job: Option<JobId>,
    },
    /// End the stream
    Close {
        #[command(flatten)]
        target: StreamArgs,
        /// Make the stream fail with this cause
        #[arg(long)]
        error: Option<String>,
    },
    /// List the streams that the token may read
    List {
        /// Name of the room
        room: RoomName,
        /// List only paths that start with this text
        #[arg(long)]
        prefix: Option<String>,
    },
    /// Delete the stream with its data
    Delete(StreamArgs),
}

#[derive(Debug, Clone, Args)]
pub struct StreamArgs {
    /// Name of the room
    pub room: RoomName,
    /// Path of the stream
    pub path: StreamPath,
}

#[derive(Debug, Clone, Args)]
pub struct ReadStreamArgs {
    #[command(flatten)]
    pub target: StreamArgs,
    /// Offset of the first byte to print
    #[arg(long, default_value_t = 0)]
    pub offset: u64,
}

#[derive(Debug, Clone, Args)]
pub struct AppendArgs {
    #[command(flatten)]
    pub target: StreamArgs,
    /// The data [default: standard input]
    pub text: Option<String>,
    /// Media type of a new stream, such as application/json [default: text/plain]
    #[arg(long, value_name = "TYPE")]
    pub content_type: Option<String>,
    /// Time after the last change at which the stream is deleted, 1s to 8784h
    #[arg(long, value_parser = duration::within(KEEP_RANGE_MS))]
    pub ttl: Option<Duration>,
    /// End the stream afterwards
    #[arg(long)]
    pub close: bool,
}
