//! Validates the requests that edit a text, patch a document or edit blocks, and converts them into document changes.

use conclave_document::change::{Patch, TextEdit};
use conclave_document::markdown::{BlockEdit, BlockEdits, MAX_MARKDOWN_BYTES, Place, Schema};
use conclave_document::{Change, ChangeError};
use conclave_proto::v1;
use conclave_types::limits::MAX_UPDATE_BYTES;

use super::change::refusal;
use crate::faults::Fault;

/// Maximum number of edits in one request.
const MAX_EDITS: usize = 1_000;
/// Maximum length of a Yjs root type's name, in bytes.
const MAX_ROOT_BYTES: usize = 255;
/// The root type in which Tiptap keeps a document.
const RICH_TEXT_ROOT: &str = "default";

pub fn text_change(root: String, edits: Vec<v1::TextEdit>) -> Result<Change, Fault> {
    if root.is_empty() {
        return Err(Fault::field_invalid("root", "is missing"));
    }
    let root = checked_root(root)?;
    check_size(edits.iter().map(|edit| &edit.insert), MAX_UPDATE_BYTES)?;
    let edit = |edit: v1::TextEdit| TextEdit { at: edit.position, delete: edit.delete_units, insert: edit.insert };
    Ok(Change::Text { root, edits: edits.into_iter().map(edit).collect() })
}

pub fn parse_json_patch(patch: &str) -> Result<Change, Fault> {
    Patch::parse(patch).map(Change::Patch).map_err(|error| match error {
        ChangeError::TooLarge { bytes } => Fault::too_large("patch", MAX_UPDATE_BYTES, bytes),
        other => refusal(other),
    })
}

pub fn block_change(request: v1::EditBlocksRequest) -> Result<Change, Fault> {
    let (root, schema) = (rich_text_root(request.root)?, schema(&request.schema)?);
    check_size(request.edits.iter().map(|edit| &edit.markdown), MAX_MARKDOWN_BYTES)?;
    let edits = request.edits.into_iter().enumerate().map(block_edit).collect::<Result<_, _>>()?;
    Ok(Change::Blocks(BlockEdits { root, schema, edits }))
}

pub(super) fn rich_text_root(root: String) -> Result<String, Fault> {
    checked_root(if root.is_empty() { RICH_TEXT_ROOT.to_owned() } else { root })
}

pub(super) fn schema<'a>(names: impl IntoIterator<Item = (&'a String, &'a String)>) -> Result<Schema, Fault> {
    Schema::with(names.into_iter().map(|(key, name)| (key.as_str(), name.as_str()))).map_err(refusal)
}

fn block_edit((number, edit): (usize, v1::BlockEdit)) -> Result<BlockEdit, Fault> {
    use v1::block_edit::Place as Asked;
    let invalid = |field: &str, rule| Err(Fault::field_invalid(&format!("edits[{number}].{field}"), rule));
    let place = match edit.place {
        None => Place::End,
        Some(Asked::Before(id)) => Place::Before(id),
        Some(Asked::After(id)) => Place::After(id),
        Some(Asked::Replace(id)) => Place::Replace(id),
        Some(Asked::Delete(id)) if edit.markdown.is_empty() => Place::Delete(id),
        Some(Asked::Delete(_)) => return invalid("markdown", "must be empty with delete: use replace instead"),
        Some(Asked::ReplaceAll(true)) => Place::ReplaceAll,
        Some(Asked::ReplaceAll(false)) => return invalid("replace_all", "must be true, or be left out"),
    };
    Ok(BlockEdit { place, markdown: edit.markdown, expected: edit.expected })
}

fn checked_root(root: String) -> Result<String, Fault> {
    if root.len() > MAX_ROOT_BYTES { Err(Fault::too_large("root", MAX_ROOT_BYTES, root.len())) } else { Ok(root) }
}

/// Checks the number of edits, and the size of their texts.
fn check_size<'a>(texts: impl ExactSizeIterator<Item = &'a String>, max_bytes: usize) -> Result<(), Fault> {
    match (texts.len(), texts.map(String::len).sum()) {
        (0, _) => Err(Fault::field_invalid("edits", "must be 1 to 1000")),
        (count, _) if count > MAX_EDITS => Err(Fault::too_large("edits", MAX_EDITS, count)),
        (_, bytes) if bytes > max_bytes => Err(Fault::too_large("edits", max_bytes, bytes)),
        _ => Ok(()),
    }
}
