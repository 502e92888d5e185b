//! Validates text edit and JSON Patch requests and converts them into document changes.

use conclave_document::change::{Patch, TextEdit};
use conclave_document::{Change, ChangeError};
use conclave_proto::v1;
use conclave_types::limits::MAX_UPDATE_BYTES;

use crate::faults::Fault;

/// Maximum number of edits in one request.
const MAX_EDITS: usize = 1_000;
/// Maximum length of a Yjs root type's name, in bytes.
const MAX_ROOT_BYTES: usize = 255;

pub fn text_change(root: String, edits: Vec<v1::TextEdit>) -> Result<Change, Fault> {
    if root.is_empty() {
        return Err(Fault::field_invalid("root", "is missing"));
    }
    if root.len() > MAX_ROOT_BYTES {
        return Err(Fault::too_large("root", MAX_ROOT_BYTES, root.len()));
    }
    if edits.is_empty() {
        return Err(Fault::field_invalid("edits", "must be 1 to 1000"));
    }
    if edits.len() > MAX_EDITS {
        return Err(Fault::too_large("edits", MAX_EDITS, edits.len()));
    }
    let bytes = edits.iter().map(|edit| edit.insert.len()).sum();
    if bytes > MAX_UPDATE_BYTES {
        return Err(Fault::too_large("edits", MAX_UPDATE_BYTES, bytes));
    }
    let edit = |edit: v1::TextEdit| TextEdit { at: edit.position, delete: edit.delete_units, insert: edit.insert };
    Ok(Change::Text { root, edits: edits.into_iter().map(edit).collect() })
}

pub fn parse_json_patch(patch: &str) -> Result<Change, Fault> {
    Patch::parse(patch).map(Change::Patch).map_err(|error| match error {
        ChangeError::TooLarge { bytes } => Fault::too_large("patch", MAX_UPDATE_BYTES, bytes),
        ChangeError::Invalid { field, rule } => Fault::field_invalid(&field, &rule),
        // Parsing cannot produce these errors: they occur only when a patch is applied to a document.
        ChangeError::TestFailed(_) | ChangeError::Document(_) => Fault::internal("patch"),
    })
}
