//! Implements `conclave room files …`.

mod get;
pub mod local;
mod manage;
mod progress;
mod put;
mod remote;
mod sync;

use anyhow::Result;
use conclave_proto::v1;
use serde_json::{Value, json};

use self::remote::Remote;
pub use self::sync::open_mounted;
use super::access_output::{optional, signed_url, time};
use super::events::{self, RECONNECT_FOR};
use super::print;
use crate::flags::{ClientFlags, FilesCommand, Output};

const COLUMNS: [&str; 10] =
    ["path", "size_bytes", "content_type", "etag", "update_time", "writer", "revision", "sha256", "home", "metadata"];
/// Number of leading columns that a table shows. JSON has all.
const TABLE_COLUMNS: usize = 6;

pub async fn run(flags: &ClientFlags, command: FilesCommand) -> Result<()> {
    let output = flags.output;
    let client = flags.connect().await?;
    let remote = |room: &conclave_types::RoomName| Remote { client: client.clone(), room: super::rooms::name(room) };
    match command {
        FilesCommand::Put(arguments) => Box::pin(put::run(&remote(&arguments.room), output, &arguments)).await,
        FilesCommand::Get { room, path, target } => Box::pin(get::run(&remote(&room), output, &path, target)).await,
        FilesCommand::Sync(arguments) => Box::pin(sync::run(&remote(&arguments.room), output, &arguments)).await,
        FilesCommand::List { room, path, recursive } => {
            manage::list(&remote(&room), output, &path, if recursive { "" } else { "/" }).await
        }
        FilesCommand::Move { room, from, to, overwrite } => {
            let template = v1::MoveFileRequest { overwrite, ..Default::default() };
            manage::move_files(&remote(&room), output, &from, &to, template).await
        }
        FilesCommand::Delete { room, path, recursive: true, mode } => {
            manage::delete_all(&remote(&room), output, &path, mode).await
        }
        FilesCommand::Delete { room, path, mode, .. } => manage::delete_one(&remote(&room), output, &path, mode).await,
        FilesCommand::Uploads { room, delete } => manage::uploads(&remote(&room), output, delete).await,
        FilesCommand::Limits(arguments) => manage::limits(&remote(&arguments.room), output, &arguments).await,
        FilesCommand::Url { room, path, ttl, write, max_bytes, once } => {
            let name = remote(&room).name(path.as_str());
            let request = v1::SignFileUrlRequest {
                name,
                ttl: Some(ttl.try_into()?),
                write,
                max_bytes,
                once,
                ..Default::default()
            };
            let signed = client.sign_file_url(request).await?;
            signed_url(flags, &signed.path, signed.expire_time)
        }
        FilesCommand::Watch { room, prefix, follow } => {
            let request = v1::WatchFilesRequest {
                parent: remote(&room).room,
                after_revision: follow.after_revision,
                prefix: prefix.unwrap_or_default(),
            };
            let mut stream = client.watch_files(request).await?.reconnecting(RECONNECT_FOR);
            events::print_event_stream(output, &follow.end, async || stream.next().await).await
        }
    }
}

/// Returns the kind of a file's event, its summary for a table, and its fields for JSON.
pub fn describe_change(change: &v1::FileChange) -> (&'static str, String, Value) {
    use v1::file_change::Kind;
    let v1::FileChange { path, new_path, etag, size_bytes, .. } = change;
    let (word, detail) = match change.kind() {
        Kind::Written => ("written", format!(", {size_bytes} bytes")),
        Kind::Moved => ("moved", format!(" to {new_path}")),
        Kind::Deleted => ("deleted", String::new()),
        Kind::Unspecified => ("changed", String::new()),
    };
    let fields = json!({"change": word, "path": path, "new_path": new_path, "etag": etag, "size_bytes": size_bytes});
    ("file_change", format!("{path}  {word}{detail}"), fields)
}

/// Prints folders, which have only a path, and then files.
fn print_files(output: Output, folders: &[String], files: &[v1::File]) -> Result<()> {
    let columns = if output == Output::Table { &COLUMNS[..TABLE_COLUMNS] } else { &COLUMNS[..] };
    let mut records: Vec<_> = folders.iter().map(|path| vec![json!(path)]).chain(files.iter().map(record)).collect();
    records.iter_mut().for_each(|record| record.resize(columns.len(), Value::Null));
    print::records(output, columns, &records)
}

fn record(file: &v1::File) -> Vec<Value> {
    vec![
        json!(file.path),
        json!(file.size_bytes),
        optional(&file.content_type),
        json!(file.etag),
        time(file.update_time),
        json!(file.writer),
        json!(file.revision),
        optional(&file.sha256),
        json!(if file.object.is_some() { "object store" } else { "embedded" }),
        json!(file.metadata),
    ]
}

/// Returns the last name of a path.
fn last_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or_default()
}
