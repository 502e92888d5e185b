//! Describes a file in response headers, so that a browser never runs it with the gateway's origin.

use conclave_client::content_type_of;
use conclave_proto::v1::File;
use http::header::{self, HeaderMap, HeaderValue};

/// `sandbox` gives a page or an SVG image an origin of its own, without scripts and forms.
const POLICY: &str = "sandbox; default-src 'none'; style-src 'unsafe-inline'; img-src 'self' data:; media-src 'self'";
/// Parts of the media types that are served as plain text. The policy does not bind a script that another page loads,
/// and the parts of a multipart response have their own headers.
const ACTIVE_TYPES: [&str; 5] = ["javascript", "ecmascript", "jscript", "livescript", "multipart/"];

/// The way in which a browser presents a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Disposition {
    Inline,
    Attachment,
}

/// Returns the value of the header `ETag`. It includes the checksum, because a recreated room reuses etags.
pub fn entity_tag(file: &File) -> String {
    format!("\"{}-{:08x}\"", file.etag, file.crc32c)
}

pub fn describe(file: &File, disposition: Disposition) -> HeaderMap {
    let mut headers = HeaderMap::new();
    for (name, value) in [
        (header::CONTENT_TYPE, content_type(file)),
        (header::CONTENT_DISPOSITION, content_disposition(file, disposition).as_str()),
        (header::ETAG, entity_tag(file).as_str()),
        (header::HeaderName::from_static("repr-digest"), super::digest::of_file(file).as_str()),
        (header::ACCEPT_RANGES, "bytes"),
        (header::CACHE_CONTROL, "private, no-cache"),
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        // A link in the file must not pass a signed URL on.
        (header::REFERRER_POLICY, "no-referrer"),
    ] {
        if let Ok(value) = HeaderValue::from_str(value) {
            headers.insert(name, value);
        }
    }
    headers
}

fn content_type(file: &File) -> &str {
    let given = if file.content_type.is_empty() { content_type_of(&file.path) } else { file.content_type.as_str() };
    let lower_case = given.to_ascii_lowercase();
    if ACTIVE_TYPES.iter().any(|active| lower_case.contains(active)) { "text/plain; charset=utf-8" } else { given }
}

fn content_disposition(file: &File, disposition: Disposition) -> String {
    let name = file.path.rsplit('/').next().unwrap_or_default();
    let escaped: String = form_urlencoded::byte_serialize(name.as_bytes()).collect();
    let kind = if disposition == Disposition::Inline { "inline" } else { "attachment" };
    // RFC 8187 differs from the encoding of forms in these two characters.
    format!("{kind}; filename*=UTF-8''{}", escaped.replace('+', "%20").replace('*', "%2A"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scripts_are_plain_text_and_every_type_is_sandboxed() {
        for (path, given, served) in [
            ("a.svg", "", "image/svg+xml"),
            ("a.png", "text/html", "text/html"),
            ("a.js", "", "text/plain; charset=utf-8"),
            ("a", "image/png, Text/JavaScript", "text/plain; charset=utf-8"),
        ] {
            let file = File { path: path.into(), content_type: given.into(), ..Default::default() };
            let headers = describe(&file, Disposition::Inline);
            assert_eq!(headers["content-type"], served);
            assert!(headers["content-security-policy"].as_bytes().starts_with(b"sandbox;"));
        }
    }

    #[test]
    fn name_cannot_add_a_parameter() {
        let file = File { path: "a/é\"; b+.txt".into(), ..Default::default() };
        let expected = "attachment; filename*=UTF-8''%C3%A9%22%3B%20b%2B.txt";
        assert_eq!(content_disposition(&file, Disposition::Attachment), expected);
    }
}
