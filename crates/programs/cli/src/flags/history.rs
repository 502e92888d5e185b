//! Flags of `conclave room history …`.

use clap::{Args, Subcommand, value_parser};
use conclave_types::RoomName;
use prost_types::Timestamp;

use super::moment::moment;
use super::{DocumentArgs, KeySelectionArgs};

#[derive(Debug, Clone, Subcommand)]
pub enum HistoryCommand {
    /// List the room's events, newest first
    #[command(after_help = "Examples:\n  conclave room history events my-room --search orders/ --limit 20")]
    Events(Box<ListEventsArgs>),
    /// List state entries as they were at a revision
    #[command(after_help = "Examples:\n  conclave room history state my-room game/ --at 7")]
    State {
        #[command(flatten)]
        selection: KeySelectionArgs,
        /// The room revision to read at
        #[arg(long, value_name = "REVISION")]
        at: u64,
    },
    /// Print a document as JSON, as it was at a revision or at the nearest version before it
    #[command(after_help = "Examples:\n  conclave room history document my-room notes --at 7")]
    Document {
        #[command(flatten)]
        target: DocumentArgs,
        /// The room revision to read at
        #[arg(long, value_name = "REVISION")]
        at: u64,
    },
}

#[derive(Debug, Clone, Args)]
pub struct ListEventsArgs {
    /// Name of the room
    pub room: RoomName,
    /// Begin with this room revision [default: the newest]
    #[arg(long, value_name = "REVISION")]
    pub at: Option<u64>,
    /// Show only events at or after this time, such as 2030-01-31T09:00:00Z
    #[arg(long, value_name = "TIME", value_parser = moment)]
    pub since: Option<Timestamp>,
    /// Show only events before this time
    #[arg(long, value_name = "TIME", value_parser = moment)]
    pub until: Option<Timestamp>,
    /// Show only this topic; may be repeated [default: all that the token allows]
    #[arg(long = "topic", value_name = "TOPIC", value_parser = ["documents", "messages", "queues", "state", "files"])]
    pub topics: Vec<String>,
    /// Show only the events that this participant caused
    #[arg(long, value_name = "PARTICIPANT")]
    pub by: Option<String>,
    /// Show only events and commits whose participant, key, path, queue or message type contains this text
    #[arg(long, value_name = "TEXT")]
    pub search: Option<String>,
    /// Stop after this many events, and the rest of their commit
    #[arg(long, value_name = "COUNT", default_value_t = 100, value_parser = value_parser!(u32).range(1..))]
    pub limit: u32,
}
