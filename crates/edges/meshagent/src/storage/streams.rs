//! The tools `upload` and `download`. In both, the receiver asks for each chunk with a `pull`.

use std::time::Duration;

use bytes::Bytes;
use conclave_client::{FileReader, FileWriter, UploadOptions, content_type_of};
use conclave_edge::budget::{Charge, Footprint};
use conclave_edge::files::TRANSFER_BYTES;
use conclave_proto::v1::ErrorReason;
use serde::Deserialize;
use serde_json::json;
use tokio::sync::{Semaphore, SemaphorePermit};

use super::changes::Existing;
use super::paths::{name, normalize, require_name};
use super::permissions::Action;
use super::store::{DOCUMENT_TYPE, Store, write_failure};
use crate::call::{Call, Input};
use crate::content::Content;
use crate::error::{Code, Error, Result};

/// Number of a connection's uploads, and of its downloads, that run at once. Each holds a few MiB.
const MAX_TRANSFERS: usize = 16;
/// Time for which a further transfer waits for its turn.
const TURN_TIMEOUT: Duration = Duration::from_secs(600);
/// Size of the chunks that an upload asks for, and the largest chunk of a download.
const CHUNK_BYTES: usize = 256 << 10;

/// The transfers of one connection. Uploads have their own turns, because a download may feed one.
pub struct State {
    uploads: Semaphore,
    downloads: Semaphore,
}

impl Default for State {
    fn default() -> State {
        State { uploads: Semaphore::new(MAX_TRANSFERS), downloads: Semaphore::new(MAX_TRANSFERS) }
    }
}

/// The headers of the client's first chunk.
#[derive(Deserialize)]
struct Start {
    path: String,
    #[serde(default)]
    overwrite: bool,
    #[serde(default)]
    mime_type: String,
    size: Option<u64>,
    chunk_size: Option<usize>,
}

/// Stores the file only if the client has closed its input after exactly `size` bytes. An SDK whose source fails closes
/// its input as if it had finished.
pub async fn upload(store: &Store<'_>, call: &mut Call) -> Result<()> {
    let start = read_start(&mut call.input).await?;
    let path = normalize(&start.path)?;
    let options =
        UploadOptions { content_type: type_or_usual(&start.mime_type, path), size: start.size, ..Default::default() };
    let mut writer = store.upload(path, Existing::from_overwrite(start.overwrite), options)?;
    let connection = call.connection.clone();
    let _turn = turn(&connection.storage.uploads, &connection.footprint).await?;
    if let Err(error) = Box::pin(receive(call, &mut writer, path)).await {
        writer.abort().await;
        return Err(error);
    }
    Box::pin(writer.finish()).await.map(drop).map_err(|error| write_failure(path, error))
}

async fn receive(call: &mut Call, writer: &mut FileWriter, path: &str) -> Result<()> {
    let pull = Content::binary(json!({"kind": "pull", "chunk_size": CHUNK_BYTES}), Bytes::new());
    call.output.open().await?;
    // One pull runs ahead, so that a small file and its end take one round trip.
    call.output.send(pull.clone()).await?;
    loop {
        call.output.send(pull.clone()).await?;
        let Some(chunk) = next_of_kind(&mut call.input, "data").await? else { return Ok(()) };
        Box::pin(writer.write(chunk.data)).await.map_err(|error| write_failure(path, error))?;
    }
}

/// Returns right after the last byte, because no pull follows it.
pub async fn download(store: &Store<'_>, call: &mut Call) -> Result<()> {
    let start = read_start(&mut call.input).await?;
    let path = normalize(&start.path)?;
    require_name(path)?;
    store.permissions.require(Action::Read, path)?;
    let connection = call.connection.clone();
    let _turn = turn(&connection.storage.downloads, &connection.footprint).await?;
    let client = store.room.actor.client()?;
    let (mut reader, mut unsent) = match Box::pin(client.download(store.file_name(path), 0..u64::MAX)).await {
        Err(error) if error.reason == Some(ErrorReason::FileNotFound) => (None, store.read_document(path).await?),
        reader => (Some(reader?), Bytes::new()),
    };
    let (size, mime_type) = match reader.as_ref().map(FileReader::file) {
        Some(file) => (file.size_bytes, type_or_usual(&file.content_type, path)),
        None => (unsent.len() as u64, DOCUMENT_TYPE.to_owned()),
    };
    let headers = json!({"kind": "start", "name": name(path), "mime_type": mime_type, "size": size});
    call.output.open().await?;
    call.output.send(Content::binary(headers, Bytes::new())).await?;
    let chunk_bytes = start.chunk_size.filter(|bytes| (1..CHUNK_BYTES).contains(bytes)).unwrap_or(CHUNK_BYTES);
    loop {
        if unsent.is_empty()
            && let Some(reader) = &mut reader
        {
            unsent = reader.next().await?.unwrap_or_default();
        }
        if unsent.is_empty() || next_of_kind(&mut call.input, "pull").await?.is_none() {
            return Ok(());
        }
        let chunk = Content::binary(json!({"kind": "data"}), unsent.split_to(chunk_bytes.min(unsent.len())));
        call.output.send(chunk).await?;
    }
}

async fn read_start(input: &mut Input) -> Result<Start> {
    let missing = || Error::invalid("the tool takes a stream whose first chunk has the kind \"start\"");
    next_of_kind(input, "start").await?.ok_or_else(missing)?.parse()
}

/// Returns the next chunk, or `None` once the client has closed its input.
async fn next_of_kind(input: &mut Input, kind: &str) -> Result<Option<Content>> {
    match input.next().await? {
        Some(chunk) if chunk.header.get("headers").is_none_or(|headers| headers["kind"] != kind) => {
            Err(Error::invalid(format!("the next chunk must be binary, with the kind {kind:?}")))
        }
        chunk => Ok(chunk),
    }
}

/// Waits for a place among the connection's transfers, and for the memory of one.
async fn turn<'a>(turns: &'a Semaphore, footprint: &Footprint) -> Result<(SemaphorePermit<'a>, Charge)> {
    let turn = async {
        let permit = turns.acquire().await.ok()?;
        // The calls that carry the parts need room too.
        footprint.wait_for_room(3 * TRANSFER_BYTES).await;
        Some((permit, footprint.kept().of(TRANSFER_BYTES)))
    };
    tokio::time::timeout(TURN_TIMEOUT, turn).await.ok().flatten().ok_or_else(|| {
        let text =
            format!("a connection runs {MAX_TRANSFERS} uploads and as many downloads at once: finish some first");
        Error::new(Code::Timeout, text)
    })
}

fn type_or_usual(media_type: &str, path: &str) -> String {
    String::from(if media_type.is_empty() { content_type_of(path) } else { media_type })
}
