//! Returns a ProseMirror document as pages of blocks of Markdown.

use std::sync::Arc;

use conclave_document::Resident;
use conclave_proto::v1;
use conclave_types::limits::MAX_JSON_BYTES;
use conclave_types::{DocumentPath, Revision, RoomUid};
use prost::Message;

use super::change::refusal;
use super::describe::{load, with_resident};
use super::join::DocumentReader;
use super::lookup::find;
use super::pages::{Part, page_token};
use super::{edits, versions};
use crate::faults::Fault;
use crate::shard::Shard;

/// The most that a block's tag and length take in a response.
const FIELD_BYTES: usize = 5;

pub async fn read_blocks(
    shard: &Arc<Shard>,
    room: RoomUid,
    path: DocumentPath,
    request: v1::ReadBlocksRequest,
) -> Result<v1::ReadBlocksResponse, Fault> {
    shard.wait_for_read_consistency(request.consistency).await?;
    let (root, schema) = (edits::rich_text_root(request.root)?, edits::schema(&request.schema)?);
    let (part, version) = (Part::parse(0, &request.page_token)?, versions::optional(request.version));
    let skipped = if let Part::Next { offset, .. } = part { offset } else { 0 };
    let read = move |document: &Resident| document.blocks(&root, &schema).map_err(refusal);
    let found = find(shard, room, &path)?.ok_or_else(|| Fault::document_not_found(path.as_str()))?;
    if version.is_none()
        && part.revision().is_none()
        && let Some((header, blocks)) = with_resident(shard, room, found.number, read.clone()).await?
    {
        return page(blocks, skipped, header.document.revision, header.revision);
    }
    let whole = DocumentReader::of(shard, room, found.number);
    let header = whole.header()?;
    let (bytes, shown) = (whole.size_at_saved_version(version)?, part.revision().unwrap_or(header.document.revision));
    let blocks = shard.workers().load(bytes, move || read(&load(&whole, version, shown)?)).await??;
    page(blocks, skipped, shown, header.revision)
}

/// Returns the blocks that fit after the first `skipped`. The document had them at the revision `shown`.
fn page(
    all: Vec<conclave_document::markdown::Block>,
    skipped: usize,
    shown: Revision,
    revision: Revision,
) -> Result<v1::ReadBlocksResponse, Fault> {
    let (mut page, mut bytes) = (v1::ReadBlocksResponse { revision: revision.0, ..Default::default() }, 0);
    for (index, block) in all.into_iter().enumerate().skip(skipped) {
        let block = v1::Block { id: block.id, markdown: block.markdown };
        bytes += FIELD_BYTES + block.encoded_len();
        if bytes > MAX_JSON_BYTES && page.blocks.is_empty() {
            let fault = Fault::too_large("blocks", MAX_JSON_BYTES, bytes);
            return Err(Fault { message: format!("{}; read /$tree with DescribeDocument", fault.message), ..fault });
        } else if bytes > MAX_JSON_BYTES {
            return Ok(v1::ReadBlocksResponse { next_page_token: page_token(shown, index), ..page });
        }
        page.blocks.push(block);
    }
    Ok(page)
}
