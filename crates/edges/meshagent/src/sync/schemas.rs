//! Finds the schema of a document.
//!
//! A document stores its schema, and that schema is enforced. A call may offer one: for a new document, for a document
//! that another protocol created, or to extend the stored one.

use std::sync::Arc;

use conclave_document::tree::{Schema, SchemaError, Snapshot};
use serde_json::Value;

use super::target::Target;
use crate::error::{Code, Error, Result, quoted};

/// Returns the schema in the call, or else in the file that the call names.
pub async fn offered(target: &Target, inline: Option<Value>, file: Option<&str>) -> Result<Option<Arc<Schema>>> {
    match (inline, file) {
        (Some(json), _) => Ok(Some(Arc::new(Schema::from_json(json).map_err(invalid)?))),
        (None, Some(file)) => read_file(target, file).await?.map(Some).ok_or_else(|| {
            Error::new(Code::NotFound, format!("schema_path {} holds no schema: pass schema", quoted(file)))
        }),
        (None, None) => Ok(None),
    }
}

/// Returns the schema of a document that stores none: the offered one, or else the one for the path's ending.
pub async fn first(target: &Target, offered: Option<Arc<Schema>>) -> Result<Arc<Schema>> {
    let schema = match (offered, file_for_ending(&target.path)) {
        (None, Some(file)) => read_file(target, &file).await?,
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
    Some(format!(".schemas/{ending}.json"))
}

/// Reads the schema in a file of the room. Documents are the only files, so this is the schema that one stores.
async fn read_file(target: &Target, path: &str) -> Result<Option<Arc<Schema>>> {
    let Ok(file) = Target::new(&target.connection, path) else { return Ok(None) };
    let updates = match file.read().await {
        Err(error) if error.code == Code::NotFound => return Ok(None),
        read => read?.1,
    };
    target.connection.shared.sync.compute(move || stored(&Snapshot::load(&updates).map_err(super::unreadable)?)).await
}
