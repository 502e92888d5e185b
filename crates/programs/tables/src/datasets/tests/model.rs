//! Plays random operations against a model that keeps a full copy of every version.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow_array::{ArrayRef, Int64Array, StringArray};
use proptest::collection::vec;
use proptest::prelude::{Just, ProptestConfig, Strategy};
use proptest::{option, prop_oneof, proptest};

use super::*;

/// Number of histories, unless `PROPTEST_CASES` says otherwise.
const CASES: u32 = 12;

/// An id, and the value of `n`.
type Given = (i64, Option<i64>);

#[derive(Debug, Clone)]
enum Operation {
    Insert(Vec<Given>),
    Merge(Vec<Given>),
    IncrementBelow(i64),
    DeleteFrom(i64),
    DeleteBySql(i64),
    ToggleColumn,
    Restore(usize),
    Keep(u64),
    Index,
    Fail,
    Reopen,
}

#[derive(Debug, Clone, Default)]
struct State {
    /// The columns `id`, `n` and `copy`. The column `word` follows from the id.
    rows: Vec<(i64, Option<i64>, Option<i64>)>,
    has_copy: bool,
}

type Versions = BTreeMap<u64, State>;

fn operation() -> impl Strategy<Value = Operation> {
    let rows = || vec((0..12_i64, option::of(0..6_i64)), 0..12);
    prop_oneof![
        4 => rows().prop_map(Operation::Insert),
        3 => rows().prop_map(Operation::Merge),
        2 => (0..12_i64).prop_map(Operation::IncrementBelow),
        2 => (0..6_i64).prop_map(Operation::DeleteFrom),
        1 => (0..12_i64).prop_map(Operation::DeleteBySql),
        2 => Just(Operation::ToggleColumn),
        3 => (0..30_usize).prop_map(Operation::Restore),
        1 => (1..6_u64).prop_map(Operation::Keep),
        3 => prop_oneof![Just(Operation::Index), Just(Operation::Fail), Just(Operation::Reopen)],
    ]
}

fn config() -> ProptestConfig {
    if std::env::var_os("PROPTEST_CASES").is_some() {
        ProptestConfig::default()
    } else {
        ProptestConfig::with_cases(CASES)
    }
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn every_kept_version_equals_the_model(operations in vec(operation(), 1..30)) {
        play(operations);
    }
}

fn play(operations: Vec<Operation>) {
    let mut room = TestRoom::new();
    call!(room, CreateTableRequest { rows: encode(&[]) }).unwrap();
    index(&mut room, "word", Kind::Text);
    let mut versions = Versions::from([(1, State::default())]);
    for operation in operations {
        let mut state = versions.values().next_back().unwrap().clone();
        apply(&mut room, &mut versions, &mut state, operation);
        let version = call!(room, GetTableRequest {}).unwrap().table.unwrap().version;
        compare(&mut room, version, &state);
        // A change that made no version must fail the comparison below.
        versions.entry(version).or_insert(state);
    }
    room.reopen();
    let listed = call!(room, ListTableVersionsRequest {}).unwrap().versions;
    let counts = versions.iter().map(|(version, state)| (*version, state.rows.len() as u64));
    assert!(listed.iter().map(|listed| (listed.version, listed.row_count)).eq(counts), "{listed:?}");
    let newest = versions.values().next_back().unwrap().rows.len();
    for (version, state) in &versions {
        compare(&mut room, *version, state);
        let changes = call!(room, WatchTableRequest { after_version: *version, format: format() }).unwrap();
        assert_eq!(state.rows.len() + lines(changes.inserted).len() - lines(changes.deleted).len(), newest);
    }
}

