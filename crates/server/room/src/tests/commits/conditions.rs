//! Tests each condition of a commit, when it holds and when it fails.

use conclave_types::{DeliveryId, Revision};

use super::{PREPARED, assert_refused, prepared_room};
use crate::tests::harness::*;
use crate::{CommitCondition, MessageRetention, Outcome, Refusal};

fn entry_at(key: &str, revision: u64) -> CommitCondition {
    CommitCondition::Entry { key: entry_key(key), revision: Revision(revision) }
}

fn unchanged(prefix: &str, since: u64) -> CommitCondition {
    CommitCondition::Unchanged { prefix: prefix.parse().unwrap(), since: Revision(since) }
}

fn in_flight(queue: &str, item: u64, attempt: u32) -> CommitCondition {
    CommitCondition::Delivery { queue: queue.parse().unwrap(), delivery: DeliveryId { item, attempt } }
}

fn document_at(document: &str, revision: u64) -> CommitCondition {
    CommitCondition::Document { path: path(document), revision: Revision(revision) }
}

#[track_caller]
fn assert_holds(shard: &mut Shard, condition: CommitCondition) {
    let next = shard.revision() + 1;
    assert_eq!(shard.run(commit_if([condition], [post("m")])), committed(next, next, [posted(next)]));
}

#[track_caller]
fn assert_condition_refuses_commit(shard: &mut Shard, condition: CommitCondition, refusal: Refusal) {
    assert_refused(shard, commit_if([condition], [post("m")]), commit_refused_at_condition(0, refusal));
}

#[test]
fn created_condition_outlasts_writes_of_the_entry_but_not_its_expiry_or_recreation() {
    let created = |key, revision| CommitCondition::Created { key: entry_key(key), revision: Revision(revision) };
    let mut shard = prepared_room();
    assert_condition_refuses_commit(&mut shard, created("expired", 5), Refusal::EntryDiffers { revision: Revision(0) });
    shard.run(put_entry("text", "renewed"));
    assert_holds(&mut shard, created("text", 3));
    shard.run(delete_entry("text"));
    assert_holds(&mut shard, created("text", 0));
    shard.run(put_entry("text", "another holder"));
    let revision = Revision(shard.revision());
    assert_condition_refuses_commit(&mut shard, created("text", 3), Refusal::EntryDiffers { revision });
}

#[test]
fn entry_condition_holds_only_for_the_revision_of_the_last_write() {
    let mut shard = prepared_room();
    assert_holds(&mut shard, entry_at("text", 3));
    for other in [0, 2, 4] {
        assert_condition_refuses_commit(
            &mut shard,
            entry_at("text", other),
            Refusal::EntryDiffers { revision: Revision(3) },
        );
    }
}

#[test]
fn entry_condition_on_a_missing_deleted_or_expired_entry_holds_only_for_revision_0() {
    let mut shard = prepared_room();
    shard.run(delete_entry("old"));
    for (key, last_write) in [("missing", 1), ("old", 4), ("expired", 5)] {
        assert_holds(&mut shard, entry_at(key, 0));
        assert_condition_refuses_commit(
            &mut shard,
            entry_at(key, last_write),
            Refusal::EntryDiffers { revision: Revision(0) },
        );
    }
}

#[test]
fn prefix_condition_fails_if_an_entry_under_the_prefix_was_written_deleted_or_has_expired() {
    let mut shard = prepared_room();
    shard.run(delete_entry("old"));
    assert_holds(&mut shard, unchanged("te", 3));
    assert_holds(&mut shard, unchanged("missing/", 0));
    for (prefix, since, changed_at) in [("te", 2, 3), ("ol", 4, PREPARED + 1), ("exp", 5, 0)] {
        assert_condition_refuses_commit(
            &mut shard,
            unchanged(prefix, since),
            Refusal::PrefixChanged { revision: Revision(changed_at) },
        );
    }
}

#[test]
fn prefix_condition_fails_if_its_revision_is_in_the_future_or_older_than_the_history() {
    let mut shard = prepared_room();
    assert_condition_refuses_commit(
        &mut shard,
        unchanged("a", PREPARED + 1),
        Refusal::RevisionAhead { revision: Revision(PREPARED) },
    );
    shard.run(set_max_kept_changes(1));
    assert_condition_refuses_commit(&mut shard, unchanged("a", 3), Refusal::RevisionTooOld { kept_after: Revision(4) });
    assert_holds(&mut shard, unchanged("a", 4));
}

#[test]
fn delivery_condition_holds_for_a_delivery_in_flight_and_does_not_end_its_lease() {
    let mut shard = prepared_room();
    assert_holds(&mut shard, in_flight("jobs", 1, 1));
    assert_holds(&mut shard, in_flight("jobs", 4, 1));
    assert_eq!(shard.run(ack(&[(1, 1), (4, 1)])), settled(2, PREPARED + 3));
}

