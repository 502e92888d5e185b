//! Tests key-value entries that have a time to live: when reads stop seeing them, and how they are removed from
//! storage.

use conclave_types::limits::MAX_ENTRY_BYTES;
use conclave_types::{Revision, RoomNumber, RoomUid, Timestamp};

use crate::keys::Keys;
use crate::tests::audit::audit;
use crate::tests::harness::*;
use crate::tests::rooms::set_room;
use crate::{Change, ChangeKind, Effect, EntryChange, EntryCondition, Outcome, Refusal, TableReads};

/// Returns a shard whose entry `a` was written at revision 2 and expires 100 ms later.
fn shard_with_expiring_entry() -> Shard {
    let mut shard = Shard::with_room();
    assert_eq!(shard.run(with_ttl_ms(100, put_entry("a", "1"))), outcome_of_entry_put(2));
    shard
}

/// Returns the changes that watchers get, in the form of [`Shard::kept_changes`].
fn emitted_changes(effects: Vec<Effect>) -> Vec<String> {
    let describe = |emitted: Change| match emitted.kind {
        ChangeKind::EntryChanged { key, change } => describe_change(emitted.revision, &key, &change),
        other => panic!("not a change of an entry: {other:?}"),
    };
    changes(effects).into_iter().map(describe).collect()
}

fn count_timers(shard: &Shard) -> usize {
    let keys = Keys::new(SHARD);
    shard.tables.scan(&keys.lowest_timer_key_for_deadline(Timestamp(0)), &keys.timer_index_end_key()).count()
}

#[test]
fn reads_do_not_return_an_expired_entry_although_it_is_still_stored() {
    let mut shard = shard_with_expiring_entry();
    shard.advance_clock_with_empty_entry(99);
    assert_eq!(shard.get_entry("a").unwrap().expire_time, Some(Timestamp(START + 100)));
    assert_eq!(shard.entry_keys(""), ["a"]);
    assert_eq!(shard.state().may_have_expired_under(&"a".parse().unwrap()), Ok(false));

    shard.advance_clock_with_empty_entry(1);
    assert_eq!(shard.get_entry("a"), None);
    assert_eq!(shard.entry_keys(""), [""; 0]);
    assert_eq!(shard.state().may_have_expired_under(&"a".parse().unwrap()), Ok(true));
    assert_eq!((shard.state_header().entries, shard.revision()), (1, 2));
    audit(&shard.tables);
}

#[test]
fn expired_entry_cannot_be_renewed_by_a_leader_whose_clock_is_behind() {
    let mut shard = shard_with_expiring_entry();
    shard.advance_clock_with_empty_entry(100);
    shard.now = START + 50;
    let renewal = with_entry_condition(EntryCondition::Revision(Revision(2)), with_ttl_ms(100, put_entry("a", "1")));
    assert_eq!(shard.run(renewal), Outcome::Refused(Refusal::EntryDiffers { revision: Revision(0) }));
    assert_eq!(shard.get_entry("a"), None);
}

#[test]
fn timer_removes_an_expired_entry_and_emits_a_change_without_a_participant() {
    let mut shard = shard_with_expiring_entry();
    assert_eq!(shard.next_due(), Some(START + 100));
    shard.wait(99);
    shard.advance();
    assert_eq!(shard.state_header().entries, 1);

    shard.wait(1);
    let expected = Change {
        commit_revision: Revision(0),
        room: ROOM,
        revision: Revision(3),
        time: Timestamp(START + 100),
        participant: None,
        session: None,
        kind: ChangeKind::EntryChanged { key: entry_key("a"), change: EntryChange::Expired },
    };
    assert_eq!(changes(shard.entry(vec![advance(512).into()]).effects), [expected]);
    assert_eq!((shard.state_header().entries, shard.next_due()), (0, None));
    audit(&shard.tables);
}

#[test]
fn write_over_an_expired_entry_records_the_expiry_first() {
    for (operation, outcome, expected) in [
        (put_entry("a", "2"), outcome_of_entry_put(4), &["3 expired a", "4 written a"][..]),
        (add_to_entry("a", 2), entry_added_outcome(4, 2), &["3 expired a", "4 written a"]),
        (delete_entry("a"), nothing_deleted(3), &["3 expired a"]),
    ] {
        let mut shard = shard_with_expiring_entry();
        shard.wait(100);
        let applied = shard.entry(vec![with_return_previous_flag(operation).into()]);
        assert_eq!(applied.outcomes, [outcome]);
        assert_eq!(changes(applied.effects.clone())[0].participant, None, "the writer did not cause the expiry");
        assert_eq!(emitted_changes(applied.effects), expected);
        audit(&shard.tables);

        shard.advance();
        assert_eq!(&shard.kept_changes()[1..], expected, "the timer must not record the expiry again");
        assert_eq!(shard.next_due(), None);
    }
}

