//! Tests which deliveries count as failed when a consumer crashes, and how their items are redelivered.

mod expired_leases;

use super::super::audit::audit;
use super::super::harness::*;
use crate::{ConsumerStreamEvent, FailureKind, Outcome, Overflow, SettingsPatch};

/// Time for which a suspect item can be delivered only to an idle consumer. This value applies after the item's first
/// crash: its consumer crashed while holding this item and others.
const ISOLATION_MS: u64 = 20_000;
const HOUR_MS: u64 = 60 * MINUTE;

fn attempts(most: u32) -> SettingsPatch {
    SettingsPatch { max_attempts: Some(most), ..SettingsPatch::default() }
}

fn sent(settings: SettingsPatch, items: usize) -> Shard {
    let mut shard = Shard::with_room();
    shard.run(make(settings));
    shard.run(send(&vec!["x"; items]));
    shard
}

fn streamed(shard: &mut Shard, consumer: &str, window: u32) -> Vec<(u64, u32)> {
    ids(&leased(shard.run(stream_lease_command(consumer, 9, window))))
}

/// Disconnects the client of a consumer's stream and starts another client under the same name.
fn restart_client(shard: &mut Shard, consumer: &str) {
    assert_eq!(shard.run(stream_event(consumer, ConsumerStreamEvent::Disconnected)), Outcome::Advanced { more: false });
    audit(&shard.tables);
    assert_eq!(shard.run(stream_event(consumer, ConsumerStreamEvent::Started)), Outcome::Advanced { more: false });
    audit(&shard.tables);
}

fn dead(shard: &mut Shard) -> Vec<u64> {
    let letters = leased(shard.run(on("jobs.dead", take(128))));
    letters.into_iter().map(|letter| letter.dead.unwrap().item).collect()
}

#[test]
fn crash_of_a_consumer_with_one_item_counts_as_an_attempt_and_delays_that_item() {
    let mut shard = sent(attempts(3), 3);
    assert_eq!(streamed(&mut shard, "w", 1), [(1, 1)]);
    restart_client(&mut shard, "w");
    assert_eq!(shard.places("jobs"), (2, 0, 1, 0));
    for item in 2..=3 {
        assert_eq!(streamed(&mut shard, "w", 1), [(item, 1)], "the items behind it go first");
        shard.run(ack(&[(item, 1)]));
    }
    for attempt in 2..=3 {
        assert_eq!(streamed(&mut shard, "w", 1), []);
        shard.wait(1_000);
        shard.advance();
        assert_eq!(streamed(&mut shard, "w", 1), [(1, attempt)]);
        restart_client(&mut shard, "w");
    }
    assert_eq!(shard.places("jobs"), (0, 0, 0, 0));
    let letter = leased(shard.run(on("jobs.dead", take(1)))).remove(0).dead.unwrap();
    assert_eq!((letter.item, letter.attempts), (1, 3));
    assert!(letter.failures.iter().all(|failure| failure.kind == FailureKind::ConsumerLost));
}

#[test]
fn item_waits_for_queue_backoff_after_crash() {
    let mut shard = sent(SettingsPatch { backoff_ms: Some(5_000), ..SettingsPatch::default() }, 1);
    for (attempt, waits) in [(1, 5_000), (2, 10_000)] {
        assert_eq!(streamed(&mut shard, "w", 1), [(1, attempt)]);
        restart_client(&mut shard, "w");
        shard.wait(waits - 1);
        shard.advance();
        assert_eq!(streamed(&mut shard, "w", 1), []);
        shard.wait(1);
        shard.advance();
    }
    assert_eq!(streamed(&mut shard, "w", 1), [(1, 3)]);
}

#[test]
fn after_a_crash_only_items_that_crash_a_consumer_on_their_own_are_dead_lettered() {
    let is_deadly = |item: u64| item == 3 || item == 8;
    let mut shard = sent(attempts(1), 10);
    assert_eq!(streamed(&mut shard, "w", 10).len(), 9);
    shard.run(ack(&[(1, 1)]));
    restart_client(&mut shard, "w");
    assert_eq!(shard.places("jobs"), (1, 0, 8, 0), "no item is dead-lettered");
    let mut done = Vec::new();
    while let Some((item, attempt)) = streamed(&mut shard, "w", 10).first().copied() {
        assert_eq!((attempt, shard.view("jobs").leased), (if item == 10 { 1 } else { 2 }, 1), "one item at a time");
        if is_deadly(item) {
            restart_client(&mut shard, "w");
        } else {
            shard.run(ack(&[(item, attempt)]));
            done.push(item);
        }
    }
    assert_eq!(done, [2, 4, 5, 6, 7, 9, 10]);
    assert_eq!((shard.places("jobs"), dead(&mut shard)), ((0, 0, 0, 0), vec![3, 8]));
}

