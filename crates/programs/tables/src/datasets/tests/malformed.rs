//! Tests that malformed Arrow gets an error, and leaves the engine and its tables usable.

use std::sync::Arc;

use arrow_array::{ArrayRef, StringArray};
use arrow_schema::{DataType, Field, Schema, TimeUnit};
use conclave_proto::v1::TableColumn;

use super::*;
use crate::datasets::schema;

#[test]
fn stream_with_a_damaged_byte_is_refused_or_stored_whole() {
    let texts: ArrayRef = Arc::new(StringArray::from(vec![Some("1"), None]));
    let columns = ["FixedSizeList(1 x Int8)", "Dictionary(Int32, Utf8)"]
        .map(|name| (&name[..1], schema::cast(&texts, &name.parse::<DataType>().unwrap()).unwrap()));
    let whole = arrow(&RecordBatch::try_from_iter(columns).unwrap()).unwrap();
    let mut room = TestRoom::new();
    let mut stored = call!(room, CreateTableRequest { rows: Some(whole.clone()) }).unwrap().row_count;
    for position in 0..whole.data.len() {
        let mut damaged = whole.data.to_vec();
        damaged[position] ^= 0xff;
        // A failure must also undo the rows of the intact stream.
        let rows = TableData { data: [&whole.data[..], &damaged].concat().into(), ..whole.clone() };
        match call!(room, InsertTableRowsRequest { rows: Some(rows) }) {
            Ok(inserted) => stored += inserted.row_count,
            Err(error) => assert!(!error.to_string().contains("table server"), "byte {position}: {error}"),
        }
    }
    room.reopen();
    assert_eq!(run(&mut room, "SELECT * FROM t").len() as u64, stored);
}

#[test]
fn impossible_type_makes_no_column() {
    let mut room = people();
    for data_type in [
        DataType::FixedSizeBinary(-1),
        DataType::Decimal128(99, 2),
        DataType::Timestamp(TimeUnit::Second, Some("Nowhere".into())),
        DataType::Map(Arc::new(Field::new("entries", DataType::Int8, false)), false),
    ] {
        let schema = data::to_ipc(&Schema::new(vec![Field::new("x", data_type.clone(), true)]), None).unwrap();
        assert!(call!(room, AlterTableRequest { add_arrow_schema: schema.into() }).is_err(), "{data_type}");
    }
    for data_type in ["Time32(ns)", "Time64(s)"] {
        let column = TableColumn { name: "x".into(), data_type: data_type.into(), ..Default::default() };
        refused(call!(room, AlterTableRequest { add_columns: vec![column] }), "type");
    }
    refused(room.call(QueryTablesRequest { arrow_parameters: "no stream".into(), ..statement("SELECT $1") }), "data");
    assert_eq!(run(&mut room, "SELECT * FROM t"), ["1,Ada", "2,Alan", "3,Grace"]);
}
