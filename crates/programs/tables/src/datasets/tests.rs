//! Tests the methods of `TableService` in an engine without a cluster.

/// Makes a call about the table `t`. Fields that are not given have their defaults.
macro_rules! call {
    ($room:expr, $request:ident { $($field:ident: $value:expr),* $(,)? }) => {
        $room.call(conclave_proto::v1::$request {
            name: "rooms/r/tables/t".into(),
            $($field: $value,)*
            ..Default::default()
        })
    };
}

mod dialect;
mod evolution;
mod exactness;
mod history;
mod malformed;
mod model;
mod searching;
mod shortcuts;
mod sql;
mod types;
mod updates;

use arrow_array::RecordBatch;
use arrow_cast::display::array_value_to_string;
use conclave_proto::v1::table_index::Kind;
use conclave_proto::v1::{QueryTablesRequest, SearchTableResponse, TableAssignment, TableData, TableIndex};

use super::data;
use crate::Result;
use crate::testing::TestRoom;

fn arrow(batch: &RecordBatch) -> Option<TableData> {
    let data = data::to_ipc(&batch.schema(), Some(batch)).unwrap().into();
    Some(TableData { format: format(), data, ..Default::default() })
}

fn file(format: &str, text: &str) -> Option<TableData> {
    Some(TableData { format: format.into(), data: text.to_owned().into(), ..Default::default() })
}

fn json(text: &str) -> Option<TableData> {
    file("jsonl", text)
}

fn format() -> String {
    data::ARROW.into()
}

fn batches(rows: Option<TableData>) -> Vec<RecordBatch> {
    let TableData { mut data, part_sizes, .. } = rows.unwrap_or_default();
    part_sizes.into_iter().map(|size| data::from_ipc(&data.split_to(size as usize)).unwrap()).collect()
}

/// Prints each row with commas between its values. A null is empty.
fn lines(rows: Option<TableData>) -> Vec<String> {
    let mut lines = Vec::new();
    for batch in batches(rows) {
        for row in 0..batch.num_rows() {
            let values = batch.columns().iter().map(|column| array_value_to_string(column.as_ref(), row).unwrap());
            lines.push(values.collect::<Vec<_>>().join(","));
        }
    }
    lines
}

/// Returns the first column of a search.
fn ids(found: Result<SearchTableResponse>) -> Vec<i64> {
    lines(found.unwrap().rows).iter().map(|line| line.split(',').next().unwrap().parse().unwrap()).collect()
}

fn statement(sql: &str) -> QueryTablesRequest {
    QueryTablesRequest { parent: "rooms/r".into(), sql: sql.into(), format: format(), ..Default::default() }
}

#[track_caller]
fn run(room: &mut TestRoom, sql: &str) -> Vec<String> {
    lines(room.call(statement(sql)).unwrap().rows)
}

fn people() -> TestRoom {
    let mut room = TestRoom::new();
    run(&mut room, "CREATE TABLE t (id BIGINT NOT NULL, name TEXT)");
    run(&mut room, "INSERT INTO t VALUES (1, 'Ada'), (2, 'Alan'), (3, 'Grace')");
    room
}

fn index(room: &mut TestRoom, column: &str, kind: Kind) {
    let index = TableIndex { column: column.into(), kind: kind.into(), ..Default::default() };
    call!(room, CreateTableIndexRequest { index: Some(index), replace: true }).unwrap();
}

fn set(column: &str, expression: &str) -> Vec<TableAssignment> {
    vec![TableAssignment { column: column.into(), expression: expression.into(), value: None }]
}

#[track_caller]
fn refused<T: std::fmt::Debug>(result: Result<T>, words: &str) {
    let message = result.unwrap_err().to_string();
    assert!(message.contains(words), "wanted {words:?} in {message:?}");
}
