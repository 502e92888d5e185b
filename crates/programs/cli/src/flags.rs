//! Defines the command line of `conclave`.
//!
//! The flags of `host` and `gateway` are kept as strings here. [`crate::config`] parses these strings together with the
//! configuration file and the environment variables, so all three sources share the same validation and error messages.
//! Client commands do not use [`crate::config`], so clap parses their flags directly.

mod client;
mod commit;
mod credential;
mod dev;
mod duration;
mod events;
mod mesh;
mod messaging;
mod moment;
mod node;
mod operator;
mod parc;
mod participants;
mod project;
mod queue;
mod recover;
mod roles;
mod room;
mod room_keys;
mod secrets;
mod state;
mod sync;
mod token;
mod tools;

use clap::{Parser, Subcommand};

use crate::doctor::DoctorArgs;
pub use client::{ClientFlags, Labels, Output, Payload, Retention, RoomsCommand, WatchTopic};
pub use commit::CommitArgs;
pub use credential::{CredentialArgs, SecretText};
pub use dev::DevFlags;
pub use duration::{parse as parse_duration, written as written_duration};
pub use events::{FollowArgs, StopConditionArgs};
pub use mesh::MeshFlags;
pub use messaging::{MessageArgs, MessagingCommand};
pub use moment::moment as parse_timestamp;
pub use node::{NodeCommand, NodesArgs};
pub use operator::{LeaderArgs, OperatorFlags, StatusArgs};
pub use parc::{ImportArgs, ParcCommand};
pub use participants::{AttachArgs, ParticipantsCommand};
pub use project::{
    ApiKeyFormat, ApiKeysCommand, CreateApiKeyArgs, ParticipantAccessCommand, ProjectFlags, ProjectsCommand,
    ProvidersCommand,
};
pub use queue::{
    DeliveryIdArgs, ItemStateToPeek, MoveArgs, NackArgs, Overflow, PeekArgs, QueueArgs, QueueCommand, QueueState,
    ReceiveArgs, SendArgs, Settings, SettingsArgs, StatsArgs, TailArgs,
};
pub use recover::RecoverArgs;
pub use roles::{GatewayFlags, HostAndGatewayFlags, HostFlags};
pub use room::RoomCommand;
pub use room_keys::{CreateRoomKeyArgs, RoomKeysCommand};
pub use secrets::{SecretArgs, SecretValueArgs, SecretsCommand};
pub use state::{
    AddToEntryArgs, AddToEntryOutputField, DeleteEntryArgs, EntryArgs, EntryOutputField, EntryWriteArgs, GetEntryArgs,
    KeySelectionArgs, ListEntriesArgs, PutEntryArgs, StateCommand, StateLimitsArgs, ValueSourceArgs, WriteOutputField,
};
pub use sync::{DocumentArgs, RestoreTargetArgs, SyncCommand};
pub use token::{CreateToken, InspectToken, RestoreToken, RevokeToken, TokenCommand};
pub use tools::{CallToolArgs, ToolsCommand};

/// A self-hosted cluster of rooms.
#[derive(Debug, Parser)]
#[command(name = "conclave", disable_version_flag = true)]
pub struct Cli {
    #[command(subcommand)]
    pub command: Command,
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run a complete development cluster with a gateway in this process, on loopback
    Dev(DevFlags),
    /// Run a host, which stores replicas of rooms
    Host(Box<HostFlags>),
    /// Run a gateway: the stateless edge that clients connect to
    Gateway(Box<GatewayFlags>),
    /// Create, list, change and delete rooms
    Rooms {
        #[command(flatten)]
        client: ClientFlags,
        #[command(subcommand)]
        command: RoomsCommand,
    },
    /// Use a room's queues, messages, documents, state, participants, tools, secrets and keys
    Room {
        #[command(flatten)]
        client: ClientFlags,
        #[command(subcommand)]
        command: RoomCommand,
    },
    /// Create, revoke, restore and inspect participant tokens
    Token {
        #[command(subcommand)]
        command: TokenCommand,
    },
    /// Create and list projects (needs the cluster token or an operator key)
    #[command(after_help = project::CREDENTIAL_HELP)]
    Projects {
        #[command(flatten)]
        flags: ProjectFlags,
        #[command(subcommand)]
        command: ProjectsCommand,
    },
    /// Create, list, rotate and revoke a project's API keys
    #[command(after_help = project::CREDENTIAL_HELP)]
    Keys {
        #[command(flatten)]
        flags: ProjectFlags,
        #[command(subcommand)]
        command: ApiKeysCommand,
    },
    /// Revoke or restore all credentials of a participant
    #[command(after_help = project::CREDENTIAL_HELP)]
    Participants {
        #[command(flatten)]
        flags: ProjectFlags,
        #[command(subcommand)]
        command: ParticipantAccessCommand,
    },
    /// List a project's revoked participants and tokens
    #[command(after_help = project::CREDENTIAL_HELP)]
    Revocations {
        #[command(flatten)]
        flags: ProjectFlags,
    },
    /// Manage the OpenID Connect providers whose tokens a project accepts
    #[command(after_help = project::CREDENTIAL_HELP)]
    Providers {
        #[command(flatten)]
        flags: ProjectFlags,
        #[command(subcommand)]
        command: ProvidersCommand,
    },
    /// Let AI agents in editors work as a team, through MCP
    Mesh(Box<MeshFlags>),
    /// Import rooms from other parc servers
    Parc {
        #[command(flatten)]
        client: ClientFlags,
        #[command(subcommand)]
        command: ParcCommand,
    },
    /// Print the internal address of the host that leads a room's shard (needs the cluster token)
    Leader(LeaderArgs),
    /// Print the hosts, the status of their storage, and any problems of their replicas (needs the cluster token)
    Status(StatusArgs),
    /// List, drain, remove and resume hosts (needs the cluster token)
    Node {
        #[command(subcommand)]
        command: NodeCommand,
    },
    /// Make a new cluster from the data folder of one stopped host, and report what may be lost
    Recover(Box<RecoverArgs>),
    /// Check this machine and a host or gateway configuration, and suggest fixes
    Doctor(DoctorArgs),
    /// Print the version, the Git commit and the version of the data format
    Version,
}

#[cfg(test)]
mod tests;
