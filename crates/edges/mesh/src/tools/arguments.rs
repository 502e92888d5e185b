//! Gives access to a tool's arguments, after `catalog` has checked them against the tool's schema.

use std::fmt;

use serde_json::{Map, Value};

use crate::error::{Code, Error, Result, check_length};
use crate::limits::MAX_KEY_BYTES;

#[derive(Debug, Default)]
pub(crate) struct Arguments(Value);

impl Arguments {
    pub fn new(arguments: Map<String, Value>) -> Arguments {
        Arguments(Value::Object(arguments))
    }

    pub fn text(&self, name: &str) -> Option<&str> {
        self.0.get(name)?.as_str()
    }

    pub fn texts(&self, name: &str) -> Option<Vec<&str>> {
        Some(self.0.get(name)?.as_array()?.iter().filter_map(Value::as_str).collect())
    }

    pub fn required(&self, name: &str) -> Result<&str> {
        self.text(name).ok_or_else(|| Error::invalid(name, "is missing"))
    }

    /// Returns the text argument `name`, and fails if it has more than `limit` bytes. The tool's JSON schema cannot
    /// check this, because it counts characters and not bytes.
    pub fn bounded(&self, name: &str, limit: usize) -> Result<Option<&str>> {
        self.text(name).map(|text| check_length(Code::ValueTooLong, name, text, limit).map(|()| text)).transpose()
    }

    /// Returns the integer argument `name`, or `None` if it is missing or not a number. A negative value counts as 0.
    pub fn number(&self, name: &str) -> Option<u64> {
        self.0.get(name).filter(|value| value.is_number()).map(|value| value.as_u64().unwrap_or(0))
    }

    pub fn is_argument_true(&self, name: &str) -> bool {
        self.0.get(name) == Some(&Value::Bool(true))
    }

    pub fn if_etag(&self) -> Option<&str> {
        self.text("if_etag")
    }

    /// Returns the argument `key` as the name of a note or scratchpad entry.
    pub fn entry_key(&self) -> Result<&str> {
        let key = self.required("key")?;
        check_length(Code::InvalidArguments, "key", key, MAX_KEY_BYTES)?;
        if key.chars().any(char::is_control) {
            return Err(Error::invalid("key", "must not contain line breaks or other control characters"));
        }
        Ok(key)
    }
}

/// Writes JSON with sorted keys.
impl fmt::Display for Arguments {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
