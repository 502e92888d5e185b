//! Converts between JSON and the library's values, and measures those values.

use std::collections::HashMap;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use cel::ExecutionError;
use cel::common::types::{
    CelBool, CelBytes, CelDouble, CelInt, CelList, CelMap, CelMapKey, CelNull, CelString, CelUInt,
};
use cel::common::value::Val;
use serde_json::{Map, Value};

use crate::json::{MAX_EXACT_INTEGER, number};
use crate::limits::MAX_JSON_DEPTH;
use crate::meter::{BYTES_PER_STEP, Meter, OBJECT_STEPS, VALUE_STEPS};
use crate::time::Time;

pub type Converted = Result<Box<dyn Val>, ExecutionError>;

/// Fails with an error that `||`, `&&` and the macros do not absorb.
pub fn pay(meter: &Meter, steps: usize) -> Result<(), ExecutionError> {
    if meter.charge(steps) { Ok(()) } else { Err(ExecutionError::Interrupted) }
}

/// Numbers become doubles, except integers that a double would round.
pub fn from_json(value: &Value, meter: &Meter) -> Converted {
    pay(meter, VALUE_STEPS)?;
    Ok(match value {
        Value::Null => Box::new(CelNull),
        Value::Bool(value) => Box::new(CelBool::from(*value)),
        Value::Number(number) => match (number.as_i64(), number.as_u64()) {
            (Some(large), _) if large.unsigned_abs() > MAX_EXACT_INTEGER => Box::new(CelInt::from(large)),
            (None, Some(large)) => Box::new(CelUInt::from(large)),
            _ => Box::new(CelDouble::from(number.as_f64().unwrap_or(f64::NAN))),
        },
        Value::String(text) => from_text(text, meter)?,
        Value::Array(items) => {
            Box::new(CelList::from(items.iter().map(|item| from_json(item, meter)).collect::<Result<Vec<_>, _>>()?))
        }
        Value::Object(members) => {
            pay(meter, OBJECT_STEPS)?;
            let mut map = HashMap::new();
            for (name, member) in members {
                map.insert(key(name, meter)?, from_json(member, meter)?);
            }
            Box::new(CelMap::from(map))
        }
    })
}

pub fn from_text(text: &str, meter: &Meter) -> Converted {
    pay(meter, 1 + text.len() / BYTES_PER_STEP)?;
    Ok(Box::new(CelString::from(text.to_owned())))
}

pub fn key(name: &str, meter: &Meter) -> Result<CelMapKey<'static>, ExecutionError> {
    pay(meter, 1 + name.len() / BYTES_PER_STEP)?;
    Ok(CelMapKey::String(name.to_owned().into()))
}

/// Converts a value that lies `depth` levels inside a result.
pub fn to_json(value: &dyn Val, depth: usize) -> Result<Value, String> {
    if depth > MAX_JSON_DEPTH {
        return Err(format!("the result exceeds the limit of {MAX_JSON_DEPTH} nested levels"));
    }
    if let Some(list) = value.downcast_ref::<CelList>() {
        return list.inner().iter().map(|item| to_json(&**item, depth + 1)).collect();
    }
    if let Some(map) = value.downcast_ref::<CelMap>() {
        let mut members = Map::new();
        for (key, member) in map.inner() {
            let name = match to_json(key.inner(), depth)? {
                Value::String(name) => name,
                other => other.to_string(),
            };
            members.insert(name, to_json(&**member, depth + 1)?);
        }
        return Ok(members.into());
    }
    Ok(match cel::Value::try_from(value).map_err(|error| error.to_string())? {
        cel::Value::Null => Value::Null,
        cel::Value::Bool(value) => value.into(),
        cel::Value::Int(value) => value.into(),
        cel::Value::UInt(value) => value.into(),
        cel::Value::Float(value) => number(value),
        cel::Value::String(text) => text.as_str().into(),
        cel::Value::Bytes(bytes) => BASE64_STANDARD.encode(&*bytes).into(),
        cel::Value::Timestamp(time) => Time(time.timestamp_millis()).iso().into(),
        cel::Value::Duration(duration) => format!("{}s", duration.as_seconds_f64()).into(),
        _ => return Err(format!("JSON has no form for a {}", value.get_type().name())),
    })
}

/// Returns the steps for copying a value.
pub fn steps_of(value: &dyn Val) -> usize {
    let content = if let Some(text) = as_text(value) {
        text.len() / BYTES_PER_STEP
    } else if let Some(bytes) = value.downcast_ref::<CelBytes>() {
        bytes.inner().len() / BYTES_PER_STEP
    } else if let Some(list) = value.downcast_ref::<CelList>() {
        list.inner().iter().map(|item| steps_of(&**item)).sum()
    } else if let Some(map) = value.downcast_ref::<CelMap>() {
        OBJECT_STEPS
            + map.inner().iter().map(|(key, member)| steps_of(key.inner()) + steps_of(&**member)).sum::<usize>()
    } else {
        0
    };
    VALUE_STEPS + content
}

pub fn length(value: &dyn Val) -> usize {
    value.as_sizer().map_or(0, |value| *value.size().inner() as usize)
}

pub fn as_text<'a>(value: &'a (dyn Val + '_)) -> Option<&'a str> {
    value.downcast_ref::<CelString>().map(CelString::inner)
}

pub fn as_number(value: &dyn Val) -> Option<f64> {
    (value.downcast_ref::<CelDouble>().map(|double| *double.inner()))
        .or_else(|| value.downcast_ref::<CelInt>().map(|integer| *integer.inner() as f64))
        .or_else(|| value.downcast_ref::<CelUInt>().map(|integer| *integer.inner() as f64))
}
