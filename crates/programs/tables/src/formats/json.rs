//! Reads and writes JSON objects, one on each line or all in one array.

mod numbers;
mod quoting;
mod wrappers;

use std::collections::{HashMap, HashSet};
use std::fmt;
use std::io::{Cursor, Write};
use std::sync::Arc;

use arrow_json::writer::JsonFormat;
use arrow_json::{ReaderBuilder, WriterBuilder};
use arrow_schema::{DataType, Field, Schema};
use conclave_proto::v1::{ImportReport, ImportedColumn};
pub use numbers::Floats;
use serde::de::{Deserialize, Deserializer, Error as _, MapAccess, Visitor};
use serde_json::Value;

use super::options::{Format, Options};
use super::shapes::{self, Shape};
use super::{BATCH_ROWS, Batches, Decoded, Omitted, invalid, loses_time, split_by_shape, time_example};
use crate::{Error, Result};

/// An object with its keys in the order of the file, which becomes the order of the columns.
struct Row(Vec<(String, Value)>);

struct RowVisitor;

pub fn read(
    text: String,
    options: &Options,
    table: &Schema,
    omitted: Omitted,
    report: &mut ImportReport,
) -> Result<Decoded> {
    let columns: HashMap<_, _> = table.fields().iter().map(|field| (field.name(), field)).collect();
    let (mut text, nan_count) = wrappers::without_nan(text)?;
    report.notes.extend((nan_count > 0).then(|| format!("NaN is null, in {nan_count} of the values")));
    if matches!(options.format, Format::JsonArray) || options.rows.is_some() {
        let is_column = |name: &str| table.index_of(name).is_ok();
        text = wrappers::unwrap(&text, options.rows.as_deref(), is_column, &mut report.notes)?.unwrap_or(text);
    }
    // For each column whose values are of several kinds, the first record that shows it.
    let mut mixed = HashMap::new();
    let mut positions = HashMap::new();
    let mut found: Vec<(String, Shape)> = Vec::new();
    let mut named = Vec::new();
    let mut has_nested = false;
    for (index, row) in rows(&text).enumerate() {
        let mut own = Vec::new();
        for (name, value) in row?.0 {
            if let Some(column) = columns.get(&name) {
                check(column, &value)
                    .map_err(|problem| invalid(format!("in record {} under {name:?} {problem}", index + 1)))?;
            }
            has_nested |= value.is_array() || value.is_object();
            let position = *positions.entry(name).or_insert_with_key(|name| {
                found.push((name.clone(), Shape::Null));
                found.len() - 1
            });
            let shape = &mut found[position].1;
            let is_usual =
                value.is_null() || matches!(shape, Shape::Null) || (value.is_string() && matches!(shape, Shape::Text));
            shape.add(&value);
            if !is_usual && matches!(shape, Shape::Text) {
                mixed.entry(position).or_insert_with(|| {
                    format!("`{:.40}` in record {} is unlike the values before it", value.to_string(), index + 1)
                });
            }
            own.push(position);
        }
        named.extend((omitted == Omitted::Absent).then_some(own));
    }
    let fields = found.iter().map(|(name, shape)| match columns.get(name) {
        Some(column) if settles(column.data_type()) => Field::new(name, column.data_type().clone(), true),
        _ => shape.field(name),
    });
    let schema = Arc::new(Schema::new(Vec::from_iter(fields)));
    // Programs send all their rows as JSON, and need no report of the types that they know.
    let is_new = |field: &Field| columns.get(field.name()).is_none_or(|column| column.data_type().is_null());
    let chosen = schema.fields().iter().enumerate().filter(|(_, field)| is_new(field));
    report.columns.extend(chosen.map(|(position, field)| ImportedColumn {
        name: field.name().clone(),
        data_type: field.data_type().to_string(),
        note: mixed.remove(&position).unwrap_or_default(),
    }));
    if has_nested {
        text = quoting::nested_as_text(&text, schema.fields()).map_err(invalid)?;
    }
    let builder = ReaderBuilder::new(schema.clone()).with_batch_size(BATCH_ROWS).with_flatten(true);
    let reader = builder.with_coerce_primitive(true).with_strict_mode(true).build(Cursor::new(text))?;
    let mut named = named.into_iter();
    let batches = reader.flat_map(move |batch| match batch {
        Ok(batch) if omitted == Omitted::Absent => {
            split_by_shape(&batch, named.by_ref().take(batch.num_rows()).collect())
        }
        other => vec![other.map_err(Error::from)],
    });
    Ok((schema, Box::new(batches)))
}

pub fn write<F: JsonFormat>(batches: Batches<'_>, out: &mut dyn Write) -> Result<()> {
    let mut writer =
        WriterBuilder::new().with_explicit_nulls(true).with_encoder_factory(Arc::new(Floats)).build::<_, F>(out);
    for batch in batches {
        writer.write(&batch?)?;
    }
    Ok(writer.finish()?)
}

/// Refuses the values that Arrow would change, at any depth.
pub fn check(field: &Field, value: &Value) -> Result<(), String> {
    let data_type = field.data_type();
    // The unit of a number is unknown.
    if let Some(time) = time_example(data_type)
        && (value.is_number() || value.as_str().is_some_and(|text| loses_time(data_type, text)))
    {
        return Err(format!("has no {data_type}; write it like {time:?}"));
    }
    match (data_type, value) {
        (DataType::List(item) | DataType::LargeList(item) | DataType::FixedSizeList(item, _), Value::Array(items)) => {
            items.iter().try_for_each(|value| check(item, value))
        }
        (DataType::Struct(fields), Value::Object(members)) => {
            members.iter().try_for_each(|(name, value)| match fields.find(name) {
                Some((_, field)) => check(field, value),
                None => Err(format!("has the new key {name:?}; add it with the option `evolve`")),
            })
        }
        (DataType::Map(entries, _), Value::Object(members)) => match entries.data_type() {
            DataType::Struct(pair) => members.values().try_for_each(|value| check(&pair[1], value)),
            _ => Ok(()),
        },
        _ if data_type.is_integer() && value.as_f64().is_some_and(|number| number.fract() != 0.0) => Err(format!(
            "has {value}, which would lose a fraction as {data_type}; round it, or use Float64 or `evolve`"
        )),
        (DataType::Utf8, Value::Number(_)) if shapes::is_untyped(field) => {
            Err("has a number, but the column is text, because it began with nulls; change its type, or send text"
                .into())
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
