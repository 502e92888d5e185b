//! Tests that document versions are created, retained and read correctly, regardless of document compaction.

use std::collections::BTreeMap;

use conclave_types::limits::{MAX_AUTOMATIC_VERSIONS, MAX_SAVED_VERSIONS, MAX_VERSIONS_BYTES};
use conclave_types::{DocumentNumber, Revision, Timestamp};
use proptest::prelude::*;

use super::audit::audit;
use super::harness::*;
use crate::local::{CHUNK_BYTES, CompactionPlan, sweep};
use crate::{Effect, Outcome, Refusal, TableReads, VersionView, read};

const DOCUMENT: DocumentNumber = DocumentNumber(1);
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;

fn created(revision: u64) -> Outcome {
    Outcome::VersionCreated { revision: Revision(revision) }
}

fn versions(shard: &Shard) -> Vec<VersionView> {
    read::document_versions(&shard.tables, SHARD, ROOM, DOCUMENT).unwrap()
}

fn numbers(shard: &Shard) -> Vec<u64> {
    versions(shard).into_iter().map(|version| version.version.0).collect()
}

/// Returns the document's content at a version. In these tests, compaction simply concatenates a document's updates.
/// The content is therefore the compacted bytes followed by the later updates.
fn content(shard: &Shard, version: u64) -> String {
    let content = read::document_content_at_version(&shard.tables, SHARD, ROOM, DOCUMENT, Revision(version)).unwrap();
    let pieces = content.base.into_iter().chain(content.updates);
    pieces.map(|piece| String::from_utf8(piece.to_vec()).unwrap()).collect()
}

/// Pushes `text` as one update.
fn write(shard: &mut Shard, text: &str) {
    let clock = shard.document("d").map_or(0, |document| document.updates);
    let pushed = shard.run(push_with_clocks("d", clocks(&[(1, clock, clock + 1)], &[], false), text));
    assert!(matches!(pushed, Outcome::Pushed { .. }), "{pushed:?}");
}

/// Compacts the document's updates up to revision `upto`, without changing the document's content.
fn compact(shard: &mut Shard, upto: u64) {
    let plan = plan_compaction(shard, upto);
    assert!(shard.run_compaction(plan));
}

/// Writes at most `steps` steps of a compaction and never its last step, as a replica that crashes would.
fn interrupt_compaction(shard: &mut Shard, upto: u64, steps: usize) {
    let mut plan = plan_compaction(shard, upto);
    plan.steps.pop();
    plan.steps.into_iter().take(steps).for_each(|step| shard.apply_replica_local_writes(step));
}

fn plan_compaction(shard: &Shard, upto: u64) -> CompactionPlan {
    let header = read::local_header(&shard.tables, SHARD, ROOM, DOCUMENT).unwrap();
    let from = header.map_or(Revision(0), |header| header.base_revision);
    let base = read::compacted_document(&shard.tables, SHARD, ROOM, DOCUMENT).unwrap().unwrap_or_default();
    let updates = read::document_updates(&shard.tables, SHARD, ROOM, DOCUMENT, from, 1_000, usize::MAX).unwrap();
    let merged = updates.into_iter().filter(|stored| stored.revision.0 <= upto).map(|stored| stored.update);
    let base = std::iter::once(base).chain(merged).collect::<Vec<_>>().concat();
    shard.plan_compaction(DOCUMENT, &base, upto).expect("the document exists")
}

fn remove_unneeded_local_document_data(shard: &mut Shard, limit: usize) {
    let mut after = None;
    loop {
        let (writes, next) = sweep(&shard.tables, SHARD, after, limit).unwrap();
        shard.apply_replica_local_writes(writes);
        after = next;
        if after.is_none() {
            return;
        }
    }
}

fn count_chunks_kept_for_old_versions(shard: &Shard) -> usize {
    let range = crate::keys::Keys::new(SHARD).archive_key_range_after_revision(ROOM, DOCUMENT, Revision(0));
    shard.tables.scan(&range.start, &range.end).count()
}

#[test]
fn version_records_its_author_label_and_size() {
    let mut shard = Shard::with_room();
    write(&mut shard, "a");
    shard.wait(7);
    assert_eq!(shard.run(request("r", save("d", "draft"))), created(3));
    assert_eq!(shard.run(request("r", save("d", "draft"))), created(3), "made once");
    assert_eq!(shard.run(save("d", "")), created(4), "who asks for another gets one");
    let expected = VersionView {
        version: Revision(3),
        create_time: Timestamp(START + 7),
        change_time: Timestamp(START),
        author: Some("ann".parse().unwrap()),
        label: "draft".into(),
        automatic: false,
        bytes: 100,
        updates: 1,
    };
    assert_eq!(versions(&shard)[0], expected);
    assert_eq!(shard.run(save("e", "")), Outcome::Refused(Refusal::DocumentNotFound));
    audit(&shard.tables);
}

