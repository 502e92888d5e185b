//! Encodes and decodes numbers, byte strings and text in the format of lib0, the encoding library of Yjs.

use crate::MessageError;

/// JavaScript's maximum safe integer.
pub const MAX_NUMBER: u64 = (1 << 53) - 1;

/// Reads a message sequentially. Never allocates based on a length declared in the message.
#[derive(Debug, Clone)]
pub struct Reader<'a> {
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    pub fn new(bytes: &'a [u8]) -> Self {
        Reader { rest: bytes }
    }

    /// Reads a varint (seven bits per byte, least significant first) of at most [`MAX_NUMBER`].
    pub fn number(&mut self) -> Result<u64, MessageError> {
        let mut number = 0_u64;
        for (index, byte) in self.rest.iter().enumerate().take(8) {
            number |= u64::from(byte & 0x7f) << (7 * index);
            if byte & 0x80 == 0 {
                self.rest = &self.rest[index + 1..];
                return if number <= MAX_NUMBER { Ok(number) } else { Err(MessageError::Number) };
            }
        }
        Err(if self.rest.len() < 8 { MessageError::Truncated } else { MessageError::Number })
    }

    /// Reads a length-prefixed byte string.
    pub fn bytes(&mut self) -> Result<&'a [u8], MessageError> {
        let length = usize::try_from(self.number()?).map_err(|_| MessageError::Truncated)?;
        let (bytes, rest) = self.rest.split_at_checked(length).ok_or(MessageError::Truncated)?;
        self.rest = rest;
        Ok(bytes)
    }

    /// Reads a length-prefixed UTF-8 string.
    pub fn text(&mut self) -> Result<&'a str, MessageError> {
        std::str::from_utf8(self.bytes()?).map_err(|_| MessageError::Text)
    }
}

/// Appends values in the format that [`Reader`] reads.
pub trait Write {
    fn put_number(&mut self, number: u64);
    fn put_bytes(&mut self, bytes: &[u8]);
    fn put_text(&mut self, text: &str) {
        self.put_bytes(text.as_bytes());
    }
}

impl Write for Vec<u8> {
    fn put_number(&mut self, mut number: u64) {
        while number > 0x7f {
            self.push(number as u8 | 0x80);
            number >>= 7;
        }
        self.push(number as u8);
    }

    fn put_bytes(&mut self, bytes: &[u8]) {
        self.put_number(bytes.len() as u64);
        self.extend_from_slice(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_text_round_trip() {
        for number in [0, 1, 127, 128, 16_383, 16_384, u64::from(u32::MAX), (1 << 53) - 1] {
            let mut bytes = Vec::new();
            bytes.put_number(number);
            bytes.put_text("grüße");
            let mut reader = Reader::new(&bytes);
            assert_eq!(
                (reader.number(), reader.text(), reader.number()),
                (Ok(number), Ok("grüße"), Err(MessageError::Truncated))
            );
        }
    }

    #[test]
    fn truncated_input_oversized_numbers_and_bad_utf8_are_rejected() {
        assert_eq!(Reader::new(&[]).number(), Err(MessageError::Truncated));
        assert_eq!(Reader::new(&[0x80; 3]).number(), Err(MessageError::Truncated));
        assert_eq!(Reader::new(&[0x80; 8]).number(), Err(MessageError::Number));
        assert_eq!(Reader::new(&[0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x10]).number(), Err(MessageError::Number));
        assert_eq!(Reader::new(&[3, 1, 2]).bytes(), Err(MessageError::Truncated));
        assert_eq!(Reader::new(&[0xff, 0xff, 0xff, 0xff, 0x7f]).bytes(), Err(MessageError::Truncated));
        assert_eq!(Reader::new(&[2, 0xc3, 0x28]).text(), Err(MessageError::Text));
    }
}
