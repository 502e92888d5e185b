//! The tool `open`: a stream of updates in each direction.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use conclave_client::DocumentReader;
use conclave_document::tree::{Author, Schema, Snapshot, store_schema};
use conclave_document::{decode_state_vector, diff, split};
use conclave_types::limits::MAX_UPDATE_BYTES;
use conclave_types::{Clocks, YjsClient};
use serde::Deserialize;
use serde_json::{Value, json};

use super::outlines::Slot;
use super::target::Target;
use super::writer::Writer;
use super::{random, schemas, unreadable};
use crate::call::{Call, Output};
use crate::content::Content;
use crate::error::{Code, Error, Result};
use crate::grants::Access;
use crate::limits::MAX_MESSAGE_BYTES;

/// Size above which an update is sent in parts, so that its echo fits into a message as base64.
const MAX_CHUNK_BYTES: usize = MAX_MESSAGE_BYTES / 3 * 2;

/// The headers of the client's first chunk.
#[derive(Deserialize)]
struct Start {
    kind: String,
    path: String,
    create: Option<bool>,
    vector: Option<String>,
    schema: Option<Value>,
    schema_path: Option<String>,
    initial_json: Option<Value>,
}

/// A document that is ready to be streamed.
struct Opened<'a> {
    reader: DocumentReader,
    /// The content that the client lacks.
    state: Bytes,
    /// The schema that the client gets: its own, if it offered one.
    schema: Arc<Schema>,
    writer: Writer<'a>,
}

pub async fn open(call: &mut Call) -> Result<Content> {
    let no_start = || Error::invalid("sync.open takes a stream whose first chunk has the kind \"start\"");
    let start: Start = call.input.next().await?.ok_or_else(no_start)?.parse()?;
    if start.kind != "start" {
        return Err(no_start());
    }
    let target = Target::new(&call.connection, &start.path)?;
    let known = parse_vector(start.vector.as_deref().unwrap_or_default())?;
    let has_copy = !known.is_empty();
    let slot = call.connection.shared.sync.slot(&target);
    let ended = match Box::pin(prepare(&target, &slot, start, known)).await {
        Ok(opened) => stream(call, &target, opened).await,
        // A refusal would make the SDK give up its whole reconnect, so only this stream fails.
        Err(error) if has_copy => {
            call.output.open().await?;
            send(&call.output, &target, Some(&json!({})), Bytes::new()).await.and(Err(error))
        }
        Err(error) => return Err(error),
    };
    if let Err(error) = &ended {
        // The SDKs raise a stream's error only when the program closes the document.
        call.connection.warn(&format!("{} is no longer synchronized: {error}", target.path)).await?;
    }
    ended.map(|()| Content::empty())
}

fn parse_vector(text: &str) -> Result<Clocks> {
    if text.is_empty() {
        return Ok(Clocks::new());
    }
    let clocks = STANDARD.decode(text).ok().and_then(|bytes| decode_state_vector(&bytes).ok());
    clocks.ok_or_else(|| Error::invalid("vector must be the base64 text of a Yjs state vector"))
}

