//! Parses the JSON body of a management request.

use std::ops::RangeInclusive;

use serde_json::{Map, Value};

use crate::error::{Error, Result};
use crate::names::shorten;

/// The JSON fields of a request's body that the handler has not read yet.
pub(super) struct Fields(Map<String, Value>);

pub(super) fn parse(body: &[u8]) -> Result<Fields> {
    let mut fields: Map<String, Value> = serde_json::from_slice(body)
        .map_err(|error| Error::invalid("body", format!("must be a JSON object: {error}")))?;
    fields.retain(|_, value| !value.is_null());
    Ok(Fields(fields))
}

impl Fields {
    /// Removes the string field `name` from the body and returns its value. Fails if the value is not a string of at
    /// most `limit` bytes.
    pub fn text(&mut self, name: &str, limit: usize) -> Result<Option<String>> {
        match self.0.remove(name) {
            None => Ok(None),
            Some(Value::String(text)) if text.len() <= limit => Ok(Some(text)),
            Some(_) => Err(Error::invalid(name, format!("must be a text of at most {limit} bytes"))),
        }
    }

    pub fn required_text(&mut self, name: &str, limit: usize) -> Result<String> {
        self.text(name, limit)?.ok_or_else(|| Error::invalid(name, "is missing"))
    }

    /// Removes the field `name` from the body and returns its value, which must be a whole number from 1 to `limit`.
    pub fn count(&mut self, name: &str, limit: u64) -> Result<Option<u64>> {
        self.number(name, 1..=limit)
    }

    pub fn number(&mut self, name: &str, range: RangeInclusive<u64>) -> Result<Option<u64>> {
        let invalid =
            || Error::invalid(name, format!("must be a whole number from {} to {}", range.start(), range.end()));
        let number = |value: Value| value.as_u64().filter(|number| range.contains(number)).ok_or_else(invalid);
        self.0.remove(name).map(number).transpose()
    }

    /// Fails if the body still has a field that the handler has not read. The error lists the `accepted` field names.
    pub fn finish(self, accepted: &str) -> Result<()> {
        match self.0.keys().next() {
            Some(name) => Err(Error::invalid(&shorten(name, 64), format!("is unknown; the fields are {accepted}"))),
            None => Ok(()),
        }
    }

    pub fn rest(self) -> Value {
        Value::Object(self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_name_the_field_and_its_limit() {
        let mut fields = parse(br#"{"days": 0, "role": 7, "name": "long", "key_days": null, "dais": 1}"#).unwrap();
        assert_eq!(fields.count("days", 9).unwrap_err().message, "days must be a whole number from 1 to 9");
        assert_eq!(fields.count("key_days", 9).unwrap(), None);
        assert_eq!(fields.text("role", 3).unwrap_err().message, "role must be a text of at most 3 bytes");
        assert_eq!(fields.text("name", 3).unwrap_err().message, "name must be a text of at most 3 bytes");
        assert_eq!(fields.finish("days").unwrap_err().message, "dais is unknown; the fields are days");
        assert!(parse(b"[]").is_err());
    }
}
