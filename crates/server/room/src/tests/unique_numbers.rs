//! Tests that revisions and other numbers repeat neither in a recreated room nor after a restore.

use conclave_types::{FeatureLevel, Revision, RoomUid, Slot, Timestamp};

use super::audit::audit;
use super::harness::*;
use super::room_keys::{create, create_key_command};
use super::rooms::set_room;
use crate::operation::{CreateRoom, DeleteRoom};
use crate::{ClockOutOfRange, DeliveryResult, Jump, Operation, Outcome, Refusal, TableError, read};

/// A time in 2027, and the number to which counters jump at that time.
pub(super) const NOW: u64 = 1_800_000_000_000;
pub(super) const JUMPED: u64 = NOW * 1_000;

fn new_room(shard: &mut Shard, name: &str) -> (RoomUid, u64) {
    let Outcome::RoomCreated { room, revision } = shard.run(create_room(name)) else { panic!("no room") };
    (room, revision.0)
}

fn in_room(room: RoomUid, mut operation: Operation) -> Operation {
    set_room(&mut operation, room);
    operation
}

fn put_if_unchanged(since: u64) -> Operation {
    with_entry_condition(prefix_unchanged_condition("stock/", since), put_entry("order", "1"))
}

pub(super) fn restore(backup: &Shard, now: u64) -> Shard {
    let mut shard = Shard { tables: backup.tables.clone(), ..Shard::new() };
    let store = |writes| {
        shard.tables.write(writes);
        Ok::<(), TableError>(())
    };
    Jump::at(Timestamp(now)).unwrap().apply(&backup.tables, SHARD, store).unwrap();
    audit(&shard.tables);
    shard
}

fn are_skipped<const N: usize>(shard: &Shard, room: RoomUid, revisions: [u64; N]) -> [bool; N] {
    let skipped = read::skipped_revisions(&shard.tables, SHARD, room).unwrap();
    revisions.map(|revision| skipped.contains(Revision(revision)))
}

#[test]
fn recreated_room_continues_the_revisions_and_item_numbers_of_its_predecessor() {
    for is_purged in [false, true] {
        let mut shard = Shard::with_room();
        if is_purged {
            shard.run(send(&["a", "b"]));
            shard.warm = Default::default();
            shard.run(delete_room());
            shard.advance();
        } else {
            shard.entry(vec![send(&["a", "b"]).into(), delete_room().into()]);
        }
        let (room, first) = new_room(&mut shard, "room");
        assert_eq!(first, 4);
        assert_eq!(are_skipped(&shard, room, [0, 1, 3, 4]), [false, true, true, false]);
        assert_eq!(shard.run(in_room(room, send(&["c"]))), sent(3, 5));
        shard.run(in_room(room, lease(1)));
        assert_eq!(results(shard.run(in_room(room, ack(&[(1, 1)])))), [DeliveryResult::Stale]);
        audit(&shard.tables);
    }
}

#[test]
fn condition_with_a_revision_of_the_deleted_room_is_refused() {
    let mut shard = Shard::with_room();
    shard.run(put_entry("stock/a", "1"));
    shard.run(delete_room());
    let (room, first) = new_room(&mut shard, "room");
    let too_old = Outcome::Refused(Refusal::RevisionTooOld { kept_after: Revision(first) });
    assert_eq!(shard.run(in_room(room, put_if_unchanged(2))), too_old);
    assert_eq!(shard.run(in_room(room, put_if_unchanged(first))), outcome_of_entry_put(first + 1));
    assert_eq!(shard.run(in_room(room, put_if_unchanged(0))), outcome_of_entry_put(first + 2));
}

#[test]
fn deleted_rooms_leave_one_record_per_slot_whose_floor_never_falls() {
    let mut shard = Shard::with_room();
    for number in 0..20 {
        let (room, _) = new_room(&mut shard, &format!("room-{number}"));
        shard.run(Operation::from(DeleteRoom::erasing(room)));
    }
    shard.run(delete_room());
    shard.advance();
    shard.assert_no_room_data_is_left();
    assert_eq!(new_room(&mut shard, "room-19").1, 41);
    let Operation::CreateRoom(other) = create_room("other") else { panic!("another operation") };
    let in_other_slot = shard.run(Operation::from(CreateRoom { slot: Slot(8), ..other }));
    assert!(matches!(in_other_slot, Outcome::RoomCreated { revision: Revision(1), .. }));
}

#[test]
fn deleting_a_room_at_feature_level_2_leaves_no_floor() {
    let mut shard = Shard { level: FeatureLevel(2), ..Shard::with_room() };
    shard.run(delete_room());
    shard.advance();
    assert_eq!(shard.tables.dump().len(), 1);
    assert_eq!(new_room(&mut shard, "room").1, 1);
}

#[test]
fn queue_delivers_its_items_from_before_and_after_a_jump_in_order() {
    let mut backup = Shard::with_room();
    backup.run(send(&["a", "b"]));
    backup.lease(1);
    let mut shard = restore(&backup, NOW);
    assert_eq!(shard.run(send(&["c"])), sent(JUMPED + 1, JUMPED + 1));
    assert_eq!(ids(&shard.lease(9)), [(2, 1), (JUMPED + 1, 1)]);
    assert_eq!(results(shard.run(ack(&[(1, 1), (3, 1)]))), [DeliveryResult::Done, DeliveryResult::Stale]);
    shard.wait(60 * MINUTE);
    shard.advance();
    assert_eq!(shard.places(queue().as_str()), (0, 0, 2, 0), "items that were lost together are delayed");
    audit(&shard.tables);
}

#[test]
fn each_restore_of_one_backup_issues_higher_numbers() {
    let backup = Shard::with_room();
    let numbers = |mut shard: Shard| {
        let key = create(&mut shard, create_key_command("ada", "rk_"));
        let Outcome::Sent { first_item, revision, .. } = shard.run(send(&["a"])) else { panic!("not sent") };
        let (room, first) = new_room(&mut shard, "later");
        [key.into(), first_item, revision.0, room.number.0, first]
    };
    let lives = [Shard::with_room(), restore(&backup, NOW), restore(&backup, NOW + MINUTE)].map(numbers);
    assert!((0..5).all(|at| lives[0][at] < lives[1][at] && lives[1][at] < lives[2][at]), "{lives:?}");
}

#[test]
fn jump_marks_the_lost_revisions_even_if_the_clock_went_back() {
    let mut shard = restore(&restore(&Shard::with_room(), NOW), NOW - MINUTE);
    let last = shard.revision();
    assert_eq!(are_skipped(&shard, ROOM, [1, 2, JUMPED, JUMPED + 1, last]), [false, true, false, true, false]);
    let too_old = Outcome::Refused(Refusal::RevisionTooOld { kept_after: Revision(last) });
    assert_eq!(shard.run(put_if_unchanged(2)), too_old);
}

#[test]
fn jump_refuses_an_implausible_clock_and_stays_exact_in_javascript() {
    const YEAR_2090: u64 = 3_786_912_000_000;
    for now in [0, YEAR_2090, u64::MAX] {
        assert_eq!(Jump::at(Timestamp(now)).unwrap_err(), ClockOutOfRange);
    }
    let mut shard = restore(&Shard::with_room(), YEAR_2090 - 1);
    assert!(shard.revision() < 1 << 52);
    assert!(create(&mut shard, create_key_command("ada", "rk_")) < 1 << 31);
}
