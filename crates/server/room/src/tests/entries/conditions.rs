//! Tests the conditions of put, add and delete.

use conclave_types::Revision;

use crate::tests::audit::audit;
use crate::tests::harness::*;
use crate::{EntryCondition, Outcome, Refusal};

/// Runs a put, an add and a delete of `key` under the condition, each on its own copy of the shard. Checks that each
/// has the expected result, and that a refused write changes nothing.
fn assert_condition(shard: &Shard, key: &str, condition: EntryCondition, expected: Result<(), Refusal>) {
    for operation in [put_entry(key, "5"), add_to_entry(key, 1), delete_entry(key)] {
        let operation = with_entry_condition(condition.clone(), operation);
        let mut copy = Shard { tables: shard.tables.clone(), now: shard.now, ..Shard::new() };
        let applied = copy.entry(vec![operation.clone().into()]);
        if let Outcome::Refused(refusal) = applied.outcomes[0] {
            assert_eq!(Err(refusal), expected, "{operation:?}");
            assert_eq!(applied.effects, []);
            assert_eq!(copy.tables, shard.tables);
        } else {
            assert_eq!(Ok(()), expected, "{operation:?}");
            audit(&copy.tables);
        }
    }
}

fn revision_mismatch_refusal(revision: u64) -> Result<(), Refusal> {
    Err(Refusal::EntryDiffers { revision: Revision(revision) })
}

fn prefix_changed_refusal(revision: u64) -> Result<(), Refusal> {
    Err(Refusal::PrefixChanged { revision: Revision(revision) })
}

#[test]
fn existing_entry_satisfies_only_the_conditions_present_and_current_revision() {
    let mut shard = Shard::with_room();
    for key in ["a", "a", "b"] {
        shard.run(put_entry(key, "1"));
    }
    for (condition, expected) in [
        (EntryCondition::Present, Ok(())),
        (EntryCondition::Absent, revision_mismatch_refusal(3)),
        (EntryCondition::Revision(Revision(3)), Ok(())),
        (EntryCondition::Revision(Revision(2)), revision_mismatch_refusal(3)),
        (EntryCondition::Revision(Revision(4)), revision_mismatch_refusal(3)),
    ] {
        assert_condition(&shard, "a", condition, expected);
    }
}

#[test]
fn never_written_deleted_and_expired_keys_satisfy_only_an_absence_condition() {
    let mut shard = Shard::with_room();
    shard.run(put_entry("deleted", "1"));
    shard.run(delete_entry("deleted"));
    shard.run(with_ttl_ms(100, put_entry("expired", "1")));
    shard.advance_clock_with_empty_entry(100);
    for (key, last_revision) in [("unknown", 1), ("deleted", 2), ("expired", 4)] {
        assert_condition(&shard, key, EntryCondition::Absent, Ok(()));
        assert_condition(&shard, key, EntryCondition::Present, revision_mismatch_refusal(0));
        assert_condition(&shard, key, EntryCondition::Revision(Revision(last_revision)), revision_mismatch_refusal(0));
    }
}

#[test]
fn only_the_first_of_two_writes_with_the_same_condition_in_one_log_entry_succeeds() {
    for (condition, refusal) in [
        (EntryCondition::Absent, Refusal::EntryDiffers { revision: Revision(2) }),
        (prefix_unchanged_condition("", 1), Refusal::PrefixChanged { revision: Revision(2) }),
    ] {
        let mut shard = Shard::with_room();
        let writes =
            ["first", "second"].map(|value| with_entry_condition(condition.clone(), put_entry("lock", value)).into());
        assert_eq!(shard.entry(writes.into()).outcomes, [outcome_of_entry_put(2), Outcome::Refused(refusal)]);
        assert_eq!(shard.entry_value("lock").as_deref(), Some("first"));
    }
}

#[test]
fn unchanged_prefix_condition_fails_with_the_revision_of_the_first_later_change() {
    let mut shard = Shard::with_room();
    shard.run(put_entry("written/a", "1"));
    shard.run(put_entry("deleted/a", "1"));
    shard.run(with_ttl_ms(100, put_entry("expired/a", "1")));
    shard.run(put_entry("written/a", "2"));
    shard.run(delete_entry("deleted/a"));
    shard.wait(100);
    shard.advance();
    shard.run(post("a message is no change of an entry"));
    for (prefix, since, expected) in [
        ("written/", 0, prefix_changed_refusal(2)),
        ("written/", 4, prefix_changed_refusal(5)),
        ("written/a", 4, prefix_changed_refusal(5)),
        ("written/", 5, Ok(())),
        ("written/ab", 0, Ok(())),
        ("deleted/", 4, prefix_changed_refusal(6)),
        ("deleted/", 6, Ok(())),
        ("expired/", 4, prefix_changed_refusal(7)),
        ("expired/", 7, Ok(())),
        ("", 5, prefix_changed_refusal(6)),
        ("", 7, Ok(())),
    ] {
        assert_condition(&shard, "other", prefix_unchanged_condition(prefix, since), expected);
    }
}

#[test]
fn unchanged_condition_fails_if_an_entry_under_the_prefix_has_expired_but_is_still_stored() {
    let mut shard = Shard::with_room();
    shard.run(with_ttl_ms(100, put_entry("locks/a", "1")));
    shard.run(with_ttl_ms(101, put_entry("leases/a", "1")));
    shard.advance_clock_with_empty_entry(99);
    assert_condition(&shard, "other", prefix_unchanged_condition("locks/", 3), Ok(()));
    shard.advance_clock_with_empty_entry(1);
    assert_condition(&shard, "other", prefix_unchanged_condition("locks/", 3), prefix_changed_refusal(0));
    assert_condition(&shard, "other", prefix_unchanged_condition("leases/", 3), Ok(()));
}

#[test]
fn unchanged_prefix_condition_always_fails_while_over_1024_expired_entries_await_removal() {
    let mut shard = Shard::with_room();
    shard.write_numbered_entries(1_025, |key| with_ttl_ms(100, put_entry(key, "")));
    shard.advance_clock_with_empty_entry(100);
    let condition = prefix_unchanged_condition("other/", shard.revision());
    assert_condition(&shard, "a", condition.clone(), prefix_changed_refusal(0));
    shard.run(advance(1));
    assert_condition(&shard, "a", condition, Ok(()));
}

#[test]
fn prefix_unchanged_since_condition_is_refused_if_changes_since_that_revision_were_trimmed() {
    let mut shard = Shard::with_room();
    shard.run(set_max_kept_changes(2));
    shard.write_numbered_entries(4, |key| put_entry(key, ""));
    assert_eq!(shard.kept_changes(), ["5 written k00002", "6 written k00003"]);
    let too_old = Err(Refusal::RevisionTooOld { kept_after: Revision(4) });
    for (since, expected) in [(0, too_old), (3, too_old), (4, Ok(()))] {
        assert_condition(&shard, "a", prefix_unchanged_condition("other/", since), expected);
    }
}

#[test]
fn condition_with_a_future_revision_is_refused_and_the_error_has_the_current_revision() {
    let mut shard = Shard::with_room();
    shard.run(put_entry("a", "1"));
    let ahead = Err(Refusal::RevisionAhead { revision: Revision(2) });
    for (since, expected) in [(2, Ok(())), (3, ahead), (u64::MAX, ahead)] {
        assert_condition(&shard, "a", prefix_unchanged_condition("", since), expected);
    }
}