#[test]
fn expired_entry_stays_stored_until_its_timer_if_a_write_over_it_is_refused() {
    let mut shard = shard_with_expiring_entry();
    shard.run(limit_state_bytes(2));
    shard.advance_clock_with_empty_entry(100);
    let before = shard.tables.dump();
    let applied = shard.entry(vec![put_entry("a", "too long").into()]);
    assert_eq!(applied.outcomes, [Outcome::Refused(Refusal::StateTooLarge { limit: 2 })]);
    assert_eq!(applied.effects, []);
    assert_eq!(shard.tables.dump(), before);
    shard.advance();
    assert_eq!(shard.kept_changes(), ["2 written a", "4 expired a"]);
}

#[test]
fn renewed_entry_outlives_its_first_expiry_time() {
    let mut shard = shard_with_expiring_entry();
    shard.wait(99);
    let renewal = with_entry_condition(EntryCondition::Revision(Revision(2)), with_ttl_ms(100, put_entry("a", "1")));
    assert_eq!(shard.run(renewal), outcome_of_entry_put(3));
    shard.wait(1);
    shard.advance();
    assert_eq!(shard.entry_keys(""), ["a"]);
    assert_eq!((shard.revision(), shard.next_due()), (3, Some(START + 199)));
    audit(&shard.tables);
    shard.wait(99);
    shard.advance();
    assert_eq!(shard.kept_changes(), ["2 written a", "3 written a", "4 expired a"]);
}

#[test]
fn old_expiry_timer_does_nothing_after_the_entry_is_deleted_or_rewritten_without_a_ttl() {
    for operation in [put_entry("a", "2"), delete_entry("a")] {
        let mut shard = shard_with_expiring_entry();
        shard.run(operation);
        let entry = shard.get_entry("a");
        shard.wait(100);
        shard.advance();
        assert_eq!((shard.get_entry("a"), shard.revision(), shard.next_due()), (entry, 3, None));
        audit(&shard.tables);
    }
}

#[test]
fn room_with_many_expiring_entries_has_one_timer_set_to_the_earliest_expiry() {
    let mut shard = Shard::with_room();
    for (key, ttl_ms, earliest) in [("a", 300, 300), ("b", 400, 300), ("c", 200, 200), ("b", 100, 100)] {
        shard.run(with_ttl_ms(ttl_ms, put_entry(key, "")));
        assert_eq!((count_timers(&shard), shard.next_due()), (1, Some(START + earliest)));
    }
    shard.wait(100);
    shard.advance();
    assert_eq!((count_timers(&shard), shard.next_due()), (1, Some(START + 200)));
}

#[test]
fn expired_entries_are_removed_in_the_order_of_expiry_time_and_then_key() {
    let mut shard = Shard::with_room();
    for (key, ttl_ms) in [("a", 200), ("c", 100), ("b", 100), ("d", 301)] {
        shard.run(with_ttl_ms(ttl_ms, put_entry(key, "")));
    }
    shard.wait(300);
    let effects = shard.entry(vec![advance(512).into()]).effects;
    assert_eq!(emitted_changes(effects), ["6 expired b", "7 expired c", "8 expired a"]);
}

#[test]
fn entries_and_a_lease_that_expire_in_one_command_each_get_their_own_revision() {
    let mut shard = shard_with_expiring_entry();
    shard.run(with_ttl_ms(100, put_entry("b", "")));
    shard.run(send(&["x"]));
    shard.lease(1);
    let before = shard.revision();
    shard.wait(MINUTE);
    let emitted = changes(shard.entry(vec![advance(512).into()]).effects);
    let revisions: Vec<u64> = emitted.iter().map(|change| change.revision.0 - before).collect();
    assert_eq!(revisions, [1, 2, 3]);
    audit(&shard.tables);
}

#[test]
fn mass_expiry_is_removed_in_steps_bounded_by_count_and_bytes() {
    for (entries, value_bytes, limit, left_after_each_step) in [
        (600, 0, 512, &[344, 88, 0][..]),
        (512, 0, 512, &[256, 0]),
        (25, 0, 10, &[15, 5, 0]),
        (20, MAX_ENTRY_BYTES, 512, &[4, 0]),
    ] {
        let mut shard = Shard::with_room();
        shard.write_numbered_entries(entries, |key| with_ttl_ms(100, put_entry(key, vec![0; value_bytes])));
        shard.wait(200);
        for &left in left_after_each_step {
            assert_eq!(shard.run(advance(limit)), Outcome::Advanced { more: left > 0 });
            assert_eq!(shard.state_header().entries, left);
            assert_eq!(count_timers(&shard), usize::from(left > 0));
            audit(&shard.tables);
        }
    }
}

#[test]
fn mass_expiry_in_two_rooms_delays_expiry_in_a_third_room_by_at_most_one_timer_command() {
    let mut shard = shard_with_expiring_entry();
    for (number, name) in [(2, "second"), (3, "third")] {
        shard.run(create_room(name));
        shard.write_numbered_entries(1_000, |key| {
            let mut operation = with_ttl_ms(50, put_entry(key, ""));
            set_room(&mut operation, RoomUid { slot: SLOT, number: RoomNumber(number) });
            operation
        });
    }
    shard.wait(200);
    for _ in 0..2 {
        assert_eq!(shard.run(advance(512)), Outcome::Advanced { more: true });
    }
    assert_eq!(shard.kept_changes(), ["2 written a", "3 expired a"]);
    audit(&shard.tables);
}
