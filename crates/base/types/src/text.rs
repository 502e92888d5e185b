//! Decodes the text files that users write, in the encodings in which editors and shells save them.

use encoding_rs::UTF_8;

/// Characters without width that come along when text is copied from a web page or a chat.
const ZERO_WIDTH: [char; 7] = ['\u{feff}', '\u{200b}', '\u{200c}', '\u{200d}', '\u{200e}', '\u{200f}', '\u{2060}'];

/// Reason why a file is not text. The message follows the file's name, and never quotes the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum EncodingError {
    #[error("starts as UTF-16, but is not valid UTF-16; save the file as UTF-8")]
    InvalidUtf16,
    #[error("is neither UTF-8 nor UTF-16; save the file as UTF-8")]
    Unknown,
}

/// Decodes UTF-8, or UTF-16 that starts with a byte order mark. Drops the mark.
pub fn decode(bytes: &[u8]) -> Result<String, EncodingError> {
    match UTF_8.decode(bytes) {
        (text, _, false) => Ok(text.into_owned()),
        (_, encoding, true) if encoding == UTF_8 => Err(EncodingError::Unknown),
        (_, _, true) => Err(EncodingError::InvalidUtf16),
    }
}

/// Removes white space, control characters and characters without width from both ends of `text`.
pub fn trim_invisible(text: &str) -> &str {
    text.trim_matches(|letter: char| letter.is_whitespace() || letter.is_control() || ZERO_WIDTH.contains(&letter))
}

/// Reduces a PEM file to its ASCII characters, without indentation. A PEM parser silently skips a block that is
/// indented or follows a byte order mark. Joined files have such marks in the middle, comments may be in any code page,
/// and PowerShell's `>>` appends UTF-16 to a file in UTF-8.
pub fn clean_pem(pem: &[u8]) -> String {
    let ascii = UTF_8.decode(pem).0.replace(|letter: char| letter == '\0' || !letter.is_ascii(), "");
    ascii.split(['\r', '\n']).flat_map(|line| [trim_invisible(line), "\n"]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn utf8_and_marked_utf16_decode_alike() {
        let text = "zone = 'Zürich 🏔'\r\n";
        let marked = format!("\u{feff}{text}");
        let utf16 = |bytes: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(bytes).collect::<Vec<u8>>();
        for bytes in [text.as_bytes(), marked.as_bytes(), &utf16(u16::to_le_bytes), &utf16(u16::to_be_bytes)] {
            assert_eq!(decode(bytes).as_deref(), Ok(text));
        }
    }

    #[test]
    fn other_encodings_are_refused_by_name() {
        assert_eq!(decode(b"\xff\xfea\0b"), Err(EncodingError::InvalidUtf16));
        assert_eq!(decode(b"Z\xfcrich"), Err(EncodingError::Unknown));
    }

    #[test]
    fn invisible_characters_are_removed_only_at_the_ends() {
        assert_eq!(trim_invisible("\u{feff} a b\u{200b}\u{a0}\r\n\u{1a}"), "a b");
    }
}
