//! Lets other toolkits read and write files within the caller's grant `storage`.

use conclave_client::{FileReader, FileWriter, UploadOptions, content_type_of};

use super::paths::normalize;
use super::{Existing, Store};
use crate::connection::Connection;
use crate::error::Result;

pub async fn read(connection: &Connection, path: &str) -> Result<FileReader> {
    let (store, path) = (Store::of_connection(connection)?, normalize(path)?);
    Box::pin(store.require_file(path)).await?;
    let client = store.room.actor.client()?;
    Ok(Box::pin(client.download(store.file_name(path), 0..u64::MAX)).await?)
}

/// Starts an upload that replaces an existing file.
pub fn write(connection: &Connection, path: &str) -> Result<FileWriter> {
    let options = UploadOptions { content_type: content_type_of(path).to_string(), ..Default::default() };
    Store::of_connection(connection)?.upload(normalize(path)?, Existing::from_overwrite(true), options)
}
