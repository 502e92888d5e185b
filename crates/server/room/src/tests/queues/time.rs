use conclave_types::Timestamp;

use super::super::audit::audit;
use super::super::harness::*;
use crate::{DeliveryResult, EarliestDelivery, Endings, ItemOptions, Outcome, Receiver, SettingsPatch};

use DeliveryResult::{AlreadyDone, Done, Stale};

#[test]
fn item_whose_lease_expired_returns_to_its_original_position_in_the_queue() {
    let mut shard = Shard::with_room();
    shard.run(send(&["a", "b", "c"]));
    shard.run(lease_command_for_receiver(1, Receiver::Unnamed, false, 1_000));
    shard.run(lease_command_for_receiver(1, Receiver::Unnamed, false, 50_000));
    assert_eq!(shard.next_due(), Some(START + 1_001));
    shard.wait(1_001);
    let applied = shard.entry(vec![advance(512).into()]);
    assert_eq!(applied.outcomes, [Outcome::Advanced { more: false }]);
    assert_eq!(wakes(applied.effects), ["jobs"]);
    assert_eq!(shard.next_due(), Some(START + 50_001));
    assert_eq!(ids(&shard.lease(9)), [(1, 2), (3, 1)]);
    assert_eq!(results(shard.run(ack(&[(1, 1), (1, 2)]))), [Stale, Done]);
    audit(&shard.tables);
}

#[test]
fn shard_clock_never_moves_backwards() {
    let mut shard = Shard::with_room();
    shard.run(send(&["a"]));
    shard.lease(1);
    shard.wait(30_001);
    shard.run(advance(1));
    shard.now = START;
    assert_eq!(shard.entry(vec![]).clock, Timestamp(START + 30_001));
    assert_eq!(results(shard.run(ack(&[(1, 1)]))), [Stale]);
}

#[test]
fn repeated_ack_is_reported_as_stale_once_the_record_of_the_first_ack_has_expired() {
    let mut shard = Shard::with_room();
    shard.run(send(&["a", "b", "c"]));
    shard.lease(3);
    shard.run(ack(&[(2, 1)]));
    shard.wait(10);
    shard.run(ack(&[(1, 1)]));
    assert_eq!(shard.next_due(), Some(START + 30_001), "leases are looked at first");
    shard.wait(10 * MINUTE - 10);
    shard.advance();
    assert_eq!(results(shard.run(ack(&[(1, 1), (2, 1)]))), [AlreadyDone, AlreadyDone], "in the order of items");
    shard.wait(20);
    shard.advance();
    assert_eq!(results(shard.run(ack(&[(1, 1), (2, 1), (3, 1)]))), [Stale, Stale, Stale]);
    audit(&shard.tables);
}

#[test]
fn one_advance_command_expires_a_limited_number_of_leases() {
    let mut shard = Shard::with_room();
    shard.run(send(&["x"; 50]));
    shard.lease_to_separate_consumers(50);
    shard.wait(30_001);
    assert_eq!(shard.run(advance(21)), Outcome::Advanced { more: true });
    assert_eq!(shard.sizes(), (20, 30));
    audit(&shard.tables);
    shard.advance();
    assert_eq!(shard.sizes(), (50, 0));
    assert_eq!(shard.next_due(), None);
}

#[test]
fn one_run_of_the_timers_makes_only_a_limited_number_of_delayed_items_ready() {
    let mut shard = Shard::with_room();
    let late = || ItemOptions { not_before: EarliestDelivery::After(100), ..ItemOptions::default() };
    shard.run(send_with_same_options(&["x"; 50], late));
    shard.wait(100);
    assert_eq!(shard.run(advance(21)), Outcome::Advanced { more: true });
    assert_eq!(shard.places("jobs"), (20, 0, 30, 0));
    audit(&shard.tables);
    shard.advance();
    assert_eq!(shard.places("jobs"), (50, 0, 0, 0));
    assert_eq!(shard.next_due(), None);
}

