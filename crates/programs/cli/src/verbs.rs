//! Implements the client and operator commands.

pub mod api_keys;
pub mod cluster_token;
pub mod contexts;
pub mod mailboxes;
pub mod model_usage;
pub mod node;
pub mod operator;
pub mod parc;
pub mod pools;
pub mod projects;
pub mod providers;
pub mod recover;
pub mod regroup;
pub mod revocations;
pub mod routes;
pub mod runs;
pub mod schedules;
pub mod services;
pub mod status;
pub mod token;
pub mod trash;
pub mod usage;
pub mod webhooks;

mod access_output;
mod archives;
mod body;
mod commit;
mod containers;
mod credential;
mod documents;
mod events;
mod failure;
pub mod files;
mod history;
mod imports;
mod jobs;
mod made;
mod memory;
mod messaging;
mod notices;
mod participants;
mod payload;
pub mod print;
mod queue;
mod room_keys;
mod rooms;
mod secrets;
mod service_records;
mod sql;
mod state;
mod streams;
mod table;
mod tools;
mod undo;

use anyhow::Result;

use crate::flags::{ClientFlags, RoomCommand, RoomsCommand};
pub use failure::{exit_status, explain};
pub use files::open_mounted;

/// Runs `conclave rooms …`.
pub async fn run_rooms_command(flags: &ClientFlags, command: RoomsCommand) -> Result<()> {
    rooms::run(&flags.connect().await?, flags.output, command).await
}

/// Runs `conclave room …`.
pub async fn run_room(flags: &ClientFlags, command: RoomCommand) -> Result<()> {
    let output = flags.output;
    match command {
        RoomCommand::Queue { command } => queue::run(&flags.connect().await?, output, command).await,
        RoomCommand::Jobs { command } => Box::pin(jobs::run(flags, command)).await,
        RoomCommand::Streams { command } => streams::run(&flags.connect().await?, output, command).await,
        RoomCommand::Messaging { command } => messaging::run(&flags.connect().await?, output, command).await,
        RoomCommand::Sync { command } => documents::run(&flags.connect().await?, output, command).await,
        RoomCommand::State { command } => state::run(&flags.connect().await?, output, command).await,
        RoomCommand::Files { command } => Box::pin(files::run(flags, command)).await,
        RoomCommand::History { command } => Box::pin(history::run(&flags.connect().await?, output, command)).await,
        RoomCommand::Container { command } => Box::pin(containers::run(flags, command)).await,
        RoomCommand::Sql { command } => Box::pin(sql::run(&flags.connect().await?, output, command)).await,
        RoomCommand::Table { command } => Box::pin(table::run(&flags.connect().await?, output, command)).await,
        RoomCommand::Memory { command } => Box::pin(memory::run(&flags.connect().await?, output, command)).await,
        RoomCommand::Commit(arguments) => commit::run(&flags.connect().await?, output, &arguments).await,
        RoomCommand::Participants { command } => participants::run(&flags.connect().await?, output, command).await,
        RoomCommand::Tools { command } => tools::run(&flags.connect().await?, output, command).await,
        RoomCommand::Secrets { command } => secrets::run(&flags.connect().await?, output, command).await,
        RoomCommand::Keys { command } => room_keys::run(flags, command).await,
    }
}
