//! The document that a call names, and the caller's permission for it.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use conclave_client::{ClientError, DocumentReader};
use conclave_document::split;
use conclave_document::tree::{Schema, build, store_schema};
use conclave_proto::v1::{self, ErrorReason, commit_condition, commit_write};
use conclave_types::limits::{MAX_COMMIT_BYTES, MAX_UPDATE_BYTES};
use conclave_types::{DocumentPath, YjsClient};
use serde_json::Value;
use uuid::Uuid;

use super::{random, schemas, unreadable};
use crate::connection::Connection;
use crate::error::{Code, Error, Result, quoted};
use crate::grants::Access;

/// Time for which a stream waits for the room to get a leader again.
pub const RECONNECT_FOR: Duration = Duration::from_secs(60);
/// Maximum size of the updates in the commit that creates a document. The rest of a commit is for names.
const MAX_CREATION_BYTES: usize = MAX_COMMIT_BYTES - (8 << 10);

pub struct Target {
    pub connection: Arc<Connection>,
    pub path: String,
    /// The document's resource name.
    pub name: String,
    pub access: Access,
}

impl Target {
    /// Normalizes a path as the SDKs do, and checks that the caller may read it.
    pub fn new(connection: &Arc<Connection>, path: &str) -> Result<Target> {
        let path = path.trim_start_matches("./").trim_start_matches('/');
        path.parse::<DocumentPath>().map_err(|error| Error::invalid(format!("path {}: {error}", quoted(path))))?;
        let access = connection.grants.document_access(path)?;
        let name = format!("{}/documents/{path}", connection.room);
        Ok(Target { connection: connection.clone(), path: path.to_owned(), name, access })
    }

    pub fn require_edit(&self) -> Result<()> {
        if self.access == Access::Edit {
            return Ok(());
        }
        let text = format!("creating {} needs a sync grant without read_only", quoted(&self.path));
        Err(Error::new(Code::PermissionDenied, text))
    }

    /// Runs work on the whole document in its project's turn.
    pub async fn compute<T: Send + 'static>(&self, work: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
        self.connection.shared.sync.compute(&self.connection.caller.project, work).await
    }

    /// Returns a reader of the document's future updates, and its stored ones.
    pub async fn read(&self) -> Result<(DocumentReader, Vec<Bytes>)> {
        let opened = Box::pin(DocumentReader::open(&self.connection.client, &self.name, RECONNECT_FOR));
        opened.await.map_err(|error| self.failure(error))
    }

    /// Creates the document with its schema and first content. Returns false if it exists. Content that is too large
    /// for a commit follows separately.
    pub async fn create(&self, schema: Option<Arc<Schema>>, json: Option<Value>) -> Result<bool> {
        self.require_edit()?;
        let schema = schemas::first(self, schema).await?;
        let updates = self.compute(move || first_updates(&schema, json.as_ref())).await?;
        let fits = updates.iter().map(Bytes::len).sum::<usize>() <= MAX_CREATION_BYTES;
        let (atomic, rest) = updates.split_at(if fits { updates.len() } else { 1 });
        let absent = commit_condition::Kind::Document(v1::DocumentRevision { name: self.name.clone(), revision: 0 });
        let writes = atomic.iter().map(|update| {
            let push = v1::PushUpdateRequest { create: Some(true), ..self.push_request(update) };
            v1::CommitWrite { kind: Some(commit_write::Kind::PushUpdate(push)) }
        });
        let commit = v1::CommitRequest {
            parent: self.connection.room.clone(),
            conditions: vec![v1::CommitCondition { kind: Some(absent) }],
            writes: writes.collect(),
            ..Default::default()
        };
        match self.connection.submit(commit).await.await {
            Err(error) if error.reason == Some(ErrorReason::ConditionFailed) => return Ok(false),
            committed => committed?,
        };
        self.push(rest).await?;
        Ok(true)
    }

    /// Stores updates in order, and returns the document's revision once all are durable.
    pub async fn push(&self, updates: &[Bytes]) -> Result<u64, ClientError> {
        let (mut replies, mut revision) = (Vec::new(), 0);
        for update in updates {
            replies.push(self.connection.submit(self.push_request(update)).await);
        }
        for reply in replies {
            revision = reply.await?.revision;
        }
        Ok(revision)
    }

    /// Converts an error. If the room is unavailable, also cuts the connection, because the SDKs reopen a document
    /// only after they have reconnected.
    pub fn failure(&self, error: ClientError) -> Error {
        if error.code == tonic::Code::Unavailable {
            self.connection.cut();
        }
        error.into()
    }

    fn push_request(&self, update: &Bytes) -> v1::PushUpdateRequest {
        v1::PushUpdateRequest {
            name: self.name.clone(),
            update: update.clone(),
            create: Some(false),
            ..Default::default()
        }
    }
}

fn first_updates(schema: &Schema, json: Option<&Value>) -> Result<Vec<Bytes>> {
    let client = u64::from(random());
    let mut updates = vec![store_schema(&[], schema, YjsClient(client)).map_err(unreadable)?];
    if let Some(json) = json.filter(|json| !json.as_object().is_some_and(|object| object.is_empty())) {
        let content = build(schema, json, YjsClient(client ^ 1), &|| Uuid::new_v4().to_string());
        let content = content.map_err(|error| Error::invalid(format!("the initial JSON breaks the schema {error}")))?;
        let parts = split(&content, MAX_UPDATE_BYTES);
        updates.extend(parts.map_err(|error| Error::invalid(format!("the initial JSON cannot be stored: {error}")))?);
    }
    Ok(updates)
}
