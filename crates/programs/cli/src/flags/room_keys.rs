//! Flags of `conclave room keys …`.

use std::time::Duration;

use clap::{Args, Subcommand};
use conclave_auth::Role;
use conclave_types::{ParticipantName, RoomName};

use super::{CredentialArgs, duration};

#[derive(Debug, Clone, Subcommand)]
pub enum RoomKeysCommand {
    /// Create a room key or an invite, and print it (needs the scope `keys`)
    Create(CreateRoomKeyArgs),
    /// List the room's keys and open invites, without their secrets (needs the scope `keys`)
    List {
        /// Name of the room
        room: RoomName,
    },
    /// Revoke a room key and its invite; also succeeds if the key is absent (needs the scope `keys`)
    Revoke {
        /// Name of the room
        room: RoomName,
        /// Number of the key, as `conclave room keys list` prints it
        number: u32,
        /// Keep the keys, guests and outgoing webhooks that the key has made
        #[arg(long)]
        keep_made: bool,
    },
    /// Exchange an invite for its room key, and print the key (needs no token)
    #[command(mut_group("credential_source", |group| group.required(true)))]
    Redeem {
        #[command(flatten)]
        invite: CredentialArgs,
    },
}

#[derive(Debug, Clone, Args)]
pub struct CreateRoomKeyArgs {
    /// Name of the room
    pub room: RoomName,
    /// Name of the participant that the key identifies
    #[arg(long)]
    pub name: ParticipantName,
    /// Role of the participant: user, agent or tool
    #[arg(long, default_value_t)]
    pub role: Role,
    /// Scope to grant, such as `queues.send`, `sync=notes/*` or `state.read=config/*`; may be repeated
    #[arg(long = "scope", value_name = "SCOPE", required = true)]
    pub scopes: Vec<String>,
    /// Lifetime of the key; with --invite, counted from when the invite is redeemed [default: the key does not expire]
    #[arg(long, value_parser = duration::parse)]
    pub expires: Option<Duration>,
    /// Prefix of the key's text: 2 to 16 characters of a-z and _, ending with _ [default: rk_]
    #[arg(long)]
    pub prefix: Option<String>,
    /// Write 48 hexadecimal digits after the prefix instead of 64
    #[arg(long)]
    pub short: bool,
    /// Revoke the participant's other keys in this room that have the same prefix
    #[arg(long)]
    pub replace: bool,
    /// Print an invite instead of the key; the invite can be exchanged for the key once
    #[arg(long)]
    pub invite: bool,
    /// Prefix of the invite; the same rules apply as for --prefix [default: inv_]
    #[arg(long, value_name = "PREFIX", requires = "invite")]
    pub invite_prefix: Option<String>,
    /// Time until the invite expires and can no longer be redeemed [default: 168h]
    #[arg(long, value_name = "EXPIRES", requires = "invite", value_parser = duration::parse)]
    pub invite_expires: Option<Duration>,
}
