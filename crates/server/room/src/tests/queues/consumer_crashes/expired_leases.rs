//! Tests unreported consumer crashes, which are detected only when the worker's leases expire.

use conclave_types::FeatureLevel;

use super::*;
use crate::Receiver;

/// Receives one item with a unary call. This simulates a worker whose threads each make their own receive calls.
fn receive_one_by_unary_call(shard: &mut Shard) -> Vec<(u64, u32)> {
    receive_one_with_lease_duration(shard, 30_000)
}

/// Like [`receive_one_by_unary_call`], with the given lease duration.
fn receive_one_with_lease_duration(shard: &mut Shard, lease_ms: u64) -> Vec<(u64, u32)> {
    let receiver = Receiver::Consumer { participant: "ann".parse().unwrap() };
    ids(&leased(shard.run(lease_command_for_receiver(1, receiver, false, lease_ms))))
}

/// Returns a shard in which one consumer has leased `items` items, each with a separate receive call. All the leases
/// have expired.
fn shard_with_expired_leases_of_one_worker(settings: SettingsPatch, items: usize) -> Shard {
    let mut shard = sent(settings, items);
    (0..items).for_each(|_| assert_eq!(receive_one_by_unary_call(&mut shard).len(), 1));
    shard.wait(30_001);
    shard.advance();
    shard
}

#[test]
fn leases_of_one_consumer_that_expire_together_do_not_count_as_attempts() {
    let mut shard = sent(attempts(1), 4);
    (0..3).for_each(|_| assert_eq!(receive_one_by_unary_call(&mut shard).len(), 1));
    shard.run(lease_command_for_consumer("another", 1, 0));
    shard.wait(30_001);
    // Limit the first `Advance` command, which runs due timers, to changing 3 records. That is enough to expire only
    // the leases of items 1 and 2.
    assert_eq!(shard.run(advance(3)), Outcome::Advanced { more: true });
    audit(&shard.tables);
    shard.advance();
    audit(&shard.tables);
    assert_eq!((dead(&mut shard), shard.places("jobs")), (vec![4], (0, 0, 3, 0)));
}

#[test]
fn leases_expiring_within_half_the_lease_duration_count_as_one_consumer_crash() {
    for (apart, expected) in [(15_000, vec![]), (15_001, vec![1, 2])] {
        let mut shard = sent(attempts(1), 2);
        receive_one_by_unary_call(&mut shard);
        shard.wait(apart);
        receive_one_by_unary_call(&mut shard);
        for wait in [30_001 - apart, apart] {
            shard.wait(wait);
            shard.advance();
            audit(&shard.tables);
        }
        assert_eq!(dead(&mut shard), expected, "{apart} ms apart");
    }
}

#[test]
fn two_ten_minute_leases_that_expire_25_seconds_apart_count_as_one_consumer_crash() {
    let mut shard = sent(attempts(1), 2);
    shard.lease(2);
    shard.run(extend(&[(1, 1)], 600_000));
    shard.wait(25_000);
    shard.run(extend(&[(2, 1)], 600_000));
    for wait in [575_001, 25_000] {
        shard.wait(wait);
        shard.advance();
        audit(&shard.tables);
    }
    assert_eq!((dead(&mut shard), shard.view("jobs").totals.failed), (vec![], 2));
}

#[test]
fn expired_leases_count_as_one_crash_only_if_at_most_half_their_latest_duration_apart() {
    for (apart, expected) in [(2_500, vec![]), (2_501, vec![1, 2])] {
        let mut shard = sent(attempts(1), 2);
        shard.lease(2);
        shard.run(extend(&[(1, 1), (2, 1)], HOUR_MS));
        shard.run(extend(&[(1, 1)], 5_000));
        shard.wait(apart);
        shard.run(extend(&[(2, 1)], 5_000));
        for wait in [5_001 - apart, apart] {
            shard.wait(wait);
            shard.advance();
            audit(&shard.tables);
        }
        assert_eq!(dead(&mut shard), expected, "{apart} ms apart");
    }
}

