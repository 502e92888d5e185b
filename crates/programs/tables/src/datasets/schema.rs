//! Reads, checks and describes schemas, and converts arrays to the types of columns.

use std::collections::HashSet;
use std::fmt::Display;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::timezone::Tz;
use arrow_array::types::Float64Type;
use arrow_array::{Array, ArrayRef, StringArray, new_null_array};
use arrow_cast::{CastOptions, cast_with_options};
use arrow_schema::{ArrowError, DataType, Field, FieldRef, Schema, TimeUnit};
use conclave_proto::v1::{ErrorReason, TableColumn};

use super::{data, values};
use crate::formats::{intervals, shapes};
use crate::{Error, Result};

/// The column under which SQL's UPDATE and DELETE see the ids of rows.
pub const ROW_ID: &str = "_rowid";
const MAX_COLUMNS: usize = 900;
const MAX_NAME_BYTES: usize = 255;
/// Maximum size of an encoded schema, which every call decodes.
const MAX_SCHEMA_BYTES: usize = 256 << 10;
/// Maximum length of a type's text, whose parser recurses.
const MAX_TYPE_BYTES: usize = 1_024;
const MAX_DEPTH: usize = 16;
/// Maximum length of a type with a fixed size, for which even a null takes memory.
const MAX_FIXED_SIZE: i32 = 16_384;

/// Joins the two forms in which a request can give columns.
pub fn of_request(columns: &[TableColumn], arrow: &[u8]) -> Result<Schema> {
    let mut fields = columns.iter().map(parse).collect::<Result<Vec<_>>>()?;
    if arrow.is_empty() {
        return Ok(Schema::new(fields));
    }
    let given = data::from_ipc(arrow)?.schema();
    fields.extend(given.fields().iter().cloned());
    Ok(Schema::new_with_metadata(fields, given.metadata().clone()))
}

pub fn parse(column: &TableColumn) -> Result<FieldRef> {
    let children = column.children.iter().map(parse).collect::<Result<Vec<_>>>()?;
    let unknown = || {
        let rule = "must be an Arrow type such as Int64, Float64, Utf8, Boolean or FixedSizeList(3 x Float32)";
        Error::invalid("data_type", format!("{rule}, but {:?} has {:?}", column.name, column.data_type))
    };
    let data_type = match (column.data_type.as_str(), children.as_slice()) {
        ("List", [item]) => DataType::List(item.clone()),
        ("LargeList", [item]) => DataType::LargeList(item.clone()),
        ("FixedSizeList", [item]) => DataType::FixedSizeList(item.clone(), column.size as i32),
        ("Struct", fields) => DataType::Struct(fields.iter().cloned().collect()),
        (text, []) if text.len() <= MAX_TYPE_BYTES => text.parse::<DataType>().map_err(|_| unknown())?,
        _ => return Err(unknown()),
    };
    storable(&Field::new(&column.name, data_type, !column.required).with_metadata(column.metadata.clone()))
}

pub fn describe(field: &FieldRef) -> TableColumn {
    let (data_type, children, size) = match field.data_type() {
        DataType::List(item) => ("List".to_owned(), vec![describe(item)], 0),
        DataType::LargeList(item) => ("LargeList".to_owned(), vec![describe(item)], 0),
        DataType::FixedSizeList(item, size) => ("FixedSizeList".to_owned(), vec![describe(item)], *size as u32),
        DataType::Struct(fields) => ("Struct".to_owned(), fields.iter().map(describe).collect(), 0),
        other => (other.to_string(), Vec::new(), 0),
    };
    let metadata = field.metadata().clone().into();
    TableColumn { name: field.name().clone(), data_type, required: !field.is_nullable(), children, size, metadata }
}

/// Checks a field, and replaces the encodings whose values cannot be stored one by one.
pub fn storable(field: &Field) -> Result<FieldRef> {
    storable_at(field, 0)
}

fn storable_at(field: &Field, depth: usize) -> Result<FieldRef> {
    use DataType::*;
    let inner = |field: &FieldRef| storable_at(field, depth + 1);
    let plain = |data_type: &DataType| storable_at(&field.clone().with_data_type(data_type.clone()), depth + 1);
    let data_type = match field.data_type() {
        _ if depth > MAX_DEPTH => return Err(bad_column(field, format!("is nested deeper than {MAX_DEPTH} levels"))),
        FixedSizeList(_, size) | FixedSizeBinary(size) if !(1..=MAX_FIXED_SIZE).contains(size) => {
            return Err(bad_column(field, format!("must have a size from 1 to {MAX_FIXED_SIZE}")));
        }
        other if !is_defined(other) => return Err(bad_column(field, format!("has the impossible type {other}"))),
        Union(..) => return Err(bad_column(field, "is a union; use a struct or JSON")),
        // Narrower keys would overflow once later rows bring other values.
        Dictionary(_, values) if depth == 0 && values.is_string() => Dictionary(Box::new(Int32), Box::new(Utf8)),
        Dictionary(_, values) => return plain(values),
        RunEndEncoded(_, values) => return plain(values.data_type()),
        Utf8View => Utf8,
        BinaryView => Binary,
        List(item) | ListView(item) => List(inner(item)?),
        LargeList(item) | LargeListView(item) => LargeList(inner(item)?),
        FixedSizeList(item, size) => FixedSizeList(inner(item)?, *size),
        Map(entries, sorted) => Map(inner(entries)?, *sorted),
        Struct(fields) => Struct(fields.iter().map(inner).collect::<Result<Vec<_>>>()?.into()),
        other => other.clone(),
    };
    // The order of a dictionary's values is not stored.
    Ok(Arc::new(field.clone().with_dict_is_ordered(false).with_data_type(data_type)))
}

