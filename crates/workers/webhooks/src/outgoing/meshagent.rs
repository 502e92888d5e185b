//! Writes and signs events for receivers that use MeshAgent's SDK.
//!
//! Such a receiver parses the body, writes it again with Python's `json.dumps`, and checks the hash of that text. The
//! body must therefore be exactly what Python writes.

use conclave_proto::v1::{MeshAgentFormat, Room};
use conclave_worker::Event;
use jsonwebtoken::{EncodingKey, Header};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use ring::digest::{SHA256, digest};
use serde_json::{Map, Value, json};

pub const SIGNATURE: &str = "meshagent-signature";
const NAME_ANNOTATION: &str = "meshagent.name";
/// The characters that are escaped in a segment of a URL's path.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

/// Returns MeshAgent's name for a type of event, if it has such events.
pub fn event_name(kind: &str) -> Option<&'static str> {
    match kind {
        "run.started" => Some("room.started"),
        "run.ended" => Some("room.ended"),
        "file.written" => Some("storage.file.updated"),
        "file.deleted" => Some("storage.file.deleted"),
        _ => None,
    }
}

/// Returns the name under which MeshAgent's programs know a room.
pub fn room_name<'a>(room: Option<&'a Room>, native_name: &'a str) -> &'a str {
    room.and_then(|room| room.annotations.get(NAME_ANNOTATION)).map_or(native_name, String::as_str)
}

pub fn body(format: &MeshAgentFormat, event: &Event, room_name: &str) -> String {
    let mut data = Value::Object(serde_json::from_str::<Map<_, _>>(&format.extra_data).unwrap_or_default());
    data["room_name"] = json!(room_name);
    data["room_url"] = json!(format!("{}{}", format.rooms_url, utf8_percent_encode(room_name, ESCAPED)));
    if let Some(path) = event.data.get("path") {
        data["path"] = json!(path);
        data["participant_id"] = json!(event.participant);
    }
    if !format.action.is_empty() {
        data["action"] = json!(format.action);
    }
    envelope(event_name(&event.kind).unwrap_or_default(), &data)
}

pub fn envelope(event: &str, data: &Value) -> String {
    python_json(&json!({"event": event, "data": data}))
}

/// Returns the value of the header [`SIGNATURE`].
pub fn sign(secret: &str, body: &[u8]) -> Option<String> {
    let claims = json!({"sha256": hex::encode(digest(&SHA256, body))});
    let token =
        jsonwebtoken::encode(&Header::default(), &claims, &EncodingKey::from_secret(secret.as_bytes()).ok()?).ok()?;
    Some(format!("Bearer {token}"))
}

/// The parser of `serde_json` bounds the depth of the recursion.
fn python_json(value: &Value) -> String {
    match value {
        Value::String(text) => python_text(text),
        Value::Number(number) if number.is_f64() => python_float(number.as_f64().unwrap_or_default()),
        Value::Array(items) => format!("[{}]", items.iter().map(python_json).collect::<Vec<_>>().join(", ")),
        Value::Object(fields) => {
            let fields = fields.iter().map(|(key, value)| format!("{}: {}", python_text(key), python_json(value)));
            format!("{{{}}}", fields.collect::<Vec<_>>().join(", "))
        }
        other => other.to_string(),
    }
}

fn python_text(text: &str) -> String {
    let mut ascii = String::new();
    for unit in json!(text).to_string().encode_utf16() {
        match u8::try_from(unit) {
            Ok(byte @ ..=b'~') => ascii.push(byte.into()),
            _ => ascii.push_str(&format!("\\u{unit:04x}")),
        }
    }
    ascii
}

/// Rust and Python use exponents for the same numbers, but Python's have a sign and at least two digits.
fn python_float(number: f64) -> String {
    let text = format!("{number:?}");
    match text.split_once('e') {
        Some((digits, exponent)) => format!("{digits}e{:+03}", exponent.parse::<i32>().unwrap_or_default()),
        None => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_is_written_as_python_writes_it() {
        let value = json!({"a": [1, 1.0, 0.0001, 1.5e-5, 1e16, null, {}], "ü": "🙂\n\u{7f}\"/"});
        let python = r#"{"a": [1, 1.0, 0.0001, 1.5e-05, 1e+16, null, {}], "\u00fc": "\ud83d\ude42\n\u007f\"/"}"#;
        assert_eq!(python_json(&value), python);
    }
}
