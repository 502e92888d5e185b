//! Handles `ListTrash`.

use conclave_edge::ServiceContext;
use conclave_proto::v1::{ListTrashRequest, ListTrashResponse};
use conclave_records::Result;
use conclave_records::fields::invalid;
use conclave_types::limits::{DEFAULT_PAGE_SIZE, MAX_PAGE_SIZE};

use crate::filter::Filter;
use crate::selection::Selection;

/// Number of records after which a page ends, however few of them were selected.
const MAX_READ_RECORDS: usize = 8_192;
/// Size of the rooms' annotations at which a page ends, so that it fits into a response.
const MAX_ANNOTATION_BYTES: usize = 512 << 10;

pub async fn list(ctx: ServiceContext, request: ListTrashRequest) -> Result<ListTrashResponse> {
    let page_size = match request.page_size {
        0 => DEFAULT_PAGE_SIZE,
        size @ ..=MAX_PAGE_SIZE => size,
        _ => return Err(invalid("page_size", &format!("must be at most {MAX_PAGE_SIZE}"))),
    };
    let filter = Filter::new(request.filter.unwrap_or_default())?;
    let mut selection = Selection::open(&ctx, &request.parent, filter, &request.page_token).await?;
    let mut entries = Vec::new();
    let mut annotation_bytes = 0;
    for _ in 0..MAX_READ_RECORDS {
        let is_full = entries.len() == page_size as usize || annotation_bytes >= MAX_ANNOTATION_BYTES;
        let next_page_token = is_full.then(|| selection.page_token());
        match (selection.step().await?, next_page_token) {
            (None, _) => return Ok(ListTrashResponse { entries, next_page_token: String::new() }),
            (Some(_), Some(next_page_token)) => return Ok(ListTrashResponse { entries, next_page_token }),
            (Some(None), None) => {}
            (Some(Some(selected)), None) => {
                let annotations = selected.entry.annotations.iter();
                annotation_bytes += annotations.map(|(key, value)| key.len() + value.len()).sum::<usize>();
                entries.push(selected.entry);
            }
        }
    }
    Ok(ListTrashResponse { entries, next_page_token: selection.page_token() })
}
