//! Turns JSON into the parameters of statements.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use conclave_proto::v1::sql_value::Kind;
use conclave_proto::v1::{SqlStatement, SqlValue};
use serde_json::Value;

use crate::error::{Error, Result};

/// Returns a single statement with `params`, a list or an object.
pub fn statement(sql: String, params: &Value) -> Result<SqlStatement> {
    let mut statement = SqlStatement { sql, single: true, ..Default::default() };
    match params {
        Value::Null => {}
        Value::Array(values) => statement.parameters = values.iter().map(value).collect::<Result<_>>()?,
        Value::Object(values) => {
            for (name, json) in values {
                statement.named_parameters.insert(name.clone(), value(json)?);
            }
        }
        _ => return Err(Error::invalid("params must be a list or an object")),
    }
    Ok(statement)
}

/// Returns the SQL for a value. A parameter would shift the numbers of the client's own parameters.
pub fn literal(json: &Value) -> Result<String> {
    if let Some(("expression", Value::String(sql))) = tagged(json) {
        return Ok(format!("({sql}\n)"));
    }
    Ok(match value(json)?.kind {
        None => "NULL".into(),
        Some(Kind::Integer(integer)) => integer.to_string(),
        Some(Kind::Real(real)) => format!("{real:?}"),
        Some(Kind::Text(text)) => format!("('{}')", text.replace('\'', "''").replace('\0', "' || char(0) || '")),
        Some(Kind::Blob(blob)) => format!("x'{}'", hex::encode(blob)),
    })
}

/// Quotes a name. In double quotes, SQLite would take a misspelled column for a text.
pub fn identifier(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

fn value(json: &Value) -> Result<SqlValue> {
    let kind = match (json, tagged(json)) {
        (Value::Null, _) => return Ok(SqlValue { kind: None }),
        (Value::Bool(flag), _) => Kind::Integer((*flag).into()),
        (Value::Number(number), _) if number.is_f64() => Kind::Real(number.as_f64().unwrap_or_default()),
        (Value::Number(number), _) => {
            Kind::Integer(number.as_i64().ok_or_else(|| Error::invalid(format!("{number} exceeds SQLite's integers")))?)
        }
        (Value::String(text), _) | (_, Some(("uuid" | "date" | "timestamp", Value::String(text)))) => {
            Kind::Text(text.clone())
        }
        (_, Some(("binary", Value::String(text)))) => {
            Kind::Blob(STANDARD.decode(text).map_err(|_| Error::invalid("binary must be base64"))?.into())
        }
        _ => Kind::Text(untagged(json).to_string()),
    };
    Ok(SqlValue { kind: Some(kind) })
}

/// Splits an object with one field, which is how the SDKs mark the types that JSON lacks.
fn tagged(json: &Value) -> Option<(&str, &Value)> {
    let (tag, inner) = json.as_object().filter(|fields| fields.len() == 1)?.iter().next()?;
    Some((tag.as_str(), inner))
}

fn untagged(json: &Value) -> Value {
    match tagged(json) {
        Some(("list", Value::Array(items))) => items.iter().map(untagged).collect(),
        Some(("struct", Value::Object(fields))) => {
            fields.iter().map(|(name, field)| (name.clone(), untagged(field))).collect()
        }
        Some(("json" | "uuid" | "date" | "timestamp" | "binary", inner)) => inner.clone(),
        _ => json.clone(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn tagged_values_become_blobs_and_json_and_no_integer_is_rounded() {
        let kind = |json: Value| value(&json).ok().and_then(|value| value.kind);
        assert_eq!(kind(json!({"binary": "/w=="})), Some(Kind::Blob(vec![255].into())));
        assert_eq!(kind(json!({"list": [{"struct": {"a": 1}}]})), Some(Kind::Text(r#"[{"a":1}]"#.into())));
        assert_eq!([json!(i64::MAX), json!(u64::MAX)].map(kind), [Some(Kind::Integer(i64::MAX)), None]);
    }
}
