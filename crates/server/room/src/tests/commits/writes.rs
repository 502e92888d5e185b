//! Tests that the writes of a commit apply in order, and that each write sees the earlier ones.

use conclave_types::{Revision, RoomNumber, RoomUid};

use super::{assert_refused, expected_outcome_of_mixed_commit, prepared_room, writes_of_every_kind};
use crate::tests::audit::audit;
use crate::tests::harness::*;
use crate::tests::rooms::set_room;
use crate::{EntryCondition, Outcome, Refusal, SettingsPatch, apply};

#[test]
fn commit_applies_writes_of_every_kind_and_returns_the_outcome_of_each() {
    let mut shard = prepared_room();
    assert_eq!(shard.run(commit(writes_of_every_kind())), expected_outcome_of_mixed_commit());
    assert_eq!(shard.entry_keys(""), ["count", "expired", "large", "text"]);
    let queues = ["jobs", "jobs.dead", "created"].map(|queue| shard.places(queue));
    assert_eq!(queues, [(3, 0, 1, 0), (1, 0, 0, 0), (1, 0, 0, 0)]);
    assert_eq!(["notes", "created"].map(|path| shard.document(path).unwrap().revision.0), [24, 25]);
    audit(&shard.tables);
}

#[test]
fn several_writes_to_one_key_apply_in_order() {
    let mut shard = Shard::with_room();
    let writes =
        [put_entry("n", "5"), add_to_entry("n", 2), delete_entry("n"), add_to_entry("n", 1), put_entry("n", "9")];
    let results = [
        outcome_of_entry_put(2),
        entry_added_outcome(3, 7),
        entry_deleted_outcome(4),
        entry_added_outcome(5, 1),
        outcome_of_entry_put(6),
    ];
    assert_eq!(shard.run(commit(writes)), committed(2, 6, results));
    let entry = shard.get_entry("n").unwrap();
    assert_eq!((entry.value, entry.create_revision, entry.version), ("9".into(), Revision(5), 2));
    assert_eq!(shard.kept_changes(), ["2 written n", "3 written n", "4 deleted n", "5 written n", "6 written n"]);
    audit(&shard.tables);
}

#[test]
fn condition_of_a_write_sees_the_earlier_writes_of_the_same_commit() {
    let mut shard = Shard::with_room();
    let put_twice = |condition| commit([put_entry("a", "1"), with_entry_condition(condition, put_entry("a", "2"))]);
    let revision = Revision(2);
    assert_refused(
        &mut shard,
        put_twice(EntryCondition::Absent),
        commit_refused_at_write(1, Refusal::EntryDiffers { revision }),
    );
    assert_refused(
        &mut shard,
        put_twice(prefix_unchanged_condition("a", 1)),
        commit_refused_at_write(1, Refusal::PrefixChanged { revision }),
    );
    assert_eq!(
        shard.run(put_twice(EntryCondition::Revision(revision))),
        committed(2, 3, [outcome_of_entry_put(2), outcome_of_entry_put(3)])
    );
}

#[test]
fn entry_count_limit_includes_the_earlier_writes_of_the_same_commit() {
    let mut shard = Shard::with_room();
    shard.run(set_max_entries_operation(1));
    let too_many = commit_refused_at_write(1, Refusal::TooManyEntries { limit: 1 });
    assert_refused(&mut shard, commit([put_entry("a", "1"), put_entry("b", "1")]), too_many);
    let outcome = shard.run(commit([put_entry("a", "1"), delete_entry("a"), put_entry("b", "1")]));
    assert_eq!(outcome, committed(3, 5, [outcome_of_entry_put(3), entry_deleted_outcome(4), outcome_of_entry_put(5)]));
}

#[test]
fn send_in_a_commit_sees_the_queue_and_the_dedup_ids_that_earlier_sends_in_it_created() {
    let mut shard = Shard::with_room();
    let with_id = || send_with_same_options(&["a"], || message("id"));
    let duplicate = Outcome::Sent { first_item: 1, revision: Revision(2), duplicates: vec![0] };
    let outcome = shard.run(commit([with_id(), with_id(), send(&["b"])]));
    assert_eq!(outcome, committed(2, 3, [sent(1, 2), duplicate, sent(2, 3)]));
    assert_eq!(shard.lease(9).into_iter().map(|delivered| delivered.item).collect::<Vec<_>>(), ["a", "b"]);
}

#[test]
fn commit_can_send_to_a_full_queue_only_if_an_earlier_write_in_it_acks_an_item() {
    let mut shard = Shard::with_room();
    shard.run(make(SettingsPatch { max_items: Some(1), ..SettingsPatch::default() }));
    shard.run(send(&["a"]));
    shard.lease(1);
    assert_refused(&mut shard, commit([send(&["b"]), ack(&[(1, 1)])]), commit_refused_at_write(0, Refusal::QueueFull));
    assert_eq!(shard.run(commit([ack(&[(1, 1)]), send(&["b"])])), committed(5, 6, [settled(1, 5), sent(2, 6)]));
}

#[test]
fn document_update_may_depend_on_earlier_but_not_later_updates_in_its_commit() {
    let mut shard = Shard::with_room();
    let (first, second) = (push("d", &[(1, 0, 2)]), push("d", &[(1, 2, 3)]));
    assert_refused(&mut shard, commit([second.clone(), first.clone()]), commit_refused_at_write(0, Refusal::NeedSync));
    assert_eq!(shard.run(commit([first, second.clone(), second])), committed(2, 3, [pushed(2), pushed(3), pushed(3)]));
}

/// The leader refuses these commits before it proposes them, so a replica that finds one has a damaged log.
#[test]
fn commit_with_a_disallowed_write_or_a_write_to_another_room_stops_the_replica() {
    let mut shard = prepared_room();
    shard.run(create_room("other"));
    let mut in_other_room = post("m");
    set_room(&mut in_other_room, RoomUid { slot: SLOT, number: RoomNumber(2) });
    for write in [in_other_room, lease(1), purge(1), delete_room(), advance(1), commit([post("m")])] {
        let result = apply(SHARD, stamp(shard.now), vec![commit([write.clone()]).into()], &shard.tables);
        assert!(result.is_err(), "{write:?}");
    }
}
