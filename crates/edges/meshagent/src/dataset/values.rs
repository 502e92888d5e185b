//! Converts the three JSON forms of MeshAgent's values to native values, and back.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use conclave_proto::v1::table_value::Kind;
use conclave_proto::v1::{TableField, TableList, TableRecord, TableValue};
use serde_json::{Map, Value, json};

use super::input::{list, text};
use crate::error::{Error, Result, quoted};

/// Reads a value in one of the forms.
pub(super) type Form = fn(&Value) -> Result<TableValue>;

/// Reads ordinary JSON, in which bytes are `{encoding: "base64", data}`.
pub fn plain(value: &Value) -> Result<TableValue> {
    let kind = match value {
        Value::Null => return Ok(TableValue::default()),
        Value::Bool(value) => Kind::Boolean(*value),
        Value::Number(number) if number.is_f64() => Kind::Real(number.as_f64().unwrap_or_default()),
        Value::Number(number) => number.as_i64().map_or_else(|| Kind::Text(number.to_string()), Kind::Integer),
        Value::String(text) => Kind::Text(text.clone()),
        Value::Array(items) => items_of(items, plain)?,
        Value::Object(fields) if fields.len() == 2 && value["encoding"] == "base64" => binary(value, "data")?,
        Value::Object(fields) => Kind::Record(object(fields, plain)?),
    };
    Ok(TableValue { kind: Some(kind) })
}

/// Reads the form of `dataset`, in which all but simple values are objects with one key, such as `{date: …}`.
pub(super) fn wrapped(value: &Value) -> Result<TableValue> {
    let Some((key, inner)) = value.as_object().and_then(|fields| fields.iter().next()) else { return plain(value) };
    let kind = match (key.as_str(), inner) {
        ("binary", _) => binary(value, key)?,
        ("uuid", _) => Kind::Uuid(text(value, key)?),
        ("date", _) => Kind::Date(text(value, key)?),
        ("timestamp", _) => Kind::Timestamp(text(value, key)?),
        ("json", _) => Kind::Json(inner.to_string()),
        ("list", Value::Array(items)) => items_of(items, wrapped)?,
        ("struct", Value::Object(fields)) => Kind::Record(object(fields, wrapped)?),
        _ => return Err(unknown(key)),
    };
    Ok(TableValue { kind: Some(kind) })
}

/// Reads the form of the rows of `database`: `{type, value}`.
pub(super) fn tagged(value: &Value) -> Result<TableValue> {
    let kind = match text(value, "type")?.as_str() {
        "float" => return Ok(TableValue { kind: value["value"].as_f64().map(Kind::Real) }),
        "null" | "bool" | "int" | "text" => return plain(&value["value"]),
        "date" => Kind::Date(text(value, "value")?),
        "timestamp" => Kind::Timestamp(text(value, "value")?),
        "binary" => binary(value, "data")?,
        "list" => items_of(list(value, "items")?, tagged)?,
        "struct" => Kind::Record(record(list(value, "fields")?, tagged)?),
        other => return Err(unknown(other)),
    };
    Ok(TableValue { kind: Some(kind) })
}

/// Reads `[{name, value}]`.
pub(super) fn record(fields: &[Value], form: Form) -> Result<TableRecord> {
    let fields =
        fields.iter().map(|field| Ok(TableField { name: text(field, "name")?, value: Some(form(&field["value"])?) }));
    Ok(TableRecord { fields: fields.collect::<Result<_>>()? })
}

pub(super) fn object(fields: &Map<String, Value>, form: Form) -> Result<TableRecord> {
    let fields = fields.iter().map(|(name, value)| Ok(TableField { name: name.clone(), value: Some(form(value)?) }));
    Ok(TableRecord { fields: fields.collect::<Result<_>>()? })
}

/// Writes `[{name, value}]` with tagged values.
pub fn tag_fields(record: TableRecord) -> Value {
    record
        .fields
        .into_iter()
        .map(|field| json!({"name": field.name, "value": tag(field.value.unwrap_or_default())}))
        .collect()
}

fn tag(value: TableValue) -> Value {
    let Some(kind) = value.kind else { return json!({"type": "null"}) };
    let (name, field, value): (_, _, Value) = match kind {
        Kind::Boolean(value) => ("bool", "value", value.into()),
        Kind::Integer(value) => ("int", "value", value.into()),
        Kind::Real(value) => ("float", "value", value.into()),
        Kind::Text(text) | Kind::Uuid(text) | Kind::Json(text) => ("text", "value", text.into()),
        Kind::Date(text) => ("date", "value", text.into()),
        Kind::Timestamp(text) => ("timestamp", "value", text.into()),
        Kind::Binary(bytes) => ("binary", "data", STANDARD.encode(bytes).into()),
        Kind::List(list) => ("list", "items", list.values.into_iter().map(tag).collect()),
        Kind::Record(record) => ("struct", "fields", tag_fields(record)),
    };
    Value::from_iter([("type", Value::from(name)), (field, value)])
}

fn items_of(items: &[Value], form: Form) -> Result<Kind> {
    Ok(Kind::List(TableList { values: items.iter().map(form).collect::<Result<_>>()? }))
}

fn binary(object: &Value, field: &str) -> Result<Kind> {
    let bytes = STANDARD.decode(text(object, field)?).map_err(|_| Error::invalid(format!("{field} must be base64")))?;
    Ok(Kind::Binary(bytes.into()))
}

fn unknown(kind: &str) -> Error {
    Error::invalid(format!("a value of the kind {} is not allowed here", quoted(kind)))
}
