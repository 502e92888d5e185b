//! Reads and writes rows as files: CSV, JSON, Parquet and Arrow IPC. Workbooks and archives are only read.
//!
//! A file is read right, or the error names the line and the option that settles it. See `docs/table-files.md`.

mod delimited;
pub mod intervals;
mod ipc;
mod json;
mod options;
pub mod packed;
mod parquet;
pub mod shapes;
#[cfg(test)]
mod tests;
mod workbook;

use std::fmt::Display;
use std::fs::File;
use std::io::{BufWriter, Read, Write};

use arrow_array::RecordBatch;

use arrow_json::writer::{JsonArray, LineDelimited};
use arrow_schema::{DataType, Field, Schema, SchemaRef};
use conclave_proto::v1::ImportReport;
use options::{Apostrophes, Format, Options};
use prost::Message;

use crate::{Error, Result};

const BATCH_ROWS: usize = 1_024;
/// A text file is held in memory, because the type of a column depends on all its values.
const MAX_TEXT_BYTES: u64 = 128 << 20;
const MAX_REPORT_BYTES: usize = 32 << 10;
/// The key of the metadata that marks a field of [`times_as_text`].
const TIMES_AS_TEXT: &str = "conclave.times";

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
/// `format` may carry options, as in `csv;decimal=comma`. `report` receives what the file did not state.
pub fn decode(
    format: &str,
    file: File,
    table: &Schema,
    omitted: Omitted,
    report: &mut ImportReport,
) -> Result<Decoded> {
    let mut options = Options::parse(format)?;
    let table = &Schema::new(Vec::from_iter(table.fields().iter().map(|field| as_written(field))));
    let text = match options.format {
        Format::Parquet => return parquet::read(file),
        Format::Arrow | Format::Feather => return ipc::read(file),
        Format::Workbook => {
            let text = workbook::to_csv(&read_bytes(file)?, &options)?;
            options = Options {
                delimiter: Some(b','),
                quotes: Some(true),
                // No export writes a workbook.
                apostrophes: options.apostrophes.or(Some(Apostrophes::Keep)),
                decimal: options.decimal.or(Some('.')),
                ..options
            };
            text
        }
        Format::Archive => {
            let (name, bytes) = packed::unzip(&read_bytes(file)?, options.file.as_deref())?;
            options = options.for_file_in_archive(&name, format)?;
            to_text(bytes, &options)?
        }
        Format::Delimited | Format::JsonLines | Format::JsonArray => to_text(read_bytes(file)?, &options)?,
    };
    *report = ImportReport::default();
    let decoded = match options.format {
        Format::JsonLines | Format::JsonArray => json::read(text, &options, table, omitted, report)?,
        _ => delimited::read(text, &options, table, report)?,
    };
    // A report is kept with the receipt of its call.
    let mut bytes = 0;
    report.columns.retain(|column| {
        bytes += column.encoded_len();
        bytes <= MAX_REPORT_BYTES
    });
    report.notes.extend((bytes > MAX_REPORT_BYTES).then(|| "the list of columns is shortened".to_owned()));
    Ok(decoded)
}

/// Writes a file.
pub fn encode(format: &str, schema: SchemaRef, batches: Batches<'_>, out: &mut (dyn Write + Send)) -> Result<()> {
    let options = Options::parse(format)?;
    let rule = "must be csv, tsv, jsonl, json, parquet, feather or arrow, with no option but delimiter and decimal";
    let unwritable = Error::invalid("format", format!("of a file that is written {rule}"));
    if options.only_reads {
        return Err(unwritable);
    }
    let mut out = BufWriter::with_capacity(1 << 20, out);
    match options.format {
        Format::Delimited => delimited::write(&schema, batches, &options, &mut out)?,
        Format::JsonLines => json::write::<LineDelimited>(batches, &mut out)?,
        Format::JsonArray => json::write::<JsonArray>(batches, &mut out)?,
        Format::Parquet => parquet::write(schema, batches, &mut out)?,
        Format::Arrow => ipc::write_stream(&schema, batches, &mut out)?,
        Format::Feather => ipc::write_file(&schema, batches, &mut out)?,
        Format::Workbook | Format::Archive => return Err(unwritable),
    }
    Ok(out.flush()?)
}

/// True for the formats that state no types.
pub fn is_text(format: &str) -> bool {
    Options::parse(format)
        .is_ok_and(|options| !matches!(options.format, Format::Parquet | Format::Arrow | Format::Feather))
}

pub fn is_delimited(format: &str) -> bool {
    Options::parse(format)
        .is_ok_and(|options| matches!(options.format, Format::Delimited | Format::Workbook | Format::Archive))
}

/// Returns a field for times that are kept as they are written in ISO 8601, and converted to that from other forms.
pub fn times_as_text(name: &str) -> Field {
    Field::new(name, DataType::Utf8, true).with_metadata([(TIMES_AS_TEXT, "true")])
}

fn holds_times_as_text(field: &Field) -> bool {
    field.metadata().contains_key(TIMES_AS_TEXT)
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

fn read_bytes(mut file: File) -> Result<Vec<u8>> {
    check_size(file.metadata()?.len())?;
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    Ok(bytes)
}

fn check_size(bytes: u64) -> Result<()> {
    if bytes > MAX_TEXT_BYTES {
        return Err(Error::limit(
            "data",
            "CSV, JSON or a sheet may have 128 MiB when unpacked; split it, or use Parquet",
        ));
    }
    Ok(())
}

/// Never guesses an 8-bit encoding, because a wrong guess would change letters silently.
fn to_text(mut bytes: Vec<u8>, options: &Options) -> Result<String> {
    if bytes.starts_with(packed::GZIP_START) {
        bytes = packed::gunzip(&bytes)?;
    }
    if [packed::ZIP_START, b"\xd0\xcf\x11\xe0", b"PAR1\x15"].iter().any(|start| bytes.starts_with(start)) {
        return Err(invalid("is a workbook, an archive or Parquet; name its format, such as xlsx, zip or parquet"));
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

/// Quotes the first few of some names.
fn listed<'a>(names: impl Iterator<Item = &'a str>) -> String {
    const MOST: usize = 8;
    let quoted = names.enumerate().map(|(index, name)| if index < MOST { format!("`{name:.60}`") } else { "…".into() });
    Vec::from_iter(quoted.take(MOST + 1)).join(", ")
}
