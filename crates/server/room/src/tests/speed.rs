//! Checks limits on the number of storage writes on the hot path, and on the number of storage reads in rare
//! operations. The hot path's duration is printed, but not checked.

use conclave_types::{FeatureLevel, Timestamp};

use super::audit::audit;
use super::harness::*;
use crate::{Batch, Command, ConsumerStreamEvent, SettingsPatch, Writes, read};

fn apply_and_return_writes(shard: &mut Shard, commands: Vec<Command>) -> Writes {
    let mut batch = Batch::new(SHARD, &shard.tables, std::mem::take(&mut shard.warm)).unwrap();
    batch.apply(stamp(shard.now), commands).unwrap();
    let (writes, warm) = batch.finish();
    shard.warm = warm;
    shard.tables.write(writes.clone());
    writes
}

#[test]
fn sends_leases_and_acks_need_a_bounded_number_of_storage_writes() {
    let mut shard = Shard::with_room();
    shard.run(send(&["first"]));
    let sends = (1..=256).map(|sequence| frame(sequence, 0, send(&["x"]))).collect();
    let sent = apply_and_return_writes(&mut shard, sends).len();
    assert!(sent <= 2 * 2 + 8, "{sent} writes for 256 sends");

    let leased = apply_and_return_writes(&mut shard, vec![lease(128).into(), lease(128).into()]).len();
    let acks = (1..=256u64).map(|item| ack(&[(item, 1)]).into()).collect();
    let acked = apply_and_return_writes(&mut shard, acks).len();
    assert!(leased + acked <= 3 * 3 + 16, "{leased} writes for the leases, {acked} for the acks");
}

#[test]
fn items_with_a_priority_need_a_bounded_number_of_storage_writes() {
    let mut shard = Shard::with_room();
    shard.run(send(&["first"]));
    let sends = (1..=256).map(|sequence| frame(sequence, 0, send_with_same_options(&["x"], || priority(1)))).collect();
    let sent = apply_and_return_writes(&mut shard, sends).len();
    assert!(sent <= 256 * 2 + 8, "{sent} writes for 256 sends");

    let leased = apply_and_return_writes(&mut shard, vec![lease(128).into(), lease(128).into()]).len();
    let acks = (2..=257u64).map(|item| ack(&[(item, 1)]).into()).collect();
    let acked = apply_and_return_writes(&mut shard, acks).len();
    assert!(leased + acked <= 256 * 4 + 16, "{leased} writes for the leases, {acked} for the acks");
}

#[test]
fn document_updates_and_messages_need_a_bounded_number_of_storage_writes() {
    let mut shard = Shard::with_room();
    shard.run(push("d", &[(1, 0, 1)]));
    let pushes = (1..=256).map(|clock| frame(clock, 0, push("d", &[(1, clock, clock + 1)]))).collect();
    let pushed = apply_and_return_writes(&mut shard, pushes).len();
    assert!(pushed <= 256 + 8, "{pushed} writes for 256 pushes");

    let posts = (257..=512).map(|sequence| frame(sequence, 256, post("x"))).collect();
    let posted = apply_and_return_writes(&mut shard, posts).len();
    assert!(posted <= 256 + 8, "{posted} writes for 256 posts");
}

/// Returns a shard with 2,000 consumers that each hold one item. Each consumer is named after its item number.
fn shard_with_many_consumers(level: FeatureLevel) -> Shard {
    let mut shard = Shard::with_room();
    shard.level = level;
    shard.run(make(SettingsPatch { max_in_flight: Some(2_000), ..SettingsPatch::default() }));
    for item in 1..=2_000 {
        shard.entry(vec![send(&["x"]).into(), stream_lease_command(&item.to_string(), 1, 1).into()]);
    }
    assert_eq!(shard.sizes(), (0, 2_000));
    shard
}

#[test]
fn reconnecting_a_consumer_does_not_read_the_leases_of_other_consumers() {
    let mut shard = shard_with_many_consumers(FeatureLevel::LATEST);
    for event in [
        ConsumerStreamEvent::Disconnected,
        ConsumerStreamEvent::Resumed,
        ConsumerStreamEvent::Disconnected,
        ConsumerStreamEvent::Started,
    ] {
        let read = shard.count_reads_of_command(stream_event("1000", event));
        assert!(read < 50, "{event:?} reads {read} pairs");
        shard.run(stream_event("1000", event));
    }
    assert_eq!(shard.places("jobs"), (0, 1_999, 1, 0));
}

#[test]
fn first_disconnect_after_an_upgrade_builds_the_lease_index_for_all_consumers() {
    let mut shard = shard_with_many_consumers(FeatureLevel::FIRST);
    shard.level = FeatureLevel::LATEST;
    shard.run(stream_event("1", ConsumerStreamEvent::Disconnected));
    audit(&shard.tables);
    let read = shard.count_reads_of_command(stream_event("1000", ConsumerStreamEvent::Disconnected));
    assert!(read < 50, "{read} pairs were read");
}

#[test]
fn listing_the_deliveries_of_one_consumer_reads_few_records_of_other_consumers() {
    let shard = shard_with_many_consumers(FeatureLevel::LATEST);
    let read = shard.count_pairs_read(|tables| {
        let by = "ann".parse().unwrap();
        let held = read::held(tables, SHARD, ROOM, &queue(), &by, "1000", 0, (9, usize::MAX)).unwrap();
        assert_eq!(ids(&held), [(1_000, 1)]);
    });
    // The limit allows for reading the 127 items before item 1,000. Up to 128 consecutive items can share one record,
    // so the lookup has to start its scan 127 items early.
    assert!(read < 200, "{read} pairs were read");
}

/// Times repeated batches of 256 commands from one session. Prints only the time of the fastest batch, which is the
/// batch least disturbed by other processes on the machine.
#[expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "a stopwatch beside the state machine, not in it"
)]
#[expect(clippy::print_stdout, reason = "a number for whoever runs it with --nocapture")]
fn print_time_per_command(what: &str, mut operation: impl FnMut(u64) -> crate::Operation) {
    let mut shard = Shard::with_room();
    let mut fastest = f64::MAX;
    for batch in 0..60u64 {
        let first = batch * 256 + 1;
        let commands = (first..first + 256).map(|number| frame(number, first - 1, operation(number - 1))).collect();
        let start = std::time::Instant::now();
        let mut open = Batch::new(SHARD, &shard.tables, std::mem::take(&mut shard.warm)).unwrap();
        let applied = open.apply(Timestamp(shard.now), commands).unwrap();
        let (writes, warm) = open.finish();
        fastest = fastest.min(start.elapsed().as_secs_f64() * 1e6 / 256.0);
        assert!(applied.outcomes.iter().all(|outcome| !matches!(outcome, crate::Outcome::Refused(_))));
        shard.tables.write(writes);
        shard.warm = warm;
    }
    println!("{what}: {fastest:.2} µs");
}

#[test]
fn print_duration_of_each_operation() {
    print_time_per_command("push, one document, one client", |clock| push("d", &[(1, clock, clock + 1)]));
    print_time_per_command("push, one document, 16 clients", |number| {
        let clock = number / 16;
        push("d", &[(number % 16, clock, clock + 1)])
    });
    print_time_per_command("push, 256 documents", |number| {
        let clock = number / 256;
        push(&format!("folder/document-{}", number % 256), &[(1, clock, clock + 1)])
    });
    print_time_per_command("post", |_| post("a message of some thirty bytes"));
    print_time_per_command("send", |_| send(&["an item of some thirty bytes.."]));
}
