//! Flags of `conclave room messaging …`.

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand};
use conclave_types::RoomName;

use super::client::{Payload, parse_key_value_pair};
use super::events::FollowArgs;

#[derive(Debug, Clone, Subcommand)]
pub enum MessagingCommand {
    /// Post messages to the room's log (durable)
    Post {
        room: RoomName,
        #[command(flatten)]
        message: MessageArgs,
    },
    /// List the room's durable messages with their numbers, the newest first
    History {
        room: RoomName,
        /// Start with the oldest message
        #[arg(long)]
        oldest_first: bool,
        /// List only messages of this type; may be repeated
        #[arg(long = "type", value_name = "TYPE")]
        types: Vec<String>,
        /// List only messages with a higher number
        #[arg(long, value_name = "NUMBER")]
        after: Option<u64>,
        /// List only messages with a lower number
        #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u64).range(1..))]
        before: Option<u64>,
        /// Maximum number of messages to list
        #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..))]
        limit: u32,
    },
    /// Print the room's durable messages, and keep printing new ones
    #[command(name = "watch", alias = "follow")]
    Follow {
        room: RoomName,
        #[command(flatten)]
        follow: FollowArgs,
    },
    /// Send messages to named participants who are in the room now (ephemeral)
    Send {
        room: RoomName,
        /// Name of a recipient; may be repeated up to 100 times
        #[arg(long, required = true, value_name = "PARTICIPANT")]
        to: Vec<String>,
        #[command(flatten)]
        message: MessageArgs,
    },
    /// Send messages to all current listeners (ephemeral)
    Broadcast {
        room: RoomName,
        #[command(flatten)]
        message: MessageArgs,
    },
    /// Listen to messages as they are sent (ephemeral)
    Listen {
        room: RoomName,
        /// Join the room under this participant name, to also receive messages addressed to the name. Must be the name
        /// in the token, optionally followed by #suffix
        #[arg(long = "as", value_name = "PARTICIPANT", value_parser = NonEmptyStringValueParser::new())]
        participant: Option<String>,
        /// Exit after this many messages
        #[arg(long, alias = "count", value_parser = clap::value_parser!(u64).range(1..))]
        limit: Option<u64>,
    },
    /// List the participants that are in the room now and can receive messages
    #[command(name = "recipients", alias = "list")]
    List { room: RoomName },
}

#[derive(Debug, Clone, Args)]
pub struct MessageArgs {
    #[command(flatten)]
    pub payload: Payload,
    /// Application-defined type of the messages
    #[arg(long = "type", value_name = "TYPE", default_value = "message")]
    pub kind: String,
    /// Header to set on every message; may be repeated
    #[arg(long = "header", value_name = "KEY=VALUE", value_parser = parse_key_value_pair)]
    pub headers: Vec<(String, String)>,
}
