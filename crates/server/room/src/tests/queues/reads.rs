use conclave_types::{ParticipantName, Timestamp};

use super::super::audit::audit;
use super::super::harness::*;
use crate::read::{self, ItemStatus, ItemView};
use crate::{DeadLetterReason, EarliestDelivery, ItemOptions, Operation, Receiver, SettingsPatch};

type Page = (Vec<ItemView>, Option<Vec<u8>>);

fn page(shard: &Shard, place: ItemStatus, after: Option<&[u8]>, limits: (usize, usize)) -> Page {
    read::items(&shard.tables, SHARD, ROOM, &queue(), place, after, limits).unwrap().unwrap()
}

/// Returns all items in one state, read in pages of `limit` items.
fn all(shard: &Shard, place: ItemStatus, limit: usize) -> Vec<ItemView> {
    let (mut items, mut after) = (Vec::new(), None);
    loop {
        let (some, position) = page(shard, place, after.as_deref(), (limit, usize::MAX));
        assert!(some.len() <= limit);
        items.extend(some);
        match position {
            Some(position) => after = Some(position),
            None => return items,
        }
    }
}

fn ann() -> ParticipantName {
    "ann".parse().unwrap()
}

/// Returns a shard with items in every state. Items 1, 4 and 7 are ready, 2 and 6 are in flight, and 3 and 8 are
/// delayed. Items 5 and 9 wait behind item 4, which is in the same group.
fn shard_with_items_in_every_state() -> Shard {
    let mut shard = Shard::with_room();
    let late = |ms| ItemOptions { not_before: EarliestDelivery::After(ms), ..ItemOptions::default() };
    shard.run(send_with_options_per_item(&[
        ("one", ttl(9_000_000)),
        ("two", priority(9)),
        ("three", late(9_000)),
        ("four", group("g")),
        ("five", group("g")),
        ("six", priority(8)),
        ("seven", priority(3)),
        ("eight", late(8_000)),
        ("nine", ItemOptions { priority: 2, ..group("g") }),
    ]));
    shard.run(lease_command_for_consumer("a", 1, 0));
    shard.run(lease_command_for_consumer("b", 1, 0));
    shard.wait(3);
    audit(&shard.tables);
    shard
}

#[test]
fn items_are_listed_by_state_in_pages() {
    let shard = shard_with_items_in_every_state();
    for limit in [1, 2, 9] {
        let numbers = |place| all(&shard, place, limit).iter().map(|item| item.number).collect::<Vec<_>>();
        assert_eq!(numbers(ItemStatus::Ready), [7, 1, 4], "in the order of delivery");
        assert_eq!(numbers(ItemStatus::InFlight), [2, 6]);
        assert_eq!(numbers(ItemStatus::Delayed), [8, 3], "in the order of time");
        assert_eq!(numbers(ItemStatus::Grouped), [5, 9]);
    }
    let (some, position) = page(&shard, ItemStatus::Ready, None, (9, 7));
    assert_eq!(some.iter().map(|item| item.number).collect::<Vec<_>>(), [7, 1], "bytes end a page, too");
    let rest = page(&shard, ItemStatus::Ready, position.as_deref(), (9, 1)).0;
    assert_eq!(rest.len(), 1, "one item always goes");
    let none = read::items(&shard.tables, SHARD, ROOM, &"none".parse().unwrap(), ItemStatus::Ready, None, (9, 9));
    assert_eq!(none, Ok(None));
}

#[test]
fn listed_item_includes_its_metadata_and_state() {
    let shard = shard_with_items_in_every_state();
    let first = |place| all(&shard, place, 9).remove(0);
    let seven = first(ItemStatus::Ready);
    assert_eq!((&seven.item[..], seven.sender.as_str(), seven.send_time.0), (&b"seven"[..], "ann", START));
    assert_eq!((seven.revision.0, seven.priority, seven.attempts), (2, 3, 0));
    assert_eq!((seven.place, seven.due, seven.held, seven.dead), (ItemStatus::Ready, None, None, None));
    let one = all(&shard, ItemStatus::Ready, 9).remove(1);
    assert_eq!(one.expires, Some(Timestamp(START + 9_000_000)));
    let two = first(ItemStatus::InFlight);
    assert_eq!((two.attempts, two.held), (1, Some(("a".to_owned(), Timestamp(START + 30_000)))));
    assert_eq!(first(ItemStatus::Delayed).due, Some(Timestamp(START + 8_000)));
    let five = first(ItemStatus::Grouped);
    assert_eq!((five.group.as_deref(), five.attempts), (Some(&b"g"[..]), 0));
}

