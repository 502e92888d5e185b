//! Reads the rows of requests, and writes those of responses.

use std::fs::File;
use std::io::{self, Read, Write};
use std::sync::Arc;

use arrow_array::{ArrayRef, RecordBatch, RecordBatchOptions};
use arrow_ipc::MetadataVersion;
use arrow_ipc::reader::StreamReader;
use arrow_ipc::writer::{IpcWriteOptions, StreamWriter};
use arrow_schema::{Field, Schema, SchemaRef};
use conclave_proto::status::ApiError;
use conclave_proto::v1::{ImportReport, TableData, TableRecord, TableRecords};
use datafusion::arrow::compute::concat_batches;
use prost::Message;

use super::scan::MAX_BATCH_ROWS;
use super::table::Table;
use super::{decimals, values};
use crate::formats::Omitted;
use crate::{Error, Result, Spool, Store, formats};

pub const ARROW: &str = "arrow";
const RECORDS: &str = "records";
/// A form of results for people to read; see [`decimals`].
const DECIMAL_RECORDS: &str = "records;float32=decimal";
const DEFAULT_FORMAT: &str = "jsonl";
/// Maximum size of an input in the format `records`, which is decoded as a whole.
const MAX_RECORDS_BYTES: usize = 64 << 20;
/// Maximum size of a result without a spool, and the usual size of a part.
const PART_BYTES: usize = 1 << 20;
/// The smallest alignment of Arrow IPC, which keeps stored values small.
const IPC_ALIGNMENT: usize = 8;

pub type Batches = Box<dyn Iterator<Item = Result<RecordBatch>>>;

/// Decodes rows. Formats without exact types take them from the columns of `known`.
pub fn read(
    store: &mut Store,
    rows: Option<TableData>,
    known: &Schema,
    omitted: Omitted,
    report: &mut ImportReport,
) -> Result<(SchemaRef, Batches)> {
    let Some(rows) = rows.filter(|rows| !rows.data.is_empty() || !rows.spool.is_empty()) else {
        return Ok((Arc::new(Schema::empty()), Box::new(std::iter::empty())));
    };
    let spool = match (rows.format.as_str(), rows.spool.as_str()) {
        (RECORDS, "") => return read_records(&rows.data, known, omitted),
        (_, "") => {
            let mut spool = store.new_spool()?;
            spool.write_all(&rows.data)?;
            spool
        }
        (_, id) => store.take_spool(id)?,
    };
    match or_default(&rows.format) {
        RECORDS => read_records(&read_bounded(spool.into_file()?)?, known, omitted),
        format => formats::decode(format, spool.into_file()?, known, omitted, report),
    }
}

/// Gives a report the types in which the rows were stored. Returns `None` if it says nothing.
pub fn with_types_of(table: &Table, mut report: ImportReport) -> Option<ImportReport> {
    for reported in &mut report.columns {
        if let Some(column) = table.columns.iter().find(|column| column.name() == reported.name) {
            reported.data_type = column.data_type().to_string();
        }
    }
    (report != ImportReport::default()).then_some(report)
}

/// Encodes a result. In the format `arrow`, even an empty result has a part, which carries the schema.
pub fn write(
    store: &mut Store,
    format: &str,
    schema: SchemaRef,
    batches: &mut dyn Iterator<Item = Result<RecordBatch>>,
) -> Result<TableData> {
    let format = or_default(format);
    let mut row_count = 0;
    let mut counted = batches.inspect(|batch| row_count += batch.as_ref().map_or(0, RecordBatch::num_rows) as u64);
    let mut output = Output { store: &mut *store, inline: Vec::new(), spool: None, part_sizes: Vec::new() };
    if matches!(format, ARROW | RECORDS | DECIMAL_RECORDS) {
        counted.try_for_each(|batch| output.add_batch(format, &schema, &batch?))?;
        if output.part_sizes.is_empty() && format == ARROW {
            output.add_part(&to_ipc(&schema, None)?)?;
        }
    } else {
        formats::encode(format, schema, &mut counted, &mut output)?;
    }
    let Output { inline, spool, part_sizes, .. } = output;
    let spool = spool.map(|spool| store.keep_spool(spool)).transpose()?.unwrap_or_default();
    Ok(TableData { format: format.into(), data: inline.into(), spool, part_sizes, row_count })
}

/// Builds a batch, which may have no columns.
pub fn batch(schema: SchemaRef, arrays: Vec<ArrayRef>, rows: usize) -> Result<RecordBatch> {
    Ok(RecordBatch::try_new_with_options(schema, arrays, &RecordBatchOptions::new().with_row_count(Some(rows)))?)
}

