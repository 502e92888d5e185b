//! Converts Arrow arrays to SQLite values and back, without loss. This is a stored format.

mod nested;

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type, UInt64Type};
use arrow_array::{
    Array, ArrayRef, BinaryArray, FixedSizeListArray, Float64Array, Int64Array, StringArray, UInt64Array, make_array,
    new_null_array,
};
use arrow_schema::{DataType, FieldRef};
use datafusion::arrow::array::ArrayData;
use datafusion::arrow::buffer::{Buffer, NullBuffer};

use rusqlite::types::Value;

use super::schema::cast;
use crate::Result;

/// The stored form of a type's values.
#[derive(Debug, PartialEq)]
pub enum Form<'a> {
    /// Also truth values, dates, times and durations.
    Integer,
    /// An integer with the highest bit flipped, which keeps the order.
    Unsigned,
    /// A real; but a blob for NaN, which SQLite would turn into null.
    Real,
    Text,
    Binary,
    /// Arrow's own bytes, of this number: decimals and intervals.
    Raw(usize),
    /// The bytes of the items. If an item is null, a byte for each item follows, 0 for null.
    Vector {
        item: &'a FieldRef,
        size: usize,
        width: usize,
    },
    /// See [`nested`].
    Nested,
}

impl Form<'_> {
    pub fn of(data_type: &DataType) -> Form<'_> {
        use DataType::*;
        match data_type {
            Dictionary(_, values) => Form::of(values),
            UInt64 => Form::Unsigned,
            Boolean | Date32 | Date64 | Time32(_) | Time64(_) | Timestamp(..) | Duration(_) => Form::Integer,
            Float16 | Float32 | Float64 => Form::Real,
            Utf8 | LargeUtf8 | Utf8View => Form::Text,
            Binary | LargeBinary | BinaryView | FixedSizeBinary(_) => Form::Binary,
            FixedSizeList(item, size) => {
                let width = item.data_type().primitive_width();
                width.map_or(Form::Nested, |width| Form::Vector { item, size: *size as usize, width })
            }
            other if other.is_integer() => Form::Integer,
            other => other.primitive_width().map_or(Form::Nested, Form::Raw),
        }
    }

    /// True if SQLite orders the stored values as DataFusion orders the originals, apart from NaN and -0.0.
    pub fn is_ordered(&self) -> bool {
        matches!(self, Form::Integer | Form::Unsigned | Form::Real | Form::Text | Form::Binary)
    }
}

pub fn encode_for_level_3(array: &ArrayRef) -> Result<Vec<Value>> {
    if Form::of(array.data_type()) == Form::Nested { nested::encode_streams(array) } else { encode(array) }
}

pub fn encode(array: &ArrayRef) -> Result<Vec<Value>> {
    if let DataType::Dictionary(_, values) = array.data_type() {
        return encode(&cast(array, values)?);
    }
    let form = Form::of(array.data_type());
    let plain = match form {
        Form::Integer => cast(array, &DataType::Int64)?,
        Form::Real => cast(array, &DataType::Float64)?,
        Form::Text => cast(array, &DataType::Utf8)?,
        Form::Binary => cast(array, &DataType::Binary)?,
        _ => array.clone(),
    };
    let nulls = plain.logical_nulls();
    let is_null = |row| nulls.as_ref().is_some_and(|nulls| nulls.is_null(row));
    (0..plain.len()).map(|row| if is_null(row) { Ok(Value::Null) } else { encode_one(&form, &plain, row) }).collect()
}

