//! Implements `queue tail` without `--ack`: polls the list of items that are ready for delivery, and prints the new
//! items without receiving them.
//!
//! The command never shows an item that arrives and is taken by a consumer between two polls. Each poll reads all pages
//! of the list, because a new item is not always at the end. A requeued item, or an item with a higher priority, can be
//! listed before older items.

use std::collections::HashSet;
use std::time::Duration;

use anyhow::Result;
use conclave_client::Client;
use conclave_proto::v1;
use conclave_types::limits::MAX_PAGE_SIZE;
use tokio::time::{Instant, sleep};

use super::{items, name};
use crate::flags::{Output, TailArgs};
use crate::roles::shutdown_signal;
use crate::verbs::print;

/// Minimum pause between two polls of the queue. After a poll that took longer than this minimum, the command pauses
/// for as long as the poll took.
const PAUSE: Duration = Duration::from_millis(500);

pub async fn run(client: &Client, output: Output, tail: &TailArgs) -> Result<()> {
    let mut began = None::<Instant>;
    let look = async |page_token: String| {
        if page_token.is_empty() {
            if let Some(before) = began {
                sleep(before.elapsed().max(PAUSE)).await;
            }
            began = Some(Instant::now());
        }
        let (parent, page_size) = (name(&tail.target), MAX_PAGE_SIZE);
        let request = v1::ListItemsRequest { parent, page_size, page_token, ..Default::default() };
        anyhow::Ok(Some(client.list_items(request).await?))
    };
    tokio::select! {
        followed = follow(output, tail.max, look) => followed,
        stop = shutdown_signal() => stop,
    }
}

/// Polls pages of the queue's items by calling `look`, and prints the items that the previous poll did not list. Stops
/// after `max` items, or when `look` returns `None`.
async fn follow(
    output: Output,
    max: Option<u64>,
    mut look: impl AsyncFnMut(String) -> Result<Option<v1::ListItemsResponse>>,
) -> Result<()> {
    if output == Output::Table {
        print::line(&items::tail_command_headings_without_ack())?;
    }
    let (mut place, mut left) = (PollState::default(), max.unwrap_or(u64::MAX));
    while left > 0 {
        let Some(page) = look(place.page_token.clone()).await? else { break };
        for item in place.new_items(page).into_iter().take(usize::try_from(left).unwrap_or(usize::MAX)) {
            print::line(&items::format_item_for_tail_command(output, &item))?;
            left -= 1;
        }
    }
    Ok(())
}

/// State of the polling loop: the token of the next page to read, and the items seen so far.
#[derive(Debug, Default)]
struct PollState {
    page_token: String,
    /// Item number and attempt count of each item that the previous poll found. An item that returns to the queue after
    /// a failed delivery has a higher attempt count. The item therefore counts as new, and is printed again.
    before: HashSet<(u64, u32)>,
    found: HashSet<(u64, u32)>,
}

impl PollState {
    fn new_items(&mut self, page: v1::ListItemsResponse) -> Vec<v1::QueueItem> {
        let mut new_items = page.items;
        new_items.retain(|item| {
            let id = (item.item, item.attempts);
            self.found.insert(id) && !self.before.contains(&id)
        });
        self.page_token = page.next_page_token;
        if self.page_token.is_empty() {
            self.before = std::mem::take(&mut self.found);
        }
        new_items
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn page(items: &[(u64, u32)], next_page_token: &str) -> v1::ListItemsResponse {
        let item =
            |(item, attempts): &(u64, u32)| v1::QueueItem { item: *item, attempts: *attempts, ..Default::default() };
        let items = items.iter().map(item).collect();
        v1::ListItemsResponse { items, next_page_token: next_page_token.to_owned(), revision: 1 }
    }

    #[test]
    fn polling_reports_an_item_once_and_again_when_it_is_requeued() {
        let mut place = PollState::default();
        let mut new_items = |items: &[(u64, u32)], next: &str| {
            let new_items: Vec<_> = place.new_items(page(items, next)).iter().map(|item| item.item).collect();
            (new_items, place.page_token.clone())
        };
        assert_eq!(new_items(&[(1, 0), (2, 0)], ""), (vec![1, 2], String::new()));
        assert_eq!(new_items(&[(2, 0), (3, 0)], ""), (vec![3], String::new()));
        assert_eq!(new_items(&[(1, 1), (2, 0), (3, 0)], ""), (vec![1], String::new()));
        // Each of the next two polls has two pages, and each line below is one page. In the second poll, the new item 6
        // comes before items that were already reported, and must still be reported as new.
        assert_eq!(new_items(&[(2, 0), (3, 0), (4, 0)], "b"), (vec![4], "b".to_owned()));
        assert_eq!(new_items(&[(5, 0)], ""), (vec![5], String::new()));
        assert_eq!(new_items(&[(6, 0), (2, 0), (3, 0)], "b"), (vec![6], "b".to_owned()));
        assert_eq!(new_items(&[(4, 0), (5, 0)], ""), (vec![], String::new()));
    }

    #[tokio::test]
    async fn polling_reads_all_pages_and_stops_after_max_items() {
        let mut pages = [page(&[(1, 0)], "b"), page(&[(2, 0), (3, 0)], ""), page(&[(4, 0)], "")].into_iter();
        let mut asked = Vec::new();
        let look = async |page_token| {
            asked.push(page_token);
            Ok(pages.next())
        };
        follow(Output::Json, Some(2), look).await.expect("followed");
        assert_eq!((asked, pages.len()), (vec![String::new(), "b".to_owned()], 1));
    }
}
