//! Unique values for the workload to write. Each value is written once, by one writer, so a value that is read
//! identifies its write.
//!
//! The body of a message or queue item holds the value, the body length, and padding derived from both. A reader can
//! recompute the body, and so detects any wrong or missing byte. In a document, a value appears as a short text such as
//! `[w3-17]`. Editors insert each such text in one piece, and never edit inside it.

use std::fmt;
use std::num::ParseIntError;
use std::str::FromStr;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// Lengths of small bodies, as (minimum, number of different lengths): 48 to 511 bytes.
const SMALL_BYTES: (usize, u64) = (48, 464);

/// A unique test value, identified by writer and serial number. A writer sends all its values to one message log, queue
/// or document.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Value {
    pub writer: u32,
    pub serial: u32,
}

impl Value {
    /// Returns a small message or item body for this value. The body's length is pseudo-random, but always the same for
    /// the same value.
    pub fn body(self) -> Bytes {
        self.body_with_length(SMALL_BYTES.0 + (self.padding(0)() % SMALL_BYTES.1) as usize)
    }

    /// Returns a body of exactly `bytes` bytes: a header such as `w3-17 4096 `, then padding.
    pub fn body_with_length(self, bytes: usize) -> Bytes {
        let mut body = Vec::with_capacity(bytes + size_of::<u64>());
        body.extend_from_slice(format!("{self} {bytes} ").as_bytes());
        let mut padding = self.padding(bytes);
        while body.len() < bytes {
            body.extend_from_slice(&padding().to_le_bytes());
        }
        body.truncate(bytes);
        body.into()
    }

    /// Returns an xorshift generator seeded by the value and the body length.
    fn padding(self, bytes: usize) -> impl FnMut() -> u64 {
        let seed = (u64::from(self.writer) << 32 | u64::from(self.serial)) ^ (bytes as u64).rotate_right(16);
        let mut state = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
        move || {
            state ^= state << 13;
            state ^= state >> 7;
            state ^= state << 17;
            state
        }
    }

    /// Parses the test value that a message or item body encodes. Returns `None` unless the body has exactly the bytes
    /// that are generated for that value.
    pub fn parse_from_body(body: &[u8]) -> Option<Value> {
        let mut words = body.splitn(3, |byte| *byte == b' ').map(str::from_utf8);
        let value: Value = words.next()?.ok()?.parse().ok()?;
        let length: usize = words.next()?.ok()?.parse().ok()?;
        (length == body.len() && value.body_with_length(length) == body).then_some(value)
    }

    /// Returns the text that an editor inserts into a document for this value, such as `[w3-17]`.
    pub fn token(self) -> String {
        format!("[{self}]")
    }
}

/// Splits a document's text into tokens such as `[w3-17]`, and returns their values in order. Any other text is
/// returned as `Err`.
pub fn tokens(text: &str) -> Vec<Result<Value, String>> {
    let mut found = Vec::new();
    let mut rest = text;
    while !rest.is_empty() {
        let token = rest.find(']').map(|end| (&rest[..=end], &rest[end + 1..]));
        let Some((token, after)) = token else {
            found.push(Err(rest.to_owned()));
            break;
        };
        let inner = token.strip_prefix('[').and_then(|token| token.strip_suffix(']'));
        let value = inner.and_then(|inner| inner.parse::<Value>().ok());
        found.push(value.ok_or_else(|| token.to_owned()));
        rest = after;
    }
    found
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "w{}-{}", self.writer, self.serial)
    }
}

#[derive(Debug, thiserror::Error)]
#[error("a value is written w<writer>-<serial>, not {0:?}")]
pub struct ParseValueError(String);

impl FromStr for Value {
    type Err = ParseValueError;

    fn from_str(text: &str) -> Result<Value, ParseValueError> {
        let parse = || -> Option<Result<Value, ParseIntError>> {
            let (writer, serial) = text.strip_prefix('w')?.split_once('-')?;
            Some(writer.parse().and_then(|writer| Ok(Value { writer, serial: serial.parse()? })))
        };
        let value = parse().and_then(Result::ok).ok_or_else(|| ParseValueError(text.to_owned()))?;
        // Reject non-canonical forms such as `w01-1` and `w+1-1`, which would otherwise parse.
        if value.to_string() == text { Ok(value) } else { Err(ParseValueError(text.to_owned())) }
    }
}

impl From<Value> for String {
    fn from(value: Value) -> String {
        value.to_string()
    }
}

impl TryFrom<String> for Value {
    type Error = ParseValueError;

    fn try_from(text: String) -> Result<Value, ParseValueError> {
        text.parse()
    }
}

/// A set of values, stored compactly as ranges of serial numbers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Values {
    /// Sorted ranges of values, each as (writer number, first serial number, last serial number).
    runs: Vec<(u32, u32, u32)>,
    /// Invalid parts of the document: text that is not a token such as `[w3-17]`, and tokens that occur twice.
    pub odd: Vec<String>,
}

