//! Splits JSON into the source text of its members and elements.
//!
//! A tree of `serde_json::Value` would round large numbers and sort keys, and would take many times the body's memory.

use conclave_edge::json;
use serde::de::IgnoredAny;

use super::Invalid;

/// The text of one valid JSON value, without surrounding white space.
#[derive(Debug, Clone, Copy)]
pub struct Raw<'a>(&'a str);

impl<'a> Raw<'a> {
    pub fn parse(text: &'a str) -> Result<Raw<'a>, serde_json::Error> {
        serde_json::from_str::<IgnoredAny>(text).map(|_| Raw(text.trim()))
    }

    pub fn source(self) -> &'a str {
        self.0
    }

    pub fn is_null(self) -> bool {
        self.0 == "null"
    }

    pub fn is_string(self) -> bool {
        self.0.starts_with('"')
    }

    pub fn string(self) -> Result<String, Invalid> {
        serde_json::from_str(self.0).map_err(|_| Invalid::new("must be a string of Unicode text"))
    }

    pub fn elements(self) -> Result<impl Iterator<Item = Raw<'a>>, Invalid> {
        let elements = json::elements(self.0.as_bytes()).ok_or_else(|| Invalid::new("must be an array"))?;
        Ok(elements.map(Raw::child))
    }

    pub fn members(self) -> Result<impl Iterator<Item = (Raw<'a>, Raw<'a>)>, Invalid> {
        let members = json::members(self.0.as_bytes()).ok_or_else(|| Invalid::new("must be an object"))?;
        Ok(members.map(|(name, value)| (Raw::child(name), Raw::child(value))))
    }

    fn child(value: &'a [u8]) -> Raw<'a> {
        Raw(str::from_utf8(value).expect("a JSON value starts and ends with an ASCII character"))
    }
}
