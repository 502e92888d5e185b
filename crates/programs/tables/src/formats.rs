//! Reads and writes rows as files: CSV, JSON, Parquet and Arrow IPC.
//!
//! A file is read right, or the error names the line and the option that settles it. See `docs/table-files.md`.

mod delimited;
mod json;
mod options;
#[cfg(test)]
mod tests;

use std::fmt::Display;
use std::fs::File;
use std::io::{BufRead, BufReader, BufWriter, Read, Write};

use arrow_array::RecordBatch;
use arrow_ipc::reader::StreamReader;
use arrow_ipc::writer::StreamWriter;
use arrow_json::writer::{JsonArray, LineDelimited};
use arrow_schema::{DataType, Field, Schema, SchemaRef};
use options::{Format, Options};
use parquet::arrow::ArrowWriter;
use parquet::arrow::arrow_reader::ParquetRecordBatchReaderBuilder;
use parquet::basic::Compression;
use parquet::errors::ParquetError;
use parquet::file::properties::WriterProperties;

use crate::{Error, Result};

const BATCH_ROWS: usize = 1_024;
/// A text file is held in memory, because the type of a column depends on all its values.
const MAX_TEXT_BYTES: u64 = 128 << 20;
/// The Parquet writer holds one row group in memory.
const ROW_GROUP_BYTES: usize = 32 << 20;

/// The columns and rows of a file.
pub type Decoded = (SchemaRef, Box<dyn Iterator<Item = Result<RecordBatch>>>);
type Batches<'a> = &'a mut dyn Iterator<Item = Result<RecordBatch>>;

/// Reads a file for a table, whose types settle what the file leaves open. The result may still need a cast.
/// `format` may carry options, as in `csv;decimal=comma`.
pub fn decode_as(format: &str, file: File, table: &Schema) -> Result<Decoded> {
    let options = Options::parse(format)?;
    let table = &Schema::new(Vec::from_iter(table.fields().iter().map(|field| as_written(field))));
    match options.format {
        Format::Delimited => delimited::read(read_text(file, &options)?, &options, table),
        Format::JsonLines | Format::JsonArray => json::read(read_text(file, &options)?, table),
        Format::Parquet => {
            let builder = ParquetRecordBatchReaderBuilder::try_new(file)?.with_batch_size(BATCH_ROWS);
            let schema = builder.schema().clone();
            Ok((schema, Box::new(builder.build()?.map(|batch| batch.map_err(Error::from)))))
        }
        Format::Arrow => read_streams(file),
    }
}

/// Writes a file.
pub fn encode(format: &str, schema: SchemaRef, batches: Batches<'_>, out: &mut (dyn Write + Send)) -> Result<()> {
    let options = Options::parse(format)?;
    if options.encoding.is_some() || options.header_line.is_some() || !options.skipped_lines.is_empty() {
        return Err(Error::invalid("format", "can have encoding, header and skip only for a file that is read"));
    }
    let mut out = BufWriter::with_capacity(1 << 20, out);
    match options.format {
        Format::Delimited => delimited::write(&schema, batches, &options, &mut out)?,
        Format::JsonLines => json::write::<LineDelimited>(batches, &mut out)?,
        Format::JsonArray => json::write::<JsonArray>(batches, &mut out)?,
        Format::Parquet => write_parquet(schema, batches, &mut out)?,
        Format::Arrow => {
            let mut writer = StreamWriter::try_new(&mut out, &schema)?;
            for batch in batches {
                writer.write(&batch?)?;
            }
            writer.finish()?;
        }
    }
    Ok(out.flush()?)
}

impl From<ParquetError> for Error {
    fn from(error: ParquetError) -> Error {
        invalid(format!("is not valid as Parquet: {error}"))
    }
}

/// Leaves a UUID as text, because it may have hyphens, unlike other bytes.
fn as_written(field: &Field) -> Field {
    let is_uuid = field.extension_type_name() == Some("arrow.uuid");
    if is_uuid { Field::new(field.name(), DataType::Utf8, true) } else { field.clone() }
}

/// True if a column of dates would lose the time of day in `text`.
fn loses_time(data_type: &DataType, text: &str) -> bool {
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

fn write_parquet(schema: SchemaRef, batches: Batches<'_>, out: &mut (dyn Write + Send)) -> Result<()> {
    let properties = WriterProperties::builder().set_compression(Compression::SNAPPY).build();
    let mut writer = ArrowWriter::try_new(out, schema, Some(properties))?;
    for batch in batches {
        writer.write(&batch?)?;
        if writer.in_progress_size() > ROW_GROUP_BYTES {
            writer.flush()?;
        }
    }
    writer.close()?;
    Ok(())
}

/// Reads IPC streams in a row. The returned schema is that of the first, and each batch has that of its own stream.
fn read_streams(file: File) -> Result<Decoded> {
    let mut stream = StreamReader::try_new(BufReader::new(file), None)?;
    let schema = stream.schema();
    let mut next = move || -> Result<Option<RecordBatch>> {
        loop {
            let batch = stream.next().transpose()?;
            let source = stream.get_mut();
            if batch.is_some() || source.fill_buf()?.is_empty() {
                return Ok(batch);
            }
            // A stream does not give its reader back, which holds the start of the next stream.
            let unused = BufReader::new(source.get_ref().try_clone()?);
            stream = StreamReader::try_new(std::mem::replace(source, unused), None)?;
        }
    };
    Ok((schema, Box::new(std::iter::from_fn(move || next().transpose()))))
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
