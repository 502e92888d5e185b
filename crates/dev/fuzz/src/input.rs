//! A fuzz input: a list of byte strings. Most fuzz targets read only the first string, and some read all of them.

use anyhow::{Context, Result, ensure};
use bytes::Bytes;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Input {
    pub parts: Vec<Bytes>,
}

impl Input {
    pub fn of(bytes: impl Into<Bytes>) -> Self {
        Self { parts: vec![bytes.into()] }
    }

    /// Returns the first of the input's byte strings, or an empty slice if there is none.
    pub fn first(&self) -> &[u8] {
        self.parts.first().map_or(&[], |part| part)
    }

    /// Formats the input as text: each of its byte strings in hex, with a dash after each.
    pub fn to_hex(&self) -> String {
        const DIGITS: &[u8; 16] = b"0123456789abcdef";
        let mut text = String::with_capacity(self.parts.iter().map(|part| 2 * part.len() + 1).sum());
        for part in &self.parts {
            for byte in part {
                text.push(char::from(DIGITS[usize::from(byte >> 4)]));
                text.push(char::from(DIGITS[usize::from(byte & 15)]));
            }
            text.push('-');
        }
        text
    }

    /// Parses the output of [`to_hex`](Self::to_hex): each byte string in hex, followed by a dash. The last dash may be
    /// missing.
    pub fn from_hex(text: &str) -> Result<Self> {
        let text = text.strip_suffix('-').unwrap_or(text);
        let parts = text.split('-').map(bytes_from_hex).collect::<Result<Vec<Bytes>>>()?;
        Ok(Self { parts })
    }

    /// Encodes this input into `bytes`, in the format of the file in which a fuzz worker saves the input that it is
    /// running.
    pub fn encode(&self, bytes: &mut Vec<u8>) {
        bytes.clear();
        bytes.extend((self.parts.len() as u64).to_le_bytes());
        for part in &self.parts {
            bytes.extend((part.len() as u64).to_le_bytes());
            bytes.extend(part);
        }
    }

    /// Decodes the output of [`encode`](Self::encode). Ignores trailing bytes, which remain when an input overwrites a
    /// longer one.
    pub fn decode(mut bytes: &[u8]) -> Option<Self> {
        let parts = take_little_endian_u64(&mut bytes)?;
        let mut input = Self::default();
        for _ in 0..parts {
            let length = take_little_endian_u64(&mut bytes)?;
            let (part, rest) = bytes.split_at_checked(length)?;
            input.parts.push(Bytes::copy_from_slice(part));
            bytes = rest;
        }
        Some(input)
    }
}

fn take_little_endian_u64(bytes: &mut &[u8]) -> Option<usize> {
    let (number, rest) = bytes.split_first_chunk::<8>()?;
    *bytes = rest;
    usize::try_from(u64::from_le_bytes(*number)).ok()
}

fn bytes_from_hex(text: &str) -> Result<Bytes> {
    ensure!(text.len().is_multiple_of(2) && text.is_ascii(), "hex has two digits a byte");
    let byte = |at: usize| u8::from_str_radix(&text[at..at + 2], 16).context("no hex");
    (0..text.len()).step_by(2).map(byte).collect::<Result<Vec<u8>>>().map(Bytes::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn input_round_trips_through_binary_and_hex_encoding() {
        for parts in [&[][..], &[&[][..]], &[&[0, 255, 16]], &[&[1], &[], &[2, 3], &[]]] {
            let input = Input { parts: parts.iter().map(|part| Bytes::copy_from_slice(part)).collect() };
            let mut bytes = Vec::new();
            input.encode(&mut bytes);
            bytes.extend([7; 20]);
            assert_eq!(Input::decode(&bytes), Some(input.clone()));
            if !parts.is_empty() {
                assert_eq!(Input::from_hex(&input.to_hex()).unwrap(), input, "{}", input.to_hex());
            }
        }
        assert!(Input::from_hex("0").is_err() && Input::from_hex("0g").is_err());
        assert_eq!(Input::decode(&[1, 0, 0, 0, 0, 0, 0, 0, 255, 0, 0, 0, 0, 0, 0, 0]), None);
    }
}
