//! Converts between Arrow arrays and the API's typed values, which clients without Arrow use.

use std::collections::HashMap;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::Float64Type;
use arrow_array::{
    Array, ArrayRef, BinaryArray, BooleanArray, Float64Array, Int64Array, ListArray, MapArray, StringArray,
    StructArray, new_null_array,
};
use arrow_cast::display::array_value_to_string;
use arrow_schema::{DataType, Field, FieldRef, Fields, TimeUnit};
use conclave_proto::v1::table_value::Kind;
use conclave_proto::v1::{TableField, TableList, TableRecord, TableValue};
use datafusion::arrow::buffer::{NullBuffer, OffsetBuffer};
use serde_json::{Value, json};

use super::cells::Form;
use super::losses::{NUMBER_AS_TIME, is_code, is_number_as_time};
use super::schema::{bad_column, cast, convert, number_in_untyped};
use crate::Result;
use crate::formats::{loses_time, shapes};

const EXTENSION: &str = "ARROW:extension:name";
const JSON: &str = "arrow.json";
const UUID: &str = "arrow.uuid";

/// A value, or null.
pub type Cell<'a> = Option<&'a Kind>;

pub fn cell(value: &Option<TableValue>) -> Cell<'_> {
    value.as_ref()?.kind.as_ref()
}

pub fn is_uuid(field: &Field) -> bool {
    field.extension_type_name() == Some(UUID)
}

/// Chooses a field for each name in `records`, in the order of first appearance.
pub fn infer_fields(records: &mut dyn Iterator<Item = &TableRecord>) -> Vec<Field> {
    let mut names = Vec::new();
    let mut columns: HashMap<&str, Vec<&Kind>> = HashMap::new();
    for field in records.flat_map(|record| &record.fields) {
        if !columns.contains_key(field.name.as_str()) {
            names.push(field.name.as_str());
        }
        columns.entry(&field.name).or_default().extend(cell(&field.value));
    }
    names.into_iter().map(|name| infer(name, &columns[name])).collect()
}

/// Chooses the type that holds all values. Mixed values become text.
pub fn infer(name: &str, values: &[&Kind]) -> Field {
    let field = |data_type| Field::new(name, data_type, true);
    let Some(&first) = values.first() else { return shapes::untyped(name) };
    if values.iter().any(|&value| std::mem::discriminant(value) != std::mem::discriminant(first)) {
        return field(if values.iter().all(|value| fits_real(value)) { DataType::Float64 } else { DataType::Utf8 });
    }
    match first {
        Kind::Boolean(_) => field(DataType::Boolean),
        Kind::Integer(_) => field(DataType::Int64),
        Kind::Real(_) => field(DataType::Float64),
        Kind::Text(_) => field(DataType::Utf8),
        Kind::Binary(_) => field(DataType::Binary),
        Kind::Date(_) => field(DataType::Date32),
        Kind::Timestamp(_) => field(DataType::Timestamp(TimeUnit::Microsecond, Some("UTC".into()))),
        Kind::Uuid(_) => field(DataType::FixedSizeBinary(16)).with_metadata([(EXTENSION, UUID)]),
        Kind::Json(_) => field(DataType::Utf8).with_metadata([(EXTENSION, JSON)]),
        Kind::List(_) => {
            let items = values.iter().copied().filter_map(list).flatten().filter_map(|item| item.kind.as_ref());
            field(DataType::List(Arc::new(infer("item", &items.collect::<Vec<_>>()))))
        }
        Kind::Record(_) => {
            let fields = infer_fields(&mut values.iter().copied().filter_map(record));
            field(if fields.len() <= shapes::MAX_STRUCT_FIELDS {
                DataType::Struct(fields.into())
            } else {
                DataType::Utf8
            })
        }
    }
}

