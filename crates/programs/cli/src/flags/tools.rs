//! Flags of `conclave room tools …`.

use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand};
use conclave_types::RoomName;

use super::{Payload, duration};

#[derive(Debug, Clone, Subcommand)]
pub enum ToolsCommand {
    /// List the tools of the public toolkits; with `--output json`, also their schemas
    List {
        /// Name of the room
        room: RoomName,
        /// List the public and private toolkits of this participant instead
        #[arg(long, value_name = "PARTICIPANT", value_parser = NonEmptyStringValueParser::new())]
        provider: Option<String>,
    },
    /// Call a tool, and print each item of its output on a line; several inputs are sent as a stream
    #[command(mut_group("Payload", |group| group.required(false)))]
    #[command(after_help = "A file whose name ends in .json is sent as JSON, and any other as bytes.")]
    Call(CallToolArgs),
}

#[derive(Debug, Clone, Args)]
pub struct CallToolArgs {
    /// Name of the room
    pub room: RoomName,
    /// Name of the toolkit
    pub toolkit: String,
    /// Name of the tool
    pub tool: String,
    #[command(flatten)]
    pub input: Payload,
    /// Send the input as a stream, even if it has only one item or none
    #[arg(long)]
    pub stream: bool,
    /// The participant that offers the toolkit, including any #suffix; required for a private toolkit
    #[arg(long, value_name = "PARTICIPANT", value_parser = NonEmptyStringValueParser::new())]
    pub provider: Option<String>,
    /// Cancel the call if it has not ended after this time
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = duration::parse)]
    pub timeout: Duration,
    /// Wait this long for the toolkit to be registered, at most 60s
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    pub wait: Option<Duration>,
    /// Write the exact bytes of the items, with nothing between them
    #[arg(long)]
    pub raw: bool,
}
