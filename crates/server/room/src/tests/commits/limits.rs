//! Tests commits that send to full queues. Also tests commits of maximum size in a room that has reached its limits.

use conclave_types::limits::{MAX_COMMIT_WRITES, MAX_DOCUMENT_CHANGES, MAX_DOCUMENTS_PER_ROOM};

use super::assert_refused;
use crate::codec::Record;
use crate::document::changes::PathChangeSummary;
use crate::keys::Keys;
use crate::queue::send::MAX_DROPS;
use crate::tests::audit::audit;
use crate::tests::harness::*;
use crate::{MessageRetention, Operation, Outcome, Overflow, Refusal, SettingsPatch, TableReads};

const WRITES: u64 = MAX_COMMIT_WRITES as u64;

fn drop_oldest_settings(max_items: u64) -> SettingsPatch {
    SettingsPatch { max_items: Some(max_items), overflow: Some(Overflow::DropOldest), ..SettingsPatch::default() }
}

#[test]
fn all_sends_of_a_commit_share_one_limit_on_dropping_old_items() {
    const ITEMS: u64 = 600;
    let (mut shard, queues) = (Shard::with_room(), ["a", "b", "c"]);
    for queue in queues {
        shard.entry(vec![on(queue, send(&["old"; 100])).into(); ITEMS as usize / 100]);
        shard.run(on(queue, configure(drop_oldest_settings(1))));
    }
    let sends = commit(queues.map(|queue| on(queue, send(&["new"]))));
    assert!(matches!(shard.run(sends.clone()), Outcome::Committed(_)));
    let dropped = queues.map(|queue| shard.view(queue).totals.dropped);
    assert_eq!(dropped, [ITEMS, MAX_DROPS as u64 - ITEMS, 0]);
    audit(&shard.tables);

    assert!(matches!(shard.run(sends), Outcome::Committed(_)));
    assert_eq!(queues.map(|queue| shard.view(queue).ready), [1; 3], "the next commit has a new budget");
}

/// Returns a shard whose room has the maximum number of documents, and a full history of document changes. The room
/// retains only a few entry changes and messages. Its queue `jobs` has 3 × [`WRITES`] leased items, numbered from 1.
fn room_at_its_limits() -> Shard {
    let mut shard = Shard::with_room();
    shard.entry((0..MAX_DOCUMENTS_PER_ROOM).map(|number| create_document(&format!("d{number}")).into()).collect());
    let summary = shard.tables.get(&Keys::new(SHARD).document_changes(ROOM)).unwrap().unwrap();
    assert_eq!(PathChangeSummary::decode(summary).unwrap().count, MAX_DOCUMENT_CHANGES);
    shard.run(set_max_entries_operation(WRITES));
    shard.run(set_max_kept_changes(10));
    shard.run(retain(MessageRetention { max_messages: 10, ..MessageRetention::default() }));
    shard.run(on("full", make(drop_oldest_settings(10))));
    for _ in 0..3 {
        shard.run(send(&["item"; MAX_COMMIT_WRITES]));
        assert_eq!(shard.lease(WRITES as u32).len(), MAX_COMMIT_WRITES);
    }
    shard
}

/// Sends one commit of [`WRITES`] writes, built as `write(1)`, `write(2)` and so on. Asserts that the commit succeeds
/// and advances the room's revision by one per write.
#[track_caller]
fn assert_largest_commit_succeeds(shard: &mut Shard, sequence: u64, write: impl Fn(u64) -> Operation) {
    let before = shard.revision();
    let outcome = shard.run(frame(sequence, 0, commit((1..=WRITES).map(write))));
    let Outcome::Committed(committed) = outcome else { panic!("not committed: {outcome:?}") };
    assert_eq!((committed.first_revision.0, committed.revision.0), (before + 1, before + WRITES));
}

/// In production, a `TableError` would stop the replica. The test harness panics on that error, so the test fails if
/// one occurs.
#[test]
fn room_at_its_limits_applies_the_largest_commit_of_each_kind_of_write() {
    let mut shard = room_at_its_limits();
    let kinds: [fn(u64) -> Operation; 10] = [
        |number| put_entry(&format!("k{number}"), "1"),
        |number| add_to_entry(&format!("k{number}"), i64::MIN),
        |number| delete_entry(&format!("k{number}")),
        |_| on("full", send(&["item"; 8])),
        |number| on(&format!("q{number}"), send(&["item"])),
        |number| ack(&[(number, 1)]),
        |number| nack(&[(WRITES + number, 1)], None),
        |number| reject(&[(2 * WRITES + number, 1)]),
        |_| post("m"),
        |number| push(&format!("d{number}"), &[(1, 0, 1)]),
    ];
    for (sequence, write) in (1..).zip(kinds) {
        assert_largest_commit_succeeds(&mut shard, sequence, write);
    }
    shard.wait(MINUTE);
    shard.advance();
    audit(&shard.tables);
}

#[test]
fn commit_can_reach_the_document_limit_even_when_the_document_change_history_is_full() {
    let mut shard = room_at_its_limits();
    let create = |number| push(&format!("new{number}"), &[(1, 0, 1)]);
    shard.entry((1..WRITES).map(|number| delete_document(&format!("d{number}")).into()).collect());
    let refused = commit_refused_at_write(WRITES as u32 - 1, Refusal::DocumentLimit);
    assert_refused(&mut shard, commit((1..=WRITES).map(create)), refused);

    shard.run(delete_document("d0"));
    assert_largest_commit_succeeds(&mut shard, 1, create);
    audit(&shard.tables);
}
