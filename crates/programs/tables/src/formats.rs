//! Reads and writes rows as files: CSV, JSON, Parquet and Arrow IPC.
//!
//! A file is read right, or the error names the line and the option that settles it. See `docs/table-files.md`.

mod delimited;
mod ipc;
mod json;
mod options;
mod parquet;
pub mod shapes;
#[cfg(test)]
mod tests;

use std::fmt::Display;
use std::fs::File;
use std::io::{BufWriter, Read, Write};

use arrow_array::RecordBatch;

use arrow_json::writer::{JsonArray, LineDelimited};
use arrow_schema::{DataType, Field, Schema, SchemaRef};
use options::{Format, Options};

use crate::{Error, Result};

const BATCH_ROWS: usize = 1_024;
/// A text file is held in memory, because the type of a column depends on all its values.
const MAX_TEXT_BYTES: u64 = 128 << 20;

/// The columns and rows of a file.
pub type Decoded = (SchemaRef, Box<dyn Iterator<Item = Result<RecordBatch>>>);
type Batches<'a> = &'a mut dyn Iterator<Item = Result<RecordBatch>>;

/// The meaning of a column that a record does not name, although others do.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Omitted {
    Null,
    /// Each batch has only the columns that its records name.
    Absent,
}

/// Reads a file for a table, whose types settle what the file leaves open. The result may still need a cast.
/// `format` may carry options, as in `csv;decimal=comma`.
pub fn decode(format: &str, file: File, table: &Schema, omitted: Omitted) -> Result<Decoded> {
    let options = Options::parse(format)?;
    let table = &Schema::new(Vec::from_iter(table.fields().iter().map(|field| as_written(field))));
    match options.format {
        Format::Delimited => delimited::read(read_text(file, &options)?, &options, table),
        Format::JsonLines | Format::JsonArray => json::read(read_text(file, &options)?, table, omitted),
        Format::Parquet => parquet::read(file),
        Format::Arrow | Format::Feather => ipc::read(file),
    }
}

/// Writes a file.
pub fn encode(format: &str, schema: SchemaRef, batches: Batches<'_>, out: &mut (dyn Write + Send)) -> Result<()> {
    let options = Options::parse(format)?;
    if options.encoding.is_some()
        || options.header_line.is_some()
        || options.lacks_header
        || options.quotes.is_some()
        || !options.skipped_lines.is_empty()
    {
        return Err(Error::invalid(
            "format",
            "can have encoding, header, quotes and skip only for a file that is read",
        ));
    }
    let mut out = BufWriter::with_capacity(1 << 20, out);
    match options.format {
        Format::Delimited => delimited::write(&schema, batches, &options, &mut out)?,
        Format::JsonLines => json::write::<LineDelimited>(batches, &mut out)?,
        Format::JsonArray => json::write::<JsonArray>(batches, &mut out)?,
        Format::Parquet => parquet::write(schema, batches, &mut out)?,
        Format::Arrow => ipc::write_stream(&schema, batches, &mut out)?,
        Format::Feather => ipc::write_file(&schema, batches, &mut out)?,
    }
    Ok(out.flush()?)
}

/// True for the formats that state no types.
pub fn is_text(format: &str) -> bool {
    Options::parse(format)
        .is_ok_and(|options| !matches!(options.format, Format::Parquet | Format::Arrow | Format::Feather))
}

pub fn is_delimited(format: &str) -> bool {
    Options::parse(format).is_ok_and(|options| matches!(options.format, Format::Delimited))
}

/// True if the text is a number whose digits a 64-bit float keeps.
pub fn fits_float(text: &str) -> bool {
    let digits = |text: &str| {
        text.split(['e', 'E']).next().unwrap_or_default().replace(['.', '-', '+'], "").trim_matches('0').to_owned()
    };
    text.parse::<f64>().is_ok_and(|number| number.is_finite() && digits(&format!("{number:e}")) == digits(text))
}

/// Cuts a batch into runs of rows that name the same columns. `named` has their positions for each row.
pub fn split_by_shape(batch: &RecordBatch, mut named: Vec<Vec<usize>>) -> Vec<Result<RecordBatch>> {
    for positions in &mut named {
        positions.sort_unstable();
        positions.dedup();
    }
    let mut end = 0;
    let runs = named.chunk_by(|one, other| one == other).map(|run| {
        end += run.len();
        Ok(batch.slice(end - run.len(), run.len()).project(&run[0])?)
    });
    runs.collect()
}

/// Leaves dictionaries as text; and UUIDs, because they may have hyphens, unlike other bytes.
fn as_written(field: &Field) -> Field {
    let is_uuid = field.extension_type_name() == Some("arrow.uuid");
    if is_uuid || matches!(field.data_type(), DataType::Dictionary(..)) {
        Field::new(field.name(), DataType::Utf8, true)
    } else {
        field.clone()
    }
}

/// True if a column of dates would lose the time of day in `text`.
pub fn loses_time(data_type: &DataType, text: &str) -> bool {
    let time = text.get("2026-01-31".len()..).unwrap_or_default();
    *data_type == DataType::Date32 && time.contains(|letter| matches!(letter, '1'..='9'))
}

/// Returns an example of a value, if the type is that of dates or timestamps.
fn time_example(data_type: &DataType) -> Option<&'static str> {
    match data_type {
        DataType::Date32 | DataType::Date64 => Some("2026-01-31"),
        DataType::Timestamp(..) => Some("2026-01-31T14:30:00"),
        _ => None,
    }
}

/// Never guesses an 8-bit encoding, because a wrong guess would change letters silently.
fn read_text(mut file: File, options: &Options) -> Result<String> {
    if file.metadata()?.len() > MAX_TEXT_BYTES {
        return Err(Error::limit("data", "a CSV or JSON file may have 128 MiB; split it, or use Parquet"));
    }
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    if [b"PK\x03\x04".as_slice(), b"\xd0\xcf\x11\xe0", b"\x1f\x8b", b"PAR1\x15"]
        .iter()
        .any(|start| bytes.starts_with(start))
    {
        return Err(invalid("is a workbook, an archive or Parquet; save it as CSV, unpack it, or name its format"));
    }
    if let Some(encoding) = options.encoding {
        let (text, used, is_malformed) = encoding.decode(&bytes);
        return if is_malformed {
            Err(invalid(format!("is not valid {}", used.name())))
        } else {
            Ok(text.into_owned())
        };
    }
    conclave_types::text::decode(&bytes).map_err(|error| {
        let line = line_at(bytes.utf8_chunks().next().map_or("", |chunk| chunk.valid()), bytes.len());
        invalid(format!("at line {line} {error}, or name its encoding, as in the format `csv;encoding=windows-1252`"))
    })
}

/// Returns the number of the line that holds a byte, with any kind of line ends.
fn line_at(text: &str, position: usize) -> usize {
    let before = &text[..text.floor_char_boundary(position)];
    1 + before.matches(['\n', '\r']).count() - before.matches("\r\n").count()
}

fn invalid(problem: impl Display) -> Error {
    Error::invalid("data", problem)
}
