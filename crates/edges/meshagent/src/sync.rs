//! The toolkit `sync`: documents with schemas.
//!
//! A document is an ordinary document of the room. Each client reads it from the host, and so sees only durable edits.
//!
//! | module | job |
//! |---|---|
//! | [`target`] | checks a path, and creates or loads its document |
//! | [`schemas`] | finds the schema |
//! | [`built_in`] | holds the schemas of the agents' documents |
//! | [`open`] | starts a stream, and sends the document's updates to the client |
//! | [`inbox`] | reads the client's updates, and drops echoes |
//! | [`writer`] | checks the remaining updates and stores them |
//! | [`outlines`] | shares the index for those checks between a gateway's clients |

pub mod built_in;
mod inbox;
mod open;
mod outlines;
mod schemas;
mod target;
mod writer;

use std::fmt::Display;

use bytes::Bytes;
use conclave_client::{Client, DocumentReader};
use conclave_document::split;
use conclave_document::tree::{ROOT, Snapshot};
use conclave_types::limits::MAX_UPDATE_BYTES;
use serde::Deserialize;
use serde_json::Value;

use crate::call::Call;
use crate::content::Content;
use crate::error::{Code, Error, Result, quoted};
pub use outlines::Shared;
use target::Target;

/// The input of `create` and `describe`.
#[derive(Deserialize)]
struct Request {
    path: String,
    json: Option<Value>,
    schema: Option<Value>,
    schema_path: Option<String>,
}

pub async fn invoke(call: &mut Call) -> Result<Content> {
    match call.tool.as_str() {
        "create" => create(call).await,
        "describe" => describe(call).await,
        "open" => open::open(call).await,
        _ => Err(call.unknown_tool()),
    }
}

/// Returns the content of the document with this resource name, as one Yjs update.
pub async fn state(shared: &Shared, project: &str, client: &Client, name: &str) -> Result<Bytes> {
    let (_, updates) = Box::pin(DocumentReader::open(client, name, target::RECONNECT_FOR)).await?;
    shared
        .compute(project, move || Snapshot::load(&updates).and_then(|snapshot| snapshot.state()).map_err(unreadable))
        .await
}

/// Splits a [`state`] into updates that a host takes.
pub async fn updates_of(shared: &Shared, project: &str, state: Bytes) -> Result<Vec<Bytes>> {
    shared.compute(project, move || split(&state, MAX_UPDATE_BYTES).map_err(unreadable)).await
}

async fn create(call: &Call) -> Result<Content> {
    let Request { path, json, schema, schema_path } = call.parse()?;
    let target = Target::new(&call.connection, &path)?;
    target.require_edit()?;
    let schema = schemas::offered(&target, schema, schema_path.as_deref()).await?;
    if target.create(schema, json).await? {
        return Ok(Content::empty());
    }
    Err(Error::new(Code::AlreadyExists, format!("the document {} exists: open it", quoted(&target.path))))
}

async fn describe(call: &Call) -> Result<Content> {
    let Request { path, schema, schema_path, .. } = call.parse()?;
    let target = Target::new(&call.connection, &path)?;
    let offered = schemas::offered(&target, schema, schema_path.as_deref()).await?;
    let (_, updates) = target.read().await?;
    let described = target.compute(move || {
        let snapshot = Snapshot::load(&updates).map_err(unreadable)?;
        let schema = schemas::stored(&snapshot)?.or(offered);
        snapshot.tree_json(ROOT, schema.as_deref()).map_err(unreadable)
    });
    described.await.map(Content::json)
}

fn unreadable(error: impl Display) -> Error {
    Error::new(Code::OperationFailed, format!("the document cannot be read: {error}"))
}

fn bad_update(error: impl Display) -> Error {
    Error::invalid(format!("a sync chunk must be the base64 text of a Yjs update (v1): {error}"))
}

/// Returns a number for a Yjs client id. The Python SDK cannot read ids of more than 32 bits.
fn random() -> u32 {
    uuid::Uuid::new_v4().as_fields().0
}
