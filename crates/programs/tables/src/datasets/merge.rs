//! Adds rows to a table, and updates those whose key exists.

use arrow_array::RecordBatch;
use arrow_schema::{Field, Schema};
use conclave_proto::v1::{ImportReport, MergeTableRowsRequest, MergeTableRowsResponse, TableData};
use rusqlite::params_from_iter;

use super::change::Change;
use super::evolution::Evolution;
use super::keys::Address;
use super::table::{Column, Table, position};
use super::writes::each_batch;
use super::{data, losses};
use crate::formats::Omitted;
use crate::{Error, Result, Store};

const MAX_KEY_COLUMNS: usize = 16;

struct Key {
    positions: Vec<usize>,
    /// The query for the rows with given values.
    lookup: String,
}

pub fn merge(store: &mut Store, request: MergeTableRowsRequest) -> Result<MergeTableRowsResponse> {
    if request.key_columns.len() > MAX_KEY_COLUMNS {
        return Err(Error::invalid("key_columns", format!("must be at most {MAX_KEY_COLUMNS}")));
    }
    let address = Address::of_resource(&request.name, &request.branch)?;
    address.require_branch(store)?;
    let exists = address.head(store).is_ok();
    let table = if exists { Table::open(store, &address)? } else { Table::create(store, &address)? };
    let evolution = if request.evolve || !exists { Evolution::All } else { Evolution::Untyped };
    write(store, &table, request.rows, &request.key_columns, evolution)
}

pub fn write(
    store: &mut Store,
    table: &Table,
    rows: Option<TableData>,
    keys: &[String],
    evolution: Evolution,
) -> Result<MergeTableRowsResponse> {
    let omitted = if keys.is_empty() { Omitted::Null } else { Omitted::Absent };
    let known = evolution.known_types(table, rows.as_ref().map_or("", |rows| &rows.format))?;
    let is_key = |name: &str| keys.iter().any(|key| key.eq_ignore_ascii_case(name));
    let finer = known.fields().iter().map(|field| match losses::finer_type(field.data_type(), is_key(field.name())) {
        Some(finer) => Field::new(field.name(), finer, true),
        None => Field::clone(field),
    });
    let mut report = ImportReport::default();
    let (given, batches) = data::read(store, rows, &Schema::new(Vec::from_iter(finer)), omitted, &mut report)?;
    let mut change = Change::begin(store, table);
    evolution.apply(store, table, &mut change, &given)?;
    let key = (!keys.is_empty()).then(|| Key::prepare(change.table(), keys, &given)).transpose()?;
    let row_count = each_batch(store, batches, &mut |batch| {
        for column in &change.table().columns {
            losses::check(batch, &column.field, is_key(column.name()))?;
        }
        match &key {
            Some(key) => key.merge(&mut change, batch),
            None => change.insert_all(batch),
        }
    })?;
    let report = data::with_types_of(change.table(), report);
    let version = change.finish(store, if key.is_some() { "merge" } else { "insert" })?;
    Ok(MergeTableRowsResponse { version, row_count, report })
}

pub fn remove_key_indexes(table: &Table, column: &Column) -> Result<()> {
    let sql =
        "SELECT ifnull(group_concat('DROP INDEX ' || name, ';'), '') FROM sqlite_schema WHERE name || '_' GLOB ?1";
    let connection = table.database.lock();
    let drops: String = connection.query_row(sql, [format!("key*_c{}_*", column.id)], |row| row.get(0))?;
    Ok(connection.execute_batch(&drops)?)
}

impl Key {
    /// The first merge indexes its key, so that later ones need not scan.
    fn prepare(table: &Table, names: &[String], given: &Schema) -> Result<Key> {
        let mut positions = names.iter().map(|name| key_position(table, name, given)).collect::<Result<Vec<_>>>()?;
        positions.sort_unstable();
        positions.dedup();
        let stored = Vec::from_iter(positions.iter().map(|position| format!("c{}", table.columns[*position].id)));
        let index = format!("key_{}", stored.join("_"));
        table.execute(
            &format!("CREATE INDEX IF NOT EXISTS {index} ON narrow ({}) WHERE removed IS NULL", stored.join(", ")),
            [],
        )?;
        let lookup = format!(
            "SELECT id FROM narrow INDEXED BY {index} WHERE {} = ? AND removed IS NULL",
            stored.join(" = ? AND ")
        );
        Ok(Key { positions, lookup })
    }

    fn merge(&self, change: &mut Change, batch: &RecordBatch) -> Result<()> {
        let patch = change.patch(batch)?;
        let keys: Option<Vec<_>> = self.positions.iter().map(|position| patch.values_of(*position)).collect();
        // Like null, an omitted key matches nothing.
        let Some(keys) = keys else { return change.insert_all(batch) };
        for row in 0..batch.num_rows() {
            let ids =
                change.table().integers(&self.lookup, params_from_iter(keys.iter().map(|values| &values[row])))?;
            if ids.is_empty() {
                change.insert(&patch, row)?;
            }
            for id in ids {
                if change.differs(id, &patch, row)? {
                    change.update(id, &patch, row)?;
                }
            }
        }
        Ok(())
    }
}

fn key_position(table: &Table, name: &str, given: &Schema) -> Result<usize> {
    // Like the header of a CSV file, the name may differ in case, unless case tells columns apart.
    let alike = Vec::from_iter(table.columns.iter().filter(|column| column.name().eq_ignore_ascii_case(name)));
    let name = if let [only] = alike[..] { only.name() } else { name };
    let position = position(&table.columns, "merge_on", name)?;
    let column = &table.columns[position];
    if column.is_wide() {
        return Err(Error::invalid("merge_on", format!("must not name a column of the type {}", column.data_type())));
    }
    if !given.fields().is_empty() && given.index_of(name).is_err() {
        return Err(Error::invalid("rows", format!("must have the column {name:?}, which merge_on names")));
    }
    Ok(position)
}
