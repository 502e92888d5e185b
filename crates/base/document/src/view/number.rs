//! Converts numbers between JSON and Yjs.
//!
//! Yjs stores whole numbers as integers up to 2^31 and as floats above that. Go, Java and Rust clients cannot parse
//! JSON such as `3000000000.0` as an integer. Whole numbers are therefore always printed without a decimal point.

use serde_json::{Number, Value};
use yrs::Any;
use yrs::any::Number as Kept;

/// Exclusive upper bound (2^64) for whole numbers that are printed as integers. Clients could not parse a larger number
/// as an integer anyway.
const END_OF_INTEGERS: f64 = (1_u128 << 64) as f64;

/// Converts a Yjs number to JSON. A non-finite number becomes null.
pub fn to_json(number: Kept) -> Value {
    let number = match number {
        Kept::Int(integer) => Some(integer.into()),
        Kept::Float(float) => {
            float_to_integer_if_whole(float).and_then(Number::from_i128).or_else(|| Number::from_f64(float))
        }
    };
    number.map_or(Value::Null, Value::Number)
}

/// Converts a JSON number to a Yjs number. No integer is rounded here, because patch parsing has already rejected
/// integers that `f64` cannot represent.
pub fn from_json(number: &Number) -> Any {
    match whole(number).map(i64::try_from) {
        Some(Ok(integer)) => Any::Number(Kept::Int(integer)),
        _ => Any::from(number.as_f64().unwrap_or_default()),
    }
}

/// True if two numbers are numerically equal, such as `2` and `2.0`.
pub fn same(one: &Number, other: &Number) -> bool {
    match (whole(one), whole(other)) {
        (None, None) => one.as_f64() == other.as_f64(),
        (one, other) => one == other,
    }
}

fn whole(number: &Number) -> Option<i128> {
    number.as_i128().or_else(|| float_to_integer_if_whole(number.as_f64()?))
}

fn float_to_integer_if_whole(float: f64) -> Option<i128> {
    (float.trunc() == float && float.abs() < END_OF_INTEGERS).then_some(float as i128)
}
