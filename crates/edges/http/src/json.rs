//! Converts between JSON and protobuf messages.
//!
//! The mapping is protobuf's own, with one addition: a message's [content](content_field) can be given as `text` or
//! `json` instead of base64. prost-reflect's serde support is not used, because it has no place for that addition, and
//! its errors do not name the field.

pub mod read;
pub mod scalar;
pub mod write;

mod raw;

use std::fmt;

use conclave_proto::status::ApiError;
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};

pub const TEXT: &str = "text";
pub const JSON: &str = "json";

/// Names of the `bytes` fields that hold a user's content. Others, such as Yjs updates, have a binary format.
const CONTENT_FIELDS: [&str; 5] = ["value", "body", "data", "payload", "content"];

/// Returns the field that `text` and `json` stand for in this message.
pub fn content_field(message: &MessageDescriptor) -> Option<FieldDescriptor> {
    let is_content = |field: &FieldDescriptor| {
        field.kind() == Kind::Bytes && !field.is_list() && CONTENT_FIELDS.contains(&field.name())
    };
    let are_names_free = || [TEXT, JSON].iter().all(|name| message.get_field_by_name(name).is_none());
    message.fields().find(is_content).filter(|_| are_names_free())
}

/// A value that does not fit its field.
#[derive(Debug)]
pub struct Invalid {
    /// The path of the field, such as `items[0].priority`. Empty for the whole body.
    path: String,
    /// The rest of a sentence that starts with the path.
    rule: String,
}

impl Invalid {
    pub fn new(rule: impl Into<String>) -> Invalid {
        Invalid { path: String::new(), rule: rule.into() }
    }

    /// Prepends a member's name or an `[index]` to the path. A long name is cut.
    pub fn within(self, name: &str) -> Invalid {
        let dot = if self.path.is_empty() || self.path.starts_with('[') { "" } else { "." };
        Invalid { path: format!("{name:.128}{dot}{}", self.path), rule: self.rule }
    }
}

impl fmt::Display for Invalid {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}: {}", self.path, self.rule)
    }
}

impl From<Invalid> for ApiError {
    fn from(Invalid { path, rule }: Invalid) -> ApiError {
        ApiError::field_invalid(if path.is_empty() { "body" } else { &path }, &rule)
    }
}