async fn prepare<'a>(target: &'a Target, slot: &Slot, start: Start, known: Clocks) -> Result<Opened<'a>> {
    let shared = &target.connection.shared.sync;
    let offered = schemas::offered(target, start.schema, start.schema_path.as_deref()).await?;
    let mut slot = slot.lock().await;
    let outlined = match &*slot {
        Some(outline) => outline.clocks().await,
        None => Clocks::new(),
    };
    let (reader, updates) = match target.read().await {
        // A client that has a copy must not bring a deleted document back.
        Err(error) if error.code == Code::NotFound && start.create != Some(false) && known.is_empty() => {
            target.create(offered.clone(), start.initial_json).await?;
            target.read().await?
        }
        read => read?,
    };
    let vector = known.clone();
    let loading = target.compute(move || {
        let snapshot = Snapshot::load(&updates).map_err(unreadable)?;
        let (whole, clocks) = (snapshot.state().map_err(unreadable)?, snapshot.clocks().map_err(unreadable)?);
        Ok((diff(&whole, &vector).map_err(unreadable)?, whole, clocks, schemas::stored(&snapshot)?))
    });
    let (state, whole, clocks, stored) = loading.await?;
    if !known.is_empty() && !known.keys().any(|client| clocks.contains_key(client)) {
        return Err(Error::new(Code::NotFound, "another document has taken this path: close it and open it again"));
    }
    let enforced = settle_schema(target, &whole, stored, offered.clone()).await?;
    let schema = offered.unwrap_or_else(|| enforced.clone());
    // An outline that was ahead of the host before the read belongs to a deleted document.
    let is_current = !outlined.is_empty() && outlined.iter().all(|(client, clock)| clocks.get(client) >= Some(clock));
    let outline = slot.take().filter(|_| is_current).map_or_else(|| shared.new_outline(target), Ok)?;
    outline.add(vec![whole]).await?;
    *slot = Some(outline.clone());
    let writer = Writer::new(target, outline, Author { schema: enforced, clocks: known }, reader.revision());
    Ok(Opened { reader, state, schema, writer })
}

/// Returns the schema to enforce. Stores it if an editor has brought the first schema or an extension.
async fn settle_schema(
    target: &Target,
    whole: &Bytes,
    stored: Option<Arc<Schema>>,
    offered: Option<Arc<Schema>>,
) -> Result<Arc<Schema>> {
    let schema = match (stored, offered) {
        (None, offered) => schemas::first(target, offered).await?,
        (Some(stored), None) => return Ok(stored),
        (Some(stored), Some(offered)) => match stored.extended_by(&offered).map_err(schemas::invalid)? {
            Some(extended) => Arc::new(extended),
            None => return Ok(stored),
        },
    };
    if target.access == Access::Edit {
        let (whole, schema) = (whole.clone(), schema.clone());
        let write = move || store_schema(&[whole], &schema, YjsClient(random().into())).map_err(unreadable);
        target.push(&[target.compute(write).await?]).await?;
    }
    Ok(schema)
}

/// Runs until the client has closed its input and all its edits are durable.
async fn stream(call: &mut Call, target: &Target, opened: Opened<'_>) -> Result<()> {
    let Opened { reader, state, schema, writer } = opened;
    call.output.open().await?;
    send(&call.output, target, Some(schema.json()), state).await?;
    drop(schema);
    tokio::select! {
        ended = Box::pin(writer.run(&mut call.input)) => ended,
        failed = Box::pin(forward(reader, &call.output, target, &writer)) => failed,
    }
}

/// Sends the document's updates one by one. The SDKs misread a merged update that removes and adds children.
async fn forward(mut reader: DocumentReader, output: &Output, target: &Target, writer: &Writer<'_>) -> Result<()> {
    loop {
        let mut updates = reader.next().await.map_err(|error| target.failure(error))?;
        writer.observe(&mut updates, reader.revision()).await?;
        for update in updates {
            match send(output, target, None, update).await {
                // The writer needs this stream to store the last edits of a client that has left.
                Err(error) if error == Error::disconnected() => {}
                sent => sent?,
            }
        }
    }
}

/// Sends an update. The first one of a stream has a `schema`.
async fn send(output: &Output, target: &Target, mut schema: Option<&Value>, update: Bytes) -> Result<()> {
    let parts = match update.len() {
        ..=MAX_CHUNK_BYTES => vec![update],
        _ => target.compute(move || split(&update, MAX_UPDATE_BYTES).map_err(unreadable)).await?,
    };
    for part in parts {
        let headers = match schema.take() {
            Some(schema) => json!({"kind": "state", "path": target.path, "schema": schema}),
            None => json!({"kind": "sync", "path": target.path}),
        };
        output.send(Content::binary(headers, STANDARD.encode(part).into())).await?;
    }
    Ok(())
}
