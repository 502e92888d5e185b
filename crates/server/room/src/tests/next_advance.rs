use conclave_types::Timestamp;
use conclave_types::limits::{ACK_RETENTION_MS, DEFAULT_DEDUPLICATION_WINDOW_MS, REQUEST_ID_EXPIRY_MS};

use super::harness::*;
use crate::next_advance::{CLEANUP_DELAY_MS, MAX_TIMERS_READ};
use crate::{Command, Outcome, apply, next_advance, timer_deadline};

fn planned(shard: &Shard) -> Option<u64> {
    next_advance(SHARD, &shard.tables).unwrap().map(|time| time.0)
}

/// Acts as the leader until the shard has no timer left. Returns the number of `Advance` commands.
fn count_advances_until_no_timer_is_left(shard: &mut Shard) -> usize {
    let mut commands = 0;
    while let Some(time) = planned(shard) {
        shard.now = shard.now.max(time);
        commands += shard.advance();
    }
    commands
}

#[test]
fn records_of_ten_seconds_of_acks_are_deleted_by_about_ten_commands() {
    let mut shard = Shard::with_room();
    for _ in 0..200 {
        shard.run(send(&["a"; 128]));
        let leased: Vec<_> = leased(shard.run(lease(128))).iter().map(|item| (item.delivery.item, 1)).collect();
        shard.run(ack(&leased));
        shard.wait(50);
    }
    shard.wait(MINUTE);
    shard.advance();
    assert_eq!(planned(&shard), Some(START + ACK_RETENTION_MS + CLEANUP_DELAY_MS));
    assert_eq!(count_advances_until_no_timer_is_left(&mut shard), 10);
}

#[test]
fn message_ids_and_request_ids_of_ten_seconds_are_deleted_by_about_ten_commands_each() {
    let mut shard = Shard::with_room();
    for number in 0..200 {
        let id = number.to_string();
        shard.run(request(&id, send_with_options_per_item(&[("a", message(&id))])));
        shard.wait(50);
    }
    assert_eq!(planned(&shard), Some(START + DEFAULT_DEDUPLICATION_WINDOW_MS + CLEANUP_DELAY_MS));
    assert_eq!(count_advances_until_no_timer_is_left(&mut shard), 2 * 10);
}

#[test]
fn cleanup_timers_never_delay_a_timer_that_participants_see() {
    for cleanups in [1, MAX_TIMERS_READ - 1, MAX_TIMERS_READ, 3 * MAX_TIMERS_READ] {
        for ttl_ms in [-1, 0, 1, 500, 999, 1_000, 1_001].map(|offset| REQUEST_ID_EXPIRY_MS.strict_add_signed(offset)) {
            let mut shard = Shard::with_room();
            shard.run(send_with_options_per_item(&[("a", ttl(ttl_ms))]));
            for id in 0..cleanups {
                shard.run(request(&id.to_string(), send(&["b"])));
                shard.wait(1);
            }
            while shard.view("jobs").totals.expired == 0 {
                shard.now = planned(&shard).expect("the item has a timer");
                shard.advance();
            }
            assert_eq!(shard.now, START + ttl_ms, "with {cleanups} cleanup timers");
        }
    }
}

#[test]
fn planning_reads_a_bounded_number_of_timers() {
    let mut shard = Shard::with_room();
    shard.entry((0..10 * MAX_TIMERS_READ).map(|id| request(&id.to_string(), send(&["a"]))).collect());
    let read = shard.count_pairs_read(|tables| assert!(next_advance(SHARD, tables).unwrap().is_some()));
    assert!(read <= MAX_TIMERS_READ + 1, "{read}");
}

#[test]
fn earliest_changed_deadline_covers_added_and_removed_timers() {
    let changed = |shard: &Shard, commands: Vec<Command>| {
        let (_, writes) = apply(SHARD, Timestamp(shard.now), commands, &shard.tables).unwrap();
        writes.iter().find_map(|(key, _)| timer_deadline(SHARD, key)).map(|deadline| deadline.0)
    };
    let mut shard = Shard::with_room();
    assert_eq!(changed(&shard, vec![send(&["a"]).into()]), None);
    let expiring = || send_with_options_per_item(&[("a", ttl(500))]);
    assert_eq!(changed(&shard, vec![request("1", send(&["a"])), expiring().into()]), Some(START + 500));
    assert!(matches!(shard.run(expiring()), Outcome::Sent { .. }));
    shard.wait(700);
    assert_eq!(changed(&shard, vec![advance(512).into()]), Some(START + 500));
}
