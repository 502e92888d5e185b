//! Implements `conclave room state …`.

mod format;
mod limits;
mod read;
mod write;

use anyhow::Result;
use conclave_client::Client;
use conclave_proto::resource::EntryPath;

use crate::flags::{EntryArgs, Output, StateCommand};
pub use format::{entry_change_to_json, format_entry_change_summary, format_entry_summary, state_entry_to_json};

pub async fn run(client: &Client, output: Output, command: StateCommand) -> Result<()> {
    match command {
        StateCommand::Get(get) => read::get(client, output, &get).await,
        StateCommand::Put(put) => write::put(client, output, &put).await,
        StateCommand::Add(add) => write::add(client, output, &add).await,
        StateCommand::Delete(delete) => write::delete(client, output, &delete).await,
        StateCommand::List(list) => read::list(client, output, &list).await,
        StateCommand::Watch { selection, follow } => read::watch(client, output, &selection, &follow).await,
        StateCommand::History { selection, after_revision } => {
            read::history(client, output, &selection, after_revision).await
        }
        StateCommand::Limits(given) => limits::run(client, output, &given).await,
    }
}

fn entry_resource_name(target: &EntryArgs) -> String {
    EntryPath { room: target.room.clone(), key: target.key.clone() }.to_string()
}
