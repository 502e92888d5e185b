//! Translates between MeshAgent's contents and the items of Conclave's calls.
//!
//! An item's `data` is the plain value, so that a client without an SDK can read it. Its `metadata` holds the remaining
//! fields of the content's header, if there are any.

use bytes::Bytes;
use conclave_proto::v1::CallItem;
use serde_json::{Map, Value};

use crate::content::Content;
use crate::error::{Error, Result};
use crate::limits::MAX_JSON_VALUES;
use crate::wire;

const JSON: &str = "application/json";
const TEXT: &str = "text/plain; charset=utf-8";
pub const BINARY: &str = "application/octet-stream";
/// Media type of a content that has no plain form, such as a link. The data is the content's header.
const HEADER: &str = "application/vnd.meshagent.content+json";
/// Media type of an event that a tool emits before its result.
pub const EVENT: &str = "application/vnd.meshagent.event+json";

pub fn encode(Content { mut header, data }: Content) -> CallItem {
    let has_value = |field| header.contains_key(field);
    let (content_type, data) = match wire::text(&header, "type").unwrap_or_default() {
        "empty" => ("", Bytes::new()),
        "json" if has_value("json") => (JSON, header.remove("json").unwrap_or_default().to_string().into()),
        "text" if wire::text(&header, "text").is_some() => {
            (TEXT, header.remove("text").as_ref().and_then(Value::as_str).unwrap_or_default().to_owned().into())
        }
        "binary" => (BINARY, data),
        "file" if has_value("name") => (wire::text(&header, "mime_type").unwrap_or(BINARY), data),
        _ => return of_header(HEADER, header),
    };
    let content_type = content_type.to_owned();
    let metadata = if header.len() > 1 { Value::Object(header).to_string().into() } else { Bytes::new() };
    CallItem { content_type, metadata, data }
}

pub fn encode_event(event: Content) -> CallItem {
    of_header(EVENT, event.header)
}

fn of_header(content_type: &str, header: Map<String, Value>) -> CallItem {
    let data = Value::Object(header).to_string().into();
    CallItem { content_type: content_type.to_owned(), metadata: Bytes::new(), data }
}

pub fn decode(CallItem { content_type, metadata, data }: CallItem) -> Result<Content> {
    let mut fields: Map<String, Value> = serde_json::from_slice(&metadata).unwrap_or_default();
    let kind = wire::text(&fields, "type").unwrap_or_default();
    let media_type = content_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
    let text = media_type.starts_with("text/").then(|| std::str::from_utf8(&data).ok()).flatten();
    let mut content = match (kind, media_type.as_str(), text) {
        ("file", ..) => Content::file(wire::text(&fields, "name").unwrap_or_default(), &content_type, data),
        ("binary", ..) => Content::binary(fields.get("headers").cloned().unwrap_or_else(|| Map::new().into()), data),
        (_, HEADER | EVENT, _) => match parse(&data)? {
            Value::Object(header) => Content { header, data: Bytes::new() },
            _ => return Err(Error::invalid(format!("an item of the type {media_type} must be a JSON object"))),
        },
        (_, json, _) if json == JSON || json.ends_with("+json") => Content::json(parse(&data)?),
        (_, _, Some(text)) => Content::text(text),
        (_, "", _) if data.is_empty() => Content::empty(),
        (_, "" | BINARY, _) => return Ok(Content::binary(fields.into(), data)),
        _ => Content::file("data", &content_type, data),
    };
    if kind == content.kind() {
        fields.append(&mut content.header);
        content.header = fields;
    }
    Ok(content)
}

fn parse(json: &[u8]) -> Result<Value> {
    if wire::count_values(json) > MAX_JSON_VALUES {
        return Err(Error::invalid(format!(
            "an item has over {MAX_JSON_VALUES} JSON values: send it in smaller parts"
        )));
    }
    serde_json::from_slice(json).map_err(|error| Error::invalid(format!("an item's data is not JSON: {error}")))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn item(content_type: &str, metadata: &'static str, data: &[u8]) -> CallItem {
        CallItem { content_type: content_type.into(), metadata: metadata.into(), data: data.to_vec().into() }
    }

    #[test]
    fn every_content_survives_the_round_trip() {
        let headers = [
            json!({"type": "link", "name": "a", "url": "urn:a"}),
            json!({"type": "text", "text": "grüß", "usage": 3}),
            json!({"type": "text", "delta": "an event"}),
            json!({"progress": 0.5}),
        ];
        let others = headers.map(|header| Content { header: header.as_object().unwrap().clone(), data: Bytes::new() });
        let contents = [
            Content::empty(),
            Content::text(""),
            Content::json(json!({"type": "control"})),
            Content::binary(json!({"type": "file"}), Bytes::new()),
            Content::file("a.json", JSON, "not JSON".into()),
            Content::error(&Error::invalid("no")),
            Content::open(),
        ];
        for content in contents.into_iter().chain(others) {
            assert_eq!(decode(encode(content.clone())), Ok(content));
        }
    }

    #[test]
    fn plain_items_become_the_content_of_their_media_type() {
        assert_eq!(encode(Content::json(json!({"a": 1}))), item(JSON, "", br#"{"a":1}"#));
        for (item, content) in [
            (item("Application/JSON; charset=utf-8", "", b"{}"), Content::json(json!({}))),
            (item("text/html", "opaque", b"<b>"), Content::text("<b>")),
            (item("text/plain", "", b"\xff"), Content::file("data", "text/plain", vec![255].into())),
            (item("", r#"{"i": 1}"#, b"x"), Content::binary(json!({"i": 1}), "x".into())),
            (item("image/png", "", b"x"), Content::file("data", "image/png", "x".into())),
        ] {
            assert_eq!(decode(item), Ok(content));
        }
    }

    #[test]
    fn broken_or_huge_json_is_refused() {
        let huge = format!("[{}0]", "0,".repeat(2 * MAX_JSON_VALUES));
        for item in [item(JSON, "", b"{"), item(HEADER, "", b"1"), item(JSON, "", huge.as_bytes())] {
            assert!(decode(item).is_err());
        }
    }
}
