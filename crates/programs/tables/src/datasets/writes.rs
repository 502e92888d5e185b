//! Inserts, merges, updates and deletes rows.

use arrow_array::RecordBatch;
use conclave_proto::v1::{
    DeleteTableRowsRequest, DeleteTableRowsResponse, InsertTableRowsRequest, InsertTableRowsResponse,
    UpdateTableRowsRequest, UpdateTableRowsResponse,
};

use super::change::Change;
use super::data::{self, Batches};
use super::expression::{Expression, Filter};
use super::scan::{Among, MAX_BATCH_ROWS, Scan};
use super::table::{Table, position};
use crate::{Error, Result, Store};

/// Number of written rows that earn a call new time. The size of a table bounds how often that happens.
const ROWS_PER_TIME_LIMIT: usize = 10_000;

pub fn insert(store: &mut Store, request: InsertTableRowsRequest) -> Result<InsertTableRowsResponse> {
    let table = Table::named(store, &request.name, &request.branch)?;
    let (_, batches) = data::read(store, request.rows, &table.schema())?;
    let mut change = Change::begin(&table);
    let (operation, row_count) = if request.merge_on.is_empty() {
        ("insert", each_batch(store, batches, &mut |batch| change.insert_all(batch))?)
    } else {
        let key = prepare_key(&table, &request.merge_on)?;
        ("merge", each_batch(store, batches, &mut |batch| merge(&table, &mut change, key, batch))?)
    };
    Ok(InsertTableRowsResponse { version: change.finish(store, operation)?, row_count })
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
    let mut change = Change::begin(&table);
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
    let mut change = Change::begin(&table);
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

/// Returns the position of a merge's key. The first merge indexes it, so that later ones need not scan.
fn prepare_key(table: &Table, name: &str) -> Result<usize> {
    // Like the header of a CSV file, the name may differ in case, unless case tells columns apart.
    let alike = Vec::from_iter(table.columns.iter().filter(|column| column.name().eq_ignore_ascii_case(name)));
    let name = if let [only] = alike[..] { only.name() } else { name };
    let key = position(&table.columns, "merge_on", name)?;
    let column = &table.columns[key];
    if column.is_wide() {
        return Err(Error::invalid("merge_on", format!("must not name a column of the type {}", column.data_type())));
    }
    table.execute(
        &format!("CREATE INDEX IF NOT EXISTS key_c{0} ON narrow (c{0}) WHERE removed IS NULL", column.id),
        [],
    )?;
    Ok(key)
}

fn merge(table: &Table, change: &mut Change, key: usize, batch: &RecordBatch) -> Result<()> {
    let patch = change.patch(batch)?;
    let keys =
        patch.values_of(key).ok_or_else(|| Error::invalid("rows", "must have the column that merge_on names"))?;
    let sql = format!("SELECT id FROM narrow WHERE c{} = ?1 AND removed IS NULL", table.columns[key].id);
    for (row, key) in keys.iter().enumerate() {
        let ids = table.integers(&sql, [key])?;
        if ids.is_empty() {
            change.insert(&patch, row)?;
        }
        for id in ids {
            change.update(id, &patch, row)?;
        }
    }
    Ok(())
}