#[test]
fn one_advance_command_expires_a_limited_number_of_items() {
    let mut shard = Shard::with_room();
    shard.run(send_with_same_options(&["x"; 50], || ttl(100)));
    shard.wait(100);
    assert_eq!(shard.run(advance(21)), Outcome::Advanced { more: true });
    assert_eq!(shard.places("jobs"), (30, 0, 0, 0));
    audit(&shard.tables);
    shard.advance();
    assert_eq!(shard.places("jobs"), (0, 0, 0, 0));
    assert_eq!((shard.next_due(), shard.view("jobs").totals.expired), (None, 50));
}

#[test]
fn ready_delayed_and_grouped_items_expire_after_their_time_to_live() {
    let mut shard = Shard::with_room();
    let short = |options| ItemOptions { ttl_ms: Some(100), ..options };
    shard.run(send_with_options_per_item(&[
        ("ready", short(priority(4))),
        ("delayed", ItemOptions { not_before: EarliestDelivery::After(5_000), ..short(priority(0)) }),
        ("head", group("g")),
        ("behind", short(group("g"))),
        ("last", group("g")),
    ]));
    assert_eq!(shard.places("jobs"), (2, 0, 1, 2));
    assert_eq!(shard.next_due(), Some(START + 100));
    let before = shard.revision();
    shard.wait(99);
    shard.advance();
    assert_eq!(shard.places("jobs"), (2, 0, 1, 2));
    shard.wait(1);
    shard.advance();
    assert_eq!(shard.places("jobs"), (1, 0, 1, 1), "the life of one that waits for its time has not begun");
    assert_eq!((shard.revision(), shard.view("jobs").totals.expired), (before + 1, 2));
    shard.wait(4_999);
    shard.advance();
    assert_eq!(shard.places("jobs"), (2, 0, 0, 1));
    shard.wait(1);
    shard.advance();
    assert_eq!((shard.places("jobs"), shard.view("jobs").totals.expired), ((1, 0, 0, 1), 3));
    audit(&shard.tables);
}

#[test]
fn time_to_live_starts_when_the_delay_ends() {
    let mut shard = Shard::with_room();
    shard.run(make(SettingsPatch { retention_ms: Some(Some(24 * 60 * MINUTE)), ..SettingsPatch::default() }));
    let late = |not_before, ttl_ms| ItemOptions { not_before, ttl_ms, ..ItemOptions::default() };
    shard.run(send_with_options_per_item(&[
        ("an hour", late(EarliestDelivery::After(60 * MINUTE), Some(10 * MINUTE))),
        ("a moment", late(EarliestDelivery::At(Timestamp(START + 60 * MINUTE)), Some(10 * MINUTE))),
        ("a past moment", late(EarliestDelivery::At(Timestamp(1)), Some(10 * MINUTE))),
        ("two days", late(EarliestDelivery::After(2 * 24 * 60 * MINUTE), None)),
    ]));
    for (wait, left) in
        [(60, (2, 0, 1, 0)), (10, (0, 0, 1, 0)), (2 * 24 * 60 - 70, (1, 0, 0, 0)), (24 * 60, (0, 0, 0, 0))]
    {
        shard.wait(wait * MINUTE);
        shard.advance();
        assert_eq!(shard.places("jobs"), left);
        audit(&shard.tables);
    }
}

/// The items are so large that one `Advance` command reaches its byte limit before it has handled all items with
/// expired timers.
#[test]
fn one_advance_command_handles_a_limited_number_of_item_bytes() {
    let large = "x".repeat(1 << 20);
    let late = ItemOptions { not_before: EarliestDelivery::After(100), ..ItemOptions::default() };
    let dies = SettingsPatch { max_attempts: Some(1), ..SettingsPatch::default() };
    for (options, is_leased, settings, done) in [
        (ItemOptions::default(), true, SettingsPatch::default(), (4, 2, 0, 0)),
        (ItemOptions::default(), true, dies, (0, 2, 0, 0)),
        (late, false, SettingsPatch::default(), (4, 0, 2, 0)),
        (ttl(100), false, SettingsPatch::default(), (2, 0, 0, 0)),
    ] {
        let mut shard = Shard::with_room();
        shard.run(make(settings));
        for _ in 0..6 {
            shard.run(send_with_options_per_item(&[(&large, options.clone())]));
        }
        shard.lease_to_separate_consumers(if is_leased { 6 } else { 0 });
        shard.wait(30_001);
        assert_eq!(shard.run(advance(512)), Outcome::Advanced { more: true });
        assert_eq!(shard.places("jobs"), done);
        audit(&shard.tables);
        shard.advance();
        audit(&shard.tables);
    }
}