impl Values {
    /// Collects the test values in a document's text, where each value appears as a token such as `[w3-17]`.
    pub fn parse_from_text(text: &str) -> Values {
        let (mut values, mut odd) = (Vec::new(), Vec::new());
        for token in tokens(text) {
            match token {
                Ok(value) => values.push(value),
                Err(foreign) => odd.push(foreign),
            }
        }
        values.sort_unstable();
        let mut runs: Vec<(u32, u32, u32)> = Vec::new();
        for value in values {
            match runs.last_mut() {
                Some((writer, _, last)) if *writer == value.writer && *last == value.serial => {
                    odd.push(format!("{value} twice"));
                }
                Some((writer, _, last)) if *writer == value.writer && *last + 1 == value.serial => *last += 1,
                _ => runs.push((value.writer, value.serial, value.serial)),
            }
        }
        Values { runs, odd }
    }

    pub fn contains(&self, value: Value) -> bool {
        let after = self.runs.partition_point(|(writer, first, _)| (*writer, *first) <= (value.writer, value.serial));
        let run = after.checked_sub(1).map(|index| self.runs[index]);
        run.is_some_and(|(writer, _, last)| writer == value.writer && value.serial <= last)
    }

    pub fn iter(&self) -> impl Iterator<Item = Value> {
        self.runs
            .iter()
            .flat_map(|(writer, first, last)| (*first..=*last).map(|serial| Value { writer: *writer, serial }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(writer: u32, serial: u32) -> Value {
        Value { writer, serial }
    }

    #[test]
    fn body_with_a_flipped_bit_does_not_parse() {
        for body in [value(3, 17).body(), value(3, 17).body_with_length(1 << 10)] {
            assert_eq!(Value::parse_from_body(&body), Some(value(3, 17)));
            for index in 0..body.len() {
                let mut flipped = body.to_vec();
                flipped[index] ^= 1;
                assert_eq!(Value::parse_from_body(&flipped), None, "byte {index} of {}", body.len());
            }
        }
        assert_eq!(Value::parse_from_body(b""), None);
    }

    #[test]
    fn truncated_extended_or_spliced_body_does_not_parse() {
        let body = value(3, 17).body_with_length(64 << 10);
        assert_eq!((body.len(), Value::parse_from_body(&body)), (64 << 10, Some(value(3, 17))));
        for length in [body.len() - 1, body.len() / 2, 20, 11, 5, 1] {
            assert_eq!(Value::parse_from_body(&body[..length]), None, "{length}");
        }
        assert_eq!(Value::parse_from_body(&[&body[..], &[0]].concat()), None);
        // Join the first 100 bytes of one body to the rest of a body that has a different length. A body's padding
        // bytes depend on its length, so the joined body must not parse.
        let other = value(3, 17).body_with_length(16 << 10);
        assert_eq!(Value::parse_from_body(&[&other[..100], &body[100..16 << 10]].concat()), None);
    }

    #[test]
    fn small_body_lengths_vary_within_their_bounds() {
        let mut lengths: Vec<usize> = (1..=1_000).map(|serial| value(1, serial).body().len()).collect();
        lengths.sort_unstable();
        lengths.dedup();
        assert!(lengths.len() > 300 && lengths[0] >= SMALL_BYTES.0, "{} lengths", lengths.len());
        assert!(*lengths.last().unwrap() < SMALL_BYTES.0 + SMALL_BYTES.1 as usize);
    }

    #[test]
    fn non_canonical_value_strings_are_rejected() {
        for odd in ["w01-1", "w+1-1", "1-1", "w1", "w1-", "w1-1 ", ""] {
            assert!(odd.parse::<Value>().is_err(), "{odd:?}");
        }
        assert_eq!("w3-17".parse::<Value>().ok(), Some(value(3, 17)));
    }

    #[test]
    fn text_between_tokens_is_reported_as_invalid() {
        let text = "[w1-1][w1-2]x[w2-1][w2";
        let found = tokens(text);
        assert_eq!(found[..2], [Ok(value(1, 1)), Ok(value(1, 2))]);
        assert_eq!(found[2..], [Err("x[w2-1]".to_owned()), Err("[w2".to_owned())]);
    }

    #[test]
    fn consecutive_values_of_one_writer_are_stored_as_one_range() {
        let values = Values::parse_from_text("[w2-5][w1-1][w1-2][w1-4][w1-3][w2-7]");
        assert_eq!(values.runs, [(1, 1, 4), (2, 5, 5), (2, 7, 7)]);
        assert_eq!(values.iter().count(), 6);
        for (writer, serial, held) in
            [(1, 1, true), (1, 4, true), (1, 5, false), (2, 6, false), (2, 7, true), (3, 1, false)]
        {
            assert_eq!(values.contains(value(writer, serial)), held, "w{writer}-{serial}");
        }
        assert!(values.odd.is_empty());
        assert_eq!(Values::parse_from_text("[w1-1][w1-1]oops]").odd, ["oops]", "w1-1 twice"]);
    }
}
