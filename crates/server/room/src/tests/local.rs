//! Tests document compaction, and the background cleanup (sweep) that removes a replica's data of deleted documents.

use bytes::Bytes;
use conclave_types::{DocumentNumber, Revision, Timestamp};

use super::audit::audit;
use super::harness::*;
use crate::local::{BaseLocation, CHUNK_BYTES, DocumentCompactionState, plan_compaction, sweep};
use crate::{Batch, TableReads, read};

const DOCUMENT: DocumentNumber = DocumentNumber(1);

/// Returns a shard with one document that has `updates` one-byte updates, starting at revision 2.
fn shard_with_updates(updates: u64) -> Shard {
    let mut shard = Shard::with_room();
    (0..updates).for_each(|clock| {
        shard.run(push("d", &[(1, clock, clock + 1)]));
    });
    shard
}

fn header(shard: &Shard) -> Option<DocumentCompactionState> {
    read::local_header(&shard.tables, SHARD, ROOM, DOCUMENT).unwrap()
}

fn base(shard: &Shard) -> Option<Bytes> {
    read::compacted_document(&shard.tables, SHARD, ROOM, DOCUMENT).unwrap()
}

fn kept(shard: &Shard) -> Vec<u64> {
    let updates = read::document_updates(&shard.tables, SHARD, ROOM, DOCUMENT, Revision(0), 1_000, usize::MAX).unwrap();
    updates.into_iter().map(|stored| stored.revision.0).collect()
}

/// Stores `base` as the result of compacting the document up to revision `upto`. Returns true if the shard accepted the
/// result.
fn swap(shard: &mut Shard, base: &[u8], upto: u64) -> bool {
    shard.plan_compaction(DOCUMENT, base, upto).is_some_and(|plan| shard.run_compaction(plan))
}

fn count_chunks(shard: &Shard) -> usize {
    let chunks = crate::keys::Keys::new(SHARD).compacted_document_chunk_key_range(ROOM, DOCUMENT, 0);
    shard.tables.scan(&chunks.start, &chunks.end).count()
}

#[test]
fn updates_merged_by_a_compaction_stay_stored_until_the_next_compaction() {
    let mut shard = shard_with_updates(6);
    assert_eq!((header(&shard), base(&shard)), (None, None));
    assert!(swap(&mut shard, b"first", 4));
    assert_eq!(
        header(&shard),
        Some(DocumentCompactionState {
            base_revision: Revision(4),
            kept_from: Revision(0),
            base_bytes: 5,
            updates: 3,
            bytes: 3,
            location: BaseLocation::First,
        })
    );
    assert_eq!((base(&shard), kept(&shard)), (Some("first".into()), vec![2, 3, 4, 5, 6, 7]));

    assert!(swap(&mut shard, b"second base", 7));
    assert_eq!((base(&shard), kept(&shard)), (Some("second base".into()), vec![5, 6, 7]));
    let second = header(&shard).unwrap();
    assert_eq!((second.base_revision, second.kept_from), (Revision(7), Revision(4)));
    assert_eq!((second.updates, second.bytes), (6, 6));

    assert!(swap(&mut shard, b"third", 7), "once more at the same revision lets the rest go");
    assert_eq!((base(&shard), kept(&shard)), (Some("third".into()), vec![]));
    shard.run(push("d", &[(1, 6, 7)]));
    assert_eq!(kept(&shard), [8]);
    audit(&shard.tables);
}

#[test]
fn compacted_document_spanning_several_chunks_round_trips() {
    let mut shard = shard_with_updates(1);
    let mut large: Vec<u8> = (0..200_000u32).map(|index| (index % 251) as u8).collect();
    for length in [200_000, 3 << 16, (1 << 16) + 1, 1 << 16, 1, 0] {
        large.truncate(length);
        assert!(swap(&mut shard, &large, 2));
        assert_eq!(base(&shard).unwrap(), large);
        assert_eq!(count_chunks(&shard), length.div_ceil(1 << 16));
    }
}

#[test]
fn compaction_that_is_interrupted_after_any_step_changes_nothing_and_the_next_one_removes_its_chunks() {
    let (long, short) = (vec![b'l'; 5 * CHUNK_BYTES], vec![b's'; 2 * CHUNK_BYTES]);
    // The three starting points: no base, a base in the first location, and a base in the second.
    for earlier_compactions in 0..3 {
        for steps in 0..=5 {
            for next in [&short[..], b"tiny"] {
                let mut shard = shard_with_updates(3);
                (0..earlier_compactions).for_each(|_| assert!(swap(&mut shard, &[b'o'; CHUNK_BYTES + 1], 2)));
                let before = (header(&shard), base(&shard), kept(&shard));
                let plan = shard.plan_compaction(DOCUMENT, &long, 3).unwrap();
                assert_eq!(plan.steps.len(), 6, "one for each chunk, and the last");
                plan.steps.into_iter().take(steps).for_each(|step| shard.apply_replica_local_writes(step));
                assert!((header(&shard), base(&shard), kept(&shard)) == before, "after {steps} steps");

                assert!(swap(&mut shard, next, 4));
                assert!(base(&shard).unwrap() == next);
                assert_eq!(count_chunks(&shard), next.len().div_ceil(CHUNK_BYTES));
            }
        }
    }
}

#[test]
fn compaction_in_a_single_step_always_uses_the_location_that_the_first_release_reads() {
    let mut shard = shard_with_updates(1);
    let large = Bytes::from(vec![1; 3 * CHUNK_BYTES]);
    assert!(swap(&mut shard, &large, 2) && swap(&mut shard, &large, 2));
    assert_eq!(header(&shard).unwrap().location, BaseLocation::Second);
    for _ in 0..2 {
        let plan = plan_compaction(&shard.tables, SHARD, (ROOM, DOCUMENT), &large, Revision(2), usize::MAX);
        let plan = plan.unwrap().unwrap();
        assert_eq!(plan.steps.len(), 1);
        assert!(shard.run_compaction(plan));
        assert_eq!((header(&shard).unwrap().location, count_chunks(&shard)), (BaseLocation::First, 3));
    }
}

