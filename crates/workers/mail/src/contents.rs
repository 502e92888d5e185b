//! Finds the text and the attachments of a mail. Does no I/O.

mod html;

use bytes::Bytes;
use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use mail_parser::{MessageParser, MessagePart, PartKind};
use memchr::memmem;

use crate::headers::one_line;

/// With the list of attachments, so much text fits an item even if JSON doubles its size.
const MAX_TEXT_BYTES: usize = 64 << 10;
/// One commit has a write for each.
const MAX_ATTACHMENTS: usize = 100;
const MAX_NAME_BYTES: usize = 255;
const MAX_TYPE_BYTES: usize = 128;
/// The parser's memory grows with the number of parts, and its stack with their depth.
const MAX_TYPE_HEADERS: usize = 500;
const MAX_BOUNDARIES: usize = 50_000;

#[derive(Default)]
pub struct Contents {
    pub text: String,
    pub attachments: Vec<Attachment>,
    /// False if only the mail's file has all of both.
    pub is_complete: bool,
}

pub struct Attachment {
    pub name: String,
    pub content_type: String,
    pub bytes: Bytes,
}

impl Contents {
    pub fn of(content: &[u8]) -> Contents {
        let is_too_complex = memmem::find_iter(&content.to_ascii_lowercase(), b"content-type").count()
            > MAX_TYPE_HEADERS
            || memmem::find_iter(content, b"\n--").count() > MAX_BOUNDARIES;
        let Some(message) = (!is_too_complex).then(|| MessageParser::default().parse(content)).flatten() else {
            return Contents::default();
        };
        let text = Some(text_of(message.text_body())).filter(|text| !text.trim().is_empty());
        let text = text.unwrap_or_else(|| text_of(message.html_body()));
        let start = &text[..text.floor_char_boundary(MAX_TEXT_BYTES)];
        Contents {
            text: start.replace(|c: char| c.is_control() && !"\n\t".contains(c), ""),
            attachments: message.attachments().take(MAX_ATTACHMENTS).map(Attachment::of).collect(),
            is_complete: start.len() == text.len() && message.attachments().len() <= MAX_ATTACHMENTS,
        }
    }
}

impl Attachment {
    fn of(part: MessagePart<'_>) -> Attachment {
        let mut name = one_line(part.attachment_name());
        name.truncate(name.floor_char_boundary(MAX_NAME_BYTES));
        let content_type = part.content_type().and_then(|kind| {
            let charset = kind.attribute("charset").map(|charset| format!(";charset={charset}")).unwrap_or_default();
            Some(format!("{}/{}{charset}", kind.ctype(), kind.subtype()?))
        });
        let is_plain = |kind: &String| {
            kind.len() <= MAX_TYPE_BYTES
                && kind.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/;=.+-_".contains(&byte))
        };
        Attachment {
            name,
            content_type: content_type.filter(is_plain).unwrap_or_else(|| "application/octet-stream".into()),
            bytes: part.decoded().into_owned().into(),
        }
    }

    /// Returns the end of the name, if it is safe in a path.
    pub fn extension(&self) -> &str {
        let is_safe =
            |end: &&str| (1..=10).contains(&end.len()) && end.bytes().all(|byte| byte.is_ascii_alphanumeric());
        self.name.rsplit_once('.').map(|(_, end)| end).filter(is_safe).unwrap_or("bin")
    }
}

/// Joins the parts of a body. Some programs continue the text after each attachment.
fn text_of<'a>(parts: impl Iterator<Item = MessagePart<'a>>) -> String {
    let texts = parts.filter_map(|part| {
        let text = part.text()?;
        let redecoded = text.contains(char::REPLACEMENT_CHARACTER).then(|| in_likeliest_encoding(part));
        let text = redecoded.flatten().unwrap_or_else(|| text.into_owned());
        Some(if matches!(part.kind(), PartKind::Html) { html::text_of(&text) } else { text })
    });
    texts.collect::<Vec<_>>().join("\n")
}

/// Reads a part that names no charset, as a browser does. The parser takes such a part for UTF-8.
fn in_likeliest_encoding(part: MessagePart<'_>) -> Option<String> {
    let charset = part.content_type().and_then(|kind| kind.attribute("charset"));
    let bytes = charset.is_none_or(|name| name.eq_ignore_ascii_case("us-ascii")).then(|| part.decoded())?;
    let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
    detector.feed(&bytes[..bytes.len().min(MAX_TEXT_BYTES)], bytes.len() <= MAX_TEXT_BYTES);
    Some(detector.guess(None, Utf8Detection::Allow).decode(&bytes).0.into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn html_keeps_its_cells_apart_and_stands_in_for_an_empty_text() {
        let html = "<style type='text/css'>b {}</style><div>Hi</div>\
            <table><tr><td>2</td><td>50 EUR</td></tr></table><a href='https://a.test/?b&amp;c'>pay</a>";
        let mail = format!(
            "Content-Type: multipart/alternative; boundary=b\r\n\r\n--b\r\nContent-Type: text/plain\r\n\r\n\r\n\
             --b\r\nContent-Type: text/html\r\n\r\n{html}\r\n--b--\r\n"
        );
        assert_eq!(Contents::of(mail.as_bytes()).text, "Hi\n2 50 EUR\npay (https://a.test/?b&c)");
    }

    #[test]
    fn body_without_a_charset_is_readable() {
        for (header, start, text, encoding) in [
            ("Subject: a", "", "Grüße aus Köln", encoding_rs::WINDOWS_1252),
            ("Subject: a", "", "Grüße aus Köln \u{fffd}", encoding_rs::UTF_8),
            ("Content-Type: text/html", "<meta charset=windows-1251>", "Привет из Москвы", encoding_rs::WINDOWS_1251),
        ] {
            let mail = format!("{header}\r\n\r\n{start}{text}");
            assert_eq!(Contents::of(&encoding.encode(&mail).0).text, text);
        }
    }

    #[test]
    fn name_that_is_split_inside_a_character_is_whole() {
        let mail = "Content-Type: application/pdf\r\n\
                    Content-Disposition: attachment; filename*0*=utf-8''R%C3;\r\n filename*1*=%BCck.pdf\r\n\r\na";
        assert_eq!(Contents::of(mail.as_bytes()).attachments[0].name, "Rück.pdf");
    }

    #[test]
    fn deep_nesting_and_long_text_are_left_to_the_file() {
        let nested =
            |depth| Contents::of(("Content-Type: message/rfc822\r\n\r\n".repeat(depth) + "A: b\r\n\r\nc").as_bytes());
        assert_eq!([MAX_TYPE_HEADERS, 200_000].map(|depth| nested(depth).is_complete), [true, false]);
        let long = Contents::of(format!("A: b\r\n\r\n{}", "€".repeat(MAX_TEXT_BYTES)).as_bytes());
        assert_eq!((long.text.len(), long.is_complete), (MAX_TEXT_BYTES - 1, false));
    }
}
