//! Classifies the values of a document by how a patch can edit them.

use serde_json::Value;
use yrs::branch::BranchPtr;
use yrs::types::text::YChange;
use yrs::{Any, Array, ArrayPrelim, ArrayRef, BranchID, In, MapPrelim, MapRef, Out, ReadTxn, Text, TextRef};

use crate::view;
use crate::view::number;

/// The kind of a value in a document. `Plain` covers values that a patch can only replace as a whole.
#[derive(Debug, Clone)]
pub enum Shape {
    /// An empty root type, which a patch can turn into a map, an array or a text.
    Nothing,
    Map(MapRef),
    Array(ArrayRef),
    Text(TextRef),
    Plain,
}

impl Shape {
    pub fn of(out: &Out) -> Shape {
        match out {
            Out::YMap(map) => Shape::Map(map.clone()),
            Out::YArray(array) => Shape::Array(array.clone()),
            Out::YText(text) => Shape::Text(text.clone()),
            _ => Shape::Plain,
        }
    }
}

/// Infers from a root type's content whether it is a map, an array or a text, as [`crate::view`] does. Yjs updates do
/// not record the kind of a root type.
pub fn shape_of_root(txn: &impl ReadTxn, root: &str) -> Shape {
    let Some(branch) = branch(txn, root) else { return Shape::Nothing };
    let map = MapRef::from(branch);
    if view::has_entries(&map, txn) {
        return Shape::Map(map);
    }
    let text = TextRef::from(branch);
    let pieces = text.diff(txn, YChange::identity);
    if pieces.iter().any(|piece| view::is_text(&piece.insert)) {
        return Shape::Text(text);
    }
    if pieces.iter().any(|piece| view::is_xml(&piece.insert)) {
        return Shape::Plain;
    }
    let array = ArrayRef::from(branch);
    if array.len(txn) == 0 { Shape::Nothing } else { Shape::Array(array) }
}

pub fn branch(txn: &impl ReadTxn, root: &str) -> Option<BranchPtr> {
    BranchID::get_root(txn, root)
}

/// Converts JSON to a value that can be inserted into a yrs document. Objects and arrays become shared types, so that a
/// later edit inside them need not replace the whole value.
pub fn kept(value: &Value) -> In {
    match value {
        Value::Object(entries) => {
            In::Map(entries.iter().map(|(key, value)| (key.as_str(), kept(value))).collect::<MapPrelim>())
        }
        Value::Array(elements) => In::Array(elements.iter().map(kept).collect::<ArrayPrelim>()),
        Value::Null => In::Any(Any::Null),
        Value::Bool(bool) => In::Any(Any::Bool(*bool)),
        Value::Number(number) => In::Any(number::from_json(number)),
        Value::String(text) => In::Any(Any::from(text.as_str())),
    }
}

/// True if two JSON values are equal. Numbers are compared by numeric value.
pub fn same(one: &Value, other: &Value) -> bool {
    match (one, other) {
        (Value::Number(one), Value::Number(other)) => number::same(one, other),
        (Value::Array(one), Value::Array(other)) => {
            one.len() == other.len() && one.iter().zip(other).all(|(one, other)| same(one, other))
        }
        (Value::Object(one), Value::Object(other)) => {
            let found = |(key, value): (&String, &Value)| other.get(key).is_some_and(|other| same(value, other));
            one.len() == other.len() && one.iter().all(found)
        }
        _ => one == other,
    }
}
