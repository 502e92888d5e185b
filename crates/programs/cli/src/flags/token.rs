//! Flags of `conclave token`.

use std::time::Duration;

use clap::builder::ArgPredicate;
use clap::{Args, Subcommand};
use conclave_auth::Role;
use conclave_types::{ParticipantName, ProjectId};
use prost_types::Timestamp;

use super::project::CREDENTIAL_HELP;
use super::{ClientFlags, CredentialArgs, OperatorFlags, ProjectFlags, SecretText, duration, parse_timestamp};

#[derive(Debug, Clone, Subcommand)]
pub enum TokenCommand {
    /// Create a participant token and print it (needs an API key or the cluster token)
    Create(Box<CreateToken>),
    /// Revoke one participant token, or one token of an identity provider
    #[command(after_help = CREDENTIAL_HELP)]
    Revoke(Box<RevokeToken>),
    /// Remove a token's revocation; the token works again unless it has expired
    #[command(after_help = CREDENTIAL_HELP)]
    Restore(Box<RestoreToken>),
    /// Print the identity and permissions that a token, key or invite gives; without an argument, those of --token
    Inspect(Box<InspectToken>),
}

#[derive(Debug, Clone, Args)]
pub struct CreateToken {
    #[command(flatten)]
    pub operator: OperatorFlags,
    /// Name of the participant that the token identifies
    #[arg(long)]
    pub name: ParticipantName,
    /// Project that the token gives access to; with an API key, defaults to the project of that key
    #[arg(long, default_value = "default", default_value_if("api_key", ArgPredicate::IsPresent, None))]
    pub project: Option<ProjectId>,
    /// Restrict the token to this room, or to a pattern such as `chat-*` or `Org:42/*`; defaults to all rooms
    #[arg(long, value_parser = super::room_prefix::pattern)]
    pub room: Option<conclave_auth::AccessibleRooms>,
    /// Role of the participant: user, agent or tool
    #[arg(long, default_value_t)]
    pub role: Role,
    /// Scope to grant, such as `queues.send`, `sync=notes/*` or `state.read=config/*`; may be repeated; defaults to
    /// `admin`, which includes every scope except `secrets`, `keys`, `purge` and `usage`
    #[arg(long = "scope")]
    pub scopes: Vec<String>,
    /// Lifetime of the token
    #[arg(long, default_value = "24h", value_parser = duration::parse)]
    pub expires: Duration,
    /// Ask the gateway at --address to sign the token with this API key, instead of using the cluster token
    #[arg(long, value_name = "KEY", env = "CONCLAVE_API_KEY", hide_env_values = true)]
    pub api_key: Option<SecretText>,
    #[command(flatten)]
    pub client: ClientFlags,
}

#[derive(Debug, Clone, Args)]
#[command(mut_group("credential_source", |group| group.arg("id").required(true)))]
pub struct RevokeToken {
    // This field must come first. `ProjectFlags` marks every flag defined so far as global, so it would also make the
    // flags of an earlier field global.
    #[command(flatten)]
    pub flags: ProjectFlags,
    #[command(flatten)]
    pub revoked: CredentialArgs,
    /// Id of the token to revoke, as `conclave token inspect` prints it; use it instead of passing the token
    #[arg(long)]
    pub id: Option<String>,
    /// With --id: the time at which the token expires, such as 2030-01-31T09:00:00Z; the cluster can then drop the
    /// revocation [default: keep the revocation until `conclave token restore`]
    #[arg(long, value_name = "TIME", conflicts_with_all = ["credential", "file"], value_parser = parse_timestamp)]
    pub expire_time: Option<Timestamp>,
    /// Keep the keys, guests and outgoing webhooks that the token has made
    #[arg(long)]
    pub keep_made: bool,
}

#[derive(Debug, Clone, Args)]
pub struct RestoreToken {
    // This field must come first, as in `RevokeToken`.
    #[command(flatten)]
    pub flags: ProjectFlags,
    /// Id of the revoked token, as `conclave revocations` prints it
    #[arg(long)]
    pub id: String,
}

#[derive(Debug, Clone, Args)]
pub struct InspectToken {
    #[command(flatten)]
    pub inspected: CredentialArgs,
    #[command(flatten)]
    pub client: ClientFlags,
}
