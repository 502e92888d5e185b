//! Converts results to Arrow. A column of SQLite can hold values of any type, so it gets its declared type only if all
//! its values fit, and otherwise the narrowest type that loses none of them.

use std::sync::Arc;

use arrow_array::types::Date32Type;
use arrow_array::{ArrayRef, BinaryArray, Float64Array, Int64Array, RecordBatch, StringArray};
use arrow_cast::parse::{Parser, string_to_timestamp_nanos};
use arrow_ipc::writer::StreamWriter;
use arrow_schema::{DataType, Field, Schema, SchemaRef, TimeUnit};
use conclave_proto::v1::SqlRow;
use conclave_proto::v1::sql_value::Kind;

use super::rows::Rows;
use crate::Result;

/// Largest integer up to which a float is exact.
const MAX_EXACT_FLOAT: u64 = 1 << 53;

/// Returns the type with which a new table declares a column.
pub fn declared_type(data_type: &DataType) -> &'static str {
    match data_type {
        DataType::Boolean => "BOOLEAN",
        DataType::Date32 => "DATE TEXT",
        DataType::Timestamp(_, None) | DataType::Date64 => "TIMESTAMP TEXT",
        DataType::Timestamp(_, Some(_)) => "TIMESTAMPTZ TEXT",
        DataType::Binary | DataType::LargeBinary | DataType::BinaryView | DataType::FixedSizeBinary(_) => "BLOB",
        DataType::Dictionary(_, values) => declared_type(values),
        _ if data_type.is_integer() => "INTEGER",
        _ if data_type.is_floating() => "REAL",
        _ => "TEXT",
    }
}

pub fn schema_of(rows: &Rows, format: &str) -> Result<SchemaRef> {
    let mut candidates: Vec<Vec<DataType>> = Vec::new();
    for column in &rows.columns {
        // A text file gets times as they are stored.
        let declared = arrow_type(&column.declared_type)
            .filter(|declared| !declared.is_temporal() || !crate::formats::is_text(format));
        candidates.push(declared.into_iter().chain([DataType::Int64, DataType::Float64, DataType::Utf8]).collect());
    }
    let mut has_values = vec![false; candidates.len()];
    for page in rows.pages() {
        for (index, value) in page?.iter().flat_map(|row| row.values.iter().enumerate()) {
            let Some(value) = &value.kind else { continue };
            candidates[index].retain(|data_type| fits(value, data_type));
            has_values[index] = true;
        }
    }
    let fields = rows.columns.iter().zip(candidates).zip(has_values).map(|((column, candidates), has_values)| {
        let data_type = match has_values {
            true => candidates.into_iter().next().unwrap_or(DataType::Binary),
            false => arrow_type(&column.declared_type).unwrap_or(DataType::Utf8),
        };
        Field::new(&column.name, data_type, true)
    });
    Ok(Arc::new(Schema::new(fields.collect::<Vec<_>>())))
}

pub fn batch_of(schema: &SchemaRef, rows: &[SqlRow]) -> Result<RecordBatch> {
    let mut columns = Vec::new();
    for (index, field) in schema.fields().iter().enumerate() {
        let values = rows.iter().map(|row| row.values[index].kind.as_ref());
        let plain: ArrayRef = match field.data_type() {
            DataType::Int64 | DataType::Boolean => {
                Arc::new(values.map(|value| integer(value?)).collect::<Int64Array>())
            }
            DataType::Float64 => Arc::new(values.map(|value| real(value?)).collect::<Float64Array>()),
            DataType::Binary => Arc::new(values.map(|value| value.map(bytes)).collect::<BinaryArray>()),
            _ => Arc::new(values.map(|value| String::from_utf8(bytes(value?)).ok()).collect::<StringArray>()),
        };
        columns.push(arrow_cast::cast(&plain, field.data_type())?);
    }
    Ok(RecordBatch::try_new(schema.clone(), columns)?)
}

/// Encodes an IPC stream.
pub fn stream(schema: &Schema, batch: Option<RecordBatch>) -> Result<Vec<u8>> {
    let mut writer = StreamWriter::try_new(Vec::new(), schema)?;
    if let Some(batch) = batch {
        writer.write(&batch)?;
    }
    Ok(writer.into_inner()?)
}

/// Reverses [`declared_type`], and otherwise follows SQLite's rules for the affinity of a column.
pub fn arrow_type(declared: &str) -> Option<DataType> {
    let declared = declared.to_ascii_uppercase();
    let has = |words: &[&str]| words.iter().any(|word| declared.contains(word));
    Some(match declared.as_str() {
        "BOOLEAN" | "BOOL" => DataType::Boolean,
        "DATE TEXT" => DataType::Date32,
        "TIMESTAMP TEXT" => DataType::Timestamp(TimeUnit::Microsecond, None),
        "TIMESTAMPTZ TEXT" => DataType::Timestamp(TimeUnit::Microsecond, Some("+00:00".into())),
        _ if has(&["INT"]) => DataType::Int64,
        _ if has(&["CHAR", "CLOB", "TEXT"]) => DataType::Utf8,
        _ if has(&["BLOB"]) => DataType::Binary,
        _ if has(&["REAL", "FLOA", "DOUB", "NUM", "DEC"]) => DataType::Float64,
        _ => return None,
    })
}

fn fits(value: &Kind, data_type: &DataType) -> bool {
    match (data_type, value) {
        (DataType::Boolean, Kind::Integer(0 | 1)) | (DataType::Int64, Kind::Integer(_)) | (DataType::Binary, _) => true,
        (DataType::Float64, _) => real(value).is_some(),
        (DataType::Utf8, _) => !matches!(value, Kind::Blob(_)),
        (DataType::Date32, Kind::Text(text)) => text.len() == "2000-01-01".len() && Date32Type::parse(text).is_some(),
        (DataType::Timestamp(..), Kind::Text(text)) => string_to_timestamp_nanos(text).is_ok_and(|ns| ns % 1_000 == 0),
        _ => false,
    }
}

fn integer(value: &Kind) -> Option<i64> {
    if let Kind::Integer(integer) = value { Some(*integer) } else { None }
}

fn real(value: &Kind) -> Option<f64> {
    match value {
        Kind::Real(real) => Some(*real),
        Kind::Integer(integer) if integer.unsigned_abs() <= MAX_EXACT_FLOAT => Some(*integer as f64),
        _ => None,
    }
}

fn bytes(value: &Kind) -> Vec<u8> {
    match value {
        Kind::Integer(integer) => integer.to_string().into(),
        Kind::Real(real) => format!("{real:?}").into(),
        Kind::Text(text) => text.clone().into(),
        Kind::Blob(blob) => blob.to_vec(),
    }
}
