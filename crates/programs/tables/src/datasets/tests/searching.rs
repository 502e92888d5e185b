//! Tests the search for words and vectors.

use std::sync::Arc;

use arrow_array::types::Float32Type;
use arrow_array::{ArrayRef, FixedSizeListArray, Int64Array};
use conclave_proto::v1::table_index::Metric;

use super::*;

const SIZE: i32 = 12;

/// Returns a scattered point that depends only on the id.
pub fn point(id: i64) -> Vec<f32> {
    (0..SIZE).map(|axis| ((id as f64 * 12.99 + f64::from(axis) * 78.23).sin() * 43_758.5).fract() as f32).collect()
}

pub fn points(range: std::ops::Range<i64>) -> Option<TableData> {
    let lists = range.clone().map(|id| Some(point(id).into_iter().map(Some)));
    let vectors: ArrayRef = Arc::new(FixedSizeListArray::from_iter_primitive::<Float32Type, _, _>(lists, SIZE));
    let ids: ArrayRef = Arc::new(Int64Array::from_iter_values(range));
    arrow(&RecordBatch::try_from_iter([("id", ids), ("point", vectors)]).unwrap())
}

#[test]
fn stored_graph_finds_what_a_scan_finds_with_each_metric() {
    let mut room = TestRoom::new();
    call!(room, CreateTableRequest { rows: points(0..1_500) }).unwrap();
    for metric in [Metric::L2, Metric::Cosine, Metric::Dot] {
        let index = TableIndex {
            column: "point".into(),
            kind: Kind::Vector.into(),
            metric: metric.into(),
            ..Default::default()
        };
        call!(room, CreateTableIndexRequest { index: Some(index), replace: true }).unwrap();
        room.reopen();
        let mut hits = 0;
        for (id, filter) in [(-1, ""), (-2, ""), (-3, "id % 10 = 0"), (-4, "id < 10")] {
            let [near, exact] = [false, true].map(|exact| {
                ids(call!(
                    room,
                    SearchTableRequest { vector: point(id), filter: filter.into(), exact: exact, format: format() }
                ))
            });
            hits += exact.iter().filter(|id| near.contains(id)).count();
        }
        assert!(hits >= 38, "{metric:?} found {hits} of 40");
    }
}

#[test]
fn graph_that_several_threads_built_is_stored_and_extended() {
    let mut room = TestRoom::new();
    call!(room, CreateTableRequest { rows: points(0..6_000) }).unwrap();
    index(&mut room, "point", Kind::Vector);
    let size_bytes = |room: &TestRoom| room.store.list("").map(|head| head.log_bytes + head.size_bytes).sum::<u64>();
    let before = size_bytes(&room);
    room.reopen();
    call!(room, OptimizeTableRequest {}).unwrap();
    assert_eq!(size_bytes(&room), before, "the graph was built again instead of loaded");
    call!(room, InsertTableRowsRequest { rows: points(6_000..6_500) }).unwrap();
    let finds_itself =
        |id: &i64| ids(call!(room, SearchTableRequest { vector: point(*id), format: format() }))[0] == *id;
    let found = (0..6_500).step_by(65).filter(finds_itself).count();
    assert!(found >= 97, "{found} of 100 points were found");
}

#[test]
fn vector_search_follows_writes_and_versions() {
    let mut room = TestRoom::new();
    let nearest = |room: &mut TestRoom, id: i64, version: u64| {
        ids(call!(room, SearchTableRequest { vector: point(id), version: version, format: format() }))[0]
    };
    call!(room, CreateTableRequest { rows: points(0..100) }).unwrap();
    run(&mut room, "DELETE FROM t WHERE id = 7");
    index(&mut room, "point", Kind::Vector);
    room.reopen();
    call!(room, InsertTableRowsRequest { rows: points(100..110) }).unwrap();
    assert_eq!(nearest(&mut room, 105, 0), 105);
    assert_ne!(nearest(&mut room, 7, 0), 7);
    assert_eq!(nearest(&mut room, 7, 1), 7);
    call!(room, RestoreTableRequest { version: 1 }).unwrap();
    assert_eq!(nearest(&mut room, 7, 0), 7);
    assert_ne!(nearest(&mut room, 105, 0), 105);
    refused(call!(room, SearchTableRequest { vector: vec![1.0] }), "[12]");
    refused(call!(room, SearchTableRequest { vector: vec![f32::NAN; 12] }), "finite");

    call!(room, AlterTableRequest { compute_columns: set("word", "concat('w', id % 50)") }).unwrap();
    index(&mut room, "word", Kind::Text);
    assert_eq!(ids(call!(room, SearchTableRequest { vector: point(53), text: "w3".into(), format: format() }))[0], 53);
}

#[test]
fn text_search_ranks_stems_and_takes_no_syntax() {
    let mut room = people();
    refused(call!(room, SearchTableRequest { text: "Ada".into() }), "text index");
    index(&mut room, "name", Kind::Text);
    run(&mut room, "INSERT INTO t VALUES (4, 'engines of Zoë'), (5, 'Ada''s engine'), (6, NULL)");
    let mut find = |text: &str| ids(call!(room, SearchTableRequest { text: text.into(), format: format() }));
    assert_eq!(find("zoe engine"), [4, 5]);
    assert_eq!(find("\"engine of\""), [4]);
    assert_eq!(find("body: NOT (grace* \""), [3]);
    assert!(find("?!").is_empty());
    call!(room, DeleteTableIndexRequest { index: "name_idx".into() }).unwrap();
    refused(call!(room, SearchTableRequest { text: "Ada".into() }), "text index");
}

#[test]
fn metric_survives_a_replacement_and_a_restored_column_or_the_call_fails() {
    let mut room = TestRoom::new();
    let rows = || json(r#"{"id":1,"v":[10.0,0.0]} {"id":2,"v":[0.7,0.7]}"#);
    let column = |data_type: &str| {
        vec![conclave_proto::v1::TableColumn { name: "v".into(), data_type: data_type.into(), ..Default::default() }]
    };
    let nearest =
        |room: &mut TestRoom| ids(call!(room, SearchTableRequest { vector: vec![1.0, 0.0], format: format() }))[0];
    let without_size = call!(room, CreateTableRequest { rows: rows() }).unwrap().version;
    call!(room, AlterTableRequest { change_columns: column("FixedSizeList(2 x Float32)") }).unwrap();
    let index = TableIndex {
        column: "v".into(),
        kind: Kind::Vector.into(),
        metric: Metric::Cosine.into(),
        ..Default::default()
    };
    call!(room, CreateTableIndexRequest { index: Some(index) }).unwrap();

    let mode = conclave_proto::v1::create_table_request::Mode::Replace.into();
    let version = call!(room, CreateTableRequest { rows: rows(), mode: mode }).unwrap().version;
    assert_eq!(nearest(&mut room), 1);
    call!(room, AlterTableRequest { drop_columns: vec!["v".into()] }).unwrap();
    call!(room, RestoreTableRequest { version: version }).unwrap();
    assert_eq!(nearest(&mut room), 1);
    refused(call!(room, RestoreTableRequest { version: without_size }), "delete the index");
    refused(call!(room, AlterTableRequest { change_columns: column("List(Float32)") }), "delete the index");
    call!(room, DeleteTableIndexRequest { index: "v_idx".into() }).unwrap();
    call!(room, RestoreTableRequest { version: version }).unwrap();
    assert_eq!(nearest(&mut room), 2);
}
