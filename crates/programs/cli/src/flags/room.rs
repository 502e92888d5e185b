//! Lists the subcommands of `conclave room`.

use clap::Subcommand;

use super::commit::{self, CommitArgs};
use super::{
    FilesCommand, MessagingCommand, ParticipantsCommand, QueueCommand, RoomKeysCommand, SecretsCommand, StateCommand,
    SyncCommand, ToolsCommand,
};

#[derive(Debug, Clone, Subcommand)]
pub enum RoomCommand {
    /// Send, receive and acknowledge items; inspect, configure and purge queues
    Queue {
        #[command(subcommand)]
        command: QueueCommand,
    },
    /// Follow and cancel the items that were sent with --keep-result
    #[command(alias = "job")]
    Jobs {
        #[command(subcommand)]
        command: super::JobsCommand,
    },
    /// Write and follow data that only grows, such as a model's answers
    #[command(alias = "stream")]
    Streams {
        #[command(subcommand)]
        command: super::StreamsCommand,
    },
    /// Post and follow durable messages; send and receive ephemeral messages
    Messaging {
        #[command(subcommand)]
        command: MessagingCommand,
    },
    /// Work with the room's shared documents
    #[command(name = "documents", alias = "sync")]
    Sync {
        #[command(subcommand)]
        command: SyncCommand,
    },
    /// Read, write and watch the room's key-value state
    #[command(after_help = "Exit status: 3 if a condition does not hold, 4 if `get` finds no entry, \
                            2 for invalid arguments, and 1 for other failures.")]
    State {
        #[command(subcommand)]
        command: StateCommand,
    },
    /// Upload, download, list, move, delete, watch and sync the room's files
    #[command(after_help = "Exit status: 3 if a condition does not hold, 4 if there is no such file, \
                            2 for invalid arguments, and 1 for other failures.")]
    Files {
        #[command(subcommand)]
        command: FilesCommand,
    },
    /// Run containers for the room, and manage their images
    Container {
        #[command(subcommand)]
        command: super::ContainerCommand,
    },
    /// Create, query, change, import and export the room's SQLite databases
    Sql {
        #[command(subcommand)]
        command: super::SqlCommand,
    },
    /// Import, search, query, change and export the room's tables
    Table {
        #[command(subcommand)]
        command: super::TableCommand,
    },
    /// Fill the room's memories from text, and recall or query their entities
    Memory {
        #[command(subcommand)]
        command: super::MemoryCommand,
    },
    /// Apply several writes to the room's state, queues, messages, documents and files: all of them, or none
    #[command(after_help = commit::FILE_HELP)]
    Commit(CommitArgs),
    /// List the room's past events, or read its state and documents at an earlier revision
    History {
        #[command(subcommand)]
        command: super::HistoryCommand,
    },
    /// List or watch the room's participants, or join the room as a participant
    Participants {
        #[command(subcommand)]
        command: ParticipantsCommand,
    },
    /// List and call the tools that participants offer
    Tools {
        #[command(subcommand)]
        command: ToolsCommand,
    },
    /// Write and read the room's encrypted values (needs the scope `secrets`)
    Secrets {
        #[command(subcommand)]
        command: SecretsCommand,
    },
    /// Manage keys and invites that let one participant into the room
    Keys {
        #[command(subcommand)]
        command: RoomKeysCommand,
    },
}