pub fn decode(values: &[Value], data_type: &DataType) -> Result<ArrayRef> {
    if values.iter().all(|value| matches!(value, Value::Null)) {
        return Ok(new_null_array(data_type, values.len()));
    }
    if let DataType::Dictionary(_, plain) = data_type {
        return Ok(cast(&decode(values, plain)?, data_type)?);
    }
    let cells = values.iter();
    let plain: ArrayRef = match Form::of(data_type) {
        // Arrow has no cast from Int64 to Time32.
        Form::Integer if matches!(data_type, DataType::Time32(_)) => decode(values, &DataType::Int32)?,
        Form::Integer => Arc::new(cells.map(integer).collect::<Int64Array>()),
        Form::Unsigned => {
            Arc::new(cells.map(|cell| integer(cell).map(|bits| (bits ^ i64::MIN) as u64)).collect::<UInt64Array>())
        }
        Form::Real => Arc::new(cells.map(real).collect::<Float64Array>()),
        Form::Text => Arc::new(cells.map(text).collect::<StringArray>()),
        Form::Binary => Arc::new(cells.map(blob).collect::<BinaryArray>()),
        Form::Raw(width) => from_raw(values, data_type, 1, width)?,
        Form::Vector { item, size, width } => {
            let nulls: NullBuffer = cells.map(|cell| blob(cell).is_some()).collect();
            let items = from_raw(values, item.data_type(), size, width)?;
            Arc::new(FixedSizeListArray::try_new(item.clone(), size as i32, items, Some(nulls))?)
        }
        Form::Nested => nested::decode(values, data_type)?,
    };
    Ok(cast(&plain, data_type)?)
}

/// Estimates the memory of a value.
pub fn size_bytes(value: &Value) -> usize {
    size_of::<i64>() + blob(value).map(<[u8]>::len).or(text(value).map(str::len)).unwrap_or(0)
}

fn encode_one(form: &Form<'_>, array: &ArrayRef, row: usize) -> Result<Value> {
    Ok(match form {
        Form::Integer => Value::Integer(array.as_primitive::<Int64Type>().value(row)),
        Form::Unsigned => Value::Integer(array.as_primitive::<UInt64Type>().value(row) as i64 ^ i64::MIN),
        Form::Real => match array.as_primitive::<Float64Type>().value(row) {
            real if real.is_nan() => Value::Blob(real.to_le_bytes().to_vec()),
            real => Value::Real(real),
        },
        Form::Text => Value::Text(array.as_string::<i32>().value(row).into()),
        Form::Binary => Value::Blob(array.as_binary::<i32>().value(row).to_vec()),
        Form::Raw(width) => to_raw(&array.slice(row, 1), *width),
        Form::Vector { width, .. } => to_raw(&array.as_fixed_size_list().value(row), *width),
        Form::Nested => nested::encode(array, row)?,
    })
}

fn to_raw(items: &ArrayRef, width: usize) -> Value {
    let data = items.to_data();
    let mut bytes = data.buffers()[0].as_slice()[data.offset() * width..][..data.len() * width].to_vec();
    if items.null_count() > 0 {
        bytes.extend((0..items.len()).map(|item| u8::from(items.is_valid(item))));
    }
    Value::Blob(bytes)
}

/// Joins the items of all cells, each of which has `size` items of `width` bytes.
fn from_raw(cells: &[Value], item: &DataType, size: usize, width: usize) -> Result<ArrayRef> {
    let mut bytes: Vec<u8> = Vec::with_capacity(cells.len() * size * width);
    let mut valid = vec![true; cells.len() * size];
    let mut has_null = false;
    let zeros = vec![0; size * width];
    for (cell, valid) in cells.iter().zip(valid.chunks_mut(size)) {
        let stored = blob(cell).and_then(|stored| stored.split_at_checked(size * width));
        let (items, flags) = stored.unwrap_or((zeros.as_slice(), zeros.as_slice()));
        bytes.extend_from_slice(items);
        has_null |= !flags.is_empty();
        valid.iter_mut().zip(flags).for_each(|(valid, flag)| *valid = *flag != 0);
    }
    let data = ArrayData::builder(item.clone()).len(valid.len()).add_buffer(Buffer::from(bytes)).align_buffers(true);
    Ok(make_array(data.nulls(has_null.then(|| NullBuffer::from(valid))).build()?))
}

fn integer(cell: &Value) -> Option<i64> {
    if let Value::Integer(integer) = cell { Some(*integer) } else { None }
}

fn real(cell: &Value) -> Option<f64> {
    if let Value::Real(real) = cell { Some(*real) } else { Some(f64::from_le_bytes(blob(cell)?.try_into().ok()?)) }
}

fn text(cell: &Value) -> Option<&str> {
    if let Value::Text(text) = cell { Some(text) } else { None }
}

fn blob(cell: &Value) -> Option<&[u8]> {
    if let Value::Blob(bytes) = cell { Some(bytes) } else { None }
}
