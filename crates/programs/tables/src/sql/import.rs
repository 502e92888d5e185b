//! Inserts the rows of a file into a table.

mod columns;

use std::collections::HashMap;
use std::fs::File;
use std::io::Seek;

use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type};
use arrow_array::{Array, ArrayRef, RecordBatch};
use arrow_schema::{DataType, Schema};
use conclave_proto::v1::import_sql_rows_request::Mode;
use conclave_proto::v1::{ImportReport, ImportSqlRowsRequest, ImportSqlRowsResponse};
use rusqlite::types::ValueRef;
use rusqlite::{Connection, params_from_iter};

use super::arrow::declared_type;
use super::foreign_keys::ForeignKeys;
use super::guard::guarded;
use super::key_of;
use crate::{Error, Result, Store, formats};
use columns::Columns;

/// MeshAgent's format. Its programs expect decimals as text, and a `T` in times.
const ARROW: &str = "arrow";
/// Number of rows for each of which an import gets the time limit again.
const ROWS_PER_TIME_LIMIT: u64 = 100_000;

pub fn import(store: &mut Store, request: ImportSqlRowsRequest) -> Result<ImportSqlRowsResponse> {
    let mode = Mode::try_from(request.mode).map_err(|_| Error::invalid("mode", "is unknown"))?;
    if request.table.is_empty() {
        return Err(Error::invalid("table", "must not be empty"));
    }
    let database = store.open(&key_of(&request.name)?)?;
    let mut spool = if request.spool.is_empty() { store.new_spool()? } else { store.take_spool(&request.spool)? };
    std::io::Write::write_all(&mut spool, &request.data)?;
    let file = spool.into_file()?;
    let (table, format) = (request.table.as_str(), request.format.as_str());
    let mut report = ImportReport::default();
    // Only the form of the stored times is read here, which needs no permission.
    let mut columns = Columns::of(&database.lock(), table)?;
    guarded(&database, request.access.as_ref(), |connection, _| {
        let mut foreign_keys = ForeignKeys::of(connection);
        if mode == Mode::Replace {
            let mut has_all_columns = || -> Result<bool> {
                let (found, _) = decode(format, &file, &columns.types(&Schema::empty()), &mut report)?;
                if found.fields().is_empty() {
                    return Err(Error::invalid(
                        "data",
                        "has no columns, as after a failed export; to empty a table, use DELETE",
                    ));
                }
                Ok(found.fields().iter().all(|field| columns.has(field.name())))
            };
            let keeps_table = has_key(connection, table)? && has_all_columns()?;
            let removal =
                format!("{} {}", if keeps_table { "DELETE FROM" } else { "DROP TABLE IF EXISTS" }, quoted(table));
            foreign_keys.replacing(table, || Ok(connection.execute(&removal, [])?))?;
            if !keeps_table {
                columns = Columns::default();
            }
        }
        let (schema, mut batches) = decode(format, &file, &columns.types(&Schema::empty()), &mut report)?;
        prepare_table(connection, &request, &schema, &mut columns)?;
        let types = columns.types(&schema);
        if formats::is_text(format) && types != columns.types(&Schema::empty()) {
            drop(batches);
            batches = decode(format, &file, &types, &mut ImportReport::default())?.1;
        }
        declare_types(connection, table, &mut report)?;
        let mut changes = 0;
        for batch in batches {
            let before = changes;
            changes += insert(connection, &request, &columns, &batch?, before)?;
            if changes / ROWS_PER_TIME_LIMIT > before / ROWS_PER_TIME_LIMIT {
                store.restart_clock()?;
            }
        }
        foreign_keys.finish()?;
        Ok(ImportSqlRowsResponse { changes, report: Some(report) })
    })
}

fn decode(format: &str, mut file: &File, types: &Schema, report: &mut ImportReport) -> Result<formats::Decoded> {
    file.rewind()?;
    // An omitted value gets the default of its column.
    formats::decode(format, file.try_clone()?, types, formats::Omitted::Absent, report)
}