pub fn to_ipc(schema: &Schema, batch: Option<&RecordBatch>) -> Result<Vec<u8>> {
    let options = IpcWriteOptions::try_new(IPC_ALIGNMENT, false, MetadataVersion::V5)?;
    let mut writer = StreamWriter::try_new_with_options(Vec::new(), schema, options)?;
    if let Some(batch) = batch {
        writer.write(batch)?;
    }
    Ok(writer.into_inner()?)
}

/// Decodes one IPC stream into one batch.
pub fn from_ipc(stream: &[u8]) -> Result<RecordBatch> {
    let reader = StreamReader::try_new(stream, None)?;
    let schema = reader.schema();
    let batches = reader.collect::<Result<Vec<_>, _>>()?;
    Ok(concat_batches(&schema, &batches)?)
}

fn or_default(format: &str) -> &str {
    if format.is_empty() { DEFAULT_FORMAT } else { format }
}

fn read_bounded(mut file: File) -> Result<Vec<u8>> {
    let size = file.metadata()?.len() as usize;
    if size > MAX_RECORDS_BYTES {
        return Err(ApiError::too_large("rows", MAX_RECORDS_BYTES, size).into());
    }
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    Ok(bytes)
}

fn read_records(bytes: &[u8], known: &Schema, omitted: Omitted) -> Result<(SchemaRef, Batches)> {
    let records = TableRecords::decode(bytes)
        .map_err(|error| Error::invalid("rows", format!("must be a TableRecords: {error}")))?
        .records;
    let typed = |field: Field| {
        known
            .field_with_name(field.name())
            .ok()
            .filter(|known| !known.data_type().is_null())
            .cloned()
            .unwrap_or(field)
            .with_nullable(true)
    };
    let schema =
        Arc::new(Schema::new(values::infer_fields(&mut records.iter()).into_iter().map(typed).collect::<Vec<_>>()));
    let shared = schema.clone();
    let batches = (0..records.len()).step_by(MAX_BATCH_ROWS).flat_map(move |start| {
        let rows: Vec<Option<&TableRecord>> = records[start..].iter().take(MAX_BATCH_ROWS).map(Some).collect();
        let named = |record: &&TableRecord| {
            record.fields.iter().filter_map(|field| shared.index_of(&field.name).ok()).collect()
        };
        match values::to_columns(&rows, shared.fields()).and_then(|arrays| batch(shared.clone(), arrays, rows.len())) {
            Ok(whole) if omitted == Omitted::Absent => {
                formats::split_by_shape(&whole, rows.iter().flatten().map(named).collect())
            }
            other => vec![other],
        }
    });
    Ok((schema, Box::new(batches)))
}

/// The bytes of a result, which move to a spool when they outgrow a response.
struct Output<'a> {
    store: &'a mut Store,
    inline: Vec<u8>,
    spool: Option<Spool>,
    part_sizes: Vec<u32>,
}

impl Output<'_> {
    fn add_batch(&mut self, format: &str, schema: &Schema, batch: &RecordBatch) -> Result<()> {
        let rows = batch.num_rows();
        if rows == 0 {
            return Ok(());
        }
        let whole = encode_part(format, schema, batch)?;
        if whole.len() < 2 * PART_BYTES || rows == 1 {
            return self.add_part(&whole);
        }
        let step = rows.div_ceil(whole.len() / PART_BYTES);
        drop(whole);
        for start in (0..rows).step_by(step) {
            self.add_part(&encode_part(format, schema, &batch.slice(start, step.min(rows - start)))?)?;
        }
        Ok(())
    }

    fn add_part(&mut self, part: &[u8]) -> Result<()> {
        self.part_sizes.push(part.len() as u32);
        Ok(self.write_all(part)?)
    }
}

impl Write for Output<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.spool.is_none() && self.inline.len() + bytes.len() > PART_BYTES {
            let spool = self.spool.insert(self.store.new_spool().map_err(io::Error::other)?);
            spool.write_all(&std::mem::take(&mut self.inline))?;
        }
        match &mut self.spool {
            Some(spool) => spool.write(bytes),
            None => self.inline.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn encode_part(format: &str, schema: &Schema, batch: &RecordBatch) -> Result<Vec<u8>> {
    if format == ARROW {
        return to_ipc(schema, Some(batch));
    }
    if format == DECIMAL_RECORDS {
        let widened = decimals::widen(batch)?;
        return encode_part(RECORDS, widened.schema_ref(), &widened);
    }
    Ok(TableRecords { records: values::from_columns(batch.columns(), schema.fields(), batch.num_rows())? }
        .encode_to_vec())
}
