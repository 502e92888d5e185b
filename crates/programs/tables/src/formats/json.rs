//! Reads and writes JSON objects, one on each line or all in one array.

use std::collections::{HashMap, HashSet};
use std::fmt;
use std::io::{Cursor, Write};
use std::sync::Arc;

use arrow_json::reader::infer_json_schema_from_iterator;
use arrow_json::writer::JsonFormat;
use arrow_json::{ReaderBuilder, WriterBuilder};
use arrow_schema::{DataType, Field, Schema};
use serde::de::{Deserialize, Deserializer, Error as _, MapAccess, Visitor};
use serde_json::Value;

use super::{BATCH_ROWS, Batches, Decoded, invalid, loses_time, time_example};
use crate::{Error, Result};

/// An object with its keys in the order of the file, which becomes the order of the columns.
struct Row(Vec<(String, Value)>);

struct RowVisitor;

pub fn read(mut text: String, table: &Schema) -> Result<Decoded> {
    let fields = table.fields().iter().filter(|field| settles(field.data_type()));
    let mut types: HashMap<String, DataType> =
        fields.map(|field| (field.name().clone(), field.data_type().clone())).collect();
    let (mut names, mut seen, mut has_nested_text) = (Vec::new(), HashSet::new(), false);
    let columns: HashMap<_, _> = table.fields().iter().map(|field| (field.name(), field)).collect();
    for (index, row) in rows(&text).enumerate() {
        for (name, value) in row?.0 {
            if let Some(column) = columns.get(&name) {
                check_time(column, &value, index + 1)?;
            }
            has_nested_text |= is_nested_text(types.get(&name), &value);
            if value.is_u64() && !value.is_i64() {
                // A floating-point column would round the number.
                types.entry(name.clone()).or_insert(DataType::Utf8);
            }
            if seen.insert(name.clone()) {
                names.push(name);
            }
        }
    }
    let open = |row: Row| Value::Object(row.0.into_iter().filter(|(name, _)| !types.contains_key(name)).collect());
    let inferred = infer_json_schema_from_iterator(rows(&text).flatten().map(open).map(Ok))?;
    if has_nested_text {
        text = rows(&text).flatten().map(|row| with_nested_as_text(row, &types)).collect();
    }
    let typed = inferred.fields().iter().filter(|field| !field.data_type().is_null());
    types.extend(typed.map(|field| (field.name().clone(), field.data_type().clone())));
    let fields = names.iter().map(|name| Field::new(name, types.remove(name).unwrap_or(DataType::Utf8), true));
    let schema = Arc::new(Schema::new(Vec::from_iter(fields)));
    let builder = ReaderBuilder::new(schema.clone()).with_batch_size(BATCH_ROWS).with_flatten(true);
    let reader = builder.with_coerce_primitive(true).with_strict_mode(true).build(Cursor::new(text))?;
    Ok((schema, Box::new(reader.map(|batch| batch.map_err(Error::from)))))
}

pub fn write<F: JsonFormat>(batches: Batches<'_>, out: &mut dyn Write) -> Result<()> {
    let mut writer = WriterBuilder::new().with_explicit_nulls(true).build::<_, F>(out);
    for batch in batches {
        writer.write(&batch?)?;
    }
    Ok(writer.finish()?)
}

/// Refuses a number as a date or timestamp, because its unit is unknown, and a date with a time of day.
fn check_time(column: &Field, value: &Value, record: usize) -> Result<()> {
    let (name, data_type) = (column.name(), column.data_type());
    match time_example(data_type) {
        Some(time) if value.is_number() || value.as_str().is_some_and(|text| loses_time(data_type, text)) => {
            Err(invalid(format!("in record {record} has no {data_type} under {name:?}; write it like {time:?}")))
        }
        _ => Ok(()),
    }
}

/// True if values are read directly as this type. Integers are not, because Arrow would cut off a fraction.
fn settles(data_type: &DataType) -> bool {
    data_type.is_string()
        || data_type.is_binary()
        || data_type.is_nested()
        || (data_type.is_numeric() && !data_type.is_integer())
}

fn is_nested_text(column: Option<&DataType>, value: &Value) -> bool {
    column.is_some_and(DataType::is_string) && (value.is_array() || value.is_object())
}

/// Returns a line in which the lists and objects of text columns have become JSON text.
fn with_nested_as_text(mut row: Row, types: &HashMap<String, DataType>) -> String {
    for (name, value) in &mut row.0 {
        if is_nested_text(types.get(name.as_str()), value) {
            *value = Value::String(value.to_string());
        }
    }
    format!("{}\n", Value::Object(row.0.into_iter().collect()))
}

fn rows(text: &str) -> Box<dyn Iterator<Item = Result<Row>> + '_> {
    let explain =
        |error: serde_json::Error| invalid(format!("must be JSON objects, on lines or in one array: {error}"));
    if !text.trim_start().starts_with('[') {
        return Box::new(
            serde_json::Deserializer::from_str(text).into_iter::<Row>().map(move |row| row.map_err(explain)),
        );
    }
    match serde_json::from_str::<Vec<Row>>(text) {
        Ok(rows) => Box::new(rows.into_iter().map(Ok)),
        Err(error) => Box::new(std::iter::once(Err(explain(error)))),
    }
}

impl<'de> Deserialize<'de> for Row {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Row, D::Error> {
        deserializer.deserialize_map(RowVisitor)
    }
}

impl<'de> Visitor<'de> for RowVisitor {
    type Value = Row;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Row, A::Error> {
        let (mut entries, mut seen) = (Vec::new(), HashSet::new());
        while let Some((name, value)) = map.next_entry::<String, Value>()? {
            if !seen.insert(name.clone()) {
                return Err(A::Error::custom(format!("the key {name:?} occurs twice")));
            }
            entries.push((name, value));
        }
        Ok(Row(entries))
    }
}