fn apply(room: &mut TestRoom, versions: &mut Versions, state: &mut State, operation: Operation) {
    match operation {
        Operation::Insert(rows) => {
            call!(room, InsertTableRowsRequest { rows: encode(&rows) }).unwrap();
            state.rows.extend(rows.into_iter().map(|(id, n)| (id, n, None)));
        }
        Operation::Merge(rows) => {
            call!(room, InsertTableRowsRequest { rows: encode(&rows), merge_on: "id".into() }).unwrap();
            for (id, n) in rows {
                state.rows.iter_mut().filter(|row| row.0 == id).for_each(|row| row.1 = n);
                if state.rows.iter().all(|row| row.0 != id) {
                    state.rows.push((id, n, None));
                }
            }
        }
        Operation::IncrementBelow(id) => {
            call!(room, UpdateTableRowsRequest { filter: format!("id < {id}"), assignments: set("n", "n + 1") })
                .unwrap();
            state.rows.iter_mut().filter(|row| row.0 < id).for_each(|row| row.1 = row.1.map(|n| n + 1));
        }
        Operation::DeleteFrom(n) => {
            call!(room, DeleteTableRowsRequest { filter: format!("n >= {n}") }).unwrap();
            state.rows.retain(|row| row.1 < Some(n));
        }
        Operation::DeleteBySql(id) => {
            run(room, &format!("DELETE FROM t WHERE id IN (0, {id})"));
            state.rows.retain(|row| row.0 != 0 && row.0 != id);
        }
        Operation::ToggleColumn if state.has_copy => {
            call!(room, AlterTableRequest { drop_columns: vec!["copy".into()] }).unwrap();
            state.has_copy = false;
        }
        Operation::ToggleColumn => {
            call!(room, AlterTableRequest { compute_columns: set("copy", "make_array(id + 1)") }).unwrap();
            state.rows.iter_mut().for_each(|row| row.2 = Some(row.0 + 1));
            state.has_copy = true;
        }
        Operation::Restore(choice) => {
            let (version, earlier) = versions.iter().nth(choice % versions.len()).unwrap();
            call!(room, RestoreTableRequest { version: *version }).unwrap();
            *state = earlier.clone();
        }
        Operation::Keep(count) => {
            call!(room, OptimizeTableRequest { keep_ms: Some(0), keep_versions: count }).unwrap();
            while versions.len() as u64 > count {
                refused(call!(room, GetTableRequest { version: versions.pop_first().unwrap().0 }), "does not exist");
            }
        }
        Operation::Index => index(room, "n", Kind::Scalar),
        // The name is checked only after the column has been filled.
        Operation::Fail => refused(call!(room, AlterTableRequest { compute_columns: set("n", "id") }), "unique"),
        Operation::Reopen => room.reopen(),
    }
}

fn compare(room: &mut TestRoom, version: u64, state: &State) {
    let expected = state.rows.iter().map(|(id, n, copy)| {
        let line = format!("{id},{},w{}", n.map(|n| n.to_string()).unwrap_or_default(), id % 3);
        if state.has_copy {
            format!("{line},{}", copy.map(|copy| format!("[{copy}]")).unwrap_or_default())
        } else {
            line
        }
    });
    let found = call!(room, SearchTableRequest { version: version, format: format() }).unwrap();
    assert_eq!(sorted(lines(found.rows)), sorted(expected.collect()), "version {version}");

    let found = call!(room, SearchTableRequest { version: version, filter: "n > 2".into(), format: format() });
    assert_eq!(sorted(ids(found)), sorted(state.rows.iter().filter(|row| row.1 > Some(2)).map(|row| row.0).collect()));

    let found = call!(room, SearchTableRequest { version: version, text: "w1".into(), format: format() });
    assert_eq!(sorted(ids(found)), sorted(state.rows.iter().map(|row| row.0).filter(|id| id % 3 == 1).collect()));
}

fn encode(rows: &[Given]) -> Option<TableData> {
    let columns: [(&str, ArrayRef, bool); 3] = [
        ("id", Arc::new(Int64Array::from_iter_values(rows.iter().map(|row| row.0))), false),
        ("n", Arc::new(Int64Array::from_iter(rows.iter().map(|row| row.1))), true),
        ("word", Arc::new(StringArray::from_iter_values(rows.iter().map(|row| format!("w{}", row.0 % 3)))), true),
    ];
    arrow(&RecordBatch::try_from_iter_with_nullable(columns).unwrap())
}

fn sorted<T: Ord>(mut items: Vec<T>) -> Vec<T> {
    items.sort();
    items
}