/// Replaces Arrow's types by those that the table declares.
fn declare_types(connection: &Connection, table: &str, report: &mut ImportReport) -> Result<()> {
    let mut statement = connection.prepare("SELECT lower(name), type FROM pragma_table_xinfo(?)")?;
    let declared = statement.query_map([table], |row| Ok((row.get(0)?, row.get(1)?)))?;
    let mut declared: HashMap<String, String> = declared.collect::<Result<_, _>>()?;
    for column in &mut report.columns {
        column.data_type = declared.remove(&column.name.to_ascii_lowercase()).unwrap_or_default();
    }
    Ok(())
}

fn has_key(connection: &Connection, table: &str) -> Result<bool> {
    // The hidden columns are those of a virtual table, whose key is its rowid.
    let sql = "SELECT 1 FROM pragma_table_xinfo(?1) WHERE pk OR hidden = 1
        UNION SELECT 1 FROM pragma_index_list(?1) WHERE \"unique\"";
    Ok(connection.prepare(sql)?.exists([table])?)
}

fn prepare_table(
    connection: &Connection,
    request: &ImportSqlRowsRequest,
    schema: &Schema,
    known: &mut Columns,
) -> Result<()> {
    let (table, mode) = (request.table.as_str(), request.mode());
    let exists = connection.prepare("SELECT 1 FROM pragma_table_info(?)")?.exists([table])?;
    let mut columns = Vec::new();
    for field in schema.fields() {
        let declared = if field.data_type().is_decimal() && request.format != ARROW {
            "NUMERIC"
        } else {
            declared_type(field.data_type())
        };
        known.add(field.name(), declared);
        columns.push(format!("{} {declared}", quoted(field.name())));
    }
    let statements = match (mode, exists) {
        (Mode::Create, true) => return Err(Error::exists(format!("the table {table:?}"))),
        (Mode::Append | Mode::AddColumns, false) => return Err(Error::not_found(format!("the table {table:?}"))),
        (Mode::AddColumns, true) => {
            columns.iter().map(|column| format!("ALTER TABLE {} ADD COLUMN {column}", quoted(table))).collect()
        }
        (_, true) => Vec::new(),
        (_, false) if columns.is_empty() => return Err(Error::invalid("data", "has no columns")),
        (_, false) => vec![format!("CREATE TABLE {} ({})", quoted(table), columns.join(", "))],
    };
    Ok(statements.iter().try_for_each(|statement| connection.execute(statement, []).map(drop))?)
}

fn insert(
    connection: &Connection,
    request: &ImportSqlRowsRequest,
    known: &Columns,
    batch: &RecordBatch,
    rows_before: u64,
) -> Result<u64> {
    if batch.num_rows() == 0 {
        return Ok(0);
    }
    let batch = batch.project(&Vec::from_iter(
        (0..batch.num_columns()).filter(|index| !known.is_generated(batch.schema_ref().field(*index).name())),
    ))?;
    let fields = batch.schema_ref().fields();
    let names: Vec<String> = fields.iter().map(|field| quoted(field.name())).collect();
    let marks = vec!["?"; names.len()].join(", ");
    let values =
        if names.is_empty() { "DEFAULT VALUES".into() } else { format!("({}) VALUES ({marks})", names.join(", ")) };
    let mut statement = connection.prepare(&format!("INSERT INTO {} {values}", quoted(&request.table)))?;
    let separator = if request.format == ARROW { "T" } else { " " };
    let columns = fields.iter().zip(batch.columns()).map(|(field, column)| known.fit(field, column, separator));
    let columns = columns.collect::<Result<Vec<_>>>()?;
    for row in 0..batch.num_rows() {
        statement.execute(params_from_iter(columns.iter().map(|column| value_at(column, row)))).map_err(|error| {
            let mut error = Error::from(error);
            error.0.message = format!("row {}: {error}", rows_before + row as u64 + 1);
            error
        })?;
    }
    Ok(batch.num_rows() as u64)
}

fn value_at(column: &ArrayRef, row: usize) -> ValueRef<'_> {
    match column.data_type() {
        _ if column.is_null(row) => ValueRef::Null,
        DataType::Int64 => ValueRef::Integer(column.as_primitive::<Int64Type>().value(row)),
        DataType::Float64 => ValueRef::Real(column.as_primitive::<Float64Type>().value(row)),
        DataType::Binary => ValueRef::Blob(column.as_binary::<i32>().value(row)),
        _ => ValueRef::Text(column.as_string::<i32>().value(row).as_bytes()),
    }
}

fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}
