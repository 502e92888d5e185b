//! Writes CSV in which no text becomes a formula of a spreadsheet.

use std::io::Write;
use std::sync::Arc;

use arrow_array::Array;
use arrow_cast::display::{ArrayFormatter, FormatOptions};
use arrow_json::writer::{EncoderOptions, make_encoder};
use arrow_schema::{DataType, FieldRef, Schema};

use super::sheet::DATABASE_NULL;
use crate::formats::Batches;
use crate::formats::json::Floats;
use crate::formats::options::Options;
use crate::{Error, Result};

const FORMULA_STARTS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];
/// A cell with any delimiter is quoted, because a spreadsheet may split at several.
const QUOTED: [char; 7] = [',', ';', '\t', '|', '"', '\r', '\n'];

pub fn write(schema: &Schema, batches: Batches<'_>, options: &Options, out: &mut dyn Write) -> Result<()> {
    let delimiter = char::from(options.delimiter.unwrap_or(b',')).to_string();
    let names: Vec<String> = schema.fields().iter().map(|field| quoted(&with_guard(field.name()))).collect();
    writeln!(out, "{}", names.join(&delimiter))?;
    // Readers skip an empty row. So a row of nulls gets `""` in a column that reads it as null.
    let marked = schema.fields().iter().position(|field| !reads_empty_cell(field.data_type()));
    for batch in batches {
        let batch = batch?;
        let columns = schema.fields().iter().zip(batch.columns());
        let columns =
            columns.map(|(field, array)| cells(field, array.as_ref(), options)).collect::<Result<Vec<_>>>()?;
        let nulls = Vec::from_iter(batch.columns().iter().map(|array| array.logical_nulls()));
        for row in 0..batch.num_rows() {
            let is_null = |column: usize| nulls[column].as_ref().is_some_and(|nulls| nulls.is_null(row));
            let marked = (0..columns.len()).all(is_null).then(|| marked.ok_or_else(row_of_nulls)).transpose()?;
            let cell = |column| {
                if is_null(column) && marked != Some(column) { String::new() } else { quoted(&columns[column][row]) }
            };
            writeln!(out, "{}", Vec::from_iter((0..columns.len()).map(cell)).join(&delimiter))?;
        }
    }
    Ok(())
}

/// True if `""` is a value of the type.
fn reads_empty_cell(data_type: &DataType) -> bool {
    data_type.is_string() || data_type.is_binary() || matches!(data_type, DataType::Dictionary(..))
}

fn row_of_nulls() -> Error {
    Error::invalid("format", "must not be CSV for a row of only null texts, which would read as empty; use jsonl")
}

/// Removes the apostrophe that an export has put before a text.
pub fn without_guard(cell: &str) -> &str {
    cell.strip_prefix('\'').filter(|text| needs_guard(text)).unwrap_or(cell)
}

fn with_guard(text: &str) -> String {
    if needs_guard(text) { format!("'{text}") } else { text.to_owned() }
}

/// A text that looks guarded is guarded again, so that `apostrophes=remove` restores every text.
fn needs_guard(text: &str) -> bool {
    let is_skipped = |letter: char| letter == '\'' || letter.is_whitespace() || letter.is_control();
    text.trim_start_matches(is_skipped).starts_with(FORMULA_STARTS)
}

fn cells(field: &FieldRef, array: &dyn Array, options: &Options) -> Result<Vec<String>> {
    if array.data_type().is_nested() {
        return json_cells(field, array);
    }
    let formatter = ArrayFormatter::try_new(array, &FormatOptions::default())?;
    let mut cells = Vec::with_capacity(array.len());
    for row in 0..array.len() {
        let text = formatter.value(row).try_to_string()?;
        cells.push(match options.decimal {
            _ if !array.data_type().is_numeric() => with_guard(&text),
            Some(',') => text.replace('.', ","),
            _ => text,
        });
    }
    Ok(cells)
}

fn json_cells(field: &FieldRef, array: &dyn Array) -> Result<Vec<String>> {
    let options = EncoderOptions::default().with_explicit_nulls(true).with_encoder_factory(Arc::new(Floats));
    let mut encoder = make_encoder(field, array, &options)?;
    let cell = |row: usize| {
        let mut json = Vec::new();
        if !encoder.is_null(row) {
            encoder.encode(row, &mut json);
        }
        String::from_utf8_lossy(&json).into_owned()
    };
    Ok((0..array.len()).map(cell).collect())
}

fn quoted(cell: &str) -> String {
    if cell.contains(QUOTED) || cell.trim().is_empty() || cell == DATABASE_NULL {
        format!("\"{}\"", cell.replace('"', "\"\""))
    } else {
        cell.to_owned()
    }
}
