//! Tests that values keep their types, and that misfits are refused.

use std::sync::Arc;

use arrow_array::types::Float32Type;
use arrow_array::{Array, ArrayRef, FixedSizeListArray, Float64Array, StringArray, StructArray};
use arrow_schema::{DataType, Field, Schema};
use conclave_proto::v1::{ReadSpoolRequest, TableColumn};
use rusqlite::types::Value;

use super::*;
use crate::datasets::{cells, schema};

/// Returns two values of a type, with a null between them.
fn parsed(data_type: &str, first: &str, last: &str) -> ArrayRef {
    let texts: ArrayRef = Arc::new(StringArray::from(vec![Some(first), None, Some(last)]));
    schema::cast(&texts, &data_type.parse::<DataType>().unwrap()).unwrap()
}

fn vectors() -> ArrayRef {
    let rows = [Some([Some(1.0), None]), None, Some([Some(2.0), Some(0.0)])];
    Arc::new(FixedSizeListArray::from_iter_primitive::<Float32Type, _, _>(rows, 2))
}

#[test]
fn arrow_types_and_metadata_come_back_exactly() {
    let arrays: Vec<ArrayRef> = vec![
        parsed("Boolean", "true", "false"),
        parsed("Int8", "-128", "127"),
        parsed("UInt64", "0", "18446744073709551615"),
        parsed("Float32", "NaN", "-0.0"),
        parsed("Float64", "inf", "3"),
        parsed("LargeUtf8", "007", "a\0é"),
        parsed("LargeBinary", "", "b"),
        parsed("Date32", "1815-12-10", "2026-01-31"),
        parsed("Time32(ms)", "00:00:01", "23:59:59.999"),
        parsed("Timestamp(ns, \"Europe/Berlin\")", "2026-07-01T00:00:00.000000001Z", "1960-01-01T00:00:00Z"),
        parsed("Decimal128(38, 2)", "-0.01", "123456789012345678901234567890.12"),
        parsed("Interval(MonthDayNano)", "1 month", "2 days"),
        parsed("Dictionary(Int32, Utf8)", "a", "b"),
        parsed("List(Utf8)", "a", "b"),
        vectors(),
        Arc::new(StructArray::try_from(vec![("inner", vectors())]).unwrap()),
    ];
    let field = |array: &ArrayRef| {
        Field::new(array.data_type().to_string(), array.data_type().clone(), true).with_metadata([("unit", "m")])
    };
    let schema = Schema::new_with_metadata(arrays.iter().map(field).collect::<Vec<_>>(), [("owner", "ada")]);
    let batch = RecordBatch::try_new(Arc::new(schema), arrays).unwrap();
    let mut room = TestRoom::new();
    call!(room, CreateTableRequest { rows: arrow(&batch) }).unwrap();
    room.reopen();
    assert_eq!(batches(call!(room, SearchTableRequest { format: format() }).unwrap().rows)[0], batch);
    assert_eq!(
        run(&mut room, "SELECT * FROM t"),
        lines(call!(room, SearchTableRequest { format: format() }).unwrap().rows)
    );
    assert_eq!(call!(room, SearchTableRequest { filter: "UInt64 > 5".into(), count_only: true }).unwrap().row_count, 1);

    let records = call!(room, SearchTableRequest { format: "records".into() }).unwrap().rows;
    call!(room, InsertTableRowsRequest { rows: records }).unwrap();
    let all = run(&mut room, "SELECT * FROM t");
    assert_eq!(all[..3], all[3..]);
}

#[test]
fn stored_form_of_values_stays_the_same() {
    assert_eq!(cells::encode(&parsed("UInt64", "0", "1")).unwrap()[0], Value::Integer(i64::MIN));
    assert_eq!(cells::encode(&parsed("Date32", "1970-01-03", "1970-01-01")).unwrap()[0], Value::Integer(2));
    let expected =
        [Value::Blob(vec![0, 0, 128, 63, 0, 0, 0, 0, 1, 0]), Value::Null, Value::Blob(vec![0, 0, 0, 64, 0, 0, 0, 0])];
    assert_eq!(cells::encode(&vectors()).unwrap(), expected);
}

#[test]
fn comparisons_in_sqlite_agree_with_datafusion_on_odd_reals() {
    let reals: ArrayRef = Arc::new(Float64Array::from(vec![f64::NAN, -f64::NAN, 0.0, -0.0, 1.0, f64::NEG_INFINITY]));
    let mut room = TestRoom::new();
    call!(room, CreateTableRequest { rows: arrow(&RecordBatch::try_from_iter([("x", reals)]).unwrap()) }).unwrap();
    index(&mut room, "x", Kind::Scalar);
    for filter in ["x < 0.0", "x <= 1.0", "x = 0.0", "x > -0.0", "x >= 1.0", "x < 'NaN'::double"] {
        let holds = run(&mut room, &format!("SELECT {filter} FROM t")).iter().filter(|line| *line == "true").count();
        let found = call!(room, SearchTableRequest { filter: filter.into(), count_only: true }).unwrap();
        assert_eq!(found.row_count, holds as u64, "{filter}");
    }
}

#[test]
fn misfit_is_refused_with_its_column_and_changes_nothing() {
    let mut room = people();
    for (json, words) in [
        (r#"{"id": 1.5}"#, "id"),
        (r#"{"id": "x"}"#, "id"),
        (r#"{"id": 4, "age": 3}"#, "age"),
        (r#"{"name": "Edsger"}"#, "id"),
    ] {
        refused(
            call!(room, InsertTableRowsRequest { rows: Some(TableData { data: json.into(), ..Default::default() }) }),
            words,
        );
    }
    refused(
        call!(room, UpdateTableRowsRequest { filter: "true".into(), assignments: set("id", "id / 2.0") }),
        "fraction",
    );
    for (filter, words) in
        [("", "required"), ("id", "condition"), ("true now", "now"), ("true AS now", "unexpected"), ("age = 1", "age")]
    {
        refused(call!(room, DeleteTableRowsRequest { filter: filter.into() }), words);
    }
    for (data_type, words) in [("Int64", "name"), ("number", "Arrow type"), ("FixedSizeList(99999 x Float32)", "size")]
    {
        let column = TableColumn { name: "name".into(), data_type: data_type.into(), ..Default::default() };
        refused(call!(room, AlterTableRequest { change_columns: vec![column] }), words);
    }
    refused(call!(room, AlterTableRequest { drop_columns: vec!["id".into(), "name".into()] }), "columns");
    refused(call!(room, CreateTableRequest {}), "exists");
    assert_eq!(run(&mut room, "SELECT * FROM t"), ["1,Ada", "2,Alan", "3,Grace"]);
}

#[test]
fn row_larger_than_a_message_arrives_through_a_spool() {
    let mut room = people();
    let mut rows = room.call(statement("SELECT repeat('x', 5000000) AS x")).unwrap().rows.unwrap();
    let mut bytes: Vec<u8> = Vec::new();
    for index in 0..5 {
        bytes.extend_from_slice(
            &room.call(ReadSpoolRequest { parent: "rooms/r".into(), spool: rows.spool.clone(), index }).unwrap().data,
        );
    }
    rows.data = bytes.into();
    assert_eq!(lines(Some(rows))[0].len(), 5_000_000);
}
