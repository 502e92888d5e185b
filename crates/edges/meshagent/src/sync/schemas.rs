//! Finds the schema of a document.
//!
//! A document stores its schema, and that schema is enforced. A call may offer one: for a new document, for a document
//! that another protocol created, or to extend the stored one.

use std::sync::Arc;

use conclave_document::tree::{Schema, SchemaError, Snapshot};
use conclave_proto::v1::{ErrorReason, ReadFileRequest};
use conclave_types::{FilePath, text};
use serde_json::Value;

use super::built_in;
use super::target::Target;
use crate::error::{Code, Error, Result, quoted};
use crate::storage::{Action, Permissions};

/// The folder of the schemas for endings. Using one of them needs no grant for storage.
const FOLDER: &str = ".schemas/";
/// Maximum size of a schema's file, which may be indented.
const MAX_FILE_BYTES: u32 = 1 << 20;

/// Returns the schema in the call, or else in the file that the call names.
pub async fn offered(target: &Target, inline: Option<Value>, file: Option<&str>) -> Result<Option<Arc<Schema>>> {
    match (inline, file) {
        (Some(json), _) => Ok(Some(Arc::new(Schema::from_json(json).map_err(invalid)?))),
        (None, Some(file)) => read_path(target, file).await?.map(Some).ok_or_else(|| {
            Error::new(Code::NotFound, format!("schema_path {} holds no schema: pass schema", quoted(file)))
        }),
        (None, None) => Ok(None),
    }
}

/// Returns the schema of a document that stores none: the offered one, or else the one for the path's ending.
pub async fn first(target: &Target, offered: Option<Arc<Schema>>) -> Result<Arc<Schema>> {
    let schema = match (offered, file_for_ending(&target.path)) {
        (None, Some(file)) => read_path(target, &file).await?,
        (offered, _) => offered,
    };
    let text = || format!("the document {} has no schema: pass schema", quoted(&target.path));
    schema.ok_or_else(|| Error::new(Code::DependencyMissing, text()))
}

pub fn stored(snapshot: &Snapshot) -> Result<Option<Arc<Schema>>> {
    let Some(text) = snapshot.schema_text().map_err(super::unreadable)? else { return Ok(None) };
    Schema::from_text(&text).map(|schema| Some(Arc::new(schema))).map_err(|error| {
        let remedy = "replace /$schema/json with `conclave room sync patch`";
        Error::new(Code::InvalidState, format!("the document's stored schema is invalid ({error}): {remedy}"))
    })
}

pub fn invalid(error: SchemaError) -> Error {
    Error::invalid(format!("schema is invalid: {error}"))
}

/// Returns `.schemas/board.json` for `notes/plan.board`.
fn file_for_ending(path: &str) -> Option<String> {
    let (_, ending) = path.rsplit('/').next()?.rsplit_once('.')?;
    Some(format!("{FOLDER}{ending}.json"))
}

/// Returns the schema at a path: the content of a file, the schema that a document stores, or a built-in one.
async fn read_path(target: &Target, path: &str) -> Result<Option<Arc<Schema>>> {
    let path = path.trim_start_matches("./").trim_start_matches('/');
    if let Some(schema) = Box::pin(read_file(target, path)).await? {
        return Ok(Some(schema));
    }
    match read_document(target, path).await? {
        None => built_in::schema(path).map(|json| Schema::from_json(json).map(Arc::new).map_err(invalid)).transpose(),
        stored => Ok(stored),
    }
}

async fn read_file(target: &Target, path: &str) -> Result<Option<Arc<Schema>>> {
    let connection = &target.connection;
    let is_granted = Permissions::of(&connection.grants).is_ok_and(|granted| granted.allows(Action::Read, path));
    if path.parse::<FilePath>().is_err() || !(is_granted || path.starts_with(FOLDER)) {
        return Ok(None);
    }
    let name = format!("{}/files/{path}", connection.room);
    let request = ReadFileRequest { name, length: MAX_FILE_BYTES + 1, ..Default::default() };
    let data = match connection.caller.actor_with_scopes(&["files"]).call(request).await {
        Err(error) if matches!(error.reason, Some(ErrorReason::FileNotFound | ErrorReason::NotYetAvailable)) => {
            return Ok(None);
        }
        read => read?.data,
    };
    let unusable = |problem: String| Error::invalid(format!("the file {} is no schema: {problem}", quoted(path)));
    if data.len() > MAX_FILE_BYTES as usize {
        return Err(unusable(format!("shorten it to {MAX_FILE_BYTES} bytes")));
    }
    let text = text::decode(&data).map_err(|error| unusable(format!("it {error}")))?;
    Schema::from_text(&text).map(|schema| Some(Arc::new(schema))).map_err(|error| unusable(error.to_string()))
}

async fn read_document(target: &Target, path: &str) -> Result<Option<Arc<Schema>>> {
    let Ok(file) = Target::new(&target.connection, path) else { return Ok(None) };
    let updates = match file.read().await {
        Err(error) if error.code == Code::NotFound => return Ok(None),
        read => read?.1,
    };
    target.compute(move || stored(&Snapshot::load(&updates).map_err(super::unreadable)?)).await
}
