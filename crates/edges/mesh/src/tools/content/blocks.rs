//! Reads and edits rich text as blocks of Markdown.

use conclave_proto::v1::block_edit::Place;
use conclave_proto::v1::{Block, BlockEdit, EditBlocksRequest, ReadBlocksRequest};
use serde_json::{Value, json};

use super::refusal;
use crate::actor::Actor;
use crate::error::{Code, Error, Result};
use crate::tools::{Answer, Arguments, fields, truncate_to_answer_size_limit};

/// Returns as many blocks as fit in an answer. A page is named after its first block, so that typing does not shift it.
pub(super) async fn read(actor: &Actor, name: String, arguments: &Arguments) -> Result<Answer> {
    let mut request =
        ReadBlocksRequest { name, root: root(arguments), schema: schema(arguments)?, ..Default::default() };
    let mut blocks = Vec::new();
    loop {
        let page = actor.meshwork.room.call(request.clone()).await.map_err(refusal)?;
        blocks.extend(page.blocks);
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() {
            break;
        }
    }
    let first = arguments.text("page").map_or(Some(0), |id| blocks.iter().position(|block| block.id == id));
    let first =
        first.ok_or_else(|| Error::new(Code::VersionConflict, "the page's first block is gone; begin again"))?;
    let row = |block: &Block| json!({"id": block.id, "markdown": block.markdown});
    let mut rows: Vec<Value> = blocks[first..].iter().map(row).collect();
    truncate_to_answer_size_limit(&mut rows, actor.size.bytes);
    let next_page = blocks.get(first + rows.len()).map(|block| &block.id);
    Ok(fields(json!({"blocks": rows, "next_page": next_page})))
}

/// Returns the revision after the edit.
pub(super) async fn edit(actor: &Actor, name: String, arguments: &Arguments, request_id: String) -> Result<u64> {
    if let Some(other) = ["new", "patch"].into_iter().find(|other| arguments.text(other).is_some()) {
        return Err(Error::invalid(other, "cannot be combined with `markdown`, `block` or `place`"));
    }
    let place = match (arguments.text("block").map(str::to_owned), arguments.text("place")) {
        (None, None) => None,
        (Some(id), Some("before")) => Some(Place::Before(id)),
        (Some(id), Some("after")) => Some(Place::After(id)),
        (Some(id), Some("replace")) => Some(Place::Replace(id)),
        (Some(id), Some(_)) => Some(Place::Delete(id)),
        (Some(_), None) => return Err(Error::invalid("place", "is needed with `block`")),
        (None, Some(_)) => return Err(Error::invalid("block", "is needed with `place`")),
    };
    let markdown = match place {
        Some(Place::Delete(_)) => arguments.text("markdown").unwrap_or_default(),
        _ => arguments.required("markdown")?,
    };
    let edits = vec![BlockEdit { place, markdown: markdown.into(), expected: arguments.text("old").map(Into::into) }];
    let (root, schema) = (root(arguments), schema(arguments)?);
    let request = EditBlocksRequest { name, root, schema, edits, request_id, create: None };
    Ok(actor.meshwork.room.call(request).await.map_err(refusal)?.revision)
}

fn root(arguments: &Arguments) -> String {
    arguments.text("root").unwrap_or_default().to_owned()
}

/// Parses names such as `bold=strong,image=image`.
fn schema<M: FromIterator<(String, String)>>(arguments: &Arguments) -> Result<M> {
    let pair = |pair: &str| pair.split_once('=').map(|(key, name)| (key.trim().to_owned(), name.trim().to_owned()));
    let pairs = arguments.text("schema").unwrap_or_default().split_terminator(',').map(pair);
    pairs.collect::<Option<M>>().ok_or_else(|| Error::invalid("schema", "must be like `bold=strong,image=image`"))
}