#[test]
fn expiry_of_one_short_lease_among_long_leases_is_not_treated_as_a_consumer_crash() {
    let mut shard = sent(attempts(9), 5);
    for item in 1..=5 {
        assert_eq!(receive_one_with_lease_duration(&mut shard, 5_000), [(item, 1)]);
        shard.wait(5_001);
        shard.advance();
        audit(&shard.tables);
        assert_eq!(shard.places("jobs"), (6 - item, item - 1, 0, 0), "no item is isolated");
        assert_eq!(receive_one_with_lease_duration(&mut shard, HOUR_MS), [(item, 2)]);
    }
}

#[test]
fn expired_short_lease_on_a_second_attempt_does_not_mark_the_item_as_a_crash_suspect() {
    let mut shard = sent(attempts(9), 3);
    shard.lease(3);
    shard.run(nack(&[(1, 1), (2, 1), (3, 1)], None));
    assert_eq!(receive_one_with_lease_duration(&mut shard, HOUR_MS), [(1, 2)]);
    for item in 2..=3 {
        assert_eq!(receive_one_with_lease_duration(&mut shard, 5_000), [(item, 2)]);
        shard.wait(5_001);
        shard.advance();
        audit(&shard.tables);
        assert_eq!(shard.places("jobs"), (4 - item, item - 1, 0, 0), "no item is isolated");
        assert_eq!(receive_one_with_lease_duration(&mut shard, HOUR_MS), [(item, 3)]);
    }
}

#[test]
fn long_lease_that_expires_just_before_a_short_lease_counts_as_a_delivery_attempt() {
    let mut shard = sent(attempts(1), 2);
    assert_eq!(receive_one_with_lease_duration(&mut shard, HOUR_MS), [(1, 1)]);
    shard.wait(HOUR_MS - 1_000);
    assert_eq!(receive_one_with_lease_duration(&mut shard, 5_000), [(2, 1)]);
    shard.wait(1_001);
    shard.advance();
    audit(&shard.tables);
    assert_eq!((dead(&mut shard), shard.places("jobs")), (vec![1], (0, 1, 0, 0)));
}

#[test]
fn leases_lost_in_one_crash_count_as_one_crash_even_if_another_lease_expires_between_them() {
    let mut shard = sent(attempts(1), 4);
    assert_eq!(receive_one_by_unary_call(&mut shard), [(1, 1)]);
    shard.wait(10_000);
    assert_eq!(receive_one_by_unary_call(&mut shard), [(2, 1)]);
    // The worker crashes while it holds items 1 and 2. After its restart it receives two more items.
    shard.wait(19_000);
    assert_eq!(receive_one_with_lease_duration(&mut shard, 5_000), [(3, 1)]);
    assert_eq!(receive_one_with_lease_duration(&mut shard, HOUR_MS), [(4, 1)]);
    // Let the leases expire one by one: item 1 after 30 seconds, item 3 after 34 and item 2 after 40.
    for wait in [1_001, 4_000, 6_000] {
        shard.wait(wait);
        shard.advance();
        audit(&shard.tables);
    }
    assert_eq!((dead(&mut shard), shard.places("jobs")), (vec![3], (0, 1, 2, 0)));
}

#[test]
fn no_item_is_dead_lettered_after_a_multithreaded_worker_crashes_twice() {
    let mut shard = shard_with_expired_leases_of_one_worker(attempts(2), 3);
    assert_eq!(receive_one_by_unary_call(&mut shard), [(1, 2)]);
    assert_eq!(receive_one_by_unary_call(&mut shard), [], "one item at a time");
    shard.wait(30_001);
    shard.advance();
    audit(&shard.tables);
    assert_eq!((dead(&mut shard), shard.places("jobs")), (vec![], (2, 0, 1, 0)));
}

