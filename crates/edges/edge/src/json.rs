//! Splits valid JSON into the source text of its elements and members, without building a tree.
//!
//! serde_json's `RawValue` must not be used instead. Its feature gives the name `$serde_json::private::RawValue` a
//! meaning in every `Value` that the program parses: users' data would change, and could nest until the stack overflows.

use serde::de::IgnoredAny;
use serde_json::Deserializer;

/// Returns the elements of an array, or `None` for any other value.
pub fn elements(value: &[u8]) -> Option<impl Iterator<Item = &[u8]>> {
    value.strip_prefix(b"[").map(children)
}

/// Returns the quoted names and the values of an object, or `None` for any other value. A name may occur twice.
pub fn members(value: &[u8]) -> Option<impl Iterator<Item = (&[u8], &[u8])>> {
    let mut children = children(value.strip_prefix(b"{")?);
    Some(std::iter::from_fn(move || children.next().zip(children.next())))
}

/// Returns the values up to the closing bracket, without the white space around them.
fn children(mut rest: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let start = rest.iter().position(|byte| !byte.is_ascii_whitespace() && !b",:".contains(byte));
        let text = &rest[start.filter(|start| !b"]}".contains(&rest[*start]))?..];
        let mut values = Deserializer::from_slice(text).into_iter::<IgnoredAny>();
        values.next()?.ok()?;
        let value;
        (value, rest) = text.split_at_checked(values.byte_offset())?;
        Some(value)
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    #[test]
    fn no_crate_enables_the_raw_value_feature() {
        let value = json!({"$serde_json::private::RawValue": "1"});
        assert_eq!(serde_json::from_str::<Value>(&value.to_string()).unwrap(), value);
    }
}