#[test]
fn leased_item_past_its_time_to_live_stays_until_it_is_acked_or_nacked() {
    for (nacking, is_acked) in [(ack(&[(1, 1)]), true), (nack(&[(1, 1)], Some(50)), false), (reject(&[(1, 1)]), false)]
    {
        let mut shard = Shard::with_room();
        shard.run(send_with_same_options(&["a"], || ttl(100)));
        shard.lease(1);
        shard.wait(200);
        shard.advance();
        assert_eq!(shard.sizes(), (0, 1), "its receiver may still be done with it");
        audit(&shard.tables);
        assert_eq!(results(shard.run(nacking)), [Done]);
        assert_eq!(shard.places("jobs"), (0, 0, 0, 0));
        let totals = shard.view("jobs").totals;
        assert_eq!((totals.acked, totals.expired, totals.dead), (is_acked.into(), (!is_acked).into(), 0));
        audit(&shard.tables);
    }
}

#[test]
fn item_past_its_time_to_live_is_deleted_when_its_lease_expires() {
    let mut shard = Shard::with_room();
    shard.run(send_with_same_options(&["a"], || ttl(100)));
    shard.lease(1);
    shard.wait(30_001);
    let endings = shard.entry(vec![advance(512).into(), advance(512).into()]).endings;
    assert_eq!(endings, Endings { leases: 1, expiries: 1, dead_lettered: 0 });
    assert_eq!(shard.entry(vec![advance(512).into()]).endings, Endings::default(), "each counts once");
    assert_eq!(shard.places("jobs"), (0, 0, 0, 0));
    let totals = shard.view("jobs").totals;
    assert_eq!((totals.failed, totals.expired), (1, 1));
    audit(&shard.tables);
}

#[test]
fn nacked_item_keeps_its_original_expiry_time() {
    let mut shard = Shard::with_room();
    shard.run(send_with_same_options(&["a"], || ttl(100)));
    shard.lease(1);
    shard.wait(50);
    shard.run(nack(&[(1, 1)], Some(5_000)));
    audit(&shard.tables);
    shard.wait(50);
    shard.advance();
    assert_eq!(shard.places("jobs"), (0, 0, 0, 0));
    shard.wait(30_000);
    shard.advance();
    assert_eq!(shard.next_due(), None);
    audit(&shard.tables);
}

#[test]
fn queue_retention_caps_the_time_to_live_of_items() {
    let mut shard = Shard::with_room();
    let keep = |ms| SettingsPatch { retention_ms: Some(ms), ..SettingsPatch::default() };
    shard.run(make(keep(Some(1_000))));
    shard.run(send_with_options_per_item(&[("short", ttl(100)), ("long", ttl(9_000)), ("none", priority(0))]));
    shard.run(configure(keep(None)));
    shard.run(send(&["for ever"]));
    for (wait, left) in [(100, 3), (900, 1), (1 << 40, 1)] {
        shard.wait(wait);
        shard.advance();
        assert_eq!(shard.sizes(), (left, 0));
        audit(&shard.tables);
    }
}

#[test]
fn leases_of_several_queues_that_expire_in_one_command_use_one_revision() {
    let mut shard = Shard::with_room();
    for name in ["a", "b", "c"] {
        shard.run(on(name, send(&["x"])));
        shard.run(on(name, lease(1)));
    }
    let before = shard.revision();
    shard.wait(30_001);
    let told = changes(shard.entry(vec![advance(512).into()]).effects);
    assert_eq!(told.len(), 3);
    assert!(told.iter().all(|change| change.revision.0 == before + 1));
    assert_eq!(shard.revision(), before + 1);
}
