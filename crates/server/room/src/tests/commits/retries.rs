//! Tests that a commit which is retried with its request id, or as the same session frame, takes effect once.

use bytes::Bytes;
use conclave_types::Revision;
use conclave_types::limits::MAX_COMMIT_WRITES;

use super::{assert_refused, expected_outcome_of_mixed_commit, prepared_room, writes_of_every_kind};
use crate::operation::Commit;
use crate::tests::audit::audit;
use crate::tests::harness::*;
use crate::{Command, CommitCondition, Operation, Outcome, Refusal, Warm, read, stored_outcome};

/// The two kinds of command that can be retried: a call with a request id, and a session frame.
const RETRIABLE: [fn(Operation) -> Command; 2] =
    [|operation| request("r1", operation), |operation| frame(1, 0, operation)];

/// Asserts that `commit` has the outcome `expected` in the room from `prepared_room`. Then asserts that a retry has the
/// same outcome and changes nothing. The retry is tested both in the same log entry as the commit and in a later entry.
#[track_caller]
fn assert_applies_once(commit: Operation, expected: Outcome) {
    for retriable in RETRIABLE {
        let (mut once, mut shard, command) = (prepared_room(), prepared_room(), retriable(commit.clone()));
        let effects = once.entry(vec![command.clone()]).effects;
        let applied = shard.entry(vec![command.clone(); 2]);
        assert_eq!((applied.outcomes, applied.effects), (vec![expected.clone(); 2], effects));

        shard.warm = Warm::default();
        let retried = shard.entry(vec![command]);
        assert_eq!((retried.outcomes, retried.effects), (vec![expected.clone()], Vec::new()));
        assert_eq!(shard.tables, once.tables);
        audit(&shard.tables);
    }
}

#[test]
fn retried_commit_with_every_kind_of_write_gets_its_original_outcome() {
    assert_applies_once(commit(writes_of_every_kind()), expected_outcome_of_mixed_commit());
}

#[test]
fn retry_returns_the_original_outcomes_even_for_writes_that_changed_nothing() {
    let with_ids = send_with_options_per_item(&[("a", message("a")), ("b", message("b")), ("a", message("a"))]);
    let writes = [delete_entry("missing"), with_ids.clone(), with_ids, push("notes", &[(1, 0, 2)])];
    let sent = |duplicates| Outcome::Sent { first_item: 6, revision: Revision(12), duplicates };
    let results = [nothing_deleted(11), sent(vec![2]), sent(vec![0, 1, 2]), pushed(6)];
    assert_applies_once(commit(writes), committed(12, 12, results));
    assert_applies_once(commit([delete_entry("missing")]), committed(0, 11, [nothing_deleted(11)]));
}

#[test]
fn retry_gets_the_original_outcome_even_if_it_is_longer_than_127_bytes() {
    let count = MAX_COMMIT_WRITES as u64;
    let expected = committed(12, 11 + count, (1..=count).map(|step| entry_added_outcome(11 + step, -(step as i64))));
    assert!(stored_outcome::encode(&expected).unwrap().len() > 127);
    assert_applies_once(commit(vec![add_to_entry("n", -1); MAX_COMMIT_WRITES]), expected);
}

#[test]
fn resent_frames_get_their_original_outcomes_even_if_some_of_them_are_large_commits() {
    let mut shard = Shard::with_room();
    let long = commit(vec![post("m"); MAX_COMMIT_WRITES]);
    let frames = vec![frame(1, 0, post("m")), frame(2, 0, long.clone()), frame(3, 0, post("m")), frame(4, 0, long)];
    let first = shard.entry(frames.clone()).outcomes;
    assert_eq!((&first[2], shard.revision()), (&posted(131), 259));
    assert_eq!((shard.entry(frames).outcomes, shard.revision()), (first, 259));
    audit(&shard.tables);
}

#[test]
fn retry_of_a_refused_commit_gets_the_same_refusal_although_the_commit_would_now_succeed() {
    let absent = CommitCondition::Entry { key: entry_key("text"), revision: Revision(0) };
    let differs = commit_refused_at_condition(1, Refusal::EntryDiffers { revision: Revision(3) });
    for (refused, outcome) in [
        (commit_if([CommitCondition::Etag(1), absent], [post("m")]), differs),
        (commit([post("m"), add_to_entry("text", 1)]), commit_refused_at_write(1, Refusal::NotAnInteger)),
    ] {
        for retriable in RETRIABLE {
            let mut shard = prepared_room();
            assert_eq!(shard.run(retriable(refused.clone())), outcome);
            assert_eq!(shard.run(delete_entry("text")), entry_deleted_outcome(12));
            assert_eq!((shard.run(retriable(refused.clone())), shard.revision()), (outcome.clone(), 12));
        }
    }
}

#[test]
fn request_id_of_a_commit_cannot_be_reused_for_a_different_commit_or_a_single_write() {
    let mut shard = Shard::with_room();
    let first = shard.run(request("r1", commit([post("m")])));
    let other =
        Commit { room: ROOM, digest: Bytes::from_static(b"other"), conditions: vec![], writes: vec![post("n")] };
    // The put's key, "digest", has the same bytes as the first commit's digest. The put must still not count as a retry
    // of that commit.
    for operation in [other.into(), post("m"), put_entry("digest", "1")] {
        assert_refused(&mut shard, request("r1", operation), Outcome::Refused(Refusal::RequestIdReused));
    }
    assert_eq!(shard.run(request("r1", commit([post("m")]))), first);
}

#[test]
fn request_id_has_a_stored_outcome_only_after_its_commit_was_applied() {
    let (mut shard, project, participant) = (Shard::with_room(), "project".parse().unwrap(), "ann".parse().unwrap());
    let is_stored = |shard: &Shard, id| read::has_stored_outcome(&shard.tables, SHARD, (&project, &participant, id));
    assert_eq!(is_stored(&shard, b"r1"), Ok(false));
    shard.run(request("r1", commit([post("m")])));
    assert_eq!((is_stored(&shard, b"r1"), is_stored(&shard, b"r2")), (Ok(true), Ok(false)));
}