/// Checks that looking items up by number (`read::item`) finds exactly the items that listing the queue returns, with
/// the same content. Returns the item count.
fn check_lookups_match_listing(shard: &Shard) -> usize {
    let places = [ItemStatus::Ready, ItemStatus::InFlight, ItemStatus::Delayed, ItemStatus::Grouped];
    let listed: Vec<_> = places.into_iter().flat_map(|place| all(shard, place, 100)).collect();
    for number in (0..300).chain([u64::MAX]) {
        let found = read::item(&shard.tables, SHARD, ROOM, &queue(), number).unwrap();
        assert_eq!(found.as_ref(), listed.iter().find(|item| item.number == number), "item {number}");
    }
    listed.len()
}

#[test]
fn item_lookup_matches_the_listing_in_every_state() {
    let shard = shard_with_items_in_every_state();
    assert_eq!(check_lookups_match_listing(&shard), 9);
    assert_eq!(read::item(&shard.tables, SHARD, ROOM, &"none".parse().unwrap(), 1), Ok(None));
}

#[test]
fn item_lookup_by_number_agrees_with_the_queue_listing_for_items_sent_in_one_batch() {
    let mut shard = Shard::with_room();
    shard.run(send(&["x"; 128]));
    shard.run(send(&["a", "b", "c"]));
    shard.lease(5);
    assert_eq!(check_lookups_match_listing(&shard), 131);
    shard.run(ack(&[(1, 1)]));
    shard.run(nack(&[(2, 1)], None));
    shard.run(reject(&[(4, 1)]));
    shard.run(cancel(&[7, 129]));
    assert_eq!(check_lookups_match_listing(&shard), 127);
}

#[test]
fn an_expired_item_is_not_found() {
    let mut shard = Shard::with_room();
    shard.run(send_with_options_per_item(&[("one", ttl(10))]));
    assert_eq!(check_lookups_match_listing(&shard), 1);
    shard.wait(1_000);
    shard.advance();
    assert_eq!(check_lookups_match_listing(&shard), 0);
}

#[test]
fn listed_items_include_attempts_and_dead_letter_details() {
    let mut shard = shard_with_items_in_every_state();
    shard.run(nack(&[(2, 1)], None));
    shard.run(reject(&[(6, 1)]));
    let two = all(&shard, ItemStatus::Ready, 9).remove(0);
    assert_eq!((two.number, two.attempts), (2, 1));
    let dead = read::items(&shard.tables, SHARD, ROOM, &"jobs.dead".parse().unwrap(), ItemStatus::Ready, None, (9, 99));
    let dead = dead.unwrap().unwrap().0.remove(0).dead.unwrap();
    assert_eq!((dead.item, dead.reason, dead.failures.len()), (6, DeadLetterReason::Rejected, 1));
}

#[test]
fn failure_texts_of_dead_letters_count_towards_the_page_size_limit() {
    let mut shard = Shard::with_room();
    shard.run(send(&["a", "b", "c"]));
    shard.lease(3);
    shard.run(reject(&[(1, 1), (2, 1), (3, 1)]));
    let listed = |max_bytes: usize| {
        let (queue, place) = ("jobs.dead".parse().unwrap(), ItemStatus::Ready);
        let page = read::items(&shard.tables, SHARD, ROOM, &queue, place, None, (9, max_bytes));
        page.unwrap().unwrap().0.len()
    };
    let bytes_of_one = "a".len() + "worker".len() + "no use".len();
    assert_eq!((listed(bytes_of_one), listed(bytes_of_one + 1)), (1, 2));
}

#[test]
fn ready_items_are_listed_in_delivery_order_after_nacks_and_delays() {
    let mut shard = Shard::with_room();
    let late = ItemOptions { not_before: EarliestDelivery::After(10), ..ItemOptions::default() };
    shard.run(send(&["1", "2", "3"]));
    shard.run(send_with_options_per_item(&[("4", group("g")), ("5", priority(2)), ("6", late), ("7", priority(0))]));
    shard.lease(3);
    shard.run(nack(&[(1, 1), (2, 1)], None));
    shard.run(nack(&[(5, 1)], None));
    shard.wait(10);
    shard.advance();
    for limit in 1..9 {
        let numbers: Vec<_> = all(&shard, ItemStatus::Ready, limit).iter().map(|item| item.number).collect();
        assert_eq!(numbers, [5, 1, 2, 3, 4, 6, 7]);
    }
    assert_eq!(shard.lease(9).iter().map(|delivery| delivery.delivery.item).collect::<Vec<_>>(), [5, 1, 2, 3, 4, 6, 7]);
}