#[test]
fn automatic_version_is_created_only_after_new_updates() {
    let mut shard = Shard::with_room();
    write(&mut shard, "a");
    assert_eq!(shard.run(save_automatic_version("d", 1)), created(3));
    shard.run(rename_document("d", "e"));
    let before = shard.tables.dump();
    assert_eq!(shard.run(save_automatic_version("e", 1)), created(3));
    assert_eq!(shard.tables.dump(), before, "nothing is written for a document that nobody edits");
    shard.run(rename_document("e", "d"));
    write(&mut shard, "b");
    assert_eq!(shard.run(save_automatic_version("d", 1)), created(7));
}

#[test]
fn deleting_a_version_leaves_the_other_versions() {
    let mut shard = Shard::with_room();
    write(&mut shard, "a");
    shard.run(save("d", "one"));
    shard.run(save("d", "two"));
    let applied = shard.entry(vec![delete_version("d", 3).into()]);
    assert_eq!(applied.outcomes, [Outcome::VersionDeleted { revision: Revision(5) }]);
    assert_eq!(applied.effects, [Effect::VersionDeleted { room: ROOM, document: DOCUMENT }]);
    assert_eq!(numbers(&shard), [4]);
    for (document, version, refusal) in
        [("d", 3, Refusal::VersionNotFound), ("d", 2, Refusal::VersionNotFound), ("e", 4, Refusal::DocumentNotFound)]
    {
        assert_eq!(shard.run(delete_version(document, version)), Outcome::Refused(refusal));
    }
}

#[test]
fn version_is_not_read_from_the_partial_archive_of_an_interrupted_compaction() {
    let mut shard = Shard::with_room();
    let text = "a".repeat(3 * CHUNK_BYTES);
    write(&mut shard, &text);
    shard.run(save("d", ""));
    write(&mut shard, "b");
    interrupt_compaction(&mut shard, 4, 1);
    assert_eq!(count_chunks_kept_for_old_versions(&shard), 1);
    assert!(content(&shard, 3) == text);
    write(&mut shard, "c");
    compact(&mut shard, 5);
    assert!(content(&shard, 3) == text);
}

#[test]
fn automatic_versions_are_thinned_out_by_age() {
    let mut shard = Shard::with_room();
    // Create one very old version, then ten days of edits with a version every ten minutes.
    write(&mut shard, "a");
    shard.run(save("d", "mine"));
    write(&mut shard, "a");
    shard.run(save_automatic_version("d", 1));
    shard.wait(100 * DAY);
    for _ in 0..10 * 24 * 6 {
        shard.wait(10 * MINUTE);
        write(&mut shard, "a");
        shard.run(save_automatic_version("d", 1));
    }
    let ages: Vec<u64> = versions(&shard).iter().rev().map(|version| shard.now - version.create_time.0).collect();
    let within = |from: u64, to: u64| ages.iter().filter(|age| (from..to).contains(age)).count();
    assert_eq!(within(0, HOUR), 6);
    assert!((22..=25).contains(&within(HOUR, DAY)), "{}", within(HOUR, DAY));
    assert!((8..=11).contains(&within(DAY, 11 * DAY)), "{}", within(DAY, 11 * DAY));
    assert_eq!(within(11 * DAY, u64::MAX), 2, "what was saved is not thinned, and something old stays");
    assert_eq!(versions(&shard)[0].label, "mine");
    audit(&shard.tables);
}

#[test]
fn at_the_version_limit_automatic_versions_are_evicted_and_manual_saves_are_refused() {
    let mut shard = Shard::with_room();
    for _ in 0..MAX_AUTOMATIC_VERSIONS + 5 {
        shard.wait(1);
        write(&mut shard, "a");
        shard.run(save_automatic_version("d", 1));
    }
    assert_eq!(versions(&shard).len(), MAX_AUTOMATIC_VERSIONS);
    for _ in 0..MAX_SAVED_VERSIONS {
        assert!(matches!(shard.run(save("d", "")), Outcome::VersionCreated { .. }));
    }
    let before = shard.tables.dump();
    assert_eq!(shard.run(save("d", "")), Outcome::Refused(Refusal::VersionLimit));
    assert_eq!(shard.tables.dump().len(), before.len());
    assert_eq!(versions(&shard).len(), MAX_AUTOMATIC_VERSIONS + MAX_SAVED_VERSIONS);
    shard.run(delete_version("d", numbers(&shard)[MAX_AUTOMATIC_VERSIONS]));
    write(&mut shard, "a");
    // Save an automatic version so large that the room must delete all other automatic versions to stay within the size
    // limit. Then try a version of `MAX_VERSIONS_BYTES`, which cannot fit and must be refused.
    assert!(matches!(
        shard.run(save_automatic_version("d", MAX_VERSIONS_BYTES - 19_900)),
        Outcome::VersionCreated { .. }
    ));
    assert_eq!(versions(&shard).len(), MAX_SAVED_VERSIONS);
    write(&mut shard, "a");
    assert_eq!(shard.run(save_automatic_version("d", MAX_VERSIONS_BYTES)), Outcome::Refused(Refusal::VersionLimit));
    audit(&shard.tables);
}