#[test]
fn only_the_item_that_crashes_a_multithreaded_worker_is_dead_lettered() {
    let mut shard = sent(attempts(2), 5);
    let (mut done, mut crashes) = (Vec::new(), 0);
    for _ in 0..9 {
        let held: Vec<_> = (0..3).flat_map(|_| receive_one_by_unary_call(&mut shard)).collect();
        if held.iter().any(|(item, _)| *item == 2) {
            crashes += 1;
            shard.wait(30_001);
        } else {
            shard.run(ack(&held));
            done.extend(held.into_iter().map(|(item, _)| item));
            shard.wait(1_000);
        }
        shard.advance();
        audit(&shard.tables);
    }
    done.sort();
    assert_eq!((done, dead(&mut shard)), (vec![1, 3, 4, 5], vec![2]));
    assert_eq!(crashes, 3, "the first one is a shared loss");
}

#[test]
fn unary_receives_of_one_consumer_get_items_suspected_of_a_crash_one_at_a_time() {
    let mut shard = shard_with_expired_leases_of_one_worker(attempts(1), 3);
    shard.run(send(&["new"]));
    assert_eq!(receive_one_by_unary_call(&mut shard), [(1, 2)]);
    assert_eq!(receive_one_by_unary_call(&mut shard), [(4, 1)], "other items go on");
    assert_eq!(receive_one_by_unary_call(&mut shard), []);
    assert_eq!(ids(&leased(shard.run(lease_command_for_consumer("another", 9, 0)))), [(2, 2)]);
    let applied = shard.entry(vec![ack(&[(1, 2)]).into()]);
    assert_eq!(wakes(applied.effects), ["jobs"]);
    assert_eq!(receive_one_by_unary_call(&mut shard), [(3, 2)]);
    audit(&shard.tables);
}

#[test]
fn second_consumer_crash_dead_letters_only_the_item_suspected_of_causing_the_first() {
    // Run the test twice: once the host reports the consumer's second crash, and once it does not. The queue notices an
    // unreported crash only after 30 seconds, when the leases expire. The first crash delayed item 2 for less than 30
    // seconds, so in the unreported case item 2 is ready again by then.
    for (is_reported, places) in [(true, (0, 0, 2, 0)), (false, (1, 0, 1, 0))] {
        let mut shard = shard_with_expired_leases_of_one_worker(attempts(1), 2);
        shard.run(send(&["new"]));
        let held: Vec<_> = (0..3).flat_map(|_| receive_one_by_unary_call(&mut shard)).collect();
        assert_eq!(held, [(1, 2), (3, 1)]);
        if is_reported {
            restart_client(&mut shard, "worker");
        } else {
            shard.wait(30_001);
            shard.advance();
        }
        assert_eq!((dead(&mut shard), shard.places("jobs")), (vec![1], places));
    }
}

#[test]
fn expiry_of_leases_received_together_counts_as_one_crash_even_if_extended_separately() {
    let mut shard = sent(attempts(1), 3);
    shard.lease(3);
    for item in [1, 2] {
        shard.wait(1_000);
        shard.run(extend(&[(item, 1)], 30_000));
        audit(&shard.tables);
    }
    // The leases expire at different times. The lease of item 3 expires 30 seconds after it began, and the other two
    // leases expire one and two seconds after that.
    for (wait, isolated) in [(28_001, 1), (1_000, 2), (1_000, 3)] {
        shard.wait(wait);
        shard.advance();
        assert_eq!((shard.places("jobs"), dead_letter_count(&shard)), ((0, 3 - isolated, isolated, 0), 0));
        audit(&shard.tables);
    }
}

#[test]
fn every_expired_lease_counts_as_an_attempt_at_feature_level_1() {
    let mut shard = sent(attempts(1), 3);
    shard.level = FeatureLevel::FIRST;
    streamed(&mut shard, "w", 2);
    shard.wait(30_001);
    shard.advance();
    assert_eq!((shard.places("jobs"), dead(&mut shard)), ((1, 0, 0, 0), vec![1, 2]));
}

#[test]
fn expiry_of_a_lease_taken_before_an_upgrade_counts_as_a_delivery_attempt() {
    let mut shard = sent(attempts(1), 3);
    shard.level = FeatureLevel::FIRST;
    streamed(&mut shard, "w", 2);
    shard.level = FeatureLevel::LATEST;
    shard.wait(30_001);
    shard.advance();
    assert_eq!((shard.places("jobs"), dead(&mut shard)), ((1, 0, 0, 0), vec![1, 2]));
}
