//! Chooses the types of values that state none, and the type that holds the values of two others.

use std::sync::Arc;

use arrow_schema::{DataType, Field, FieldRef};
use serde_json::Value;

/// The key of the metadata that marks a field which is text only because its first values were all null.
const UNTYPED: &str = "conclave.untyped";
/// An object with more keys is a dictionary, and not a record. As a struct, it would cost rows times keys.
pub const MAX_STRUCT_FIELDS: usize = 900;
/// The largest integer up to which a 64-bit float holds all.
pub const MAX_EXACT_INTEGER: u64 = 1 << 53;

pub fn untyped(name: &str) -> Field {
    Field::new(name, DataType::Utf8, true).with_metadata([(UNTYPED, "true")])
}

pub fn is_untyped(field: &Field) -> bool {
    field.data_type().is_null() || (*field.data_type() == DataType::Utf8 && field.metadata().contains_key(UNTYPED))
}

/// The findings about all JSON values at one place.
#[derive(Default)]
pub enum Shape {
    #[default]
    Null,
    Boolean,
    Number {
        has_fraction: bool,
        has_long_integer: bool,
    },
    /// Text, or values of several kinds.
    Text,
    List(Box<Shape>),
    Object(std::collections::BTreeMap<String, Shape>),
}

impl Shape {
    pub fn add(&mut self, value: &Value) {
        if matches!(self, Shape::Null) {
            *self = match value {
                Value::Null => Shape::Null,
                Value::Bool(_) => Shape::Boolean,
                Value::Number(_) => Shape::Number { has_fraction: false, has_long_integer: false },
                Value::String(_) => Shape::Text,
                Value::Array(_) => Shape::List(Box::default()),
                Value::Object(_) => Shape::Object(Default::default()),
            };
        }
        match (&mut *self, value) {
            (_, Value::Null) | (Shape::Boolean, Value::Bool(_)) => {}
            (Shape::Number { has_fraction, has_long_integer }, _) if value.is_i64() || value.is_f64() => {
                *has_fraction |= value.is_f64();
                *has_long_integer |= value.as_i64().is_some_and(|integer| integer.unsigned_abs() > MAX_EXACT_INTEGER);
            }
            (Shape::List(item), Value::Array(items)) => items.iter().for_each(|value| item.add(value)),
            (Shape::Object(fields), Value::Object(members)) if fields.len() <= MAX_STRUCT_FIELDS => {
                members.iter().for_each(|(name, value)| fields.entry(name.clone()).or_default().add(value));
            }
            _ => *self = Shape::Text,
        }
    }

    pub fn field(&self, name: &str) -> Field {
        let data_type = match self {
            Shape::Null => return untyped(name),
            Shape::Boolean => DataType::Boolean,
            Shape::Number { has_fraction: false, .. } => DataType::Int64,
            Shape::Number { has_long_integer: false, .. } => DataType::Float64,
            Shape::List(item) => DataType::List(Arc::new(item.field("item"))),
            Shape::Object(fields) if fields.len() <= MAX_STRUCT_FIELDS => {
                DataType::Struct(fields.iter().map(|(name, shape)| shape.field(name)).collect())
            }
            Shape::Number { .. } | Shape::Object(_) | Shape::Text => DataType::Utf8,
        };
        Field::new(name, data_type, true)
    }
}

/// Returns `old`, widened so that it holds the values of `new`. Plain values of other kinds are left to a cast.
pub fn widened(old: &Field, new: &Field) -> Field {
    use DataType::*;
    let data_type = match (old.data_type(), new.data_type()) {
        _ if is_untyped(new) => return old.clone(),
        _ if is_untyped(old) => return new.clone().with_name(old.name()).with_nullable(true),
        (Int64, Float32 | Float64) => Float64,
        (List(old), List(new) | LargeList(new) | FixedSizeList(new, _)) => List(Arc::new(widened(old, new))),
        (Struct(old), Struct(new)) => {
            let kept =
                old.iter().map(|old| new.find(old.name()).map_or(old.clone(), |(_, new)| Arc::new(widened(old, new))));
            let added = new.iter().filter(|new| old.find(new.name()).is_none());
            let fields: Vec<FieldRef> =
                kept.chain(added.map(|new| Arc::new(Field::clone(new).with_nullable(true)))).collect();
            if fields.len() <= MAX_STRUCT_FIELDS { Struct(fields.into()) } else { Utf8 }
        }
        (old, new) if is_of_json(old) && (old.is_nested() || new.is_nested()) => Utf8,
        (old, _) => old.clone(),
    };
    old.clone().with_data_type(data_type)
}

/// True for the types that a [`Shape`] can have.
pub fn is_of_json(data_type: &DataType) -> bool {
    match data_type {
        DataType::List(item) => is_of_json(item.data_type()),
        DataType::Struct(fields) => fields.iter().all(|field| is_of_json(field.data_type())),
        plain => {
            matches!(plain, DataType::Null | DataType::Boolean | DataType::Int64 | DataType::Float64 | DataType::Utf8)
        }
    }
}