#[test]
fn delivery_condition_fails_once_the_delivery_is_acknowledged_nacked_or_expired() {
    let mut shard = prepared_room();
    shard.run(ack(&[(1, 1)]));
    assert_condition_refuses_commit(&mut shard, in_flight("jobs", 1, 1), Refusal::DeliveryAlreadyDone { index: 0 });
    shard.run(nack(&[(2, 1)], None));
    assert_condition_refuses_commit(&mut shard, in_flight("jobs", 2, 1), Refusal::DeliveryStale { index: 0 });
    shard.wait(MINUTE);
    assert_condition_refuses_commit(&mut shard, in_flight("jobs", 4, 1), Refusal::DeliveryStale { index: 0 });
}

#[test]
fn delivery_condition_fails_for_a_delivery_or_queue_that_never_existed() {
    let mut shard = prepared_room();
    for (item, attempt) in [(0, 0), (1, 2), (3, 1), (99, 1)] {
        assert_condition_refuses_commit(
            &mut shard,
            in_flight("jobs", item, attempt),
            Refusal::DeliveryUnknown { index: 0 },
        );
    }
    assert_condition_refuses_commit(&mut shard, in_flight("missing", 1, 1), Refusal::QueueNotFound);
}

#[test]
fn document_condition_holds_only_for_the_revision_of_the_last_change() {
    let mut shard = prepared_room();
    assert_holds(&mut shard, document_at("notes", 6));
    shard.run(push("notes", &[(1, 2, 3)]));
    let revision = Revision(shard.revision());
    for other in [0, 6] {
        assert_condition_refuses_commit(&mut shard, document_at("notes", other), Refusal::DocumentDiffers { revision });
    }
    assert_holds(&mut shard, document_at("notes", revision.0));
}

#[test]
fn document_condition_on_a_missing_deleted_or_renamed_document_holds_only_for_revision_0() {
    for removal in [delete_document("notes"), rename_document("notes", "other")] {
        let mut shard = prepared_room();
        shard.run(removal);
        for document in ["missing", "notes"] {
            assert_holds(&mut shard, document_at(document, 0));
            assert_condition_refuses_commit(
                &mut shard,
                document_at(document, 6),
                Refusal::DocumentDiffers { revision: Revision(0) },
            );
        }
    }
}

#[test]
fn etag_condition_holds_until_the_room_is_updated() {
    let mut shard = prepared_room();
    assert_holds(&mut shard, CommitCondition::Etag(1));
    shard.run(retain(MessageRetention::default()));
    let etag = shard.revision();
    assert_condition_refuses_commit(&mut shard, CommitCondition::Etag(1), Refusal::EtagMismatch);
    assert_holds(&mut shard, CommitCondition::Etag(etag));
}

#[test]
fn refusal_names_the_first_failing_condition_even_if_a_write_would_also_fail() {
    let conditions = [entry_at("count", 2), in_flight("jobs", 1, 1), CommitCondition::Etag(9), entry_at("count", 9)];
    let refused = commit_if(conditions, [add_to_entry("text", 1)]);
    assert_refused(&mut prepared_room(), refused, commit_refused_at_condition(2, Refusal::EtagMismatch));
}

#[test]
fn conditions_see_the_room_before_the_writes_of_the_commit() {
    let conditions = [entry_at("count", 2), unchanged("count", 2), in_flight("jobs", 1, 1), document_at("new", 0)];
    let writes = [put_entry("count", "2"), ack(&[(1, 1)]), push("new", &[(1, 0, 1)])];
    let expected = committed(12, 14, [outcome_of_entry_put(12), settled(1, 13), pushed(14)]);
    assert_eq!(prepared_room().run(commit_if(conditions, writes)), expected);
}

#[test]
fn two_commits_with_the_same_condition_in_one_log_entry_let_only_the_first_succeed() {
    let claim = commit_if([entry_at("lock", 0)], [put_entry("lock", "ann")]);
    let outcomes = Shard::with_room().entry(vec![claim.into(); 2]).outcomes;
    let refused = commit_refused_at_condition(0, Refusal::EntryDiffers { revision: Revision(2) });
    assert_eq!(outcomes, [committed(2, 2, [outcome_of_entry_put(2)]), refused]);
}

#[test]
fn commit_to_a_missing_or_deleted_room_gets_room_not_found_instead_of_a_condition_error() {
    let mut deleted = Shard::with_room();
    deleted.run(delete_room());
    for mut shard in [Shard::new(), deleted] {
        let refused = commit_if([CommitCondition::Etag(1)], [post("m")]);
        assert_refused(&mut shard, refused, Outcome::Refused(Refusal::RoomNotFound));
    }
}
