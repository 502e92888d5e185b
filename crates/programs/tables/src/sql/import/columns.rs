//! Fits the values of a file to the declared types of a table. SQLite itself would store any value in any column.

use std::collections::HashMap;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, StringArray};
use arrow_cast::{CastOptions, cast_with_options};
use arrow_json::writer::{EncoderOptions, make_encoder};
use arrow_schema::{DataType, Field, FieldRef, Schema};
use rusqlite::{Connection, OptionalExtension};

use super::quoted;
use crate::sql::arrow::{arrow_type, declared_type};
use crate::{Error, Result};

/// Position of the `T` or the space between a date and a time.
const SEPARATOR: usize = "2026-01-31".len();

/// The columns of a table, by their names in lower case.
#[derive(Default)]
pub struct Columns(HashMap<String, Column>);

struct Column {
    position: usize,
    name: String,
    holds: Holds,
}

enum Holds {
    Text,
    Bytes,
    Numbers(DataType),
    /// Times are compared as text, so all need the separator that the column has so far.
    Times(Option<String>),
    Anything,
    /// SQLite computes the values, so those of the file are left out.
    Generated,
}

impl Columns {
    pub fn of(connection: &Connection, table: &str) -> Result<Columns> {
        let mut columns = Columns::default();
        let mut statement =
            connection.prepare("SELECT name, upper(type), hidden FROM pragma_table_xinfo(?) WHERE hidden != 1")?;
        let mut rows = statement.query([table])?;
        while let Some(row) = rows.next()? {
            let (name, declared): (String, String) = (row.get(0)?, row.get(1)?);
            columns.add(&name, &declared);
            match columns.0.get_mut(&name.to_ascii_lowercase()).map(|column| &mut column.holds) {
                Some(holds) if row.get(2)? => *holds = Holds::Generated,
                Some(Holds::Times(known)) => *known = separator(connection, table, &name)?,
                _ => {}
            }
        }
        Ok(columns)
    }

    /// Adds a column, unless the table has it.
    pub fn add(&mut self, name: &str, declared: &str) {
        let holds = match arrow_type(declared) {
            Some(DataType::Utf8) => Holds::Text,
            Some(DataType::Binary) => Holds::Bytes,
            // POINT, INTERVAL and ENUM only contain the words that make a column numeric.
            Some(number)
                if number.is_numeric() && !["POINT", "INTERVAL", "ENUM"].iter().any(|word| declared.contains(word)) =>
            {
                Holds::Numbers(number)
            }
            None | Some(DataType::Timestamp(_, None)) if declared.contains("DATE") || declared.contains("TIME") => {
                Holds::Times(None)
            }
            _ => Holds::Anything,
        };
        let position = self.0.len();
        self.0.entry(name.to_ascii_lowercase()).or_insert(Column { position, name: name.into(), holds });
    }

    pub fn is_generated(&self, name: &str) -> bool {
        self.0.get(&name.to_ascii_lowercase()).is_some_and(|column| matches!(column.holds, Holds::Generated))
    }

    pub fn has(&self, name: &str) -> bool {
        self.0.contains_key(&name.to_ascii_lowercase())
    }

    /// Returns the types with which to read a text file, after a first reading has `found` some. `Null` leaves one
    /// open.
    pub fn types(&self, found: &Schema) -> Schema {
        let found: HashMap<_, _> =
            found.fields().iter().map(|field| (field.name().to_ascii_lowercase(), field.data_type())).collect();
        let field = |(key, Column { name, holds, .. }): (&String, &Column)| {
            let data_type = match (holds, found.get(key)) {
                (Holds::Text, _) => DataType::Utf8,
                (Holds::Bytes, _) => DataType::Binary,
                (Holds::Numbers(number), Some(DataType::Utf8)) => number.clone(),
                (Holds::Times(_), Some(DataType::Timestamp(..) | DataType::Utf8))
                | (_, Some(DataType::Timestamp(_, None))) => return crate::formats::times_as_text(name),
                _ => DataType::Null,
            };
            Field::new(name, data_type, true)
        };
        let mut columns = Vec::from_iter(&self.0);
        columns.sort_by_key(|(_, column)| column.position);
        Schema::new(Vec::from_iter(columns.into_iter().map(field)))
    }

    /// Converts values to one of SQLite's types. Typed times get `usual_separator` in a column that has none yet.
    pub fn fit(&self, field: &FieldRef, values: &ArrayRef, usual_separator: &str) -> Result<ArrayRef> {
        let stored = storable(field, values)?;
        let Some((column, texts)) = self.0.get(&field.name().to_ascii_lowercase()).zip(stored.as_string_opt::<i32>())
        else {
            return Ok(stored);
        };
        match &column.holds {
            Holds::Numbers(_) => match texts.iter().flatten().find(|text| !is_exact_number(text)) {
                Some(text) => Err(Error::invalid(
                    "data",
                    format!(
                        "has `{text:.80}` in the numeric column {:?}; correct it, or declare the column as TEXT",
                        column.name
                    ),
                )),
                None => Ok(stored),
            },
            Holds::Times(separator) => {
                let Some(separator) =
                    separator.as_deref().or(values.data_type().is_temporal().then_some(usual_separator))
                else {
                    return Ok(stored);
                };
                Ok(Arc::new(StringArray::from_iter(texts.iter().map(|text| Some(with_separator(text?, separator))))))
            }
            Holds::Text | Holds::Bytes | Holds::Anything | Holds::Generated => Ok(stored),
        }
    }
}

fn separator(connection: &Connection, table: &str, column: &str) -> Result<Option<String>> {
    let [table, column] = [table, column].map(quoted);
    let sql = format!(
        "SELECT substr(time, {SEPARATOR} + 1, 1) FROM (SELECT {column} AS time FROM {table} LIMIT 1000) \
         WHERE time GLOB '????-??-??[T ]??:*' LIMIT 1"
    );
    Ok(connection.query_row(&sql, [], |row| row.get(0)).optional()?)
}

fn with_separator(text: &str, separator: &str) -> String {
    match text.split_at_checked(SEPARATOR) {
        Some((date, time)) if date.find('-') == Some(4) && time.starts_with(['T', ' ']) && time.contains(':') => {
            [date, &time[1..]].join(separator)
        }
        _ => text.to_owned(),
    }
}

/// True if SQLite turns the text into a number with the same digits.
fn is_exact_number(text: &str) -> bool {
    text.trim().parse::<i64>().is_ok() || crate::formats::fits_float(text.trim())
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