#[test]
fn paging_continues_after_the_cursor_item_was_removed() {
    let mut shard = Shard::with_room();
    shard.run(send(&["x"; 6]));
    let position = page(&shard, ItemStatus::Ready, None, (2, usize::MAX)).1;
    shard.run(cancel(&[2, 3]));
    let rest = page(&shard, ItemStatus::Ready, position.as_deref(), (9, usize::MAX)).0;
    assert_eq!(rest.iter().map(|item| item.number).collect::<Vec<_>>(), [4, 5, 6]);
}

#[test]
fn consumers_are_listed_with_their_lease_counts() {
    let mut shard = shard_with_items_in_every_state();
    shard.run(lease_command_for_consumer("a", 1, 0));
    let consumers = |shard: &Shard, limit| {
        let views = read::consumers(&shard.tables, SHARD, ROOM, &queue(), limit).unwrap();
        views.into_iter().map(|view| (view.name, view.leased, view.last_lease.0)).collect::<Vec<_>>()
    };
    let (a, b) = (("a".to_owned(), 2, START + 3), ("b".to_owned(), 1, START));
    assert_eq!(consumers(&shard, 9), [a.clone(), b]);
    assert_eq!(consumers(&shard, 1), [a]);
    assert_eq!(read::held_by(&shard.tables, SHARD, ROOM, &queue(), "a"), Ok(2));
    shard.run(ack(&[(6, 1)]));
    assert_eq!(consumers(&shard, 9).len(), 1, "one that holds nothing is not listed");
    assert_eq!(read::held_by(&shard.tables, SHARD, ROOM, &queue(), "b"), Ok(0));
    assert_eq!(read::held_by(&shard.tables, SHARD, ROOM, &"none".parse().unwrap(), "a"), Ok(0));
    assert_eq!(read::consumers(&shard.tables, SHARD, ROOM, &"none".parse().unwrap(), 9), Ok(vec![]));
}

#[test]
fn listing_the_leases_of_a_consumer_returns_the_items_as_they_were_delivered() {
    let mut shard = Shard::with_room();
    shard.run(send(&["a", "b", "c", "d", "e"]));
    let receiver = Receiver::Consumer { participant: ann() };
    let receive = |most, receiver, lease_ms| lease_command_for_receiver(most, receiver, false, lease_ms);
    let first = leased(shard.run(receive(2, receiver.clone(), 30_000)));
    shard.run(receive(1, Receiver::Unnamed, 30_000));
    let second = leased(shard.run(receive(1, receiver.clone(), 1_000)));
    let third = leased(shard.run(receive(1, receiver, 30_000)));
    let held = |shard: &Shard, by: &str, after, limits| {
        let by = by.parse().unwrap();
        read::held(&shard.tables, SHARD, ROOM, &queue(), &by, "worker", after, limits).unwrap()
    };
    let everything = (9, usize::MAX);
    assert_eq!(held(&shard, "ann", 0, everything), [&first[..], &second, &third].concat());
    assert_eq!(ids(&held(&shard, "ann", 1, (2, usize::MAX))), [(2, 1), (4, 1)]);
    assert_eq!(ids(&held(&shard, "ann", 2, (9, 1))), [(4, 1)], "one item always goes");
    assert_eq!(held(&shard, "bob", 0, everything), []);
    assert_eq!(held(&shard, "ann", u64::MAX, everything), []);
    let other = read::held(&shard.tables, SHARD, ROOM, &queue(), &ann(), "another", 0, everything);
    assert_eq!(other, Ok(vec![]), "a consumer is known by its name, too");

    shard.wait(1_001);
    shard.run(advance(1));
    assert_eq!(ids(&held(&shard, "ann", 0, everything)), [(1, 1), (2, 1), (5, 1)], "what is over is not held");
    shard.run(ack(&[(1, 1)]));
    assert_eq!(ids(&held(&shard, "ann", 0, everything)), [(2, 1), (5, 1)]);
}

