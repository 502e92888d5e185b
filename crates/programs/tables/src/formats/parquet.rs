//! Reads and writes Parquet. The library changes some values in silence, so those columns are first read raw.

use std::fs::File;
use std::io::Write;
use std::sync::Arc;

use arrow_schema::{DataType, Field, Schema, SchemaRef, TimeUnit};
use parquet::arrow::ArrowWriter;
use parquet::arrow::arrow_reader::{ArrowReaderOptions, ParquetRecordBatchReaderBuilder};
use parquet::basic::{Compression, ConvertedType, Type};
use parquet::column::reader::get_typed_column_reader;
use parquet::data_type::{FixedLenByteArrayType, Int96, Int96Type};
use parquet::errors::ParquetError;
use parquet::file::properties::WriterProperties;
use parquet::file::reader::{FileReader, SerializedFileReader};

use super::{BATCH_ROWS, Batches, Decoded, invalid};
use crate::{Error, Result};

/// The Parquet writer holds one row group in memory.
const ROW_GROUP_BYTES: usize = 32 << 20;
/// The Julian day of 1970-01-01.
const EPOCH_DAY: i128 = 2_440_588;
const DAY_NS: i128 = 86_400_000_000_000;

pub fn read(file: File) -> Result<Decoded> {
    let raw = SerializedFileReader::new(file.try_clone()?)?;
    let stated = raw.metadata().file_metadata().num_rows();
    let counted: i128 = raw.metadata().row_groups().iter().map(|group| i128::from(group.num_rows())).sum();
    if counted != stated.into() {
        return Err(invalid(format!(
            "states {stated} rows, but its row groups have {counted}; write it again with a current tool"
        )));
    }
    let mut builder = ParquetRecordBatchReaderBuilder::try_new(file.try_clone()?)?;
    let schema = Arc::new(exact_schema(&raw, builder.schema())?);
    if schema != *builder.schema() {
        builder = ParquetRecordBatchReaderBuilder::try_new_with_options(
            file,
            ArrowReaderOptions::new().with_schema(schema.clone()),
        )?;
    }
    Ok((schema, Box::new(builder.with_batch_size(BATCH_ROWS).build()?.map(|batch| batch.map_err(Error::from)))))
}

pub fn write(schema: SchemaRef, batches: Batches<'_>, out: &mut (dyn Write + Send)) -> Result<()> {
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

impl From<ParquetError> for Error {
    fn from(error: ParquetError) -> Error {
        invalid(format!("is not valid as Parquet: {error}"))
    }
}

/// Returns the types that hold the file's values.
fn exact_schema(raw: &dyn FileReader, usual: &Schema) -> Result<Schema> {
    let columns = raw.metadata().file_metadata().schema_descr();
    let mut fields = usual.fields().to_vec();
    for (index, column) in columns.columns().iter().enumerate() {
        let Some(field) = fields.get_mut(columns.get_column_root_idx(index)) else { continue };
        let is_interval = column.converted_type() == ConvertedType::INTERVAL
            && *field.data_type() != DataType::Interval(arrow_schema::IntervalUnit::YearMonth);
        if is_interval && any::<FixedLenByteArrayType>(raw, index, |value| !value.data().starts_with(&[0; 4]))? {
            return Err(invalid(format!(
                "has intervals with months in the column {}; write them as text",
                column.path()
            )));
        }
        if column.physical_type() == Type::INT96
            && any::<Int96Type>(raw, index, |time| i64::try_from(nanoseconds(time)).is_err())?
        {
            let is_inexact =
                |time: &Int96| nanoseconds(time) % 1_000 != 0 || i64::try_from(nanoseconds(time) / 1_000).is_err();
            let (DataType::Timestamp(_, zone), false) = (field.data_type(), any::<Int96Type>(raw, index, is_inexact)?)
            else {
                return Err(invalid(format!(
                    "has INT96 times outside the years 1678 to 2261 in the column {}; write them as TIMESTAMP_MICROS",
                    column.path()
                )));
            };
            *field =
                Field::clone(field).with_data_type(DataType::Timestamp(TimeUnit::Microsecond, zone.clone())).into();
        }
    }
    Ok(Schema::new_with_metadata(fields, usual.metadata().clone()))
}

fn nanoseconds(time: &Int96) -> i128 {
    let words = time.data();
    (i128::from(words[2] as i32) - EPOCH_DAY) * DAY_NS + (i128::from(words[1] as i32) << 32) + i128::from(words[0])
}

/// True if any value of a column passes `test`.
fn any<T: parquet::data_type::DataType>(raw: &dyn FileReader, column: usize, test: fn(&T::T) -> bool) -> Result<bool> {
    for group in 0..raw.num_row_groups() {
        let mut reader = get_typed_column_reader::<T>(raw.get_row_group(group)?.get_column_reader(column)?);
        let mut values = Vec::new();
        while reader.read_records(BATCH_ROWS, Some(&mut Vec::new()), Some(&mut Vec::new()), &mut values)?.0 > 0 {
            if std::mem::take(&mut values).iter().any(test) {
                return Ok(true);
            }
        }
    }
    Ok(false)
}
