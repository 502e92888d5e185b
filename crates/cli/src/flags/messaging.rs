//! Flags of `conclave room messaging …`.

use clap::{Args, Subcommand};
use conclave_types::RoomName;

use super::client::{Payload, key_value};
use super::events::FollowArgs;

#[derive(Debug, Clone, Subcommand)]
pub enum MessagingCommand {
    /// Post messages to the room's log (durable)
    Post {
        room: RoomName,
        #[command(flatten)]
        message: MessageArgs,
    },
    /// Follow the room's log (durable)
    Follow {
        room: RoomName,
        #[command(flatten)]
        follow: FollowArgs,
    },
    /// Send messages to currently attached participants (ephemeral)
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
        /// Attach as this participant, to also receive messages addressed to it. Must be the name in the token,
        /// optionally followed by #suffix
        #[arg(long = "as", value_name = "PARTICIPANT")]
        participant: Option<String>,
        /// Exit after this many messages
        #[arg(long, visible_alias = "count", value_parser = clap::value_parser!(u64).range(1..))]
        limit: Option<u64>,
    },
    /// List the possible recipients: the currently attached participants
    List { room: RoomName },
}

#[derive(Debug, Clone, Args)]
pub struct MessageArgs {
    #[command(flatten)]
    pub payload: Payload,
    /// Application-defined type of the messages
    #[arg(long = "type", value_name = "TYPE", default_value = "message")]
    pub kind: String,
    /// A header of the messages; may be repeated
    #[arg(long = "header", value_name = "KEY=VALUE", value_parser = key_value)]
    pub headers: Vec<(String, String)>,
}
