//! Commands that select items by filters: `search`, `causes`, and `redrive` with a filter.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use anyhow::{Context, Result};
use conclave_client::Client;
use conclave_proto::v1;
use conclave_types::limits::{MAX_BATCH_ITEMS, MAX_PAGE_SIZE};
use serde_json::json;

use super::{items, look, name};
use crate::flags::{ItemFilter, Output, QueueArgs, SearchItemsArgs};
use crate::verbs::print;

pub async fn search(client: &Client, output: Output, args: SearchItemsArgs) -> Result<()> {
    let SearchItemsArgs { peek, dead_letters, filter } = args;
    let mut request = v1::SearchItemsRequest {
        parent: name(&peek.target),
        state: if dead_letters { 0 } else { look::item_state(peek.state).into() },
        dead_letters,
        text: filter.contains.unwrap_or_default(),
        source_queue: filter.from.unwrap_or_default(),
        cause: filter.cause.unwrap_or_default(),
        ..Default::default()
    };
    let mut found = Vec::new();
    loop {
        request.page_size = (peek.max - found.len() as u32).min(MAX_PAGE_SIZE);
        let page = client.search_items(request.clone()).await?;
        found.extend(page.items);
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() || found.len() >= peek.max as usize {
            return print::text(&items::items(output, &found)?);
        }
    }
}

pub async fn causes(client: &Client, output: Output, target: &QueueArgs) -> Result<()> {
    let mut request = v1::CountDeadLettersRequest { parent: name(target), ..Default::default() };
    let mut counts = BTreeMap::<String, u64>::new();
    loop {
        let page = client.count_dead_letters(request.clone()).await?;
        for cause in page.causes {
            *counts.entry(cause.cause).or_default() += cause.count;
        }
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() {
            break;
        }
    }
    // A reason may be a stack trace, which must not break the table.
    let shown = |cause: String| match output {
        Output::Table if cause.contains(char::is_control) => cause.escape_debug().to_string(),
        _ => cause,
    };
    let mut rows: Vec<_> = counts.into_iter().map(|(cause, count)| vec![json!(count), json!(shown(cause))]).collect();
    rows.sort_by_key(|row| Reverse(row[0].as_u64()));
    print::records(output, &["count", "cause"], &rows)
}

pub async fn redrive(
    client: &Client,
    output: Output,
    target: &QueueArgs,
    mut items: Vec<u64>,
    filter: ItemFilter,
) -> Result<()> {
    let mut request = v1::RedriveItemsRequest {
        parent: name(target),
        text: filter.contains.unwrap_or_default(),
        source_queue: filter.from.unwrap_or_default(),
        cause: filter.cause.unwrap_or_default(),
        ..Default::default()
    };
    items.sort_unstable();
    let mut batches = items.chunks(MAX_BATCH_ITEMS);
    let mut moved = 0;
    loop {
        if request.page_token.is_empty() {
            request.items = batches.next().unwrap_or_default().to_vec();
        }
        let page = client.redrive_items(request.clone()).await.with_context(|| format!("after {moved} were moved"))?;
        moved += page.moved_count;
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() && batches.len() == 0 {
            return print::records(output, &["moved"], &[vec![json!(moved)]]);
        }
    }
}
