//! Reads CSV as people save it: [`sheet`] finds the header and the rows, [`types`] chooses the type of each column
//! from all its cells, and this module converts the cells.

mod dates;
mod evidence;
mod export;
mod header;
mod numbers;
mod quotes;
mod sheet;
mod summaries;
mod types;

use std::sync::Arc;

use arrow_array::{ArrayRef, RecordBatch, StringArray};
use arrow_cast::{CastOptions, cast_with_options};
use arrow_json::ReaderBuilder;
use arrow_schema::{DataType, Field, Schema};
use conclave_proto::v1::{ImportReport, ImportedColumn};
pub use export::write;
pub use numbers::has_two_meanings;
use sheet::{Row, Sheet};
use types::Column;

use super::options::Options;
use super::{BATCH_ROWS, Decoded, intervals, json, loses_time, time_example};
use crate::Result;

pub fn read(text: String, options: &Options, table: &Schema, report: &mut ImportReport) -> Result<Decoded> {
    let sheet = Sheet::open(text, options)?;
    let columns = types::columns(&sheet, options, table)?;
    report.columns.extend(columns.iter().map(|Column { field, note, .. }| ImportedColumn {
        name: field.name().clone(),
        data_type: field.data_type().to_string(),
        note: note.clone(),
    }));
    let schema = Arc::new(Schema::new(Vec::from_iter(columns.iter().map(|column| column.field.clone()))));
    let (batch_schema, mut position) = (schema.clone(), sheet.header.span.end);
    let mut next = move || -> Result<Option<RecordBatch>> {
        let rows: Vec<Row> = sheet.rows(position).take(BATCH_ROWS).collect::<Result<_>>()?;
        let Some(last) = rows.last() else { return Ok(None) };
        position = last.span.end;
        let arrays = columns.iter().map(|column| array(&sheet, column, &rows)).collect::<Result<Vec<_>>>()?;
        Ok(Some(RecordBatch::try_new(batch_schema.clone(), arrays)?))
    };
    Ok((schema, Box::new(std::iter::from_fn(move || next().transpose()))))
}

/// Converts the cells of a column, or names the first that does not fit.
fn array(sheet: &Sheet, column: &Column, rows: &[Row]) -> Result<ArrayRef> {
    let cells: Vec<Option<&str>> = rows.iter().map(|row| row.value(column.index)).collect();
    // In any other type, such as a negative interval, the apostrophe cannot be data.
    if column.field.data_type().is_string() {
        rows.iter().zip(&cells).try_for_each(|(row, cell)| sheet.check_apostrophe(row, cell.unwrap_or_default()))?;
    }
    convert(sheet, column, &cells).ok_or_else(|| {
        let bad = cells.chunks(1).position(|cell| convert(sheet, column, cell).is_none()).unwrap_or_default();
        let (name, data_type) = (column.field.name(), column.field.data_type());
        let example = time_example(data_type).or(intervals::holds_intervals(data_type).then_some("1 month 15 days"));
        let remedy = example.map_or("correct or empty it".into(), |time| format!("write it like {time}"));
        let cell = cells[bad].unwrap_or_default();
        sheet.error(&rows[bad], format!("has `{cell:.80}` in the column {name:?}, which is no {data_type}; {remedy}"))
    })
}

fn convert(sheet: &Sheet, column: &Column, cells: &[Option<&str>]) -> Option<ArrayRef> {
    let data_type = column.field.data_type();
    if data_type.is_nested() || data_type.is_binary() {
        return convert_json(data_type, cells);
    }
    let mut texts: Vec<Option<String>> = Vec::with_capacity(cells.len());
    let is_typed = !data_type.is_string() || column.dates.is_some();
    for cell in cells {
        let date = cell.zip(column.dates).and_then(|(cell, dates)| dates.to_iso(cell.trim()));
        let text = date.as_deref().or(*cell).unwrap_or_default();
        texts.push(match if data_type.is_string() { text } else { text.trim() } {
            "" if cell.is_none() || !data_type.is_string() => None,
            cell if is_typed && numbers::is_missing(cell) => None,
            cell if loses_time(data_type, cell) => return None,
            cell if intervals::holds_intervals(data_type) && intervals::check(sheet.unguarded(cell)).is_err() => {
                return None;
            }
            cell if data_type.is_numeric() => Some(numbers::for_column(cell, column.decimal, column.unit, data_type)?),
            cell => Some(sheet.unguarded(cell).to_owned()),
        });
    }
    cast_with_options(&StringArray::from(texts), data_type, &CastOptions { safe: false, ..Default::default() }).ok()
}

/// Converts cells that hold JSON, or bytes in hexadecimal.
fn convert_json(data_type: &DataType, cells: &[Option<&str>]) -> Option<ArrayRef> {
    let field = Field::new("cell", data_type.clone(), true);
    let mut decoder = ReaderBuilder::new_with_field(field.clone()).with_strict_mode(true).build_decoder().ok()?;
    for cell in cells {
        let text = match cell.unwrap_or_default().trim() {
            "" if cell.is_none() || !data_type.is_binary() => "null".to_owned(),
            cell if data_type.is_binary() => serde_json::to_string(cell).ok()?,
            cell => cell.to_owned(),
        };
        json::check(&field, &serde_json::from_str(&text).ok()?).ok()?;
        decoder.decode(format!("{text}\n").as_bytes()).ok()?;
    }
    decoder.flush().ok()??.columns().first().cloned()
}