#[test]
fn attempt_number_is_returned_only_for_in_flight_items() {
    let shard = shard_with_items_in_every_state();
    let attempt = |item| read::attempt_number_if_in_flight(&shard.tables, SHARD, ROOM, &queue(), item).unwrap();
    assert_eq!([1, 2, 5, 99].map(attempt), [None, Some(1), None, None]);
    let elsewhere = read::attempt_number_if_in_flight(&shard.tables, SHARD, ROOM, &"none".parse().unwrap(), 1);
    assert_eq!(elsewhere, Ok(None));
}

#[test]
fn queue_stats_report_age_rates_and_dead_letters() {
    let mut shard = Shard::with_room();
    // The queue measures its rates over 10-second windows. Start the test exactly at the beginning of a window.
    shard.now = 1_000_000;
    shard.run(make(SettingsPatch { max_attempts: Some(1), ..SettingsPatch::default() }));
    let stats =
        |shard: &Shard| read::queue_stats(&shard.tables, SHARD, ROOM, &queue(), Timestamp(shard.now)).unwrap().unwrap();
    assert_eq!((stats(&shard).oldest, stats(&shard).dead_letters), (None, 0));
    assert_eq!(stats(&shard).dead_letter_queue.as_str(), "jobs.dead");
    shard.run(send(&["x"; 30]));
    shard.wait(1_000);
    shard.run(send_with_same_options(&["y"; 10], || priority(9)));
    assert_eq!(stats(&shard).oldest, Some(Timestamp(1_000_000)), "whatever its priority");
    shard.lease(20);
    shard.run(ack(&[(31, 1), (32, 1), (33, 1), (1, 1), (2, 1)]));
    shard.run(nack(&[(3, 1), (4, 1)], None));
    let now = stats(&shard);
    assert_eq!((now.sent_rate, now.delivered_rate, now.acked_rate), (0.0, 0.0, 0.0), "the stretch is not over");
    assert_eq!(now.dead_letters, 2);
    shard.wait(9_000);
    let now = stats(&shard);
    assert_eq!((now.sent_rate, now.delivered_rate, now.acked_rate), (4.0, 2.0, 0.5));
    shard.run(take(10));
    shard.wait(10_000);
    let now = stats(&shard);
    assert_eq!((now.sent_rate, now.delivered_rate, now.acked_rate), (0.0, 1.0, 1.0));
    shard.wait(10_000);
    assert_eq!(stats(&shard).delivered_rate, 0.0);
    assert_eq!(stats(&shard).oldest, Some(Timestamp(1_000_000)));
    let none = read::queue_stats(&shard.tables, SHARD, ROOM, &"none".parse().unwrap(), Timestamp(0));
    assert_eq!(none, Ok(None));
}

#[test]
fn queue_view_reports_item_counts_and_bytes() {
    let shard = shard_with_items_in_every_state();
    let view = shard.view("jobs");
    assert_eq!((view.ready, view.leased, view.delayed, view.grouped), (3, 2, 2, 2));
    assert_eq!(view.bytes, "onetwothreefourfivesixseveneightnine".len() as u64);
    assert_eq!((view.totals.sent, view.totals.delivered), (9, 2));
    assert!(view.can_deliver());
}

#[test]
fn queue_reads_never_fail_while_the_room_is_being_purged() {
    let mut shard = shard_with_items_in_every_state();
    shard.run(delete_room());
    let operations: Vec<Operation> = vec![advance(1); 200];
    for operation in operations {
        shard.run(operation);
        for place in [ItemStatus::Ready, ItemStatus::InFlight, ItemStatus::Delayed, ItemStatus::Grouped] {
            assert!(read::items(&shard.tables, SHARD, ROOM, &queue(), place, None, (9, 99)).is_ok());
        }
        assert!((1..=9).all(|number| read::item(&shard.tables, SHARD, ROOM, &queue(), number).is_ok()));
        assert!(read::consumers(&shard.tables, SHARD, ROOM, &queue(), 9).is_ok());
        assert!(read::held(&shard.tables, SHARD, ROOM, &queue(), &ann(), "a", 0, (9, 99)).is_ok());
        assert!(read::queue_stats(&shard.tables, SHARD, ROOM, &queue(), Timestamp(shard.now)).is_ok());
    }
    shard.assert_no_room_data_is_left();
}
