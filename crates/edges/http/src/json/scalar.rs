//! Parses the values that are written as one string or number, in a body, a path or a query.

use base64::Engine;
use base64::prelude::{BASE64_STANDARD_NO_PAD, BASE64_URL_SAFE_NO_PAD};
use prost::Message;
use prost_reflect::{DynamicMessage, EnumDescriptor, Kind, MessageDescriptor, Value};
use prost_types::{Duration, FieldMask, Timestamp};

use super::Invalid;

/// Magnitude from which a floating-point number can stand for several integers.
const INEXACT_FROM: f64 = (1_u64 << 53) as f64;

/// The message types that JSON writes as strings.
#[derive(Debug, Clone, Copy)]
pub enum WellKnown {
    Duration,
    Timestamp,
    FieldMask,
}

impl WellKnown {
    pub fn of(message: &MessageDescriptor) -> Option<WellKnown> {
        match message.full_name() {
            "google.protobuf.Duration" => Some(WellKnown::Duration),
            "google.protobuf.Timestamp" => Some(WellKnown::Timestamp),
            "google.protobuf.FieldMask" => Some(WellKnown::FieldMask),
            _ => None,
        }
    }
}

/// Returns the message type, if JSON writes values of this kind as objects.
pub fn object_type(kind: &Kind) -> Option<&MessageDescriptor> {
    kind.as_message().filter(|message| WellKnown::of(message).is_none())
}

pub fn parse(kind: &Kind, text: &str) -> Result<Value, Invalid> {
    let not_a_number = |_| Invalid::new("must be a number");
    Ok(match kind {
        Kind::String => Value::String(text.to_owned()),
        Kind::Bytes => Value::Bytes(parse_base64(text)?.into()),
        Kind::Bool => Value::Bool(text.parse().map_err(|_| Invalid::new("must be true or false"))?),
        Kind::Double => Value::F64(text.parse().map_err(not_a_number)?),
        Kind::Float => Value::F32(text.parse().map_err(not_a_number)?),
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => Value::I32(parse_integer(text, i32::MIN, i32::MAX)?),
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => Value::I64(parse_integer(text, i64::MIN, i64::MAX)?),
        Kind::Uint32 | Kind::Fixed32 => Value::U32(parse_integer(text, 0, u32::MAX)?),
        Kind::Uint64 | Kind::Fixed64 => Value::U64(parse_integer(text, 0, u64::MAX)?),
        Kind::Enum(values) => Value::EnumNumber(parse_enum(values, text)?),
        Kind::Message(message) => Value::Message(parse_well_known(message, text)?),
    })
}

/// Parses digits exactly. Forms such as `1.0` and `1e3` are accepted only below 2^53.
fn parse_integer<T: TryFrom<i128> + std::fmt::Display>(text: &str, min: T, max: T) -> Result<T, Invalid> {
    let whole_float = || text.parse::<f64>().ok().filter(|number| number.fract() == 0.0 && number.abs() < INEXACT_FROM);
    let number = text.parse::<i128>().ok().or_else(|| whole_float().map(|number| number as i128));
    let number = number.and_then(|number| T::try_from(number).ok());
    number.ok_or_else(|| Invalid::new(format!("must be a whole number from {min} to {max}, in digits")))
}

fn parse_base64(text: &str) -> Result<Vec<u8>, Invalid> {
    let text = text.trim_end_matches('=');
    let bytes = BASE64_STANDARD_NO_PAD.decode(text).or_else(|_| BASE64_URL_SAFE_NO_PAD.decode(text));
    bytes.map_err(|_| Invalid::new("must be base64; send text as `text`, and JSON as `json`"))
}

fn parse_enum(values: &EnumDescriptor, text: &str) -> Result<i32, Invalid> {
    let value = values.get_value_by_name(text).or_else(|| values.get_value(text.parse().ok()?));
    value.map(|value| value.number()).ok_or_else(|| {
        let names: Vec<String> = values.values().map(|value| value.name().to_owned()).collect();
        Invalid::new(format!("must be one of {}", names.join(", ")))
    })
}

fn parse_well_known(message: &MessageDescriptor, text: &str) -> Result<DynamicMessage, Invalid> {
    let (encoded, rule) = match WellKnown::of(message) {
        Some(WellKnown::Duration) => {
            (text.parse::<Duration>().ok().map(|value| value.encode_to_vec()), "must be seconds, such as \"1.5s\"")
        }
        Some(WellKnown::Timestamp) => (
            text.parse::<Timestamp>().ok().map(|value| value.encode_to_vec()),
            "must be a time such as \"2030-01-31T12:00:00Z\"",
        ),
        Some(WellKnown::FieldMask) => {
            (parse_field_mask(text).map(|value| value.encode_to_vec()), "must be a short list of fields, with commas")
        }
        None => (None, "is an object; name one of its fields after a dot, or send it in the body"),
    };
    let decoded = encoded.and_then(|encoded| DynamicMessage::decode(message.clone(), encoded.as_slice()).ok());
    decoded.ok_or_else(|| Invalid::new(rule))
}

fn parse_field_mask(text: &str) -> Option<FieldMask> {
    /// Far more than the names of all fields of any message.
    const MAX_BYTES: usize = 4 << 10;
    (text.len() <= MAX_BYTES).then(|| FieldMask { paths: text.split_terminator(',').map(snake_case).collect() })
}

fn snake_case(name: &str) -> String {
    let mut snake = String::new();
    for letter in name.trim().chars() {
        if letter.is_ascii_uppercase() {
            snake.push('_');
        }
        snake.push(letter.to_ascii_lowercase());
    }
    snake
}
