//! Decodes the text files that users write, in the encodings in which editors and shells save them.

const BYTE_ORDER_MARK: char = '\u{feff}';
/// Characters without width that come along when text is copied from a web page or a chat.
const ZERO_WIDTH: [char; 7] = [BYTE_ORDER_MARK, '\u{200b}', '\u{200c}', '\u{200d}', '\u{200e}', '\u{200f}', '\u{2060}'];

/// Reason why a file is not text. The message follows the file's name, and never quotes the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum EncodingError {
    #[error("is UTF-32 or binary; save the file as UTF-8")]
    Utf32,
    #[error("starts as UTF-16, but is not valid UTF-16; save the file as UTF-8")]
    InvalidUtf16,
    #[error("is neither UTF-8 nor UTF-16; save the file as UTF-8")]
    Unknown,
}

/// Decodes UTF-8 or UTF-16, and drops a leading byte order mark. Conclave's formats start with ASCII characters, so
/// zero bytes reveal UTF-16 and UTF-32 even without the mark.
pub fn decode(bytes: &[u8]) -> Result<String, EncodingError> {
    let text = match bytes {
        [0, 0, ..] | [_, _, 0, 0, ..] => Err(EncodingError::Utf32),
        [0xff, 0xfe, ..] | [_, 0, ..] => decode_utf16(bytes, u16::from_le_bytes),
        [0xfe, 0xff, ..] | [0, ..] => decode_utf16(bytes, u16::from_be_bytes),
        _ => String::from_utf8(bytes.to_vec()).map_err(|_| EncodingError::Unknown),
    };
    Ok(text?.trim_start_matches(BYTE_ORDER_MARK).to_owned())
}

/// Removes white space, control characters and characters without width from both ends of `text`.
pub fn trim_invisible(text: &str) -> &str {
    text.trim_matches(|letter: char| letter.is_whitespace() || letter.is_control() || ZERO_WIDTH.contains(&letter))
}

fn decode_utf16(bytes: &[u8], code_unit: fn([u8; 2]) -> u16) -> Result<String, EncodingError> {
    let (pairs, rest) = bytes.as_chunks();
    let units: Vec<u16> = pairs.iter().copied().map(code_unit).collect();
    String::from_utf16(&units).ok().filter(|_| rest.is_empty()).ok_or(EncodingError::InvalidUtf16)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn utf8_and_utf16_decode_alike_with_and_without_a_byte_order_mark() {
        for text in ["zone = 'Zürich 🏔'\r\n", "\u{feff}zone = 'Zürich 🏔'\r\n"] {
            let utf16 = |bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect::<Vec<u8>>();
            for bytes in [text.as_bytes().to_vec(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)] {
                assert_eq!(decode(&bytes).as_deref(), Ok("zone = 'Zürich 🏔'\r\n"));
            }
        }
    }

    #[test]
    fn other_encodings_are_refused_by_name() {
        assert_eq!(decode(b"\xff\xfe\0\0a\0\0\0"), Err(EncodingError::Utf32));
        assert_eq!(decode(b"\xff\xfea\0b"), Err(EncodingError::InvalidUtf16));
        assert_eq!(decode(b"Z\xfcrich"), Err(EncodingError::Unknown));
    }

    #[test]
    fn invisible_characters_are_removed_only_at_the_ends() {
        assert_eq!(trim_invisible("\u{feff} a b\u{200b}\u{a0}\r\n\u{1a}"), "a b");
    }
}
