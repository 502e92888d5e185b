//! Flags of `conclave room participants …`.

use std::time::Duration;

use clap::{Args, Subcommand};
use conclave_types::RoomName;

use super::client::parse_key_value_pair;
use super::duration;
use super::events::StopConditionArgs;

#[derive(Debug, Clone, Subcommand)]
pub enum ParticipantsCommand {
    /// List the currently attached participants
    List { room: RoomName },
    /// Follow participants as they join, change and leave
    Watch {
        room: RoomName,
        #[command(flatten)]
        end: StopConditionArgs,
    },
    /// Join the room as a participant, and stay until interrupted
    Attach(AttachArgs),
}

#[derive(Debug, Clone, Args)]
pub struct AttachArgs {
    pub room: RoomName,
    /// Participant name: the token's name, optionally followed by #suffix [default: the token's name]
    #[arg(long)]
    pub name: Option<String>,
    /// Role of the participant, for example user, agent or tool
    #[arg(long)]
    pub role: Option<String>,
    /// Attribute of the participant; may be repeated
    #[arg(long = "attribute", value_name = "KEY=VALUE", value_parser = parse_key_value_pair)]
    pub attributes: Vec<(String, String)>,
    /// Time for which the room keeps listing the participant if this command crashes, 5s to 5m
    #[arg(long, default_value = "30s", value_parser = duration::parse)]
    pub lease: Duration,
    /// Replace another client that is in the room under the same participant name, for example a client that crashed
    #[arg(long)]
    pub replace: bool,
}
