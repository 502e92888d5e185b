//! Compares a room's key-value state with a simple model, over random writes, limit updates and passing time.

mod model;

use conclave_types::{Revision, Timestamp};
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;

use super::audit::audit;
use super::harness::*;
use crate::operation::UpdateStateLimits;
use crate::read::{ReadLimits, StoredEntryChange};
use crate::{Change, ChangeKind, EntryCondition, Operation};

use model::Model;

const KEYS: &[&str] = &["a", "a/1", "a/2", "b", "b/1"];
const PREFIXES: &[&str] = &["", "a", "a/", "b/1", "c"];
/// Limits that split most reads into several pages.
const SMALL_PAGES: ReadLimits = ReadLimits { count: 2, bytes: 1_000 };

/// Generates a put, an add or a delete, without a condition.
fn unconditional_write() -> impl Strategy<Value = Operation> {
    let value = prop_oneof![
        4 => (-9..99i64).prop_map(|number| format!("{number}\n")),
        1 => Just(String::new()),
        // Generate sizes below and above 512 bytes. Up to that size, a written entry is stored inside the record of its
        // change. A larger entry gets a separate record.
        2 => (480..600usize).prop_map(|bytes| "v".repeat(bytes)),
    ];
    let put = (select(KEYS), value, option::of("[a-z]{0,3}")).prop_map(|(key, value, header)| match header {
        Some(header) => with_entry_header("h", &header, put_entry(key, value)),
        None => put_entry(key, value),
    });
    let delta = prop_oneof![6 => -9..99i64, 1 => Just(i64::MAX), 1 => Just(i64::MIN)];
    let add = (select(KEYS), delta).prop_map(|(key, delta)| add_to_entry(key, delta));
    let put_or_add = (prop_oneof![2 => put, 1 => add], option::of(1..8u64)).prop_map(|(write, ttl)| match ttl {
        Some(ttl) => with_ttl_ms(ttl * 100, write),
        None => write,
    });
    let write = prop_oneof![4 => put_or_add, 1 => select(KEYS).prop_map(delete_entry)];
    (write, select(vec!["ann", "bob"]), any::<bool>()).prop_map(|(mut write, writer, return_previous)| {
        common_entry_write_fields(&mut write).return_previous = return_previous;
        written_by(writer, write)
    })
}

fn arbitrary_limits_update() -> impl Strategy<Value = Operation> {
    (option::of(1..7u64), option::of(1..2_000u64), option::of(1..12u64), option::of(1..3_000u64)).prop_map(
        |(max_entries, max_bytes, max_changes, max_change_bytes)| {
            UpdateStateLimits { room: ROOM, max_entries, max_bytes, max_changes, max_change_bytes }.into()
        },
    )
}

/// Generates any of the four operations on key-value state. Conditions use revisions below 12. A room reaches these
/// within its first few writes, so the conditions have a chance to hold.
pub(super) fn state_operation() -> impl Strategy<Value = Operation> {
    let condition = prop_oneof![
        Just(EntryCondition::Absent),
        Just(EntryCondition::Present),
        (1..12u64).prop_map(|revision| EntryCondition::Revision(Revision(revision))),
        (select(PREFIXES), 0..12u64).prop_map(|(prefix, since)| prefix_unchanged_condition(prefix, since)),
    ];
    prop_oneof![
        6 => unconditional_write(),
        3 => (condition, unconditional_write()).prop_map(|(condition, write)| with_entry_condition(condition, write)),
        1 => arbitrary_limits_update(),
    ]
}

#[derive(Debug, Clone)]
enum Step {
    Run(Operation),
    /// A write on the condition that the entry still has the revision at which it was last written. The test uses that
    /// revision even if the entry has expired since.
    WriteIfLastRevision(Operation),
    /// A write under the condition that nothing under `prefix` changed during the room's last `revisions` revisions.
    WriteIfUnchanged {
        write: Operation,
        prefix: &'static str,
        revisions: u64,
    },
    Wait(u64),
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        10 => state_operation().prop_map(Step::Run),
        2 => unconditional_write().prop_map(Step::WriteIfLastRevision),
        3 => (unconditional_write(), select(PREFIXES), 0..6u64)
            .prop_map(|(write, prefix, revisions)| Step::WriteIfUnchanged { write, prefix, revisions }),
        // Waits and times to live are multiples of 100 ms, so that the clock often stops exactly at an expiry time.
        4 => (1..5u64).prop_map(|wait| Step::Wait(wait * 100)),
        2 => (1..4u32).prop_map(|limit| Step::Run(advance(limit))),
    ]
}

