//! Decodes the bytes of a JSON file in the encodings in which editors and shells save text.

use std::collections::BTreeSet;
use std::fmt;

use anyhow::{Context, Result, ensure};
use conclave_types::text;
use serde::de::{Deserialize, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::Value;

/// Parses JSON in UTF-8, or in UTF-16 with a byte order mark.
pub fn json(bytes: &[u8]) -> Result<Value> {
    let text = text::decode(bytes)?;
    ensure!(!text.trim().is_empty(), "is empty; `conclave room commit --help` has an example");
    let value = serde_json::from_str(&text).context("is not valid JSON")?;
    // `Value` keeps only the last of two equal keys, which would silently drop a condition or a write.
    serde_json::from_str::<JsonWithoutDuplicateKeys>(&text)?;
    Ok(value)
}

/// Deserialization target that only checks a JSON value. Deserializing fails if any object has the same key twice.
struct JsonWithoutDuplicateKeys;

impl<'de> Deserialize<'de> for JsonWithoutDuplicateKeys {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(JsonWithoutDuplicateKeys)
    }
}

impl<'de> Visitor<'de> for JsonWithoutDuplicateKeys {
    type Value = Self;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a JSON value")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<Self, A::Error> {
        let mut keys = BTreeSet::new();
        while let Some(key) = object.next_key::<String>()? {
            if let Some(key) = keys.replace(key) {
                return Err(A::Error::custom(format!("one object has the field {key:?} twice")));
            }
            object.next_value::<JsonWithoutDuplicateKeys>()?;
        }
        Ok(self)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self, A::Error> {
        while list.next_element::<JsonWithoutDuplicateKeys>()?.is_some() {}
        Ok(self)
    }

    fn visit_str<E>(self, _: &str) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_u64<E>(self, _: u64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_i64<E>(self, _: i64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_f64<E>(self, _: f64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_bool<E>(self, _: bool) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_unit<E>(self) -> Result<Self, E> {
        Ok(self)
    }
}
