//! Reads and changes the JSON of requests. A member that is null counts as absent.

use serde_json::Value;

use crate::error::{Error, Result};
use crate::limits::{MAX_JSON_DEPTH, MAX_NAME_BYTES};

/// The largest integer up to which a double holds every integer.
pub const MAX_EXACT_INTEGER: u64 = 1 << 53;

pub fn member<'a>(object: &'a Value, field: &str) -> Option<&'a Value> {
    object.get(field).filter(|value| !value.is_null())
}

/// Reads a text. An empty text counts as absent.
pub fn text(object: &Value, field: &str) -> Result<Option<String>> {
    match &object[field] {
        Value::Null => Ok(None),
        Value::String(text) => Ok(Some(text.clone()).filter(|text| !text.is_empty())),
        Value::Number(number) => Ok(Some(number.to_string())),
        _ => Err(Error::invalid(field, "must be a string")),
    }
}

pub fn short_text(object: &Value, field: &str, max_bytes: usize) -> Result<Option<String>> {
    match text(object, field)? {
        Some(text) if text.len() > max_bytes => Err(Error::too_large(field, max_bytes, "bytes")),
        text => Ok(text),
    }
}

/// Reads an id or a scope.
pub fn name(object: &Value, field: &str) -> Result<Option<String>> {
    short_text(object, field, MAX_NAME_BYTES)
}

/// Reads a list, which is empty if absent.
pub fn list<'a>(object: &'a Value, field: &str) -> Result<&'a [Value]> {
    match &object[field] {
        Value::Null => Ok(&[]),
        Value::Array(items) => Ok(items),
        _ => Err(Error::new(400, &format!("{field} must be an array"))),
    }
}

/// Converts a double, and writes a whole number without a fraction. Infinities and NaN become null.
pub fn number(double: f64) -> Value {
    if double.fract() == 0.0 && double.abs() <= MAX_EXACT_INTEGER as f64 {
        (double as i64).into()
    } else {
        double.into()
    }
}

/// Applies JavaScript's rule for conditions.
pub fn is_truthy(value: &Value) -> bool {
    match value {
        Value::Null => false,
        Value::Bool(value) => *value,
        Value::Number(number) => number.as_f64() != Some(0.0),
        Value::String(text) => !text.is_empty(),
        Value::Array(_) | Value::Object(_) => true,
    }
}

pub fn check_depth(field: &str, value: &Value) -> Result<()> {
    if depth(value) > MAX_JSON_DEPTH { Err(Error::too_large(field, MAX_JSON_DEPTH, "nested levels")) } else { Ok(()) }
}

fn depth(value: &Value) -> usize {
    match value {
        Value::Array(items) => 1 + items.iter().map(depth).max().unwrap_or(0),
        Value::Object(members) => 1 + members.values().map(depth).max().unwrap_or(0),
        _ => 0,
    }
}

/// Merges objects at every depth. Anything else replaces the target.
pub fn merge(target: &mut Value, change: Value) {
    match (target, change) {
        (Value::Object(target), Value::Object(change)) => {
            for (name, value) in change {
                merge(target.entry(name).or_insert(Value::Null), value);
            }
        }
        (target, change) => *target = change,
    }
}

/// Removes the members that are null, at every depth.
pub fn compact(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(compact),
        Value::Object(members) => {
            members.retain(|_, member| !member.is_null());
            members.values_mut().for_each(compact);
        }
        _ => {}
    }
}

/// Adds those of `members` to an object that are not null.
pub fn add_present(object: &mut Value, members: Value) {
    if let (Value::Object(object), Value::Object(members)) = (object, members) {
        object.extend(members.into_iter().filter(|(_, value)| !value.is_null()));
    }
}

/// Cuts a text to at most `max_bytes`, and marks the cut.
pub fn shorten(mut text: String, max_bytes: usize) -> String {
    if text.len() > max_bytes {
        text.truncate(text.floor_char_boundary(max_bytes));
        text.push('…');
    }
    text
}
