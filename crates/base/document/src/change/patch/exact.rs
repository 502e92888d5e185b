//! Finds numbers in a patch that a document cannot store exactly.
//!
//! Yjs uses JavaScript numbers: all integers up to 2^53 are exact, but only some larger ones. The JSON parser rounds
//! silently, so this module scans the raw text.

/// A number that would be rounded, and the index of the operation that contains it.
#[derive(Debug, PartialEq, Eq)]
pub struct Inexact<'a> {
    pub operation: usize,
    pub number: &'a str,
}

/// Returns the first number in the patch that is too large for `f64`, or is an integer that `f64` would round.
/// Fractions may be rounded and are not reported.
pub fn find_number_that_f64_cannot_store(patch: &str) -> Option<Inexact<'_>> {
    let bytes = patch.as_bytes();
    let (mut at, mut depth, mut operation) = (0, 0_usize, 0);
    while let Some(byte) = bytes.get(at) {
        match byte {
            b'"' => at = closing_quote_index(bytes, at + 1),
            b'-' | b'0'..=b'9' => {
                let is_part = |byte: &u8| matches!(byte, b'0'..=b'9' | b'-' | b'+' | b'.' | b'e' | b'E');
                let number = &patch[at..at + bytes[at..].iter().take_while(|byte| is_part(byte)).count()];
                if !fits_f64_without_integer_rounding(number) {
                    return Some(Inexact { operation, number });
                }
                at += number.len() - 1;
            }
            b'[' | b'{' => depth += 1,
            b']' | b'}' => depth = depth.saturating_sub(1),
            b',' if depth == 1 => operation += 1,
            _ => {}
        }
        at += 1;
    }
    None
}

/// Returns the index of the string's closing quote.
fn closing_quote_index(bytes: &[u8], mut at: usize) -> usize {
    while let Some(byte) = bytes.get(at).filter(|byte| **byte != b'"') {
        at += if *byte == b'\\' { 2 } else { 1 };
    }
    at
}

fn fits_f64_without_integer_rounding(number: &str) -> bool {
    // Let a malformed number pass here. The JSON parser rejects it later.
    let Ok(float) = number.parse::<f64>() else { return true };
    let whole = match number.split_once('.') {
        Some((whole, fraction)) if fraction.bytes().all(|digit| digit == b'0') => whole,
        _ => number,
    };
    let is_whole = whole.trim_start_matches('-').bytes().all(|digit| digit.is_ascii_digit());
    float.is_finite() && (!is_whole || format!("{float:.0}") == whole)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn number_that_f64_cannot_store_is_reported_with_the_index_of_its_patch_operation() {
        let found = |number: &str| {
            find_number_that_f64_cannot_store(&format!(r#"[{{"a":["9007199254740993\\\"",1]}},{{"b":{number}}}]"#))
                .is_some()
        };
        let exact = ["0", "-0", "1766519176000", "9007199254740992", "-9007199254740994", "1e23", "0.1", "1.50", "2.0"];
        assert_eq!(exact.map(found), [false; 9]);
        let inexact = ["9007199254740993", "-9007199254740993.0", "18446744073709551615", "1e400", "-1e400"];
        assert_eq!(inexact.map(found), [true; 5]);
        let patch = r#"[{"value":[1,2,{"a":3}]},{"value":1},{"value":{"at":10000000000000001}}]"#;
        assert_eq!(
            find_number_that_f64_cannot_store(patch),
            Some(Inexact { operation: 2, number: "10000000000000001" })
        );
        assert_eq!(find_number_that_f64_cannot_store("\"\\"), None, "a string without an end");
    }
}
