//! Inserts, updates and deletes rows.

use arrow_array::RecordBatch;
use conclave_proto::v1::{
    DeleteTableRowsRequest, DeleteTableRowsResponse, InsertTableRowsRequest, InsertTableRowsResponse,
    UpdateTableRowsRequest, UpdateTableRowsResponse,
};

use super::change::Change;
use super::data::Batches;
use super::evolution::Evolution;
use super::expression::{Expression, Filter};
use super::merge;
use super::scan::{Among, MAX_BATCH_ROWS, Scan};
use super::table::Table;

use crate::{Error, Result, Store};

/// Number of written rows that earn a call new time. The size of a table bounds how often that happens.
const ROWS_PER_TIME_LIMIT: usize = 10_000;

pub fn insert(store: &mut Store, request: InsertTableRowsRequest) -> Result<InsertTableRowsResponse> {
    let table = Table::named(store, &request.name, &request.branch)?;
    let keys = Vec::from_iter(Some(request.merge_on).filter(|name| !name.is_empty()));
    let done = merge::write(store, &table, request.rows, &keys, Evolution::Untyped)?;
    Ok(InsertTableRowsResponse { version: done.version, row_count: done.row_count, report: done.report })
}

pub fn update(store: &mut Store, request: UpdateTableRowsRequest) -> Result<UpdateTableRowsResponse> {
    let table = Table::named(store, &request.name, &request.branch)?;
    if request.assignments.is_empty() {
        return Err(Error::invalid("assignments", "must name at least one column"));
    }
    let mut assigned = Vec::new();
    for assignment in &request.assignments {
        let column = table.column("assignments", &assignment.column)?;
        assigned.push((column.name(), Expression::of_assignment(&table, assignment, &column.field)?));
    }
    let mut inputs = table.columns.clone();
    inputs.retain(|column| assigned.iter().any(|(_, expression)| expression.inputs.contains(column)));
    let ids = selected(&table, &request.filter)?;
    let row_count = ids.len() as u64;
    let mut change = Change::begin(store, &table);
    for rows in Scan::of_ids(&table, &inputs, ids) {
        let rows = rows?;
        let arrays =
            assigned.iter().map(|(name, expression)| expression.evaluate(&rows.batch).map(|array| (*name, array)));
        change.update_all(&rows.ids, &RecordBatch::try_from_iter(arrays.collect::<Result<Vec<_>>>()?)?)?;
    }
    Ok(UpdateTableRowsResponse { version: change.finish(store, "update")?, row_count })
}

pub fn delete(store: &mut Store, request: DeleteTableRowsRequest) -> Result<DeleteTableRowsResponse> {
    let table = Table::named(store, &request.name, &request.branch)?;
    let ids = selected(&table, &request.filter)?;
    let mut change = Change::begin(store, &table);
    for id in &ids {
        change.remove(*id)?;
    }
    Ok(DeleteTableRowsResponse { version: change.finish(store, "delete")?, row_count: ids.len() as u64 })
}

/// Passes all rows to `write` in batches of bounded length, and counts them.
pub fn each_batch(
    store: &mut Store,
    batches: Batches,
    write: &mut dyn FnMut(&RecordBatch) -> Result<()>,
) -> Result<u64> {
    let mut written = 0;
    for batch in batches {
        let batch = batch?;
        for start in (0..batch.num_rows()).step_by(MAX_BATCH_ROWS) {
            let rows = MAX_BATCH_ROWS.min(batch.num_rows() - start);
            write(&batch.slice(start, rows))?;
            written += rows;
            if written % ROWS_PER_TIME_LIMIT < rows {
                store.restart_clock()?;
            }
        }
    }
    Ok(written as u64)
}

fn selected(table: &Table, filter: &str) -> Result<Vec<i64>> {
    let filter = Filter::parse(table, filter)?;
    if filter.selects_all() {
        return Err(Error::invalid("filter", "is required; write `true` to select all rows"));
    }
    filter.ids(Among::ALL, usize::MAX)
}