/// Builds an array of the field's type.
pub fn to_array(cells: &[Cell<'_>], field: &Field) -> Result<ArrayRef> {
    if cells.iter().all(Option::is_none) {
        return Ok(new_null_array(field.data_type(), cells.len()));
    }
    if shapes::is_untyped(field) && cells.iter().flatten().any(|kind| real(kind).is_some()) {
        return Err(number_in_untyped(field));
    }
    if is_number_as_time(&DataType::Float64, field.data_type())
        && cells.iter().flatten().any(|kind| real(kind).is_some())
    {
        return Err(bad_column(field, NUMBER_AS_TIME));
    }
    let nulls = Some(cells.iter().map(Option::is_some).collect::<NullBuffer>());
    let misfit = || bad_column(field, format!("has the type {}, which a value does not fit", field.data_type()));
    let array: ArrayRef = match field.data_type() {
        DataType::List(item) | DataType::LargeList(item) | DataType::FixedSizeList(item, _) => {
            let lists = all(cells, list).ok_or_else(misfit)?;
            let offsets = OffsetBuffer::from_lengths(lists.iter().map(|list| list.map_or(0, <[_]>::len)));
            let items: Vec<_> = lists.into_iter().flatten().flatten().map(|item| item.kind.as_ref()).collect();
            Arc::new(ListArray::try_new(item.clone(), offsets, to_array(&items, item)?, nulls)?)
        }
        DataType::Map(entry, is_sorted) => {
            let lists = to_array(cells, &field.clone().with_data_type(DataType::List(entry.clone())))?;
            let (_, offsets, entries, _) = lists.as_list::<i32>().clone().into_parts();
            Arc::new(MapArray::try_new(entry.clone(), offsets, entries.as_struct().clone(), nulls, *is_sorted)?)
        }
        DataType::Struct(fields) => {
            let arrays = to_columns(&all(cells, record).ok_or_else(misfit)?, fields)?;
            Arc::new(StructArray::try_new_with_length(fields.clone(), arrays, nulls, cells.len())?)
        }
        _ if is_uuid(field) => Arc::new(BinaryArray::from_iter(all(cells, uuid).ok_or_else(misfit)?)),
        other => to_plain(cells, other).ok_or_else(misfit)?,
    };
    convert(&array, field)
}

/// Builds one array for each field.
pub fn to_columns(records: &[Option<&TableRecord>], fields: &Fields) -> Result<Vec<ArrayRef>> {
    let positions: HashMap<&str, usize> = fields.iter().map(|field| field.name().as_str()).zip(0..).collect();
    let mut columns: Vec<Vec<Cell<'_>>> = vec![vec![None; records.len()]; fields.len()];
    for (row, record) in records.iter().enumerate() {
        for given in record.iter().flat_map(|record| &record.fields) {
            let unknown = || {
                bad_column(&infer(&given.name, &[]), "is not a field of its struct; add it with the option `evolve`")
            };
            columns[*positions.get(given.name.as_str()).ok_or_else(unknown)?][row] = cell(&given.value);
        }
    }
    columns.iter().zip(fields.iter()).map(|(cells, field)| to_array(cells, field)).collect()
}

/// Builds an array of a simple type that can be cast to `target`.
fn to_plain(cells: &[Cell<'_>], target: &DataType) -> Option<ArrayRef> {
    let would_change = |kind: &&Kind| match (kind, target) {
        (Kind::Text(text), _) if target.is_numeric() => is_code(text),
        (Kind::Timestamp(text) | Kind::Text(text), _) => loses_time(target, text),
        (Kind::Integer(value), DataType::Boolean) => !matches!(value, 0 | 1),
        (Kind::Integer(value), DataType::Float64) => *value as f64 as i128 != i128::from(*value),
        _ => false,
    };
    if cells.iter().flatten().any(would_change) {
        return None;
    }
    if Form::of(target) == Form::Binary {
        return Some(Arc::new(BinaryArray::from_iter(all(cells, binary)?)));
    }
    if let Some(values) = all(cells, |kind| if let Kind::Boolean(value) = kind { Some(*value) } else { None }) {
        return Some(Arc::new(BooleanArray::from(values)));
    }
    if let Some(values) = all(cells, |kind| if let Kind::Integer(value) = kind { Some(*value) } else { None }) {
        return Some(Arc::new(Int64Array::from(values)));
    }
    if target.is_floating()
        && let Some(values) = all(cells, real)
    {
        return Some(Arc::new(Float64Array::from(values)));
    }
    Some(Arc::new(StringArray::from_iter(all(cells, text)?)))
}

/// Reads every cell that is not null, unless one has another kind.
fn all<'a, T>(cells: &[Cell<'a>], read: fn(&'a Kind) -> Option<T>) -> Option<Vec<Option<T>>> {
    cells.iter().map(|cell| cell.map_or(Some(None), |kind| read(kind).map(Some))).collect()
}

fn list(kind: &Kind) -> Option<&[TableValue]> {
    if let Kind::List(list) = kind { Some(&list.values) } else { None }
}

fn record(kind: &Kind) -> Option<&TableRecord> {
    if let Kind::Record(record) = kind { Some(record) } else { None }
}

fn real(kind: &Kind) -> Option<f64> {
    match kind {
        Kind::Integer(value) => Some(*value as f64),
        Kind::Real(value) => Some(*value),
        _ => None,
    }
}

fn fits_real(kind: &Kind) -> bool {
    match kind {
        Kind::Integer(value) => value.unsigned_abs() <= shapes::MAX_EXACT_INTEGER,
        other => matches!(other, Kind::Real(_)),
    }
}

fn binary(kind: &Kind) -> Option<Vec<u8>> {
    if let Kind::Text(text) = kind { Some(text.as_bytes().to_vec()) } else { uuid(kind) }
}

fn uuid(kind: &Kind) -> Option<Vec<u8>> {
    match kind {
        Kind::Binary(bytes) => Some(bytes.to_vec()),
        Kind::Uuid(text) | Kind::Text(text) => hex::decode(text.replace('-', "")).ok(),
        _ => None,
    }
}

fn text(kind: &Kind) -> Option<String> {
    match kind {
        Kind::Text(text) | Kind::Date(text) | Kind::Timestamp(text) | Kind::Uuid(text) | Kind::Json(text) => {
            Some(text.clone())
        }
        Kind::Real(value) => Some(value.to_string()),
        other => Some(to_json(Some(other))?.to_string()),
    }
}

/// Returns `None` for a value that contains bytes.
fn to_json(value: Cell<'_>) -> Option<Value> {
    let Some(kind) = value else { return Some(Value::Null) };
    match kind {
        Kind::Boolean(value) => Some(json!(value)),
        Kind::Integer(value) => Some(json!(value)),
        Kind::Real(value) => Some(json!(value)),
        Kind::Text(text) | Kind::Date(text) | Kind::Timestamp(text) | Kind::Uuid(text) => Some(json!(text)),
        Kind::Json(text) => serde_json::from_str(text).ok(),
        Kind::Binary(_) => None,
        Kind::List(list) => list.values.iter().map(|item| to_json(item.kind.as_ref())).collect(),
        Kind::Record(record) => {
            let fields = record.fields.iter().map(|field| Some((field.name.clone(), to_json(cell(&field.value))?)));
            fields.collect::<Option<_>>().map(Value::Object)
        }
    }
}

pub fn from_columns(arrays: &[ArrayRef], fields: &[FieldRef], rows: usize) -> Result<Vec<TableRecord>> {
    let mut records = vec![TableRecord::default(); rows];
    for (array, field) in arrays.iter().zip(fields) {
        for (record, value) in records.iter_mut().zip(from_array(array, field)?) {
            record.fields.push(TableField { name: field.name().clone(), value: Some(value) });
        }
    }
    Ok(records)
}

pub fn from_array(array: &ArrayRef, field: &Field) -> Result<Vec<TableValue>> {
    let array = match (array.data_type(), Form::of(array.data_type())) {
        (_, Form::Real) => cast(array, &DataType::Float64)?,
        (_, Form::Binary) => cast(array, &DataType::Binary)?,
        (DataType::Date64, _) => cast(array, &DataType::Date32)?,
        _ => array.clone(),
    };
    let nulls = array.logical_nulls();
    let value = |row| -> Result<TableValue> {
        let is_valid = nulls.as_ref().is_none_or(|nulls| nulls.is_valid(row));
        Ok(TableValue { kind: is_valid.then(|| from_row(&array, field, row)).transpose()? })
    };
    (0..array.len()).map(value).collect()
}

fn from_row(array: &ArrayRef, field: &Field, row: usize) -> Result<Kind> {
    let text = || array_value_to_string(array.as_ref(), row);
    let list = |items: ArrayRef, item: &Field| from_array(&items, item).map(|values| Kind::List(TableList { values }));
    Ok(match array.data_type() {
        DataType::Boolean => Kind::Boolean(array.as_boolean().value(row)),
        DataType::Float64 => Kind::Real(array.as_primitive::<Float64Type>().value(row)),
        DataType::Binary if is_uuid(field) => Kind::Uuid(hex::encode(array.as_binary::<i32>().value(row))),
        DataType::Binary => Kind::Binary(array.as_binary::<i32>().value(row).to_vec().into()),
        DataType::Date32 => Kind::Date(text()?),
        DataType::Timestamp(..) => Kind::Timestamp(text()?),
        DataType::List(item) => list(array.as_list::<i32>().value(row), item)?,
        DataType::LargeList(item) => list(array.as_list::<i64>().value(row), item)?,
        DataType::FixedSizeList(item, _) => list(array.as_fixed_size_list().value(row), item)?,
        DataType::Map(entry, _) => list(Arc::new(array.as_map().value(row)), entry)?,
        DataType::Struct(fields) => {
            Kind::Record(from_columns(array.slice(row, 1).as_struct().columns(), fields, 1)?.pop().unwrap_or_default())
        }
        // An unsigned integer beyond 63 bits stays text.
        other if other.is_integer() => {
            let digits = text()?;
            digits.parse::<i64>().map_or(Kind::Text(digits), Kind::Integer)
        }
        _ if field.extension_type_name() == Some(JSON) => Kind::Json(text()?),
        _ => Kind::Text(text()?),
    })
}
