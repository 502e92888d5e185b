//! Translates function calls, and implements those whose meaning differs in SQLite.

use rusqlite::Connection;
use rusqlite::functions::FunctionFlags;
use serde_json::{Value, json};

use super::{Element, Expression, Translation};
use crate::memory::records::Table;
use crate::{Error, Result};

const AGGREGATES: [&str; 6] = ["count", "sum", "avg", "min", "max", "collect"];

impl Translation<'_> {
    /// Reads the rest of a call, after its opening parenthesis.
    pub(super) fn call(&mut self, written: &str) -> Result<Expression> {
        let name = written.to_ascii_lowercase();
        if AGGREGATES.contains(&name.as_str()) {
            return self.aggregate(&name);
        }
        let arguments = self.expressions(")")?;
        Ok(match (name.as_str(), arguments.as_slice()) {
            ("id", [Expression { element: Some(element), .. }]) => Expression::plain(format!("{}.id", element.alias)),
            ("labels", [Expression { element: Some(element), .. }]) => labels(element),
            ("type", [relationship]) => self.property(relationship, "relationship_type"),
            ("properties", [value]) => value.clone(),
            ("abs" | "round" | "trim", [_]) | ("replace", [_, _, _]) => {
                let values: Vec<&str> = arguments.iter().map(|value| value.sql.as_str()).collect();
                Expression::plain(format!("{name}({})", values.join(", ")))
            }
            ("substring", [text, start]) => Expression::plain(format!("substr({}, {} + 1)", text.sql, start.sql)),
            ("substring", [text, start, length]) => {
                Expression::plain(format!("substr({}, {} + 1, {})", text.sql, start.sql, length.sql))
            }
            ("coalesce", [_, ..]) => {
                let values = Vec::from_iter(arguments.iter().map(|value| format!("nullif({}, 'null')", value.json)));
                Expression::from_json(format!("coalesce({}, NULL)", values.join(", ")))
            }
            ("size" | "keys" | "tolower" | "toupper" | "tostring" | "tointeger" | "tofloat", [value]) => {
                Expression::from_json(format!("cypher('{name}', {}, NULL)", value.json))
            }
            _ => return Err(Error::sql(format!("there is no function {written} for these arguments"))),
        })
    }

    fn aggregate(&mut self, name: &str) -> Result<Expression> {
        self.aggregate_count += 1;
        if name == "count" && self.tokens.take("* )") {
            return Ok(Expression::plain("count(*)".to_owned()));
        }
        let distinct = if self.tokens.take("DISTINCT") { "DISTINCT" } else { "" };
        let Expression { sql, json, .. } = self.expression()?;
        self.tokens.require(")")?;
        Ok(match name {
            "collect" => {
                let items = format!("group_concat({distinct} nullif({json}, 'null'))");
                Expression::from_json(format!("('[' || coalesce({items}, '') || ']')"))
            }
            "sum" => Expression::plain(format!("coalesce(sum({distinct} {sql}), 0)")),
            _ => Expression::plain(format!("{name}({distinct} {sql})")),
        })
    }
}

/// Defines the SQL function `cypher(name, json, json)`, which returns JSON, or NULL for operands of the wrong type.
pub fn register(connection: &Connection) -> rusqlite::Result<()> {
    let flags = FunctionFlags::SQLITE_UTF8 | FunctionFlags::SQLITE_DETERMINISTIC;
    connection.create_scalar_function("cypher", 3, flags, |ctx| {
        let [name, one, other] = [0, 1, 2].map(|index| ctx.get_raw(index).as_str().unwrap_or_default());
        let [one, other] = [one, other].map(|json| serde_json::from_str::<Value>(json).unwrap_or_default());
        Ok(evaluate(name, one, other).map(|value| value.to_string()))
    })
}

fn evaluate(name: &str, one: Value, other: Value) -> Option<Value> {
    Some(match (name, one, other) {
        ("+", Value::Number(one), Value::Number(other)) => match one.as_i64().zip(other.as_i64()) {
            Some((one, other)) => one.checked_add(other)?.into(),
            None => (one.as_f64()? + other.as_f64()?).into(),
        },
        ("+", Value::Array(one), Value::Array(other)) => Value::Array([one, other].concat()),
        ("+", one, other) => Value::String([text(one)?, text(other)?].concat()),
        ("ends with", Value::String(text), Value::String(end)) => json!(text.ends_with(&end)),
        ("size", Value::String(text), _) => json!(text.chars().count()),
        ("size", Value::Array(items), _) => json!(items.len()),
        ("keys", Value::Object(map), _) => map.keys().cloned().collect(),
        ("tolower", Value::String(text), _) => json!(text.to_lowercase()),
        ("toupper", Value::String(text), _) => json!(text.to_uppercase()),
        ("tostring", value, _) => text(value)?.into(),
        ("tofloat", value, _) => text(value)?.parse::<f64>().ok()?.into(),
        ("tointeger", value, _) => {
            let text = text(value)?;
            let truncated = text.parse::<f64>().ok().filter(|number| number.is_finite()).map(|number| number as i64);
            text.parse::<i64>().ok().or(truncated)?.into()
        }
        _ => return None,
    })
}

fn text(value: Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text),
        Value::Number(_) | Value::Bool(_) => Some(value.to_string()),
        _ => None,
    }
}

fn labels(Element { table, alias }: &Element) -> Expression {
    Expression::from_json(match table {
        Table::Entities => format!("json_array('Entity', {alias}.entity_type)"),
        Table::Relationships => "json_array('RELATIONSHIP')".to_owned(),
        Table::Records => format!("json_array({alias}.dataset)"),
    })
}
