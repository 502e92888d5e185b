//! Lists, reads, edits and deletes the room's Yjs documents, while people may be typing in them.

use conclave_proto::v1::{
    DeleteDocumentRequest, DescribeDocumentRequest, Document, EditTextRequest, ErrorReason, ListDocumentsRequest,
    PatchDocumentRequest, TextEdit,
};
use serde_json::{Value, json};

use super::{Listing, blocks, refusal};
use crate::actor::Actor;
use crate::error::{Code, Error, Result};
use crate::room::format_time;
use crate::tools::{Answer, Arguments, fields};

/// The root type that the web page and `conclave room sync insert` edit.
const DEFAULT_ROOT: &str = "text";
/// Smallest page of a document that a host gives.
const MIN_PAGE_BYTES: usize = 1 << 10;
/// Number of attempts at a replacement while other editors change the same text.
const REPLACE_ATTEMPTS: usize = 5;

pub(super) async fn list(actor: &Actor, page: &str, page_size: u32) -> Result<Listing> {
    let room = &actor.meshwork.room;
    let request =
        ListDocumentsRequest { parent: room.path(), page_size, page_token: page.into(), ..Default::default() };
    let page = room.call(request).await.map_err(refusal)?;
    let prefix = name(actor, "");
    let describe = |document: &Document| {
        let path = document.name.strip_prefix(&prefix);
        json!({"path": path, "time": document.update_time.map(format_time)})
    };
    Ok(Listing { rows: page.documents.iter().map(describe).collect(), next_page: page.next_page_token })
}

/// Returns a short document as `content`, a short value at a pointer as `value`, and a long one of either as pieces of
/// JSON text in `part`.
pub(super) async fn read(actor: &Actor, path: &str, arguments: &Arguments) -> Result<Answer> {
    let name = name(actor, path);
    if arguments.is_argument_true("markdown") {
        return blocks::read(actor, name, arguments).await;
    }
    let [pointer, page] = ["pointer", "page"].map(|name| arguments.text(name).unwrap_or_default());
    // Escapes can double the size of a part.
    let page_bytes = (actor.size.bytes / 2).max(MIN_PAGE_BYTES) as u32;
    let request = DescribeDocumentRequest {
        name,
        pointer: pointer.into(),
        page_bytes,
        page_token: page.into(),
        ..Default::default()
    };
    let response = actor.meshwork.room.call(request).await.map_err(refusal)?;
    let next_page = Some(response.next_page_token).filter(|token| !token.is_empty());
    let field = if pointer.is_empty() { "content" } else { "value" };
    Ok(fields(match serde_json::from_str::<Value>(&response.json) {
        Ok(content) if page.is_empty() && next_page.is_none() => json!({field: content}),
        _ => json!({"part": response.json, "next_page": next_page}),
    }))
}

pub(super) async fn edit(actor: &Actor, path: &str, arguments: &Arguments, request_id: String) -> Result<Answer> {
    let name = name(actor, path);
    let root = arguments.text("root").unwrap_or(DEFAULT_ROOT);
    let is_of_blocks = ["markdown", "block", "place"].iter().any(|field| arguments.text(field).is_some());
    let revision = match ["patch", "old", "new"].map(|field| arguments.text(field)) {
        _ if is_of_blocks => blocks::edit(actor, name, arguments, request_id).await?,
        [Some(operations), None, None] => patch(actor, &name, operations.to_owned(), &request_id).await?,
        [None, Some(old), new] => replace(actor, &name, root, old, new.unwrap_or_default(), &request_id).await?,
        [None, None, Some(new)] => {
            let edits = vec![TextEdit { insert: new.to_owned(), ..Default::default() }];
            let request = EditTextRequest { name, root: root.to_owned(), edits, request_id, ..Default::default() };
            actor.meshwork.room.call(request).await.map_err(refusal)?.revision
        }
        _ => return Err(Error::invalid("new", "or `patch` is needed, but not both")),
    };
    Ok(fields(json!({"revision": revision})))
}

/// Deletes a document. Returns false if there was none.
pub(super) async fn delete(actor: &Actor, path: &str, request_id: String) -> Result<bool> {
    match actor
        .meshwork
        .room
        .call(DeleteDocumentRequest { name: name(actor, path), request_id, purge: false, if_revision: 0 })
        .await
    {
        Ok(_) => Ok(true),
        Err(error) if error.reason == Some(ErrorReason::DocumentNotFound) => Ok(false),
        Err(error) => Err(refusal(error)),
    }
}

/// Replaces the only occurrence of `old`. An edit by position could hit other words if somebody types meanwhile, so
/// this is a patch that first tests the text. The host stores only the difference.
async fn replace(actor: &Actor, name: &str, root: &str, old: &str, new: &str, request_id: &str) -> Result<u64> {
    let pointer = format!("/{}", root.replace('~', "~0").replace('/', "~1"));
    for _ in 0..REPLACE_ATTEMPTS {
        let request = DescribeDocumentRequest { name: name.to_owned(), pointer: pointer.clone(), ..Default::default() };
        let json = actor.meshwork.room.call(request).await.map_err(refusal)?.json;
        let text: String =
            serde_json::from_str(&json).map_err(|_| Error::invalid("root", "holds no text; use `patch` instead"))?;
        let count = text.matches(old).count();
        if count != 1 {
            return Err(Error::invalid("old", format!("must occur exactly once in the text, not {count} times")));
        }
        let operations = json!([
            {"op": "test", "path": pointer, "value": text},
            {"op": "replace", "path": pointer, "value": text.replacen(old, new, 1)},
        ]);
        match patch(actor, name, operations.to_string(), request_id).await {
            Err(error) if error.code == Code::VersionConflict => {}
            outcome => return outcome,
        }
    }
    Err(Error::new(Code::VersionConflict, "other editors keep changing the text; try again"))
}

async fn patch(actor: &Actor, name: &str, patch: String, request_id: &str) -> Result<u64> {
    let request =
        PatchDocumentRequest { name: name.into(), patch, request_id: request_id.into(), ..Default::default() };
    Ok(actor.meshwork.room.call(request).await.map_err(refusal)?.revision)
}

fn name(actor: &Actor, path: &str) -> String {
    format!("{}/documents/{path}", actor.meshwork.room.path())
}
