//! Defines the command line of `conclave`. [`crate::grammar`] adds aliases, and gives the common flags their names.
//!
//! The flags of the servers are kept as strings here. [`crate::config`] parses these strings together with the
//! configuration file and the environment variables, so all three sources share the same validation and error messages.
//! Client commands do not use [`crate::config`], so clap parses their flags directly.

mod archives;
pub mod backup;
mod client;
pub mod cluster_token;
mod commit;
mod containers;
mod context;
mod credential;
mod dev;
pub mod duration;
mod events;
mod files;
mod history;
mod jobs;
mod mailboxes;
mod memory;
mod mesh;
mod messaging;
mod moment;
mod node;
mod operator;
mod parc;
mod participants;
mod pools;
mod project;
mod queue;
mod recover;
pub mod regroup;
mod roles;
mod room;
mod room_keys;
mod room_prefix;
pub mod routes;
mod runs;
pub mod schedules;
mod secrets;
pub mod services;
mod sql;
mod state;
mod streams;
mod sync;
pub mod table;
mod token;
mod tools;
mod trash;
mod usage;
pub mod webhooks;

use clap::{Parser, Subcommand};

use crate::doctor::DoctorArgs;
pub use archives::ArchivesCommand;
pub use client::{
    ClientFlags, DeleteRoomsArgs, Labels, ListRoomsArgs, Output, Payload, Retention, RoomOrder, RoomsCommand,
    WatchTopic,
};
pub use commit::CommitArgs;
pub use containers::{ContainerArgs, ContainerCommand, ImageCommand, RunContainerArgs, TagArgs};
pub use context::{ConsoleArgs, ContextChange, ContextCommand};
pub use credential::{CredentialArgs, SecretText};
pub use dev::DevFlags;
pub use duration::{parse as parse_duration, written as written_duration};
pub use events::{FollowArgs, StopConditionArgs};
pub use files::{FileChoice, FileLimitsArgs, FilesCommand, Place, PutFilesArgs, SyncFilesArgs};
pub use history::{HistoryCommand, ListEventsArgs};
pub use jobs::{JobArgs, JobsCommand, SignalArgs, SignalValue};
pub use mailboxes::{MailboxArgs, MailboxesCommand, SendMailArgs};
pub use memory::{ForgetArgs, IngestArgs, MemoryArgs, MemoryCommand};
pub use mesh::MeshFlags;
pub use messaging::{MessageArgs, MessagingCommand};
pub use moment::moment as parse_timestamp;
pub use node::{LossFlags, NodeCommand, NodesArgs};
pub use operator::{LeaderArgs, OperatorFlags, StatusArgs};
pub use parc::{ImportArgs, ParcCommand};
pub use participants::{AttachArgs, ParticipantsCommand};
pub use pools::{ConfigurePoolArgs, PoolsCommand};
pub use project::{
    ApiKeyFormat, ApiKeysCommand, CreateApiKeyArgs, ParticipantAccessCommand, ProjectFlags, ProjectsCommand,
    ProvidersCommand,
};
pub use queue::{
    DeliveryIdArgs, ItemFilter, ItemStateToPeek, MoveArgs, NackArgs, Overflow, PeekArgs, QueueArgs, QueueCommand,
    QueueState, ReceiveArgs, SearchItemsArgs, SendArgs, Settings, SettingsArgs, StatsArgs, TailArgs,
};
pub use recover::RecoverArgs;
pub use roles::{
    ContainerFlags, EngineFlags, GatewayFlags, HostFlags, JobsFlags, MailFlags, ModelFlags, TableServerFlags,
    WorkerFlags,
};
pub use room::RoomCommand;
pub use room_keys::{CreateRoomKeyArgs, RoomKeysCommand};
pub use runs::{RunArgs, RunsCommand};
pub use secrets::{SecretArgs, SecretValueArgs, SecretsCommand};
pub use sql::{DatabaseArgs, RunSqlArgs, SqlCommand};
pub use state::{
    AddToEntryArgs, AddToEntryOutputField, DeleteEntryArgs, EntryArgs, EntryOutputField, EntryWriteArgs, GetEntryArgs,
    KeySelectionArgs, ListEntriesArgs, PutEntryArgs, StateCommand, StateLimitsArgs, ValueSourceArgs, WriteOutputField,
};
pub use streams::{AppendArgs, ReadStreamArgs, StreamArgs, StreamsCommand};
pub use sync::{DocumentArgs, EditBlocksArgs, ReadBlocksArgs, RestoreTargetArgs, RichTextArgs, SyncCommand};
pub use table::TableCommand;
pub use token::{CreateToken, InspectToken, RestoreToken, RevokeToken, TokenCommand};
pub use tools::{CallToolArgs, ToolsCommand};
pub use trash::{
    PurgeFlag, PurgeTrashArgs, RestoreTrashArgs, TrashCommand, TrashFilterArgs, TrashKind, TrashSelection,
};
pub use usage::{AuditFilter, QuotaCommand, QuotaSubject, UsageCommand};

