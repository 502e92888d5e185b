//! Reads typed values from parsed JSON by the rules of protobuf JSON.
//!
//! When one of serde's derived deserializers rejects a value, its error does not say in which field or at which list
//! index the value is. Each [`Field`] therefore carries its path, and adds the path to its errors.

use std::fmt::Display;
use std::ops::RangeInclusive;
use std::str::FromStr;

use anyhow::{Error, Result, anyhow};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use conclave_proto::v1;
use conclave_types::DeliveryId;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::flags::{parse_duration, parse_timestamp};

/// A place in the file, such as `writes[2].putEntry.ttl`, with the value at that place.
pub struct Field<'a> {
    path: String,
    /// `None` if the file omits the field.
    value: Option<&'a Value>,
}

impl<'a> Field<'a> {
    pub fn root(value: &'a Value) -> Self {
        Field { path: String::new(), value: Some(value) }
    }

    /// Returns the fields of an object in the order of `names`, which are in camelCase. The file may also spell them in
    /// snake_case. Fails if the object has any other field.
    pub fn fields<const N: usize>(&self, names: [&str; N]) -> Result<[Field<'a>; N]> {
        let allowed = names.join(", ");
        let Some(Value::Object(object)) = self.value else {
            return Err(self.error(format!("must be an object; allowed fields: {allowed}")));
        };
        let mut fields = names.map(|name| self.child(name, None));
        for (key, value) in object {
            let field = self.child(key, Some(value));
            match names.iter().position(|name| key == name || *key == snake_case(name)) {
                None => return Err(field.error(format!("is not allowed here; allowed fields: {allowed}"))),
                Some(index) if fields[index].value.is_some() => return Err(field.error("is given in two spellings")),
                Some(index) => fields[index] = field,
            }
        }
        Ok(fields)
    }

    /// Reads an object that must set exactly one of the fields named in `kinds`. Parses that field with the function
    /// that `kinds` lists for it.
    pub fn one_of<T, const N: usize>(&self, kinds: [(&str, Reader<T>); N]) -> Result<T> {
        let names = kinds.map(|(name, _)| name);
        let fields = self.fields(names)?;
        let mut given = fields.iter().zip(kinds).filter(|(field, _)| field.is_set());
        match (given.next(), given.next()) {
            (Some((field, (_, read))), None) => read(field),
            _ => Err(self.error(format!("must set exactly one of {}", names.join(", ")))),
        }
    }

    /// Reads each element of a list. An omitted list is empty.
    pub fn list<T>(&self, read: Reader<T>) -> Result<Vec<T>> {
        let element = |(index, value)| read(&Field { path: format!("{}[{index}]", self.path), value: Some(value) });
        match self.value {
            None | Some(Value::Null) => Ok(Vec::new()),
            Some(Value::Array(values)) => values.iter().enumerate().map(element).collect(),
            Some(_) => Err(self.error("must be a list in square brackets")),
        }
    }

    /// True unless the field is omitted or null. Protobuf JSON treats the two alike.
    pub fn is_set(&self) -> bool {
        self.value.is_some_and(|value| !value.is_null())
    }

    /// Returns the field's JSON value, which may be null.
    pub fn json(&self) -> Option<&'a Value> {
        self.value
    }

    pub fn parse_if_set<T>(&self, read: impl FnOnce(&Self) -> Result<T>) -> Result<Option<T>> {
        self.is_set().then(|| read(self)).transpose()
    }

    pub fn required<T: DeserializeOwned>(&self) -> Result<T> {
        let value = self.value.ok_or_else(|| self.error("is missing"))?;
        T::deserialize(value).map_err(|error| self.error(error))
    }

    pub fn or_default<T: DeserializeOwned + Default>(&self) -> Result<T> {
        Ok(self.parse_if_set(Self::required)?.unwrap_or_default())
    }

    /// Reads an integer, with or without quotes. An omitted integer is 0.
    pub fn integer<T: FromStr + PartialOrd + Display>(&self, range: RangeInclusive<T>) -> Result<T> {
        let digits = match self.value {
            None | Some(Value::Null) => "0".to_owned(),
            Some(Value::String(text)) => text.clone(),
            Some(other) => other.to_string(),
        };
        let integer = digits.parse().ok().filter(|integer| range.contains(integer));
        integer.ok_or_else(|| self.error(format!("must be a whole number from {} to {}", range.start(), range.end())))
    }

    pub fn revision(&self) -> Result<u64> {
        self.integer(0..=u64::MAX)
    }

    /// Reads standard base64 with padding, as protobuf libraries write it. Other variants of base64 are rejected, so
    /// that less plain text is mistaken for base64. `advice` is appended to the error message.
    pub fn base64(&self, advice: &str) -> Result<Bytes> {
        let bytes = self.value.and_then(Value::as_str).and_then(|text| STANDARD.decode(text).ok());
        bytes.map(Bytes::from).ok_or_else(|| self.error(format!("must be base64 with padding; {advice}")))
    }

    /// Reads a duration in the form of protobuf JSON (`1.5s`) or of the command line (`5m`).
    pub fn duration(&self) -> Result<prost_types::Duration> {
        let text = self.value.and_then(Value::as_str).unwrap_or_default();
        let duration = text.parse().ok().or_else(|| parse_duration(text).ok()?.try_into().ok());
        duration.ok_or_else(|| self.error(r#"must be a duration with a unit, such as "500ms", "1.5s", "5m" or "2h""#))
    }

    pub fn timestamp(&self) -> Result<prost_types::Timestamp> {
        parse_timestamp(self.value.and_then(Value::as_str).unwrap_or_default()).map_err(|rule| self.error(rule))
    }

    /// Reads `"12.1"`, `{"item": 12, "attempt": 1}`, or a whole delivery from the JSON output of `queue receive`.
    pub fn delivery_id(&self) -> Result<v1::DeliveryId> {
        let id = self.value.map(|value| value.get("delivery").unwrap_or(value));
        if id.is_some_and(Value::is_object) {
            let [item, attempt] = self.fields(["item", "attempt"])?;
            return Ok(v1::DeliveryId { item: item.integer(1..=u64::MAX)?, attempt: attempt.integer(1..=u32::MAX)? });
        }
        // Refuse an id without quotes, because 12.1 and 12.10 are the same JSON number.
        match id.and_then(Value::as_str).map(DeliveryId::from_str) {
            Some(Ok(DeliveryId { item, attempt })) => Ok(v1::DeliveryId { item, attempt }),
            _ => Err(self.error(r#"must be a delivery id in quotes, such as "12.1""#)),
        }
    }

    /// Returns an error whose message starts with the field's path.
    pub fn error(&self, problem: impl Display) -> Error {
        if self.path.is_empty() { anyhow!("{problem}") } else { anyhow!("{}: {problem}", self.path) }
    }

    fn child(&self, key: &str, value: Option<&'a Value>) -> Field<'a> {
        let dot = if self.path.is_empty() { "" } else { "." };
        Field { path: format!("{}{dot}{}", self.path, key.escape_debug()), value }
    }
}

/// A function that converts one JSON field of a commit file into a part of the commit request.
pub type Reader<T> = fn(&Field<'_>) -> Result<T>;

fn snake_case(camel_case: &str) -> String {
    let mut name = String::new();
    for letter in camel_case.chars() {
        name.extend(letter.is_ascii_uppercase().then_some('_'));
        name.push(letter.to_ascii_lowercase());
    }
    name
}