/// False for the types that can be written down, but of which Arrow cannot build an array.
fn is_defined(data_type: &DataType) -> bool {
    match data_type {
        DataType::Time32(unit) => *unit <= TimeUnit::Millisecond,
        DataType::Time64(unit) => *unit > TimeUnit::Millisecond,
        DataType::Timestamp(_, Some(zone)) => zone.parse::<Tz>().is_ok(),
        DataType::Map(entries, _) => matches!(entries.data_type(), DataType::Struct(pair) if pair.len() == 2),
        decimal if decimal.is_decimal() => cast(&new_null_array(&DataType::Float64, 1), decimal).is_ok(),
        _ => true,
    }
}

pub fn check(schema: &Schema) -> Result<()> {
    if !(1..=MAX_COLUMNS).contains(&schema.fields().len()) {
        return Err(Error::invalid(
            "columns",
            format!("must be 1 to {MAX_COLUMNS}; give columns, or rows that have them"),
        ));
    }
    let mut names = HashSet::from([ROW_ID]);
    for field in schema.fields() {
        if !(1..=MAX_NAME_BYTES).contains(&field.name().len()) || !names.insert(field.name().as_str()) {
            return Err(bad_column(
                field,
                format!("needs a unique name of 1 to {MAX_NAME_BYTES} bytes other than {ROW_ID}"),
            ));
        }
    }
    if data::to_ipc(schema, None)?.len() > MAX_SCHEMA_BYTES {
        return Err(Error::invalid(
            "columns",
            format!("must take at most {MAX_SCHEMA_BYTES} bytes with their metadata"),
        ));
    }
    Ok(())
}

/// Converts values to the type of a column, or says why they do not fit.
pub fn conform(array: &ArrayRef, field: &Field) -> Result<ArrayRef> {
    let (from, to) = (array.data_type(), field.data_type());
    if array.logical_null_count() > 0 && !field.is_nullable() {
        return Err(value_required(field));
    }
    if array.logical_null_count() == array.len() {
        return Ok(new_null_array(to, array.len()));
    }
    if let DataType::Dictionary(_, plain) = from
        && from != to
    {
        return conform(&cast(array, plain)?, field);
    }
    // Arrow's cast makes neither JSON nor UUIDs, and needs all fields of a struct.
    let is_json = from != to && from.is_nested() && innermost(to).is_string();
    let is_uuid = from.is_string() && values::is_uuid(field);
    if is_json || is_uuid || (from != to && matches!(innermost(to), DataType::Struct(_))) {
        let given = values::from_array(array, &Field::new("", from.clone(), true))?;
        return values::to_array(&given.iter().map(|value| value.kind.as_ref()).collect::<Vec<_>>(), field);
    }
    convert(array, field)
}

/// Casts values to a field's type, without cutting off fractions.
pub fn convert(array: &ArrayRef, field: &Field) -> Result<ArrayRef> {
    let (from, to) = (array.data_type(), field.data_type());
    if from.is_numeric() && shapes::is_untyped(field) {
        return Err(number_in_untyped(field));
    }
    if *from == DataType::Float64 && to.is_decimal() {
        // Arrow would show the binary fraction's error in a decimal with many places.
        let texts = array.as_primitive::<Float64Type>().iter().map(|number| Some(number?.to_string()));
        return convert(&(Arc::new(StringArray::from_iter(texts)) as ArrayRef), field);
    }
    if intervals::holds_intervals(to) && intervals::holds_texts(from) {
        intervals::check_all(array).map_err(|problem| bad_column(field, format!("has the type {to}: {problem}")))?;
    }
    let converted = cast(array, to).map_err(|error| bad_column(field, format!("has the type {to}: {error}")))?;
    if (innermost(from).is_floating() || innermost(from).is_decimal())
        && innermost(to).is_integer()
        && cast(&converted, from)?.to_data() != array.to_data()
    {
        return Err(bad_column(
            field,
            format!("would lose a fraction as {to}; round the values, use Float64, or import with `evolve`"),
        ));
    }
    Ok(converted)
}

fn innermost(data_type: &DataType) -> &DataType {
    match data_type {
        DataType::List(item) | DataType::LargeList(item) | DataType::FixedSizeList(item, _) => {
            innermost(item.data_type())
        }
        other => other,
    }
}

/// Casts, and fails where Arrow's default would make a null.
pub fn cast(array: &ArrayRef, to: &DataType) -> Result<ArrayRef, ArrowError> {
    if array.data_type() == to {
        return Ok(array.clone());
    }
    cast_with_options(array.as_ref(), to, &CastOptions { safe: false, ..CastOptions::default() })
}

pub fn bad_column(field: &Field, problem: impl Display) -> Error {
    Error::invalid("column", format!("{:?} {problem}", field.name()))
}

pub fn number_in_untyped(field: &Field) -> Error {
    bad_column(field, "is text, because it began with nulls; change its type, or send the number as text")
}

pub fn value_required(field: &Field) -> Error {
    Error::new(ErrorReason::SqlConstraint, format!("the column {:?} needs a value in every row", field.name()))
}