#[test]
fn busy_consumer_receives_ready_items_but_no_item_suspected_of_a_crash() {
    let mut shard = sent(attempts(1), 6);
    streamed(&mut shard, "lost", 2);
    assert_eq!(ids(&leased(shard.run(stream_lease_command("busy", 1, 9)))), [(3, 1)]);
    restart_client(&mut shard, "lost");
    assert_eq!(ids(&leased(shard.run(stream_lease_command("busy", 1, 9)))), [(4, 1)]);
    let delivered = leased(shard.run(stream_lease_command("idle", 9, 9))).remove(0);
    assert_eq!((delivered.delivery.item, delivered.isolation_ms), (1, ISOLATION_MS));
    assert_eq!(ids(&shard.lease(9)), [(2, 2)], "a receive call may receive one too");
    assert_eq!(ids(&shard.lease(9)), [(5, 1), (6, 1)]);
}

#[test]
fn item_suspected_of_crashing_a_consumer_becomes_ready_if_no_idle_consumer_takes_it_in_time() {
    let mut shard = sent(attempts(1), 4);
    streamed(&mut shard, "lost", 2);
    streamed(&mut shard, "busy", 1);
    restart_client(&mut shard, "lost");
    shard.run(send(&["x"]));
    shard.wait(ISOLATION_MS - 1);
    shard.advance();
    assert_eq!(shard.places("jobs"), (2, 1, 2, 0));
    shard.wait(1);
    shard.advance();
    assert_eq!(shard.places("jobs"), (4, 1, 0, 0));
    audit(&shard.tables);
    assert_eq!(streamed(&mut shard, "busy", 9), [(1, 2), (2, 2), (4, 1), (5, 1)]);
    restart_client(&mut shard, "busy");
    assert_eq!((shard.places("jobs"), dead_letter_count(&shard)), ((0, 0, 5, 0), 0), "another shared loss");
}

fn dead_letter_count(shard: &Shard) -> u64 {
    shard.view("jobs").totals.dead
}

#[test]
fn ready_item_of_higher_priority_is_delivered_before_items_suspected_of_a_crash() {
    let mut shard = sent(attempts(1), 2);
    streamed(&mut shard, "w", 2);
    restart_client(&mut shard, "w");
    shard.run(send_with_same_options(&["urgent"], || priority(5)));
    assert_eq!(streamed(&mut shard, "w", 2), [(3, 1)]);
    shard.run(ack(&[(3, 1)]));
    assert_eq!(streamed(&mut shard, "w", 2), [(1, 2)]);
}

#[test]
fn items_suspected_of_crashing_a_consumer_are_redelivered_in_priority_order() {
    let mut shard = Shard::with_room();
    shard.run(send_with_options_per_item(&[("low", priority(0)), ("urgent", priority(9)), ("high", priority(5))]));
    assert_eq!(streamed(&mut shard, "w", 3), [(2, 1), (3, 1), (1, 1)]);
    restart_client(&mut shard, "w");
    for item in [2, 3, 1] {
        assert_eq!(streamed(&mut shard, "w", 3), [(item, 2)]);
        shard.run(ack(&[(item, 2)]));
    }
}

#[test]
fn full_queue_with_no_ready_item_drops_an_item_suspected_of_crashing_a_consumer() {
    let (max_items, overflow) = (Some(2), Some(Overflow::DropOldest));
    let mut shard = sent(SettingsPatch { max_items, overflow, ..SettingsPatch::default() }, 2);
    streamed(&mut shard, "w", 2);
    restart_client(&mut shard, "w");
    assert!(matches!(shard.run(send(&["new"])), Outcome::Sent { first_item: 3, .. }));
    audit(&shard.tables);
    assert_eq!((shard.places("jobs"), shard.view("jobs").totals.dropped), ((1, 0, 1, 0), 1));
    assert_eq!(streamed(&mut shard, "w", 9), [(2, 2)]);
}

