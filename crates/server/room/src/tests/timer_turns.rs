//! Tests that a burst of timers delays no other project or room, and that all of it fires in the end.

use conclave_types::{RoomUid, Timestamp};

use super::audit::audit;
use super::harness::*;
use crate::advance::planner::KEYS_PER_STEP;
use crate::keys::{Due, Keys};
use crate::operation::AdvanceInTurns;
use crate::{EarliestDelivery, ItemOptions, Operation, Outcome, RoomTimers, Tables, TurnPlanner, read};

const DELAY_MS: u64 = 5_000;

fn add_room(shard: &mut Shard, project: &str, name: &str) -> RoomUid {
    let Operation::CreateRoom(mut create) = create_room(name) else { unreachable!() };
    create.project = project.parse().unwrap();
    let Outcome::RoomCreated { room, .. } = shard.run(Operation::from(create)) else { panic!("not created") };
    room
}

fn delayed(ms: u64) -> ItemOptions {
    ItemOptions { not_before: EarliestDelivery::After(ms), ..ItemOptions::default() }
}

fn send_to(shard: &mut Shard, (room, queue): (RoomUid, &str), bodies: &[&str], options: ItemOptions) {
    for batch in bodies.chunks(128) {
        let Operation::SendItems(mut send) = on(queue, send_with_same_options(batch, || options.clone())) else {
            unreachable!()
        };
        send.room = room;
        assert!(matches!(shard.run(Operation::from(send)), Outcome::Sent { .. }));
    }
}

fn ready(shard: &Shard, room: RoomUid) -> u64 {
    read::queue(&shard.tables, SHARD, room, &queue()).unwrap().unwrap().ready
}

/// Applies the command that a leader would propose next, and returns whether due timers remain.
fn advance_in_turns(shard: &mut Shard, planner: &mut TurnPlanner) -> bool {
    let turns = planner.next_turns(SHARD, &shard.tables, Timestamp(shard.now)).unwrap();
    shard.run(Operation::from(AdvanceInTurns { limit: 512, turns })) == Outcome::Advanced { more: true }
}

/// Checks that an item which is due just after the burst becomes ready with the first command, and that the burst ends.
#[track_caller]
fn assert_burst_delays_no_room_of(project: &str, plan_burst: impl FnOnce(&mut Shard)) {
    let mut shard = Shard::with_room();
    plan_burst(&mut shard);
    let quiet = add_room(&mut shard, project, "quiet");
    send_to(&mut shard, (quiet, "jobs"), &["a"], delayed(DELAY_MS + 50));
    shard.wait(DELAY_MS + 60);
    let mut planner = TurnPlanner::default();
    assert!(advance_in_turns(&mut shard, &mut planner), "the burst must need several commands");
    assert_eq!(ready(&shard, quiet), 1);
    assert!((0..100).any(|_| !advance_in_turns(&mut shard, &mut planner)));
    assert!(shard.next_due().is_none_or(|deadline| deadline > shard.now));
    audit(&shard.tables);
}

#[test]
fn burst_in_one_queue_delays_no_other_room() {
    for project in ["project", "other"] {
        for options in [delayed(DELAY_MS), ttl(DELAY_MS)] {
            assert_burst_delays_no_room_of(project, |shard| send_to(shard, (ROOM, "jobs"), &["a"; 1_200], options));
        }
    }
}

#[test]
fn burst_in_many_queues_delays_no_other_room() {
    for project in ["project", "other"] {
        assert_burst_delays_no_room_of(project, |shard| {
            (0..400).for_each(|queue| send_to(shard, (ROOM, &format!("q{queue}")), &["a"], delayed(DELAY_MS)));
        });
    }
}

#[test]
fn burst_in_many_rooms_delays_no_other_project() {
    assert_burst_delays_no_room_of("other", |shard| {
        for number in 0..300 {
            let room = add_room(shard, "project", &format!("r{number}"));
            send_to(shard, (room, "jobs"), &["a"; 2], delayed(DELAY_MS));
        }
    });
}

#[test]
fn burst_of_large_items_delays_no_other_project() {
    let body = "a".repeat(256 << 10);
    assert_burst_delays_no_room_of("zzz", |shard| send_to(shard, (ROOM, "jobs"), &[&*body; 40], delayed(DELAY_MS)));
}

#[test]
fn expiring_entries_and_a_deleted_room_delay_no_other_project() {
    assert_burst_delays_no_room_of("other", |shard| {
        shard.write_numbered_entries(1_200, |key| with_ttl_ms(DELAY_MS, put_entry(key, "a")));
    });
    assert_burst_delays_no_room_of("other", |shard| {
        shard.write_numbered_entries(600, |key| put_entry(key, "a"));
        shard.run(delete_room());
    });
}

#[test]
fn project_with_one_room_gets_as_much_as_a_project_with_many() {
    let mut shard = Shard::new();
    for number in 0..20 {
        let room = add_room(&mut shard, "many", &format!("r{number}"));
        send_to(&mut shard, (room, "jobs"), &["a"; 64], delayed(DELAY_MS));
    }
    let single = add_room(&mut shard, "single", "room");
    send_to(&mut shard, (single, "jobs"), &["a"; 512], delayed(DELAY_MS + 1));
    shard.wait(DELAY_MS + 1);
    advance_in_turns(&mut shard, &mut TurnPlanner::default());
    assert!((160..180).contains(&ready(&shard, single)), "a third is due, not {}", ready(&shard, single));
}

#[test]
fn planner_reads_a_bounded_number_of_keys_and_finds_timers_behind_any_backlog() {
    let backlog = 3 * KEYS_PER_STEP as u64;
    // Rows: distance between the backlog's deadlines, age of the quiet timer, and commands until it is named.
    for (distance_ms, age_ms, commands) in [(0, MINUTE, 1), (1, 10, 1), (1, MINUTE, 4)] {
        let mut shard = Shard::with_room();
        let quiet = add_room(&mut shard, "other", "quiet");
        let (keys, now) = (Keys::new(SHARD), Timestamp(START + 10 * MINUTE));
        for number in 0..backlog {
            let due = Due::Stream(ROOM, format!("s{number}").parse().unwrap());
            shard.tables.put(keys.due(Timestamp(START + number * distance_ms), &due), Vec::new());
        }
        let timers = RoomTimers { room: quiet, deadline: now.minus_ms(age_ms) };
        shard.tables.put(keys.due(timers.deadline, &Due::Trim(quiet)), Vec::new());
        let (mut planner, mut turns) = (TurnPlanner::default(), Vec::new());
        for _ in 0..commands {
            let read = shard.count_pairs_read(|tables| turns = planner.next_turns(SHARD, tables, now).unwrap());
            assert!(read <= 2 * KEYS_PER_STEP + 3, "{read}");
        }
        assert!(turns.contains(&vec![timers]), "{distance_ms} {age_ms}");
    }
}

#[test]
fn named_timers_that_are_not_due_or_gone_are_skipped() {
    let mut shard = Shard::with_room();
    send_to(&mut shard, (ROOM, "jobs"), &["a"], delayed(DELAY_MS));
    let before = shard.next_due();
    let turn = [START, START + DELAY_MS].map(|time| RoomTimers { room: ROOM, deadline: Timestamp(time) });
    let command = Operation::from(AdvanceInTurns { limit: 512, turns: vec![turn.to_vec(), Vec::new()] });
    assert_eq!(shard.run(command), Outcome::Advanced { more: false });
    assert_eq!((shard.next_due(), ready(&shard, ROOM)), (before, 0));
}
