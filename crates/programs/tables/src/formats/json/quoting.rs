//! Turns the lists and objects in places of text into JSON text. Everything else stays as it is written.

use std::collections::HashMap;

use arrow_schema::{DataType, Fields};
use serde::de::IgnoredAny;
use serde_json::{Deserializer, Result, Value, from_str};

/// Returns the objects of a file that is valid JSON, each on a line.
pub fn nested_as_text(text: &str, columns: &Fields) -> Result<String> {
    let row = DataType::Struct(columns.clone());
    let text = text.trim();
    values(text.strip_prefix('[').unwrap_or(text)).map(|raw| Ok(fitted(raw, &row)? + "\n")).collect()
}

fn fitted(raw: &str, data_type: &DataType) -> Result<String> {
    Ok(match (data_type, raw.as_bytes().first()) {
        (text, Some(b'[' | b'{')) if text.is_string() => Value::String(compact(raw)).to_string(),
        (DataType::List(item) | DataType::LargeList(item), Some(b'[')) if !item.data_type().is_numeric() => {
            let items = values(&raw[1..]).map(|raw| fitted(raw, item.data_type()));
            format!("[{}]", items.collect::<Result<Vec<_>>>()?.join(","))
        }
        (DataType::Struct(fields), Some(b'{')) => {
            let types: HashMap<_, _> = fields.iter().map(|field| (field.name(), field.data_type())).collect();
            let parts = Vec::from_iter(values(&raw[1..]));
            let members = parts.as_chunks::<2>().0.iter().map(|[name, raw]| {
                Ok(format!(
                    "{name}:{}",
                    fitted(raw, types.get(&from_str::<String>(name)?).unwrap_or(&&DataType::Null))?
                ))
            });
            format!("{{{}}}", members.collect::<Result<Vec<_>>>()?.join(","))
        }
        _ => raw.to_owned(),
    })
}

/// Splits off keys and values up to a closing bracket.
fn values(mut rest: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        let text = rest.trim_start().trim_start_matches([',', ':']).trim_start();
        let mut stream = Deserializer::from_str(text).into_iter::<IgnoredAny>();
        stream.next()?.ok()?;
        rest = &text[stream.byte_offset()..];
        Some(&text[..stream.byte_offset()])
    })
}

/// Drops the white space outside of strings. Parsing the value instead would round its long numbers.
fn compact(raw: &str) -> String {
    let (mut is_in_string, mut is_escaped) = (false, false);
    let kept = raw.chars().filter(|letter| {
        is_in_string ^= *letter == '"' && !is_escaped;
        is_escaped = *letter == '\\' && !is_escaped;
        is_in_string || !letter.is_ascii_whitespace()
    });
    kept.collect()
}