/// A self-hosted cluster of rooms.
#[derive(Debug, Parser)]
#[command(name = "conclave", version)]
pub struct Cli {
    #[command(subcommand)]
    pub command: Command,
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run a complete development cluster with a gateway in this process, on loopback
    Dev(DevFlags),
    /// Print a link that opens the console, with the credential in it
    Console(ConsoleArgs),
    /// Keep the addresses and credentials of clusters under names, and choose one
    Context {
        #[command(subcommand)]
        command: ContextCommand,
    },
    /// Print a script that completes commands and flags in a shell
    Completions {
        /// Shell that reads the script
        shell: clap_complete::Shell,
    },
    /// Run a host, which stores replicas of rooms
    Host(Box<HostFlags>),
    /// Run a gateway: the stateless edge that clients connect to
    Gateway(Box<GatewayFlags>),
    /// Run a worker, which does background work such as ending room runs; any number can run
    Worker(Box<WorkerFlags>),
    /// Run a table server for the rooms' databases, tables and memories; the data is under `conclave room`
    Tables(Box<TableServerFlags>),
    /// Create, list, change and delete rooms
    Rooms {
        #[command(flatten)]
        client: ClientFlags,
        #[command(subcommand)]
        command: RoomsCommand,
    },
    /// List, bring back and purge deleted rooms, documents, files, databases, tables and memories
    #[command(after_help = trash::HELP)]
    Trash {
        #[command(flatten)]
        client: ClientFlags,
        #[command(subcommand)]
        command: TrashCommand,
    },
    /// Inspect and limit the queues of one name in many rooms
    #[command(alias = "pool")]
    Pools {
        #[command(flatten)]
        client: ClientFlags,
        #[command(subcommand)]
        command: PoolsCommand,
    },
    /// Use a room's queues, messages, documents, state, files, databases, tables and more
    Room {
        #[command(flatten)]
        client: ClientFlags,
        #[command(subcommand)]
        command: RoomCommand,
    },
    /// List, start and end room runs: the periods in which rooms are in use
    Runs {
        #[command(flatten)]
        client: ClientFlags,
        #[command(subcommand)]
        command: RunsCommand,
    },
    /// Give rooms domains that lead to their services, queues and files
    Routes {
        #[command(flatten)]
        client: ClientFlags,
        #[command(subcommand)]
        command: routes::RoutesCommand,
    },
    /// Give rooms mail addresses, and send mail from them
    Mailboxes {
        #[command(flatten)]
        client: ClientFlags,
        #[command(subcommand)]
        command: MailboxesCommand,
    },
    /// Run programs while a room is in use
    Services {
        #[command(flatten)]
        client: ClientFlags,
        #[command(subcommand)]
        command: services::ServicesCommand,
    },
    /// Send items to queues at chosen times
    Schedules {
        #[command(flatten)]
        client: ClientFlags,
        #[command(subcommand)]
        command: schedules::SchedulesCommand,
    },
    /// Post the events of rooms to web servers, and take requests into queues
    Webhooks {
        #[command(flatten)]
        client: ClientFlags,
        #[command(subcommand)]
        command: webhooks::WebhooksCommand,
    },
    /// Create, revoke, restore and inspect participant tokens
    Token {
        #[command(subcommand)]
        command: TokenCommand,
    },
    /// Create, list, delete and restore projects (needs the cluster token or an operator key)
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
    #[command(flatten)]
    Usage(Box<UsageCommand>),
    /// List a project's requests and tokens at the model proxy, by day and model
    ModelUsage {
        #[command(flatten)]
        flags: ProjectFlags,
        /// Year, month or day in UTC: YYYY, YYYY-MM or YYYY-MM-DD
        period: Option<String>,
        /// Print a row for each room or participant
        #[arg(long, value_parser = ["room", "participant"])]
        by: Option<String>,
        /// List the rows of every project (needs an operator)
        #[arg(long, conflicts_with = "project")]
        all_projects: bool,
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
    /// Change the cluster token without downtime (needs the cluster token)
    ClusterToken {
        #[command(subcommand)]
        command: cluster_token::ClusterTokenCommand,
    },
    /// List, drain, remove and resume hosts (needs the cluster token)
    Node {
        #[command(subcommand)]
        command: NodeCommand,
    },
    /// Start or pause the merging and splitting of Raft groups, or isolate a shard (needs the cluster token)
    Regroup {
        #[command(subcommand)]
        command: regroup::RegroupCommand,
    },
    /// Make a new cluster from the data folder of one stopped host, and report what may be lost
    Recover(Box<RecoverArgs>),
    /// Create, list, verify, restore and prune backups of a cluster
    Backup {
        #[command(subcommand)]
        command: backup::BackupCommand,
    },
    /// Check this machine and a host or gateway configuration, and suggest fixes
    Doctor(DoctorArgs),
    /// Work beside a room's container; only Conclave itself runs this
    #[command(hide = true, subcommand)]
    ContainerTool(crate::container_tool::Tool),
    /// Print the version, the Git commit and the version of the data format
    Version,
}

#[cfg(test)]
mod tests;
