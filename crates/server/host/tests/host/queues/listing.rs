//! Tests listing a queue's items and statistics without receiving anything.

use conclave_proto::v1::{self, ErrorReason, ItemState};
use conclave_types::FeatureLevel;

use super::*;
use crate::calls::{ids, refusal};
use crate::cluster::eventually;

/// Lists all items in a state, in pages of `page_size`.
async fn pages(caller: &Caller, state: ItemState, page_size: u32) -> Vec<Vec<v1::QueueItem>> {
    let mut pages = Vec::new();
    let mut page_token = String::new();
    loop {
        let request =
            v1::ListItemsRequest { parent: JOBS.into(), state: state.into(), page_size, page_token, consistency: 0 };
        let page = caller.look(request).await.unwrap();
        assert!(page.items.iter().all(|item| item.state() == state), "{page:?}");
        pages.push(page.items);
        page_token = page.next_page_token;
        if page_token.is_empty() {
            return pages;
        }
    }
}

fn body(item: &v1::QueueItem) -> &str {
    std::str::from_utf8(&item.content.as_ref().expect("an item has content").body).expect("text")
}

/// `ListItems` must read from a storage snapshot. Without a snapshot, a concurrent ack could delete an item after the
/// scan has found the item's key and before the scan has read the item's record.
#[tokio::test]
async fn list_items_reads_from_a_storage_snapshot() {
    let (cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    ada.send(batch(JOBS, vec![v1::NewItem { priority: 1, ..item("work") }])).await.unwrap();
    // Check that `ListItems` reads only from a snapshot: the engine's count of scans without a snapshot must not
    // increase. Background tasks can increase that count, so retry until the count stays the same during one listing.
    for _ in 0..100 {
        let before = cluster.engine(0).scans_without_snapshot();
        assert_eq!(pages(&ada, ItemState::Ready, 10).await.concat().len(), 1);
        if cluster.engine(0).scans_without_snapshot() == before {
            return;
        }
    }
    panic!("every listing scanned the live store");
}

#[tokio::test]
async fn items_are_listed_by_state_in_order_and_in_pages() {
    let (cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    let urgent = |body: &str| v1::NewItem { priority: 3, ..item(body) };
    let late = |ms, body: &str| v1::NewItem { delay: milliseconds(ms), ..item(body) };
    ada.send(batch(JOBS, vec![item("held 1"), item("held 2"), item("held 3")])).await.unwrap();
    let held = ada.receive(by("worker", receive_request_with_max_items(JOBS, 3))).await.unwrap();
    ada.send(batch(JOBS, vec![item("c"), urgent("a"), item("d"), urgent("b"), item("e")])).await.unwrap();
    ada.send(batch(JOBS, vec![late(90_000, "z"), late(60_000, "x"), late(75_000, "y")])).await.unwrap();
    let grouped = ["h2", "g2", "g3", "h3"].map(|body| item_in_group(&body[..1], body));
    ada.send(batch(JOBS, vec![item_in_group("h", "h1"), item_in_group("g", "g1")])).await.unwrap();
    ada.send(batch(JOBS, grouped.to_vec())).await.unwrap();

    let expected = [
        (ItemState::Ready, vec!["a", "b", "c", "d", "e", "h1", "g1"]),
        (ItemState::Leased, vec!["held 1", "held 2", "held 3"]),
        (ItemState::Delayed, vec!["x", "y", "z"]),
        (ItemState::Grouped, vec!["g2", "g3", "h2", "h3"]),
    ];
    for (state, expected) in &expected {
        for page_size in [1, 2, 3, 1_000] {
            let pages = pages(&ada, *state, page_size).await;
            assert!(pages.iter().all(|page| page.len() <= page_size as usize));
            assert_eq!(pages.iter().flatten().map(body).collect::<Vec<_>>(), *expected, "{state:?} by {page_size}");
        }
    }
    let one = |state| async move { pages(&ada, state, 100).await.remove(0).remove(0) };
    let leased = one(ItemState::Leased).await;
    assert_eq!((leased.item, leased.attempts, leased.consumer.as_str()), (1, 1, "worker"));
    let end = leased.lease_end_time.unwrap();
    let from_now = |time: prost_types::Timestamp| time.seconds - cluster.clock(0).right().0 as i64 / 1_000;
    assert!((LONG_LEASE.as_secs() as i64 - 30..=LONG_LEASE.as_secs() as i64 + 2).contains(&from_now(end)));
    assert_eq!(held[0].id.unwrap().item, leased.item);
}

#[tokio::test]
async fn listed_item_includes_all_its_send_options() {
    let (_cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    let late = v1::NewItem {
        content_type: "application/json".into(),
        headers: [("traceparent".to_owned(), "00-1-2-00".to_owned())].into(),
        priority: 9,
        delay: milliseconds(60_000),
        time_to_live: milliseconds(120_000),
        message_id: "m".into(),
        ..item("{\"a\": [1, 2]}")
    };
    let sent = ada.send(batch(JOBS, vec![late.clone()])).await.unwrap();
    let shown = pages(&ada, ItemState::Delayed, 10).await.remove(0).remove(0);
    assert_eq!((shown.content.as_ref(), shown.sender.as_str(), shown.attempts), (Some(&late), "ada", 0));
    assert_eq!((shown.item, shown.revision), (sent.first_item, sent.revision));
    let ms = |time: Option<prost_types::Timestamp>| {
        let time = time.expect("a time");
        time.seconds * 1_000 + i64::from(time.nanos) / 1_000_000
    };
    let sent_ms = ms(shown.send_time);
    assert_eq!((ms(shown.ready_time) - sent_ms, ms(shown.expire_time) - sent_ms), (60_000, 60_000 + 120_000));
}

#[tokio::test]
async fn get_item_by_call_or_session_returns_the_listed_item_and_fails_once_the_item_is_acked() {
    let (cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    let is_latest = || cluster.table_of(0).is_some_and(|table| table.feature_level == FeatureLevel::LATEST);
    eventually("the latest feature level", is_latest).await;
    ada.send(batch(JOBS, vec![item("work")])).await.unwrap();
    let held = ada.receive(by("worker", receive_request_with_max_items(JOBS, 1))).await.unwrap();
    let listed = pages(&ada, ItemState::Leased, 10).await.remove(0).pop();
    let request = v1::GetItemRequest { parent: JOBS.into(), item: 1, ..Default::default() };
    let response = ada.queues().get_item(ada.request(request.clone())).await.unwrap().into_inner();
    assert_eq!(response.item, listed);
    let mut session = ada.begin("lab").await.unwrap();
    session.ask(1, Asked::GetItem(request.clone()));
    let v1::server_frame::Body::GetItem(reply) = session.reply(1).await else { panic!("another reply") };
    assert_eq!(reply.item, listed);

    ada.ack_all(&held).await;
    session.ask(2, Asked::GetItem(request.clone()));
    assert_eq!(session.refused(2).await, ErrorReason::ItemNotFound);
    let status = ada.queues().get_item(ada.request(request)).await.unwrap_err();
    assert_eq!(status.code(), tonic::Code::NotFound);
    assert!(status.message().contains("no item 1"), "{status:?}");
}

#[tokio::test]
async fn page_of_items_is_limited_in_bytes() {
    let (_cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    for _ in 0..4 {
        ada.send(batch(JOBS, vec![item(&"x".repeat(200 << 10)); 2])).await.unwrap();
    }
    let pages = pages(&ada, ItemState::Ready, 100).await;
    assert!(pages.iter().all(|page| page.len() <= 3), "{:?}", pages.iter().map(Vec::len).collect::<Vec<_>>());
    assert_eq!(pages.concat().iter().map(|item| item.item).collect::<Vec<_>>(), (1..=8).collect::<Vec<_>>());
}

#[tokio::test]
async fn malformed_item_page_token_is_refused() {
    let (_cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    for page_token in ["yesterday", "abc", "0g", "ä0", &"00".repeat(300)] {
        let request = v1::ListItemsRequest { parent: JOBS.into(), page_token: page_token.into(), ..Default::default() };
        assert_eq!(refusal(ada.look(request).await), ErrorReason::FieldInvalid, "{page_token}");
    }
    // The host accepts any well-formed page token, even one that it did not issue. That is harmless, because a token is
    // only a position in the queue.
    ada.send(batch(JOBS, vec![item("work")])).await.unwrap();
    for page_token in ["00", "ff", "ffffffffffffffffff"] {
        for state in [ItemState::Ready, ItemState::Leased, ItemState::Delayed, ItemState::Grouped] {
            let (parent, state, page_token) = (JOBS.into(), state.into(), page_token.into());
            let request = v1::ListItemsRequest { parent, state, page_token, ..Default::default() };
            assert!(ada.look(request).await.unwrap().items.len() <= 1);
        }
    }
    let unknown = v1::ListItemsRequest { parent: JOBS.into(), state: 99, ..Default::default() };
    assert_eq!(refusal(ada.look(unknown).await), ErrorReason::FieldInvalid);
}

#[tokio::test]
async fn queue_stats_report_age_rates_and_consumers() {
    let (cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    let mut waiting = ada.begin("lab").await.unwrap();
    waiting.ask(1, crate::calls::receive(JOBS, LONG, LONG_LEASE));
    waiting.settle(2, JOBS).await;
    let idle = ada.stats(JOBS).await.unwrap();
    let expected = v1::QueueStats { dead_letter_queue: "jobs.dead".into(), waiting_receivers: 1, ..Default::default() };
    assert_eq!(idle, expected);

    ada.send(batch(JOBS, vec![item("work"); 10])).await.unwrap();
    let of_session = waiting.received(1).await;
    let taken = ada.receive(by("worker", receive_request_with_max_items(JOBS, 3))).await.unwrap();
    ada.ack_all(&[of_session, taken[..1].to_vec()].concat()).await;
    ada.nack(reject(&taken[1..2], "no use")).await.unwrap();
    let stats = ada.stats(JOBS).await.unwrap();
    assert_eq!((stats.dead_count, stats.waiting_receivers), (1, 0));
    let held: Vec<_> = stats.consumers.iter().map(|held| (held.consumer.as_str(), held.leased_count)).collect();
    assert_eq!(held, [("worker", 1)]);
    assert!(stats.oldest_age.is_some() && stats.consumers[0].last_lease_time.is_some());

    let mut rates = stats;
    for _ in 0..25 {
        cluster.clock(0).advance(Duration::from_secs(1));
        let stats = ada.stats(JOBS).await.unwrap();
        // Keep the highest send rate seen, because the rate drops back to zero as the clock advances.
        rates.sent_rate = rates.sent_rate.max(stats.sent_rate);
        rates.oldest_age = stats.oldest_age;
        assert!(stats.delivered_rate <= 0.4 && stats.acked_rate <= 0.2, "{stats:?}");
    }
    assert_eq!(rates.sent_rate, 1.0, "ten by one command, over ten seconds");
    assert!((25..60).contains(&rates.oldest_age.unwrap().seconds), "{rates:?}");
    assert_eq!(ada.stats(JOBS).await.unwrap().sent_rate, 0.0, "long ago");
    let totals = ada.queue(JOBS).await.unwrap().totals.unwrap();
    assert_eq!((totals.sent, totals.delivered, totals.acked, totals.failed, totals.dead), (10, 4, 2, 1, 1));
    assert_eq!(ids(&taken).len(), 3);
}
