//! Inserts the rows of a file into a table.

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type};
use arrow_array::{Array, ArrayRef, RecordBatch, StringArray};
use arrow_cast::{CastOptions, cast_with_options};
use arrow_json::writer::{EncoderOptions, make_encoder};
use arrow_schema::{DataType, Field, FieldRef, Schema};
use conclave_proto::v1::import_sql_rows_request::Mode;
use conclave_proto::v1::{ImportSqlRowsRequest, ImportSqlRowsResponse};
use rusqlite::types::ValueRef;
use rusqlite::{Connection, params_from_iter};

use super::arrow::{arrow_type, declared_type};
use super::guard::guarded;
use super::key_of;
use crate::{Error, Result, Store, formats};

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
    guarded(&database, request.access.as_ref(), |connection, _| {
        if mode == Mode::Replace {
            connection.execute(&format!("DROP TABLE IF EXISTS {}", quoted(&request.table)), [])?;
        }
        let known = text_columns(connection, &request.table)?;
        let (schema, batches) = formats::decode_as(&request.format, spool.into_file()?, &known)?;
        prepare_table(connection, &request.table, &schema, mode)?;
        let mut changes = 0;
        for batch in batches {
            let before = changes;
            changes += insert(connection, &request.table, &batch?, before)?;
            if changes / ROWS_PER_TIME_LIMIT > before / ROWS_PER_TIME_LIMIT {
                store.restart_clock()?;
            }
        }
        Ok(ImportSqlRowsResponse { changes })
    })
}

/// Returns the columns in which a value such as `1.50` must stay as it is written.
fn text_columns(connection: &Connection, table: &str) -> Result<Schema> {
    let mut columns = connection.prepare("SELECT name, type FROM pragma_table_info(?)")?;
    let mut rows = columns.query([table])?;
    let mut fields = Vec::new();
    while let Some(row) = rows.next()? {
        if arrow_type(&row.get::<_, String>(1)?) == Some(DataType::Utf8) {
            fields.push(Field::new(row.get::<_, String>(0)?, DataType::Utf8, true));
        }
    }
    Ok(Schema::new(fields))
}

fn prepare_table(connection: &Connection, table: &str, schema: &Schema, mode: Mode) -> Result<()> {
    let exists = connection.prepare("SELECT 1 FROM pragma_table_info(?)")?.exists([table])?;
    let definition = |field: &FieldRef| format!("{} {}", quoted(field.name()), declared_type(field.data_type()));
    let columns: Vec<String> = schema.fields().iter().map(definition).collect();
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

fn insert(connection: &Connection, table: &str, batch: &RecordBatch, rows_before: u64) -> Result<u64> {
    if batch.num_rows() == 0 {
        return Ok(0);
    }
    let fields = batch.schema_ref().fields();
    let names: Vec<String> = fields.iter().map(|field| quoted(field.name())).collect();
    let marks = vec!["?"; names.len()].join(", ");
    let mut statement =
        connection.prepare(&format!("INSERT INTO {} ({}) VALUES ({marks})", quoted(table), names.join(", ")))?;
    let columns = fields.iter().zip(batch.columns()).map(|(field, column)| storable(field, column));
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

/// Converts a column to one of the four types of SQLite. Lists and structs become JSON.
fn storable(field: &FieldRef, column: &ArrayRef) -> Result<ArrayRef> {
    if column.data_type().is_nested() {
        let options = EncoderOptions::default().with_explicit_nulls(true);
        let mut encoder = make_encoder(field, column.as_ref(), &options)?;
        let texts = (0..column.len()).map(|row| {
            let mut json = column.is_valid(row).then(Vec::new)?;
            encoder.encode(row, &mut json);
            String::from_utf8(json).ok()
        });
        return Ok(Arc::new(texts.collect::<StringArray>()));
    }
    let data_type = match declared_type(column.data_type()) {
        "BOOLEAN" | "INTEGER" => DataType::Int64,
        "REAL" => DataType::Float64,
        "BLOB" => DataType::Binary,
        _ => DataType::Utf8,
    };
    let converted = cast_with_options(column, &data_type, &CastOptions { safe: false, ..Default::default() });
    converted
        .map_err(|error| Error::invalid("data", format!("has a bad value in the column {:?}: {error}", field.name())))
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
