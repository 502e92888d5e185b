//! Rewrites the command line's notations in a commit file as protobuf JSON, and fills in content types.

use anyhow::{Context, Result, anyhow, bail, ensure};
use base64::prelude::{BASE64_STANDARD, Engine};
use conclave_client::content_type_of;
use conclave_types::DeliveryId;
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};
use serde_json::{Map, Value, json};

use crate::flags::{parse_duration, parse_timestamp};
use crate::verbs::notices::key_prefix_problem;

const BASE64_ADVICE: &str = r#"for plain text, use the field "text" instead"#;

/// `path` is the object's place in the file, such as `writes[2].putEntry`. Unknown fields and wrong types are left for
/// the conversion to refuse.
pub fn rewrite_object(message: &MessageDescriptor, object: &mut Map<String, Value>, path: &str) -> Result<()> {
    // Protobuf JSON treats null as an omitted field. Only the content `json` can be null.
    object.retain(|name, value| !value.is_null() || find_field(message, name).is_none());
    if object.is_empty() && message.oneofs().any(|oneof| oneof.name() == "kind") {
        let kinds: Vec<String> = message.fields().map(|field| field.json_name().to_owned()).collect();
        bail!("{path}: must set exactly one of {}", kinds.join(", "));
    }
    for (name, value) in object.iter_mut() {
        let Some(field) = find_field(message, name) else { continue };
        let path = if path.is_empty() { name.clone() } else { format!("{path}.{name}") };
        match value {
            Value::Array(list) if field.is_list() => {
                for (index, element) in list.iter_mut().enumerate() {
                    rewrite_value(&field, element, &format!("{path}[{index}]"))?;
                }
            }
            _ if field.is_list() || field.is_map() => {}
            _ => rewrite_value(&field, value, &path)?,
        }
    }
    complete_content(message, object, path)
}

fn find_field(message: &MessageDescriptor, name: &str) -> Option<FieldDescriptor> {
    message.get_field_by_json_name(name).or_else(|| message.get_field_by_name(name))
}

fn rewrite_value(field: &FieldDescriptor, value: &mut Value, path: &str) -> Result<()> {
    let text = value.as_str().unwrap_or_default();
    match field.kind() {
        Kind::Message(message) => match message.name() {
            "Duration" => *value = duration(text).context(path.to_owned())?.to_string().into(),
            "Timestamp" => *value = parse_timestamp(text).map_err(|rule| anyhow!("{path}: {rule}"))?.to_string().into(),
            "DeliveryId" => *value = delivery_id(value).context(path.to_owned())?,
            _ => value.as_object_mut().map_or(Ok(()), |object| rewrite_object(&message, object, path))?,
        },
        Kind::Bytes => {
            // Other variants of base64 are refused, so that less plain text is mistaken for it.
            let advice = if field.name() == "update" { "its bytes are a Yjs update" } else { BASE64_ADVICE };
            ensure!(BASE64_STANDARD.decode(text).is_ok(), "{path}: must be base64 with padding; {advice}");
            if !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_lowercase()) {
                eprintln!("notice: {path}: was decoded as base64; {advice}");
            }
        }
        Kind::String if field.name() == "prefix" => {
            if let Some(problem) = key_prefix_problem(text) {
                eprintln!("notice: {path}: {problem}");
            }
        }
        _ => {}
    }
    Ok(())
}

/// Reads a duration in the form of protobuf JSON (`1.5s`) or of the command line (`5m`).
fn duration(text: &str) -> Result<prost_types::Duration> {
    let duration = text.parse().ok().or_else(|| parse_duration(text).ok()?.try_into().ok());
    duration.context(r#"must be a duration with a unit, such as "500ms", "1.5s", "5m" or "2h""#)
}

/// Reads `"12.1"`, `{"item": 12, "attempt": 1}`, or a whole delivery from the JSON output of `queue receive`.
fn delivery_id(value: &Value) -> Result<Value> {
    let id = value.get("delivery").unwrap_or(value);
    if id.is_object() {
        ensure!(!value["item"].is_null() && !value["attempt"].is_null(), "must have the fields item and attempt");
        return Ok(value.clone());
    }
    // Refuse an id without quotes, because 12.1 and 12.10 are the same JSON number.
    let id = id.as_str().and_then(|id| id.parse().ok());
    let DeliveryId { item, attempt } = id.context(r#"must be a delivery id in quotes, such as "12.1""#)?;
    Ok(json!({"item": item, "attempt": attempt}))
}

/// Checks that the content is given at most once, and gives it the type that the other commands would.
fn complete_content(message: &MessageDescriptor, object: &mut Map<String, Value>, path: &str) -> Result<()> {
    let Some(base64) = conclave_http::content_field(message) else { return Ok(()) };
    let has = |name: &str| object.get(name).is_some_and(|value| name == "json" || !value.is_null());
    if let Some(second) = ["text", "json", base64.name()].into_iter().filter(|name| has(name)).nth(1) {
        bail!("{path}.{second}: the content is given twice; use only one of text, JSON and base64");
    }
    if message.get_field_by_name("content_type").is_none() || has("contentType") || has("content_type") {
        return Ok(());
    }
    let content_type = match message.name() {
        "PutFileRequest" => content_type_of(object.get("name").and_then(Value::as_str).unwrap_or_default()),
        _ if has("json") => "application/json",
        // Text and bytes take the type of an existing stream.
        "AppendToStreamRequest" => "",
        _ if has("text") => "text/plain; charset=utf-8",
        _ => "application/octet-stream",
    };
    object.insert("contentType".into(), content_type.into());
    Ok(())
}