#[test]
fn items_of_a_group_stay_in_order_after_a_consumer_crash() {
    let mut shard = Shard::with_room();
    shard.run(make(attempts(2)));
    shard.run(send_with_options_per_item(&[
        ("a1", group("a")),
        ("a2", group("a")),
        ("b1", group("b")),
        ("b2", group("b")),
    ]));
    assert_eq!(streamed(&mut shard, "w", 9), [(1, 1), (3, 1)]);
    restart_client(&mut shard, "w");
    assert_eq!(shard.places("jobs"), (0, 0, 2, 2));
    assert_eq!(streamed(&mut shard, "w", 9), [(1, 2)]);
    shard.run(ack(&[(1, 2)]));
    assert_eq!(streamed(&mut shard, "w", 9), [(3, 2)]);
    restart_client(&mut shard, "w");
    assert_eq!(streamed(&mut shard, "w", 9), [(2, 1)], "group b waits, group a continues");
    shard.run(ack(&[(2, 1)]));
    shard.wait(1_000);
    shard.advance();
    assert_eq!(streamed(&mut shard, "w", 9), [(3, 3)]);
    restart_client(&mut shard, "w");
    assert_eq!((streamed(&mut shard, "w", 9), dead(&mut shard)), (vec![(4, 1)], vec![3]));
    audit(&shard.tables);
}

#[test]
fn resumed_client_keeps_its_deliveries() {
    let mut shard = sent(attempts(1), 3);
    streamed(&mut shard, "w", 3);
    shard.run(stream_event("w", ConsumerStreamEvent::Disconnected));
    shard.run(stream_event("w", ConsumerStreamEvent::Resumed));
    audit(&shard.tables);
    let before = shard.tables.dump();
    assert_eq!(shard.run(stream_event("w", ConsumerStreamEvent::Started)), Outcome::Advanced { more: false });
    assert_eq!(shard.tables.dump(), before, "a start without a disconnect changes nothing");
    assert_eq!(results(shard.run(ack(&[(1, 1), (2, 1), (3, 1)]))).len(), 3);
    assert_eq!(shard.places("jobs"), (0, 0, 0, 0));
}

#[test]
fn consumer_can_still_ack_and_extend_leases_after_its_stream_disconnected() {
    let mut shard = sent(attempts(1), 3);
    streamed(&mut shard, "w", 3);
    shard.run(stream_event("w", ConsumerStreamEvent::Disconnected));
    assert_eq!(results(shard.run(ack(&[(2, 1)]))), [crate::DeliveryResult::Done]);
    shard.run(extend(&[(3, 1)], 60_000));
    audit(&shard.tables);
    for wait in [30_001, 30_000] {
        shard.wait(wait);
        shard.advance();
    }
    assert_eq!(dead(&mut shard), [0; 0], "a shared loss is no attempt");
    assert_eq!(shard.view("jobs").totals.failed, 2);
}

#[test]
fn crash_fails_only_deliveries_of_the_same_consumer() {
    let mut shard = sent(attempts(1), 4);
    streamed(&mut shard, "w", 1);
    streamed(&mut shard, "other", 1);
    shard.run(lease_command_for_consumer("w", 1, 0));
    restart_client(&mut shard, "w");
    assert_eq!((shard.places("jobs"), dead(&mut shard)), ((1, 2, 0, 0), vec![1]));
}

#[test]
fn restarting_a_consumer_ends_at_most_128_of_its_old_leases_per_command() {
    let mut shard = sent(SettingsPatch::default(), 300);
    for _ in 0..3 {
        assert_eq!(leased(shard.run(stream_lease_command("w", 100, 300))).len(), 100);
    }
    shard.run(stream_event("w", ConsumerStreamEvent::Disconnected));
    for more in [true, true, false] {
        assert_eq!(shard.run(stream_event("w", ConsumerStreamEvent::Started)), Outcome::Advanced { more });
        audit(&shard.tables);
    }
    assert_eq!(shard.places("jobs"), (172, 0, 128, 0), "the header lists 128 suspects");
}

#[test]
fn ninth_crash_of_a_consumer_holding_several_items_counts_as_a_delivery_attempt() {
    let mut shard = sent(attempts(1), 2);
    for attempt in 1..=9 {
        shard.wait(60 * MINUTE);
        shard.advance();
        assert_eq!(streamed(&mut shard, "w", 2), [(1, attempt), (2, attempt)]);
        restart_client(&mut shard, "w");
    }
    assert_eq!((shard.places("jobs"), dead(&mut shard)), ((0, 0, 0, 0), vec![1, 2]));
}
