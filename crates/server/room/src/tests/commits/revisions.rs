//! Tests which revisions the writes of a commit get, and how events and stored records report these revisions.

use bytes::Bytes;
use conclave_types::{Revision, RoomNumber, RoomUid};

use super::{PREPARED, prepared_room, writes_of_every_kind};
use crate::operation::Commit;
use crate::tests::audit::audit;
use crate::tests::harness::*;
use crate::tests::rooms::set_room;
use crate::{Effect, Operation, Outcome, read};

const OTHER_ROOM: RoomUid = RoomUid { slot: SLOT, number: RoomNumber(2) };

/// Builds a commit of `count` messages, which takes `count` revisions.
fn commit_of_messages(room: RoomUid, count: usize) -> Operation {
    let mut write = post("m");
    set_room(&mut write, room);
    Commit { room, digest: Bytes::new(), conditions: Vec::new(), writes: vec![write; count] }.into()
}

/// Returns two revisions for each change of a room: the change's own revision, and the last revision of the commit that
/// made it. The second is 0 unless that commit took several revisions.
fn revisions_of_changes(room: RoomUid, effects: &[Effect]) -> Vec<(u64, u64)> {
    let of_room = changes(effects.to_vec()).into_iter().filter(|change| change.room == room);
    of_room.map(|change| (change.revision.0, change.commit_revision.0)).collect()
}

/// Returns the first and last revision of the oldest stored commit that ends at or after `revision`.
fn stored_commit_revision_range(shard: &Shard, room: RoomUid, revision: u64) -> Option<(u64, u64)> {
    let span = read::first_commit_ending_at_or_after(&shard.tables, SHARD, room, Revision(revision)).unwrap();
    span.map(|span| (span.first.0, span.last.0))
}

#[test]
fn every_event_of_a_commit_has_the_commits_last_revision_as_its_commit_revision() {
    let mut shard = prepared_room();
    let effects = shard.entry(vec![commit(writes_of_every_kind()).into()]).effects;
    // The commit emits only one event per queue, at the revision of the queue's last change, so some revisions have no
    // event. Revision 25 has two events, because its write both creates and updates a document.
    let revisions = [12, 13, 14, 15, 16, 17, 19, 21, 22, 23, 24, 25, 25];
    assert_eq!(revisions_of_changes(ROOM, &effects), revisions.map(|revision| (revision, 25)));
    assert_eq!(stored_commit_revision_range(&shard, ROOM, 0), Some((PREPARED + 1, 25)));
}

#[test]
fn each_event_has_the_revision_of_its_own_commit_when_a_log_entry_holds_several_commits() {
    let mut shard = Shard::with_room();
    shard.run(create_room("other"));
    let operations = [
        post("before"),
        commit_of_messages(ROOM, 2),
        commit_of_messages(OTHER_ROOM, 1),
        commit_of_messages(ROOM, 2),
        commit([post("undone"), post("undone"), ack(&[(1, 1)])]),
        post("after"),
        commit_of_messages(OTHER_ROOM, 6),
    ];
    let effects = shard.entry(operations.map(Into::into).into()).effects;
    assert_eq!(revisions_of_changes(ROOM, &effects), [(2, 0), (3, 4), (4, 4), (5, 6), (6, 6), (7, 0)]);
    assert_eq!(revisions_of_changes(OTHER_ROOM, &effects), [(2, 0), (3, 8), (4, 8), (5, 8), (6, 8), (7, 8), (8, 8)]);
    audit(&shard.tables);
}

#[test]
fn queue_count_event_is_not_part_of_the_commit_if_a_later_command_changes_the_queue() {
    let commands = vec![commit([send(&["a"]), post("m")]).into(), lease(1).into()];
    assert_eq!(revisions_of_changes(ROOM, &Shard::with_room().entry(commands).effects), [(3, 3), (4, 0)]);
}

#[test]
fn commit_that_changes_nothing_takes_no_revision_and_stores_nothing() {
    let mut shard = prepared_room();
    let before = shard.tables.clone();
    let applied = shard.entry(vec![commit([delete_entry("missing"), push("notes", &[(1, 0, 2)])]).into()]);
    assert_eq!(applied.outcomes, [committed(0, PREPARED, [nothing_deleted(PREPARED), pushed(6)])]);
    assert_eq!((applied.effects, shard.tables), (Vec::new(), before));
}

#[test]
fn single_revision_commit_stores_no_revision_range_and_its_event_has_commit_revision_0() {
    let mut shard = Shard::with_room();
    let applied = shard.entry(vec![commit([delete_entry("a"), post("m"), delete_entry("a")]).into()]);
    assert_eq!(applied.outcomes, [committed(2, 2, [nothing_deleted(1), posted(2), nothing_deleted(2)])]);
    assert_eq!(revisions_of_changes(ROOM, &applied.effects), [(2, 0)]);
    assert_eq!(stored_commit_revision_range(&shard, ROOM, 0), None);
}

#[test]
fn commit_that_overwrites_an_expired_entry_uses_one_revision_for_expiry_and_one_for_the_put() {
    let mut shard = prepared_room();
    let applied = shard.entry(vec![commit([put_entry("expired", "new")]).into()]);
    assert_eq!(applied.outcomes, [committed(12, 13, [outcome_of_entry_put(13)])]);
    assert_eq!(revisions_of_changes(ROOM, &applied.effects), [(12, 13), (13, 13)]);
    assert_eq!(stored_commit_revision_range(&shard, ROOM, 12), Some((12, 13)));
}

#[test]
fn lookup_by_revision_finds_the_containing_commit_or_else_the_next_commit_of_the_same_room() {
    let mut shard = Shard::with_room();
    shard.run(create_room("other"));
    shard.run(commit_of_messages(OTHER_ROOM, 20));
    assert_eq!(stored_commit_revision_range(&shard, ROOM, 0), None);
    for count in [3, 2, 1, 2, 1] {
        shard.run(commit_of_messages(ROOM, count));
    }
    for (revisions, expected) in [(0..=4, Some((2, 4))), (5..=6, Some((5, 6))), (7..=9, Some((8, 9))), (10..=11, None)]
    {
        for revision in revisions {
            assert_eq!(stored_commit_revision_range(&shard, ROOM, revision), expected, "revision {revision}");
        }
    }
    assert_eq!(stored_commit_revision_range(&shard, ROOM, u64::MAX), None);
    assert_eq!(stored_commit_revision_range(&shard, OTHER_ROOM, 10), Some((2, 21)));
}

#[test]
fn purging_a_deleted_room_in_several_steps_removes_its_commit_records() {
    let mut shard = Shard::with_room();
    shard.entry(vec![commit_of_messages(ROOM, 2).into(); 500]);
    shard.run(delete_room());
    assert_eq!(shard.run(advance(512)), Outcome::Advanced { more: true });
    audit(&shard.tables);
    shard.advance();
    assert_eq!(stored_commit_revision_range(&shard, ROOM, 0), None);
    shard.assert_no_room_data_is_left();
}

#[test]
fn room_leaves_no_keys_if_one_log_entry_holds_a_commit_its_deletion_and_its_purge() {
    let mut shard = Shard::with_room();
    shard.entry([commit([put_entry("a", "1"), send(&["a"])]), delete_room(), advance(512)].map(Into::into).into());
    shard.assert_no_room_data_is_left();
}
