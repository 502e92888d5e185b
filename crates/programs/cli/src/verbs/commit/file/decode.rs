//! Decodes the bytes of a JSON file in the encodings in which editors and shells save text.

use std::collections::BTreeSet;
use std::fmt;

use anyhow::{Context, Result, bail, ensure};
use serde::de::{Deserialize, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::Value;

const BYTE_ORDER_MARK: char = '\u{feff}';

/// Parses JSON in UTF-8 or UTF-16, with or without a byte order mark.
pub fn json(bytes: &[u8]) -> Result<Value> {
    let text = text(bytes)?;
    let text = text.trim_start_matches(BYTE_ORDER_MARK);
    ensure!(!text.trim().is_empty(), "is empty; `conclave room commit --help` has an example");
    let value = serde_json::from_str(text).context("is not valid JSON")?;
    // `Value` keeps only the last of two equal keys, which would silently drop a condition or a write.
    serde_json::from_str::<JsonWithoutDuplicateKeys>(text)?;
    Ok(value)
}

/// Detects the encoding from the first bytes. JSON starts with an ASCII character, so zero bytes reveal UTF-16 and
/// UTF-32 even without a byte order mark.
fn text(bytes: &[u8]) -> Result<String> {
    match bytes {
        [0, 0, ..] | [_, _, 0, 0, ..] => bail!("is UTF-32 or binary; save the file as UTF-8"),
        [0xff, 0xfe, ..] | [_, 0, ..] => utf16(bytes, u16::from_le_bytes),
        [0xfe, 0xff, ..] | [0, ..] => utf16(bytes, u16::from_be_bytes),
        _ => String::from_utf8(bytes.to_vec()).context("is neither UTF-8 nor UTF-16; save the file as UTF-8"),
    }
}

fn utf16(bytes: &[u8], code_unit: fn([u8; 2]) -> u16) -> Result<String> {
    let (pairs, rest) = bytes.as_chunks();
    let units: Vec<u16> = pairs.iter().copied().map(code_unit).collect();
    let text = String::from_utf16(&units).ok().filter(|_| rest.is_empty());
    text.context("starts as UTF-16, but is not valid UTF-16; save the file as UTF-8")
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
