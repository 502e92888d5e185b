//! Merges, rows of varying shape, and the space that they take.

use rusqlite::types::Value;

use super::*;
use crate::datasets::cells;

fn exported(room: &mut TestRoom) -> String {
    String::from_utf8(call!(room, SearchTableRequest {}).unwrap().rows.unwrap().data.into()).unwrap()
}

fn size_bytes(room: &mut TestRoom) -> u64 {
    call!(room, GetTableRequest {}).unwrap().table.unwrap().size_bytes
}

#[test]
fn merge_matches_all_columns_of_its_key() {
    let mut room = TestRoom::new();
    for rows in ["a,b,n\n1,x,1\n1,y,2\n1,x,3", "b,a,n\ny,1,4\ny,2,5\n,1,6"] {
        call!(room, MergeTableRowsRequest { rows: file("csv", rows), key_columns: vec!["b".into(), "a".into()] })
            .unwrap();
    }
    assert_eq!(run(&mut room, "SELECT * FROM t"), ["1,x,3", "1,y,4", "2,y,5", "1,,6"]);
    refused(call!(room, MergeTableRowsRequest { rows: json(r#"{"a":1}"#), key_columns: vec!["b".into()] }), "\"b\"");
    call!(room, AlterTableRequest { drop_columns: vec!["b".into()] }).unwrap();
    call!(room, OptimizeTableRequest { keep_ms: Some(0) }).unwrap();
}

#[test]
fn column_that_began_with_nulls_takes_the_type_of_its_first_values() {
    for format in ["csv", "jsonl", "records"] {
        let mut room = TestRoom::new();
        for value in ["NULL", "NULL", "9", "100"] {
            let rows = room
                .call(QueryTablesRequest {
                    format: format.into(),
                    ..statement(&format!("SELECT 1 AS id, {value} AS n"))
                })
                .unwrap()
                .rows;
            call!(room, MergeTableRowsRequest { rows: rows }).unwrap();
        }
        assert_eq!(run(&mut room, "SELECT max(n) FROM t"), ["100"], "{format}");
    }
}

#[test]
fn varying_json_gives_the_same_table_in_one_call_and_in_several() {
    let rows = [
        r#"{"n":1,"s":{"a":1},"l":[],"v":[1]}"#,
        r#"{"n":1.5,"s":{"b":[{"x":" y"}, 2]},"l":[3],"v":{"k":2},"new":true}"#,
    ];
    let expected = r#"{"n":1.0,"s":{"a":1,"b":null},"l":[],"v":"[1]","new":null}
{"n":1.5,"s":{"a":null,"b":["{\"x\":\" y\"}","2"]},"l":[3],"v":"{\"k\":2}","new":true}
"#;
    for calls in [&rows[..], &[&rows.concat()]] {
        let mut room = TestRoom::new();
        for rows in calls {
            call!(room, MergeTableRowsRequest { rows: json(rows), evolve: true }).unwrap();
        }
        assert_eq!(exported(&mut room), expected);
    }
}

#[test]
fn evolution_that_would_change_a_stored_value_is_refused() {
    let mut room = TestRoom::new();
    let mut write = |rows, evolve| call!(room, MergeTableRowsRequest { rows: json(rows), evolve: evolve });
    write(r#"{"id":9007199254740993,"codes":[]}"#, false).unwrap();
    write(r#"{"codes":["7"]}"#, false).unwrap();
    refused(write(r#"{"id":0.5}"#, true), "Float64");
    refused(write(r#"{"codes":[1]}"#, true), "would change");
}

#[test]
fn identical_merges_take_no_space_and_nested_values_little() {
    let mut room = TestRoom::new();
    let rows = String::from_iter(
        (0..3_000).map(|id| format!(r#"{{"id":{id},"tags":["red","new"],"place":{{"north":{id},"east":2}}}}"#)),
    );
    let sizes = [(); 3].map(|()| {
        assert_eq!(
            call!(room, MergeTableRowsRequest { rows: json(&rows), key_columns: vec!["id".into()] }).unwrap().version,
            1
        );
        size_bytes(&mut room)
    });
    assert!(sizes[0] == sizes[2] && sizes[0] < 3 * rows.len() as u64 / 2, "{sizes:?} for {}", rows.len());
}

#[test]
fn nested_values_of_both_stored_forms_are_read_together() {
    let mut room = TestRoom::new();
    let row = "{\"a\":{\"l\":[-1,null],\"t\":\"x\"}}\n";
    for level in [3, 4] {
        room.feature_level = level;
        call!(room, MergeTableRowsRequest { rows: json(row) }).unwrap();
    }
    assert_eq!(exported(&mut room), row.repeat(2));
    let values = batches(room.call(statement("SELECT a FROM t")).unwrap().rows)[0].column(0).clone();
    assert_eq!(cells::encode(&values).unwrap()[0], Value::Blob(vec![4, 3, 1, 1, 0, 3, 1, b'x']));
    assert!(
        matches!(&cells::encode_for_level_3(&values).unwrap()[0], Value::Blob(stream) if data::from_ipc(stream).is_ok())
    );
}

#[test]
fn key_that_its_column_would_change_is_refused() {
    for (column, value) in [
        ("DATE", "TIMESTAMP '2026-01-01 08:00:00'"),
        ("TIMESTAMP(0)", "TIMESTAMP '2026-01-01 08:00:00.1'"),
        ("DOUBLE", "9007199254740993"),
        ("FLOAT", "1e300"),
        ("BOOLEAN", "5"),
    ] {
        let mut room = TestRoom::new();
        run(&mut room, &format!("CREATE TABLE t (k {column})"));
        for format in ["arrow", "records"] {
            let rows = room
                .call(QueryTablesRequest { format: format.into(), ..statement(&format!("SELECT {value} AS k")) })
                .unwrap()
                .rows;
            refused(call!(room, InsertTableRowsRequest { rows: rows, merge_on: "k".into() }), "a value");
        }
    }
}

#[test]
fn converted_column_keeps_its_index() {
    let mut room = people();
    index(&mut room, "name", Kind::Text);
    let column =
        conclave_proto::v1::TableColumn { name: "name".into(), data_type: "LargeUtf8".into(), ..Default::default() };
    call!(room, AlterTableRequest { change_columns: vec![column] }).unwrap();
    assert_eq!(ids(call!(room, SearchTableRequest { text: "grace".into(), format: format() })), [3]);
}
