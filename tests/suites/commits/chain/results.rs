//! Checks the room's contents at the end of the test, when all items have passed through the whole chain of queues.

use anyhow::{Context, Result, ensure};
use conclave_client::Client;
use conclave_proto::v1::{ListEntriesRequest, ListQueuesRequest, Queue};
use conclave_types::limits::MAX_PAGE_SIZE;
use conclave_workload::patience::eventually;

use super::{STAGES, input_queue_of_stage, result_key};
use crate::commits::ROOM;

/// Lists the queues of the room, including dead-letter queues.
pub async fn list_queues(client: &Client) -> Result<Vec<Queue>> {
    let request = ListQueuesRequest { parent: ROOM.to_owned(), ..Default::default() };
    eventually("the queues", || async { Ok(client.list_queues(request.clone()).await?.queues) }).await
}

/// Checks that all queues are empty, and that the input queue of each stage had exactly `items` items sent and
/// acknowledged. Returns the number of redeliveries.
pub async fn check_queues_and_count_redeliveries(client: &Client, items: u64) -> Result<u64> {
    let queues = list_queues(client).await?;
    for queue in &queues {
        ensure!(queue.size == 0, "a queue still holds items: {queue:?}");
    }
    let mut repeated = 0;
    for name in (1..=STAGES).map(input_queue_of_stage) {
        let totals = queues.iter().find(|queue| queue.name == name).and_then(|queue| queue.totals);
        let totals = totals.with_context(|| format!("{name} is missing"))?;
        ensure!((totals.sent, totals.acked, totals.dead) == (items, items, 0), "{name} of {items} items: {totals:?}");
        repeated += totals.delivered - items;
    }
    Ok(repeated)
}

/// Requires that the room's key-value state holds exactly one result entry for each pair of worker stage and item, and
/// no other entry. Each result must have the value 1, which shows that the stage processed the item exactly once.
/// Returns the number of results.
pub async fn check_each_result_written_once(client: &Client, items: u64) -> Result<u64> {
    let keys_of = |stage| (0..items).map(move |item| result_key(stage, &format!("{item:08}")));
    let mut expected = (1..=STAGES).flat_map(keys_of);
    let mut request = ListEntriesRequest { parent: ROOM.to_owned(), page_size: MAX_PAGE_SIZE, ..Default::default() };
    let mut count = 0;
    loop {
        let page =
            eventually("a page of results", || async { Ok(client.list_entries(request.clone()).await?) }).await?;
        for entry in page.entries {
            let key = expected.next();
            ensure!(key.as_ref() == Some(&entry.key), "expected the result {key:?}, but found {}", entry.key);
            ensure!(entry.value == "1" && entry.version == 1, "a result was not written exactly once: {entry:?}");
            count += 1;
        }
        if page.next_page_token.is_empty() {
            break;
        }
        request.page_token = page.next_page_token;
    }
    let missing = expected.next();
    ensure!(missing.is_none(), "the results from {missing:?} on are missing");
    Ok(count)
}
