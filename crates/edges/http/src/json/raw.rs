//! Splits JSON into the source text of its members and elements.
//!
//! A tree of `serde_json::Value` would round large numbers and sort keys, and would take many times the body's memory.

use serde::de::IgnoredAny;
use serde_json::Deserializer;

use super::Invalid;

/// The text of one valid JSON value, without surrounding white space.
#[derive(Debug, Clone, Copy)]
pub struct Raw<'a>(&'a str);

/// Iterator over the elements of an array, or over the alternating names and values of an object.
pub struct Children<'a>(&'a str);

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

    pub fn elements(self) -> Result<Children<'a>, Invalid> {
        self.0.strip_prefix('[').map(Children).ok_or_else(|| Invalid::new("must be an array"))
    }

    pub fn members(self) -> Result<impl Iterator<Item = (Raw<'a>, Raw<'a>)>, Invalid> {
        let mut children = self.0.strip_prefix('{').map(Children).ok_or_else(|| Invalid::new("must be an object"))?;
        Ok(std::iter::from_fn(move || Some((children.next()?, children.next()?))))
    }
}

impl<'a> Iterator for Children<'a> {
    type Item = Raw<'a>;

    fn next(&mut self) -> Option<Raw<'a>> {
        let rest = self.0.trim_start().trim_start_matches([',', ':']).trim_start();
        if rest.starts_with([']', '}']) {
            return None;
        }
        let mut values = Deserializer::from_str(rest).into_iter::<IgnoredAny>();
        values.next()?.ok()?;
        let (value, rest) = rest.split_at_checked(values.byte_offset())?;
        self.0 = rest;
        Some(Raw(value))
    }
}
