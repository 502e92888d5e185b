//! Checks that a writer's queue holds every acknowledged item exactly once, in the order of the sends.

use anyhow::{Context, Result};
use bytes::Bytes;
use conclave_client::Client;
use conclave_proto::v1::ListItemsRequest;

use super::Call;
use crate::load::ITEM_BYTES;

/// Largest page that `ListItems` returns.
const PAGE_ITEMS: u32 = 1_000;

/// Returns the body of the item with this number: the number in decimal, padded with zeros.
pub fn body(number: usize) -> Bytes {
    format!("{number:0ITEM_BYTES$}").into()
}

/// Returns the number that the writer put into the body of each item in a queue, in delivery order.
pub async fn stored_numbers(client: &Client, queue: &str) -> Result<Vec<usize>> {
    let mut request = ListItemsRequest { parent: queue.to_owned(), page_size: PAGE_ITEMS, ..Default::default() };
    let mut numbers = Vec::new();
    loop {
        let page = client.list_items(request.clone()).await?;
        for item in page.items {
            let body = item.content.unwrap_or_default().body;
            let number = str::from_utf8(&body).ok().and_then(|text| text.parse::<usize>().ok());
            numbers.push(number.with_context(|| format!("item {} has a body that no writer sent", item.item))?);
        }
        if page.next_page_token.is_empty() {
            return Ok(numbers);
        }
        request.page_token = page.next_page_token;
    }
}

/// Describes the first contradiction between a writer's calls and `stored`, the item numbers found in the writer's
/// queue. The item of a failed call may be stored or missing.
pub fn violation(calls: &[Call], stored: &[usize]) -> Option<String> {
    if let Some(pair) = stored.windows(2).find(|pair| pair[0] >= pair[1]) {
        return Some(format!("item {} is stored after item {}", pair[1], pair[0]));
    }
    if let Some(number) = stored.last().filter(|number| **number >= calls.len()) {
        return Some(format!("item {number} is stored, but was never sent"));
    }
    let is_lost = |number: &usize| calls[*number].failure.is_none() && stored.binary_search(number).is_err();
    (0..calls.len()).find(is_lost).map(|number| format!("item {number} was acknowledged, but is not stored"))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::Instant;

    use super::*;

    #[test]
    fn lost_repeated_reordered_and_unsent_items_are_violations_but_failed_calls_are_not() {
        let call =
            |failed: bool| Call { began: Instant::now(), took: Duration::ZERO, failure: failed.then(String::new) };
        let calls = [false, true, false].map(call);
        let found = |stored: &[usize]| violation(&calls, stored).unwrap_or_default();
        assert_eq!(found(&[0, 1, 2]), "");
        assert_eq!(found(&[0, 2]), "");
        assert_eq!(found(&[0, 1]), "item 2 was acknowledged, but is not stored");
        assert_eq!(found(&[0, 0, 2]), "item 0 is stored after item 0");
        assert_eq!(found(&[2, 0]), "item 0 is stored after item 2");
        assert_eq!(found(&[0, 2, 3]), "item 3 is stored, but was never sent");
    }
}