fn run_step(shard: &mut Shard, model: &mut Model, step: Step) {
    match step {
        Step::Run(operation) => run_on_shard_and_model(shard, model, operation),
        Step::WriteIfLastRevision(mut write) => {
            let stored = model.entries.get(&common_entry_write_fields(&mut write).key);
            let revision = stored.map_or(model.revision, |entry| entry.revision);
            run_on_shard_and_model(shard, model, with_entry_condition(EntryCondition::Revision(revision), write));
        }
        Step::WriteIfUnchanged { write, prefix, revisions } => {
            let condition = prefix_unchanged_condition(prefix, model.revision.0.saturating_sub(revisions));
            run_on_shard_and_model(shard, model, with_entry_condition(condition, write));
        }
        Step::Wait(ms) => {
            shard.advance_clock_with_empty_entry(ms);
            model.now = Timestamp(shard.now);
        }
    }
}

/// Applies an operation to the shard and to the model. Compares the outcomes, and the changes that watchers get.
fn run_on_shard_and_model(shard: &mut Shard, model: &mut Model, operation: Operation) {
    let changes_before = model.changes.len();
    let applied = shard.entry(vec![operation.clone().into()]);
    assert_eq!(applied.outcomes, [model.apply(operation)]);
    let emitted = |StoredEntryChange { revision, time, participant, key, change }| {
        let kind = ChangeKind::EntryChanged { key, change };
        Change { room: ROOM, revision, commit_revision: Revision(0), time, participant, session: None, kind }
    };
    let expected: Vec<Change> = model.changes[changes_before..].iter().cloned().map(emitted).collect();
    assert_eq!(changes(applied.effects), expected);
}

fn assert_same_entries(shard: &Shard, model: &Model, prefix: &str) {
    for key in KEYS {
        assert_eq!(shard.get_entry(key), model.get(&entry_key(key)), "{key}");
    }
    let mut page = shard.state().entries(&keys_under(prefix), None, SMALL_PAGES).unwrap();
    let mut listed = page.entries;
    while let Some(after) = page.continue_after {
        page = shard.state().entries(&keys_under(prefix), Some(&after), SMALL_PAGES).unwrap();
        listed.extend(page.entries);
    }
    let selected = model.entries.keys().filter(|key| key.as_str().starts_with(prefix));
    assert_eq!(listed, selected.filter_map(|key| Some((key.clone(), model.get(key)?))).collect::<Vec<_>>());
}

fn assert_change_history_matches_model(shard: &Shard, model: &Model, prefix: &str) {
    let header = shard.state_header();
    assert_eq!((shard.revision(), header.trimmed_to), (model.revision.0, model.last_trimmed_revision()));
    assert_eq!(header.limits, model.limits);
    let (mut listed, mut read_to) = (Vec::new(), header.trimmed_to);
    while read_to < model.revision {
        let page = shard.state().changes(read_to, |key| key.as_str().starts_with(prefix), SMALL_PAGES).unwrap();
        listed.extend(page.changes);
        read_to = page.read_to;
    }
    let selected = model.kept_changes().iter().filter(|change| change.key.as_str().starts_with(prefix));
    assert_eq!(listed, selected.cloned().collect::<Vec<_>>());
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(400))]
    #[test]
    fn key_value_state_matches_its_model(steps in prop::collection::vec(step(), 1..80), prefix in select(PREFIXES)) {
        let mut shard = Shard::with_room();
        let mut model = Model { now: Timestamp(START), revision: Revision(1), ..Model::default() };
        // Append two steps: wait until every entry with a time to live has expired, then remove the expired entries.
        for step in steps.into_iter().chain([Step::Wait(MINUTE), Step::Run(advance(512))]) {
            run_step(&mut shard, &mut model, step);
            audit(&shard.tables);
            assert_same_entries(&shard, &model, prefix);
            assert_change_history_matches_model(&shard, &model, prefix);
        }
        prop_assert_eq!(shard.next_due(), None);
    }
}