#[test]
fn updates_that_arrive_after_a_compaction_was_planned_are_kept_and_not_counted_as_merged() {
    let mut shard = shard_with_updates(2);
    let plan = shard.plan_compaction(DOCUMENT, &[0; 2 * CHUNK_BYTES], 3).unwrap();
    shard.run(push("d", &[(1, 2, 3)]));
    assert!(shard.run_compaction(plan));
    assert_eq!((header(&shard).unwrap().updates, kept(&shard)), (2, vec![2, 3, 4]));
    audit(&shard.tables);
}

#[test]
fn compaction_result_based_on_stale_state_is_refused() {
    let mut shard = shard_with_updates(3);
    assert!(!swap(&mut shard, b"x", 5), "beyond the document");
    for (base, upto) in [("first", 3), ("second", 4)] {
        let late = shard.plan_compaction(DOCUMENT, b"x", 4).unwrap();
        assert!(swap(&mut shard, base.as_bytes(), upto));
        assert!(!shard.run_compaction(late), "another base came first");
    }
    assert!(!swap(&mut shard, b"x", 2), "older than the present one");
    assert_eq!(base(&shard).unwrap(), "second");
    let late = shard.plan_compaction(DOCUMENT, b"x", 4).unwrap();
    shard.run(delete_document("d"));
    assert!(!shard.run_compaction(late) && !swap(&mut shard, b"x", 4), "the document is gone");
}

#[test]
fn document_compaction_does_not_count_a_rename_as_an_update() {
    let mut shard = shard_with_updates(2);
    shard.run(rename_document("d", "e"));
    assert!(swap(&mut shard, b"x", 4));
    assert_eq!(header(&shard).unwrap().updates, 2);
    shard.run(rename_document("e", "f"));
    assert!(swap(&mut shard, b"y", 4));
    assert_eq!(header(&shard).unwrap().updates, 2);
}

fn remove_local_data_of_deleted_documents(shard: &mut Shard, limit: usize) -> usize {
    let (mut after, mut steps) = (None, 0);
    loop {
        let (writes, next) = sweep(&shard.tables, SHARD, after, limit).unwrap();
        assert!(writes.len() <= limit.max(1) && writes.iter().all(|(_, value)| value.is_none()));
        shard.apply_replica_local_writes(writes);
        steps += 1;
        assert!(steps < 1_000, "the sweep makes no progress");
        match next {
            Some(_) => after = next,
            None => return steps,
        }
    }
}

fn count_replica_local_keys(shard: &Shard) -> usize {
    let all = crate::keys::Keys::new(SHARD).all_replica_local_keys();
    shard.tables.scan(&all.start, &all.end).count()
}

#[test]
fn replica_cleanup_removes_data_of_deleted_documents_and_keeps_that_of_existing_ones() {
    for limit in [0, 1, 3, 100] {
        let mut shard = shard_with_updates(5);
        swap(&mut shard, &[0; 70_000], 6);
        for document in ["b", "c", "e"] {
            shard.run(push(document, &[(1, 0, 1)]));
        }
        assert_eq!(count_replica_local_keys(&shard), 5 + 2 + 1 + 3);
        let before = shard.tables.dump();
        remove_local_data_of_deleted_documents(&mut shard, limit);
        assert_eq!(shard.tables.dump(), before, "nothing was deleted");
        shard.run(delete_document("d"));
        shard.run(delete_document("c"));
        let steps = remove_local_data_of_deleted_documents(&mut shard, limit);
        assert!(limit > 3 || steps > 2, "{steps} steps of {limit}");
        assert_eq!(count_replica_local_keys(&shard), 2);
        assert_eq!((kept(&shard), header(&shard)), (vec![], None));
    }
}

#[test]
fn replica_cleanup_removes_the_documents_of_a_purged_room() {
    let mut shard = shard_with_updates(5);
    swap(&mut shard, b"base", 3);
    shard.run(delete_room());
    shard.advance();
    assert_eq!(count_replica_local_keys(&shard), 7, "a purge does not touch it");
    remove_local_data_of_deleted_documents(&mut shard, 4);
    shard.assert_no_room_data_is_left();
}

#[test]
fn local_cleanup_removes_the_document_data_of_a_room_that_is_being_deleted() {
    let mut shard = shard_with_updates(5);
    swap(&mut shard, b"base", 3);
    shard.run(delete_room());
    remove_local_data_of_deleted_documents(&mut shard, 4);
    assert_eq!(count_replica_local_keys(&shard), 0);
}

#[test]
fn applying_entries_never_deletes_replica_local_keys() {
    let mut shard = shard_with_updates(3);
    let local = crate::keys::Keys::new(SHARD).all_replica_local_keys();
    for operation in [
        push("d", &[(1, 3, 4)]),
        rename_document("d", "e"),
        delete_document("e"),
        push("d", &[(1, 0, 1)]),
        advance(512),
        delete_room(),
        advance(512),
    ] {
        let mut batch = Batch::new(SHARD, &shard.tables, std::mem::take(&mut shard.warm)).unwrap();
        batch.apply(Timestamp(shard.now), vec![operation.into()]).unwrap();
        let (writes, warm) = batch.finish();
        shard.warm = warm;
        assert!(writes.iter().all(|(key, value)| !local.contains(key) || value.is_some()));
        shard.tables.write(writes);
    }
}
