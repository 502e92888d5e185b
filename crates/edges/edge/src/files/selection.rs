//! Evaluates the conditions and the range of a GET request (RFC 9110, sections 13 and 14).

use std::ops::Range;

use http::header::{IF_MATCH, IF_NONE_MATCH, IF_RANGE, RANGE};
use http::{HeaderMap, HeaderName, StatusCode};

/// Returns the status of the response, and the bytes of the file that form its body.
pub fn select(headers: &HeaderMap, entity_tag: &str, size: u64) -> (StatusCode, Range<u64>) {
    let text = |name: HeaderName| headers.get(name).map(|value| value.to_str().unwrap_or_default());
    let matches = |tags: &str| tags.split(',').map(str::trim).any(|tag| tag == "*" || tag == entity_tag);
    if text(IF_MATCH).is_some_and(|tags| !matches(tags)) {
        return (StatusCode::PRECONDITION_FAILED, 0..0);
    }
    if text(IF_NONE_MATCH).is_some_and(|tags| matches(&tags.replace("W/", ""))) {
        return (StatusCode::NOT_MODIFIED, 0..0);
    }
    let is_same_version = text(IF_RANGE).is_none_or(|tag| tag == entity_tag);
    match text(RANGE).filter(|_| is_same_version).and_then(|range| parse_range(range, size)) {
        None => (StatusCode::OK, 0..size),
        Some(range) if range.is_empty() => (StatusCode::RANGE_NOT_SATISFIABLE, 0..0),
        Some(range) => (StatusCode::PARTIAL_CONTENT, range),
    }
}

/// Returns `None` for a header that is malformed or lists several ranges. A server may ignore both.
fn parse_range(text: &str, size: u64) -> Option<Range<u64>> {
    let number = |digits: &str| {
        let is_number = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
        is_number.then(|| digits.parse().unwrap_or(u64::MAX))
    };
    let (_, range) = text.split_once('=').filter(|(unit, _)| unit.eq_ignore_ascii_case("bytes"))?;
    match range.trim().split_once('-')? {
        ("", length) => Some(size.saturating_sub(number(length)?)..size),
        (first, "") => Some(number(first)?..size),
        (first, last) => {
            let first = number(first)?;
            Some(first..number(last).filter(|last| *last >= first)?.saturating_add(1).min(size))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn selected(headers: &[(HeaderName, &str)]) -> (u16, Range<u64>) {
        let headers: HeaderMap = headers.iter().map(|(name, text)| (name.clone(), text.parse().unwrap())).collect();
        let (status, range) = select(&headers, "\"a\"", 10);
        (status.as_u16(), range)
    }

    #[test]
    fn range_is_cut_to_the_file_and_a_malformed_one_is_ignored() {
        for (text, expected) in [
            ("bytes=2-4", (206, 2..5)),
            ("bytes=2-", (206, 2..10)),
            ("bytes=-3", (206, 7..10)),
            ("bytes=-30", (206, 0..10)),
            ("bytes=9-99999999999999999999999", (206, 9..10)),
            ("bytes=10-", (416, 0..0)),
            ("bytes=-0", (416, 0..0)),
            ("bytes=4-2", (200, 0..10)),
            ("bytes=0-1,4-5", (200, 0..10)),
            ("bytes=-", (200, 0..10)),
            ("lines=1-2", (200, 0..10)),
        ] {
            assert_eq!(selected(&[(RANGE, text)]), expected, "{text}");
        }
    }

    #[test]
    fn conditions_compare_the_entity_tag() {
        assert_eq!(selected(&[(IF_MATCH, "W/\"a\"")]).0, 412);
        assert_eq!(selected(&[(IF_NONE_MATCH, "\"b\", W/\"a\"")]).0, 304);
        assert_eq!(selected(&[(IF_RANGE, "\"a\""), (RANGE, "bytes=5-")]).0, 206);
        assert_eq!(selected(&[(IF_RANGE, "\"b\""), (RANGE, "bytes=5-")]).0, 200);
    }
}
