//! Contents: the arguments, answers and stream items of calls.

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

use crate::error::{Error, Result};
use crate::wire;

/// Status with which a stream ends normally.
const STATUS_NORMAL: u16 = 1000;
/// Status with which a stream ends after an error. The SDKs know no other.
const STATUS_FAILED: u16 = 1007;

/// A JSON header with a `type`, and bytes for the types `binary` and `file`. The header stays untyped, so that fields
/// of newer SDKs pass between participants unchanged.
#[derive(Debug, Clone, PartialEq)]
pub struct Content {
    pub header: Map<String, Value>,
    pub data: Bytes,
}

impl Content {
    fn of(kind: &str) -> Content {
        Content { header: Map::new(), data: Bytes::new() }.with("type", kind.into())
    }

    fn with(mut self, field: &str, value: Value) -> Content {
        self.header.insert(field.to_owned(), value);
        self
    }

    pub fn empty() -> Content {
        Content::of("empty")
    }

    pub fn json(json: Value) -> Content {
        Content::of("json").with("json", json)
    }

    pub fn text(text: &str) -> Content {
        Content::of("text").with("text", text.into())
    }

    pub fn binary(headers: Value, data: Bytes) -> Content {
        Content { data, ..Content::of("binary").with("headers", headers) }
    }

    pub fn file(name: &str, mime_type: &str, data: Bytes) -> Content {
        Content { data, ..Content::of("file").with("name", name.into()).with("mime_type", mime_type.into()) }
    }

    pub fn error(error: &Error) -> Content {
        Content::of("error").with("text", json!(error.text)).with("code", json!(error.code as u16))
    }

    /// Returns the content that starts a stream.
    pub fn open() -> Content {
        Content::of("control").with("method", "open".into())
    }

    /// Returns the content that ends a stream normally.
    pub fn close() -> Content {
        Content::of("control").with("method", "close".into()).with("status_code", STATUS_NORMAL.into())
    }

    /// Returns the content that ends a stream with an exception in the reader.
    pub fn close_with(error: &Error) -> Content {
        Content::close().with("status_code", STATUS_FAILED.into()).with("message", json!(error.text))
    }

    /// Removes the content in `field` from the header of a message whose bytes are `data`.
    pub fn take(header: &mut Map<String, Value>, field: &str, data: Bytes) -> Result<Content> {
        match header.remove(field) {
            Some(Value::Object(header)) if header.get("type").is_some_and(Value::is_string) => {
                Ok(Content { header, data })
            }
            None | Some(Value::Null) => Ok(Content::empty()),
            Some(_) => Err(Error::invalid(format!("{field} must be a content: an object with a type, such as json"))),
        }
    }

    /// Returns the content's type, such as `json`.
    pub fn kind(&self) -> &str {
        wire::text(&self.header, "type").unwrap_or_default()
    }

    pub fn is_open(&self) -> bool {
        self.kind() == "control" && wire::text(&self.header, "method") == Some("open")
    }

    pub fn is_close(&self) -> bool {
        self.kind() == "control" && wire::text(&self.header, "method") == Some("close")
    }

    /// Reads the object of a `json` content, or the headers of a `binary` content. A null field counts as missing.
    pub fn parse<T: DeserializeOwned>(&self) -> Result<T> {
        serde_json::from_value(self.fields()?).map_err(|error| Error::invalid(format!("invalid input: {error}")))
    }

    fn fields(&self) -> Result<Value> {
        let fields = match self.kind() {
            "json" => self.header.get("json"),
            "binary" => self.header.get("headers"),
            "empty" => return Ok(json!({})),
            _ => None,
        };
        let fields = fields.and_then(Value::as_object).ok_or_else(|| Error::invalid("input must be a JSON object"))?;
        let present = fields.iter().filter(|(_, value)| !value.is_null());
        Ok(Value::Object(present.map(|(name, value)| (name.clone(), value.clone())).collect()))
    }
}
