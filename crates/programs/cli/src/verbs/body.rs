//! Formats item and message bodies: in full for JSON output, on one line for tables.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use conclave_proto::items::is_json;
use serde_json::{Value, json};

/// Maximum number of characters in a body excerpt.
const EXCERPT: usize = 120;

/// Returns the body as JSON, text or base64, together with the name of that encoding.
pub fn value(body: &[u8], content_type: &str) -> (Value, &'static str) {
    if is_json(content_type)
        && let Ok(value) = serde_json::from_slice(body)
    {
        return (value, "json");
    }
    let (text, encoding) = text_or_base64(body);
    (json!(text), encoding)
}

/// Returns the bytes as text if they are UTF-8, or else as base64, together with the name of the encoding.
pub fn text_or_base64(bytes: &[u8]) -> (String, &'static str) {
    match std::str::from_utf8(bytes) {
        Ok(text) => (text.to_owned(), "text"),
        Err(_) => (STANDARD.encode(bytes), "base64"),
    }
}

/// Returns the whole body on one line. Replaces control characters, because printing them could move the terminal's
/// cursor.
pub fn line(body: &[u8]) -> String {
    let printable = |c: char| if c.is_control() { ' ' } else { c };
    text_or_base64(body).0.chars().map(printable).collect()
}

/// Returns the first characters of an item or message body, on one line. For a body that is not text, returns only the
/// size.
pub fn excerpt(body: &[u8]) -> String {
    if std::str::from_utf8(body).is_err() {
        return format!("{} bytes", body.len());
    }
    let line = line(body);
    match line.char_indices().nth(EXCERPT) {
        Some((end, _)) => format!("{}…", &line[..end]),
        None => line,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn body_is_returned_as_json_text_or_base64_with_its_encoding() {
        assert_eq!(value(b"{\"a\": 1}", "application/json; charset=utf-8"), (json!({"a": 1}), "json"));
        assert_eq!(value(b"[1]", "application/cloudevents+json"), (json!([1]), "json"));
        assert_eq!(value(b"{", "application/json"), (json!("{"), "text"));
        assert_eq!(value(b"[1]", "text/plain"), (json!("[1]"), "text"));
        assert_eq!(value(&[0xff, 0], "application/json"), (json!("/wA="), "base64"));
    }

    #[test]
    fn table_output_puts_a_body_on_one_line() {
        assert_eq!(line(b"a\r\n\tb\x1b[2J"), "a   b [2J");
        assert_eq!(line(&[0xff, 0]), "/wA=");
        assert_eq!(excerpt(&[0xff, 0]), "2 bytes");
        assert_eq!(excerpt("ä".repeat(EXCERPT).as_bytes()), "ä".repeat(EXCERPT));
        assert_eq!(excerpt("ä".repeat(EXCERPT + 1).as_bytes()), "ä".repeat(EXCERPT) + "…");
    }
}
