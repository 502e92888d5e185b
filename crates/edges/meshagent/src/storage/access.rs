//! Lets other toolkits read and write files within the caller's grant `storage`.

use conclave_client::{FileReader, FileWriter, UploadOptions, content_type_of};
use conclave_edge::budget::Charge;

use super::paths::normalize;
use super::{Existing, Store};
use crate::connection::Connection;
use crate::error::Result;
use crate::limits::MAX_MESSAGE_BYTES;

/// Waits for the memory first, because a reader holds parts from its start. The charge covers two copies of a message.
pub async fn read(connection: &Connection, path: &str) -> Result<(FileReader, Charge)> {
    let (store, path) = (Store::of_connection(connection)?, normalize(path)?);
    let bytes = Box::pin(store.require_file(path)).await?.min(MAX_MESSAGE_BYTES as u64) as usize;
    connection.footprint.wait_for_room(3 * bytes).await;
    let memory = connection.footprint.kept().of(2 * bytes);
    let client = store.room.actor.client()?;
    Ok((Box::pin(client.download(store.file_name(path), 0..u64::MAX)).await?, memory))
}

/// Starts an upload that replaces an existing file.
pub fn write(connection: &Connection, path: &str) -> Result<FileWriter> {
    let options = UploadOptions { content_type: content_type_of(path).to_string(), ..Default::default() };
    Store::of_connection(connection)?.upload(normalize(path)?, Existing::from_overwrite(true), options)
}