#[test]
fn version_content_survives_document_compaction() {
    let mut shard = Shard::with_room();
    for text in ["a", "b", "c", "d"] {
        write(&mut shard, text);
    }
    let first = shard.run(save("d", "abcd"));
    write(&mut shard, "e");
    let second = shard.run(save("d", "abcde"));
    write(&mut shard, "f");
    assert_eq!((first, second), (created(6), created(8)));
    for upto in [3, 5, 7, 9, 9] {
        compact(&mut shard, upto);
        assert_eq!((content(&shard, 6), content(&shard, 8)), ("abcd".into(), "abcde".into()), "a base up to {upto}");
    }
    assert_eq!(
        count_chunks_kept_for_old_versions(&shard),
        2,
        "one for each base that came between or over the versions"
    );
    shard.run(delete_version("d", 6));
    remove_unneeded_local_document_data(&mut shard, 1);
    assert_eq!((count_chunks_kept_for_old_versions(&shard), content(&shard, 8)), (1, "abcde".into()));
    shard.run(delete_version("d", 8));
    write(&mut shard, "g");
    let upto = shard.document("d").unwrap().revision.0;
    compact(&mut shard, upto);
    assert_eq!(count_chunks_kept_for_old_versions(&shard), 0, "the next base takes along what is left over");
}

#[test]
fn deleting_a_document_or_room_removes_its_versions() {
    for whole_room in [false, true] {
        let mut shard = Shard::with_room();
        for _ in 0..50 {
            write(&mut shard, "a");
            shard.run(save("d", ""));
        }
        compact(&mut shard, 60);
        shard.run(if whole_room { delete_room() } else { delete_document("d") });
        while shard.run(advance(7)) == (Outcome::Advanced { more: true }) {
            audit(&shard.tables);
        }
        remove_unneeded_local_document_data(&mut shard, 3);
        assert_eq!(versions(&shard), []);
        shard.wait_until_removed_documents_expire();
        let left = shard.tables.dump().len();
        assert!(left <= 7, "{left} keys are left: the room's own, and that there was a document");
        assert_eq!(shard.next_due(), None);
    }
}

#[derive(Debug, Clone)]
enum Step {
    Write(usize),
    Save,
    SaveAutomatically(u64),
    Delete(prop::sample::Index),
    Compact(u64),
    InterruptCompaction(usize),
    Sweep(usize),
    Wait(u64),
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        6 => (1..9_000usize).prop_map(Step::Write),
        2 => Just(Step::Save),
        2 => (0..MAX_VERSIONS_BYTES / 2).prop_map(Step::SaveAutomatically),
        2 => any::<prop::sample::Index>().prop_map(Step::Delete),
        3 => (0..=4u64).prop_map(Step::Compact),
        2 => (1..4usize).prop_map(Step::InterruptCompaction),
        1 => (1..4usize).prop_map(Step::Sweep),
        1 => (0..3 * DAY).prop_map(Step::Wait),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    #[test]
    fn every_version_keeps_the_content_it_had_at_creation(steps in prop::collection::vec(step(), 1..60)) {
        let mut shard = Shard::with_room();
        write(&mut shard, "begin");
        let (mut text, mut made) = ("begin".to_owned(), BTreeMap::new());
        for (letter, step) in ('a'..='z').cycle().zip(steps) {
            let is_local = matches!(step, Step::Compact(_) | Step::InterruptCompaction(_) | Step::Sweep(_) | Step::Delete(_));
            match step {
                Step::Write(length) => {
                    let written = letter.to_string().repeat(length);
                    write(&mut shard, &written);
                    text.push_str(&written);
                }
                Step::Save | Step::SaveAutomatically(_) => {
                    let bytes = if let Step::SaveAutomatically(bytes) = step { bytes } else { 0 };
                    let save = if let Step::Save = step { save("d", "") } else { save_automatic_version("d", bytes) };
                    if let Outcome::VersionCreated { revision } = shard.run(save) {
                        made.insert(revision.0, text.clone());
                    }
                }
                Step::Delete(index) => {
                    let known = numbers(&shard);
                    if !known.is_empty() {
                        shard.run(delete_version("d", *index.get(&known)));
                    }
                }
                Step::Compact(share) => {
                    let header = read::local_header(&shard.tables, SHARD, ROOM, DOCUMENT).unwrap();
                    let from = header.map_or(0, |header| header.base_revision.0);
                    let to = shard.document("d").unwrap().revision.0;
                    compact(&mut shard, from + (to - from) * share / 4);
                }
                Step::InterruptCompaction(steps) => {
                    let upto = shard.document("d").unwrap().revision.0;
                    interrupt_compaction(&mut shard, upto, steps);
                }
                Step::Sweep(limit) => remove_unneeded_local_document_data(&mut shard, limit),
                Step::Wait(ms) => shard.wait(ms),
            }
            audit(&shard.tables);
            if !is_local {
                continue;
            }
            for version in numbers(&shard) {
                prop_assert!(content(&shard, version) == made[&version], "version {version}");
            }
        }
        // Delete all versions, and check that the replica keeps none of the old document content that it stored for
        // them.
        numbers(&shard).into_iter().for_each(|version| drop(shard.run(delete_version("d", version))));
        remove_unneeded_local_document_data(&mut shard, 2);
        prop_assert_eq!(count_chunks_kept_for_old_versions(&shard), 0);
    }
}
