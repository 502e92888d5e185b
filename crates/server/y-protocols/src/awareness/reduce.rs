//! Shrinks awareness states that exceed the room's size limit.
//!
//! An awareness state is a JSON object that the application defines. The object usually has a user's name, colour and
//! selection, and sometimes a picture. The gateway removes the largest values until the rest fits, so other users still
//! see the user's presence and cursor.

use serde_json::Value;

/// The smallest awareness state: an empty object, which only shows that the client is present.
const PRESENT: &str = "{}";

/// Removes the state's largest values until it fits in `max` bytes. `max` must be at least 2.
pub fn reduce(state: &str, max: usize) -> String {
    let reduced =
        serde_json::from_str(state).ok().map(|state| remove_largest_values_until_fits(state, max).to_string());
    reduced.filter(|reduced| reduced.len() <= max).unwrap_or_else(|| PRESENT.to_owned())
}

/// Removes the largest values until the state fits in `max` bytes. Fields of nested objects are removed individually,
/// and an array is removed as a whole.
fn remove_largest_values_until_fits(mut state: Value, max: usize) -> Value {
    let mut sizes = Vec::new();
    measure(&state, &mut sizes);
    sizes.sort_unstable();
    let mut excess = state.to_string().len().saturating_sub(max);
    let mut smallest_left_out = usize::MAX;
    for size in sizes.into_iter().rev() {
        if excess == 0 {
            break;
        }
        excess = excess.saturating_sub(size);
        smallest_left_out = size;
    }
    remove_fields_at_or_above_size(&mut state, smallest_left_out);
    state
}

fn measure(state: &Value, sizes: &mut Vec<usize>) {
    let Value::Object(fields) = state else { return };
    for (name, value) in fields {
        match value {
            Value::Object(_) => measure(value, sizes),
            _ => sizes.push(json_field_size(name, value)),
        }
    }
}

fn remove_fields_at_or_above_size(state: &mut Value, limit: usize) {
    let Value::Object(fields) = state else { return };
    fields.retain(|name, value| value.is_object() || json_field_size(name, value) < limit);
    fields.values_mut().for_each(|value| remove_fields_at_or_above_size(value, limit));
}

fn json_field_size(name: &str, value: &Value) -> usize {
    name.len() + value.to_string().len()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn shrinking_an_awareness_state_removes_the_picture_and_keeps_name_and_cursor() {
        let picture = "x".repeat(1_000);
        let state = format!(r#"{{"cursor":{{"anchor":3,"head":4}},"user":{{"name":"ada","portrait":"{picture}"}}}}"#);
        assert_eq!(reduce(&state, 100), r#"{"cursor":{"anchor":3,"head":4},"user":{"name":"ada"}}"#);
    }

    #[test]
    fn reduce_removes_only_as_many_values_as_needed() {
        let (larger, large) = ("x".repeat(300), "y".repeat(200));
        let state = format!(r#"{{"a":"{larger}","b":"{large}","c":[1,2]}}"#);
        assert_eq!(reduce(&state, 250), format!(r#"{{"b":"{large}","c":[1,2]}}"#));
        assert_eq!(reduce(&state, 50), r#"{"c":[1,2]}"#);
    }

    #[test]
    fn awareness_state_that_cannot_be_shrunk_to_fit_becomes_an_empty_object() {
        for state in ["x".repeat(100), format!("\"{}\"", "x".repeat(100)), format!("{{\"{}\":{{}}}}", "x".repeat(100))]
        {
            assert_eq!(reduce(&state, 50), PRESENT, "{state}");
        }
    }

    proptest! {
        #[test]
        fn shrunken_awareness_state_is_a_json_object_within_the_size_limit(
            fields in proptest::collection::btree_map("[a-z\"é]{0,8}", "[a-z\"\\\\é]{0,40}", 0..20),
            max in 2_usize..400,
        ) {
            let state = serde_json::json!({ "user": fields, "cursor": null }).to_string();
            let reduced = reduce(&state, max);
            prop_assert!(reduced.len() <= max, "{reduced}");
            prop_assert!(serde_json::from_str::<Value>(&reduced).is_ok_and(|state| state.is_object()));
        }
    }
}
