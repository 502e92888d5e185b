//! Stores a list, map or struct as the cells of its items or fields in a row, each after a tag.
//!
//! Before feature level 4, each value is an Arrow IPC stream. Its first byte is no tag.

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, ListArray, MapArray, RecordBatch, StructArray, UInt32Array};
use arrow_schema::DataType;
use bytes::Buf;
use datafusion::arrow::buffer::{NullBuffer, OffsetBuffer};
use datafusion::arrow::compute::take;
use prost::encoding::{decode_varint, encode_varint};
use rusqlite::types::Value;

use crate::datasets::data;
use crate::{Error, Result};

const NULL: u8 = 0;
/// A varint in zigzag encoding follows.
const INTEGER: u8 = 1;
/// Eight little-endian bytes follow.
const REAL: u8 = 2;
/// The length follows as a varint, and then the bytes.
const TEXT: u8 = 3;
const BLOB: u8 = 4;
const STREAM: u8 = 0xff;

/// Encodes a row that is not null.
pub fn encode(array: &ArrayRef, row: usize) -> Result<Value> {
    let mut bytes = Vec::new();
    parts(array, row)?.iter().for_each(|part| pack(part, &mut bytes));
    Ok(Value::Blob(bytes))
}

pub fn encode_streams(array: &ArrayRef) -> Result<Vec<Value>> {
    let stream = |row: usize| -> Result<Value> {
        // Unlike a slice, the copy holds no bytes of other rows.
        let value = take(array.as_ref(), &UInt32Array::from(vec![row as u32]), None)?;
        if value.logical_null_count() > 0 {
            return Ok(Value::Null);
        }
        let batch = RecordBatch::try_from_iter([("", value)])?;
        Ok(Value::Blob(data::to_ipc(&batch.schema(), Some(&batch))?))
    };
    (0..array.len()).map(stream).collect()
}

/// Returns every kind of list as a `List`.
pub fn decode(cells: &[Value], data_type: &DataType) -> Result<ArrayRef> {
    let nulls = Some(NullBuffer::from_iter(cells.iter().map(|cell| *cell != Value::Null)));
    let rows = cells.iter().map(unpack).collect::<Result<Vec<_>>>()?;
    let offsets = OffsetBuffer::from_lengths(rows.iter().map(Vec::len));
    let mut rows = Vec::from_iter(rows.into_iter().map(Vec::into_iter));
    let mut items = |data_type| super::decode(&Vec::from_iter(rows.iter_mut().flatten()), data_type);
    Ok(match data_type {
        DataType::List(item) | DataType::LargeList(item) | DataType::FixedSizeList(item, _) => {
            Arc::new(ListArray::try_new(item.clone(), offsets, items(item.data_type())?, nulls)?)
        }
        DataType::Map(entry, is_sorted) => Arc::new(MapArray::try_new(
            entry.clone(),
            offsets,
            items(entry.data_type())?.as_struct().clone(),
            nulls,
            *is_sorted,
        )?),
        DataType::Struct(fields) => {
            let arrays = fields.iter().map(|field| {
                super::decode(
                    &Vec::from_iter(rows.iter_mut().map(|row| row.next().unwrap_or(Value::Null))),
                    field.data_type(),
                )
            });
            Arc::new(StructArray::try_new_with_length(
                fields.clone(),
                arrays.collect::<Result<_>>()?,
                nulls,
                cells.len(),
            )?)
        }
        _ => return Err(damaged()),
    })
}

fn parts(array: &ArrayRef, row: usize) -> Result<Vec<Value>> {
    match array.data_type() {
        DataType::List(_) => super::encode(&array.as_list::<i32>().value(row)),
        DataType::LargeList(_) => super::encode(&array.as_list::<i64>().value(row)),
        DataType::FixedSizeList(..) => super::encode(&array.as_fixed_size_list().value(row)),
        DataType::Map(..) => super::encode(&(Arc::new(array.as_map().value(row)) as ArrayRef)),
        DataType::Struct(_) => {
            array.as_struct().columns().iter().map(|field| Ok(super::encode(&field.slice(row, 1))?.remove(0))).collect()
        }
        other => Err(Error::sql(format!("values of the type {other} cannot be stored"))),
    }
}

fn pack(part: &Value, bytes: &mut Vec<u8>) {
    let (tag, number, rest): (u8, Option<u64>, &[u8]) = match part {
        Value::Null => (NULL, None, &[]),
        Value::Integer(integer) => (INTEGER, Some(((integer << 1) ^ (integer >> 63)) as u64), &[]),
        Value::Real(real) => (REAL, None, &real.to_le_bytes()),
        Value::Text(text) => (TEXT, Some(text.len() as u64), text.as_bytes()),
        Value::Blob(blob) => (BLOB, Some(blob.len() as u64), blob),
    };
    bytes.push(tag);
    if let Some(number) = number {
        encode_varint(number, bytes);
    }
    bytes.extend_from_slice(rest);
}

fn unpack(cell: &Value) -> Result<Vec<Value>> {
    let mut bytes = super::blob(cell).unwrap_or_default();
    if bytes.starts_with(&[STREAM]) {
        return parts(data::from_ipc(bytes)?.column(0), 0);
    }
    let mut parts = Vec::new();
    while let Some(tag) = bytes.split_off_first() {
        parts.push(take_part(*tag, &mut bytes).ok_or_else(damaged)?);
    }
    Ok(parts)
}

fn take_part(tag: u8, bytes: &mut &[u8]) -> Option<Value> {
    match tag {
        NULL => Some(Value::Null),
        INTEGER => {
            decode_varint(bytes).ok().map(|number| Value::Integer((number >> 1) as i64 ^ -((number & 1) as i64)))
        }
        REAL => bytes.try_get_f64_le().ok().map(Value::Real),
        TEXT | BLOB => {
            let length = decode_varint(bytes).ok()? as usize;
            let content = bytes.split_off(..length)?.to_vec();
            if tag == BLOB { Some(Value::Blob(content)) } else { String::from_utf8(content).ok().map(Value::Text) }
        }
        _ => None,
    }
}

fn damaged() -> Error {
    Error::sql("a stored list or struct is damaged; restore the table's room from a backup")
}
