//! Iterates over the fields of an encoded protobuf message without decoding it.
//!
//! Used where generated code would copy data or drop unknown fields: a gateway's partial parsing, items that are
//! forwarded unchanged, and log entries. Groups do not exist in proto3 and are rejected. Never panics on any input.

/// Error for bytes that are not a valid encoding of the expected protobuf message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("malformed message: {0}")]
pub struct Malformed(pub &'static str);

/// The value of one field, borrowed from the message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Value<'a> {
    Varint(u64),
    /// A fixed 64-bit or 32-bit value. No caller reads these, so they are only skipped.
    Fixed,
    Bytes(&'a [u8]),
}

impl<'a> Value<'a> {
    #[inline]
    pub fn uint(self) -> Result<u64, Malformed> {
        match self {
            Value::Varint(value) => Ok(value),
            _ => Err(Malformed("a number has another wire type")),
        }
    }

    pub fn flag(self) -> Result<bool, Malformed> {
        Ok(self.uint()? != 0)
    }

    #[inline]
    pub fn bytes(self) -> Result<&'a [u8], Malformed> {
        match self {
            Value::Bytes(bytes) => Ok(bytes),
            _ => Err(Malformed("a length-delimited field has another wire type")),
        }
    }

    /// The numbers of a packed list.
    pub fn packed(self) -> Result<Packed<'a>, Malformed> {
        Ok(Packed { rest: Fields::of(self.bytes()?) })
    }

    #[inline]
    pub fn text(self) -> Result<&'a str, Malformed> {
        std::str::from_utf8(self.bytes()?).map_err(|_| Malformed("a string is not UTF-8"))
    }
}

/// Iterator over the numbers of a packed repeated protobuf field. Ends after the first error.
#[derive(Debug, Clone)]
pub struct Packed<'a> {
    rest: Fields<'a>,
}

impl Packed<'_> {
    /// Returns the number of varints that are left in this packed list. The count is correct only if the list is well
    /// formed.
    pub fn count_hint(&self) -> usize {
        self.rest.rest.iter().filter(|byte| **byte < 0x80).count()
    }
}

impl Iterator for Packed<'_> {
    type Item = Result<u64, Malformed>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.rest.rest.is_empty() {
            return None;
        }
        let number = self.rest.varint();
        if number.is_err() {
            self.rest.rest = &[];
        }
        Some(number)
    }
}

/// The top-level fields of a message, in the order of its bytes. Ends after the first error.
#[derive(Debug, Clone)]
pub struct Fields<'a> {
    rest: &'a [u8],
}

impl<'a> Fields<'a> {
    #[inline]
    pub fn of(message: &'a [u8]) -> Self {
        Fields { rest: message }
    }

    /// Returns the number of bytes not yet read.
    pub fn remaining(&self) -> usize {
        self.rest.len()
    }

    #[inline(always)]
    fn field(&mut self) -> Result<(u32, Value<'a>), Malformed> {
        let key = u32::try_from(self.varint()?).map_err(|_| Malformed("a field number is out of range"))?;
        if key < 8 {
            return Err(Malformed("field number 0"));
        }
        let value = match key & 7 {
            0 => Value::Varint(self.varint()?),
            1 => self.take(8).map(|_| Value::Fixed)?,
            2 => {
                let length = self.varint()?;
                let length = usize::try_from(length).map_err(|_| TRUNCATED)?;
                Value::Bytes(self.take(length)?)
            }
            5 => self.take(4).map(|_| Value::Fixed)?,
            _ => return Err(Malformed("unknown wire type")),
        };
        Ok((key >> 3, value))
    }

    #[inline(always)]
    fn varint(&mut self) -> Result<u64, Malformed> {
        // Fast path: most protobuf field tags and lengths fit in one byte.
        if let [byte @ ..0x80, rest @ ..] = self.rest {
            self.rest = rest;
            return Ok(u64::from(*byte));
        }
        let mut value = 0;
        for (index, &byte) in self.rest.iter().take(MAX_VARINT_BYTES).enumerate() {
            if index == MAX_VARINT_BYTES - 1 && byte > 1 {
                break;
            }
            value |= u64::from(byte & 0x7f) << (7 * index);
            if byte < 0x80 {
                self.rest = &self.rest[index + 1..];
                return Ok(value);
            }
        }
        Err(if self.rest.len() < MAX_VARINT_BYTES { TRUNCATED } else { Malformed("a number is over 64 bits") })
    }

    #[inline(always)]
    fn take(&mut self, count: usize) -> Result<&'a [u8], Malformed> {
        let (taken, rest) = self.rest.split_at_checked(count).ok_or(TRUNCATED)?;
        self.rest = rest;
        Ok(taken)
    }
}

const TRUNCATED: Malformed = Malformed("it ends in the middle of a field");
/// A varint holds 7 bits per byte, so 64 bits need 10 bytes.
const MAX_VARINT_BYTES: usize = 10;

impl<'a> Iterator for Fields<'a> {
    type Item = Result<(u32, Value<'a>), Malformed>;

    // Inlining this function and its helpers roughly halves the time to parse a field.
    #[inline(always)]
    fn next(&mut self) -> Option<Self::Item> {
        if self.rest.is_empty() {
            return None;
        }
        let field = self.field();
        if field.is_err() {
            self.rest = &[];
        }
        Some(field)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use prost::encoding::{decode_varint, encode_varint};

    use super::*;

    proptest! {
        #[test]
        fn varint_decoding_matches_prost(value: u64, bytes in prop::collection::vec(any::<u8>(), 0..12)) {
            let mut encoded = Vec::new();
            encode_varint(value, &mut encoded);
            prop_assert_eq!(Fields::of(&encoded).varint(), Ok(value));
            prop_assert_eq!(Fields::of(&bytes).varint().ok(), decode_varint(&mut &bytes[..]).ok());
        }

        #[test]
        fn iterating_over_arbitrary_bytes_terminates(bytes in prop::collection::vec(any::<u8>(), 0..64)) {
            prop_assert!(Fields::of(&bytes).count() <= bytes.len());
        }
    }

    #[test]
    fn varint_of_64_bits_decodes_and_a_larger_varint_fails() {
        let mut longest = [0xff; 10];
        longest[9] = 1;
        assert_eq!(Fields::of(&longest).varint(), Ok(u64::MAX));
        longest[9] = 2;
        assert!(Fields::of(&longest).varint().is_err());
    }
}
