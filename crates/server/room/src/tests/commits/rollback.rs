//! Tests that a refused write undoes all earlier writes of its commit, in storage and in the record cache.

use conclave_types::Revision;

use super::{assert_refused, expected_outcome_of_mixed_commit, prepared_room, writes_of_every_kind};
use crate::keys::{Due, Keys, Tag};
use crate::tests::audit::audit;
use crate::tests::harness::*;
use crate::{Command, EntryCondition, Operation, Outcome, Overflow, Refusal, SettingsPatch, Warm};

/// Returns writes that the prepared room refuses, each with its refusal. Each is refused at any position among
/// [`writes_of_every_kind`]: before, between or after them.
fn failing_writes() -> [(Operation, Refusal); 7] {
    let absent = Refusal::EntryDiffers { revision: Revision(0) };
    [
        (with_entry_condition(EntryCondition::Present, put_entry("missing", "1")), absent),
        (add_to_entry("text", 1), Refusal::NotAnInteger),
        (with_entry_condition(EntryCondition::Present, delete_entry("missing")), absent),
        (on("closed", send(&["a"])), Refusal::QueueClosed),
        (ack(&[(99, 1)]), Refusal::DeliveryUnknown { index: 0 }),
        (on("missing", nack(&[(1, 1)], None)), Refusal::QueueNotFound),
        (push("missing", &[(1, 5, 6)]), Refusal::NeedSync),
    ]
}

/// Returns a commit and its expected outcome. The commit has writes of every kind, followed by one write that the room
/// refuses.
fn commit_refused_at_its_last_write() -> (Operation, Outcome) {
    let mut writes = writes_of_every_kind();
    let refused = commit_refused_at_write(writes.len() as u32, Refusal::NotAnInteger);
    writes.push(add_to_entry("text", 1));
    (commit(writes), refused)
}

#[test]
fn commit_refused_at_any_write_changes_nothing_and_does_not_affect_the_next_commit() {
    let mut undisturbed = prepared_room();
    let expected = undisturbed.entry(vec![commit(writes_of_every_kind()).into()]);
    for index in 0..=writes_of_every_kind().len() {
        for (failing, refusal) in failing_writes() {
            let (mut shard, mut writes) = (prepared_room(), writes_of_every_kind());
            writes.insert(index, failing);
            assert_refused(&mut shard, commit(writes), commit_refused_at_write(index as u32, refusal));
            assert_eq!(shard.entry(vec![commit(writes_of_every_kind()).into()]), expected);
            assert_eq!(shard.tables, undisturbed.tables);
        }
    }
}

#[test]
fn refused_commit_on_a_cold_cache_leaves_none_of_its_writes_in_the_cache() {
    let (mut shard, (refused, outcome)) = (prepared_room(), commit_refused_at_its_last_write());
    shard.warm = Warm::default();
    assert_refused(&mut shard, refused, outcome);
    assert_eq!(shard.run(commit(writes_of_every_kind())), expected_outcome_of_mixed_commit());
    audit(&shard.tables);
}

#[test]
fn refused_commit_does_not_affect_the_other_commands_of_its_log_entry() {
    let mut others: Vec<Command> = writes_of_every_kind().into_iter().map(Into::into).collect();
    others.extend([lease(9), advance(512)].map(Command::from));
    let mut undisturbed = prepared_room();
    let expected = undisturbed.entry(others.clone());
    for index in 0..=others.len() {
        // Insert a failing commit into the log entry at position `index`. The commit makes the same writes as the
        // commands after it, and also changes data that the commands before it have changed.
        let mut writes: Vec<_> = writes_of_every_kind().into_iter().skip(index).collect();
        writes.extend([add_to_entry("count", 1), send(&["x"]), post("x"), push("notes", &[(2, 0, 1)])]);
        let refused = commit_refused_at_write(writes.len() as u32, Refusal::NotAnInteger);
        writes.push(add_to_entry("text", 1));

        let (mut shard, mut commands) = (prepared_room(), others.clone());
        commands.insert(index, commit(writes).into());
        let mut applied = shard.entry(commands);
        assert_eq!(applied.outcomes.remove(index), refused);
        assert_eq!(applied, expected);
        assert_eq!(shard.tables, undisturbed.tables);
    }
}

#[test]
fn refused_commit_stores_nothing_but_the_records_needed_to_answer_a_retry() {
    let keys = Keys::new(SHARD);
    let is_for_retries = |key: &Vec<u8>| {
        let tag = keys.split_room_data_key(key).map(|(tag, _)| tag);
        key.starts_with(&keys.request(&[]))
            || matches!(keys.parse_timer_key(key), Ok((_, Due::Request(_) | Due::Session(..))))
            || tag.is_ok_and(|tag| tag == Tag::Session as u8 || tag == Tag::StoredOutcomes as u8)
    };
    let (refused, outcome) = commit_refused_at_its_last_write();
    for command in [request("r1", refused.clone()), frame(1, 0, refused)] {
        let mut shard = prepared_room();
        let before = shard.tables.dump();
        let applied = shard.entry(vec![command]);
        assert_eq!((applied.outcomes, applied.effects), (vec![outcome.clone()], Vec::new()));
        let mut after = shard.tables.dump();
        after.retain(|key, _| !is_for_retries(key));
        assert_eq!(after, before);
        audit(&shard.tables);
    }
}

#[test]
fn refused_commit_undoes_its_dropping_of_queue_items_and_its_trimming_of_state_history() {
    let mut shard = Shard::with_room();
    shard.run(make(SettingsPatch { max_items: Some(2), overflow: Some(Overflow::DropOldest), ..Default::default() }));
    shard.run(send(&["a", "b"]));
    shard.run(set_max_kept_changes(1));
    shard.run(put_entry("text", "not a number"));
    let writes = [send(&["c", "d"]), send(&["e"]), put_entry("a", "1"), put_entry("b", "1"), add_to_entry("text", 1)];
    assert_refused(&mut shard, commit(writes), commit_refused_at_write(4, Refusal::NotAnInteger));
    assert_eq!(shard.lease(9).into_iter().map(|delivered| delivered.item).collect::<Vec<_>>(), ["a", "b"]);
}
