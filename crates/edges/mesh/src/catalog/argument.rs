//! Checks one argument against the keywords of JSON Schema that `tools.json` uses.

use serde::Deserialize;
use serde_json::Value;

use crate::names;

/// Largest number up to which a float represents every integer: 2 to the power of 53.
const MAX_EXACT_FLOAT: f64 = 9_007_199_254_740_992.0;

/// JSON Schema of one tool argument. Parsing `tools.json` fails if a schema uses a keyword that this type does not
/// support.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct Argument {
    #[serde(rename = "type")]
    kind: Kind,
    #[serde(rename = "description")]
    _description: Option<String>,
    minimum: Option<i64>,
    maximum: Option<i64>,
    min_length: Option<usize>,
    max_length: Option<usize>,
    #[serde(rename = "enum")]
    choices: Option<Vec<String>>,
    pattern: Option<Pattern>,
    items: Option<Box<Argument>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Kind {
    String,
    Integer,
    Boolean,
    Array,
}

/// The regular expressions that an argument's schema may use. Each is checked by a hand-written function.
#[derive(Deserialize)]
enum Pattern {
    #[serde(rename = "^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$")]
    Name,
}

impl Argument {
    /// Validates `value` and returns the accepted value. An error is a phrase such as "must be a string", meant to
    /// follow the argument's name.
    pub(super) fn check(&self, value: Value) -> Result<Value, String> {
        match (&self.kind, &value) {
            (Kind::String, Value::String(text)) => self.check_text(text)?,
            (Kind::String, _) => return Err("must be a string".to_owned()),
            (Kind::Boolean, Value::Bool(_)) => {}
            (Kind::Boolean, _) => return Err("must be true or false, without quotes".to_owned()),
            (Kind::Array, Value::Array(items)) => return items.iter().map(|item| self.check_item(item)).collect(),
            (Kind::Array, _) => return Err("must be a list in square brackets".to_owned()),
            (Kind::Integer, _) => return self.check_integer(&value).map(Value::from),
        }
        Ok(value)
    }

    fn check_item(&self, item: &Value) -> Result<Value, String> {
        let Some(schema) = &self.items else { return Ok(item.clone()) };
        schema.check(item.clone()).map_err(|problem| format!("has an item that {problem}"))
    }

    fn check_text(&self, text: &str) -> Result<(), String> {
        let length = text.chars().count();
        match (self.min_length, self.max_length, &self.choices, &self.pattern) {
            (Some(1), ..) if length == 0 => Err("must not be empty".to_owned()),
            (Some(least), ..) if length < least => Err(format!("must have at least {least} characters")),
            (_, Some(most), ..) if length > most => Err(format!("must have at most {most} characters, not {length}")),
            (_, _, Some(choices), _) if !choices.iter().any(|choice| choice == text) => {
                Err(format!("must be one of {}", choices.join(", ")))
            }
            (.., Some(Pattern::Name)) if !names::is_valid_name(text) => {
                Err("must be 1 to 63 lower case letters, digits or hyphens, with no hyphen at either end".to_owned())
            }
            _ => Ok(()),
        }
    }

    fn check_integer(&self, value: &Value) -> Result<i64, String> {
        let whole_float = value.as_f64().filter(|float| float.fract() == 0.0 && float.abs() <= MAX_EXACT_FLOAT);
        let Some(number) = value.as_i64().or(whole_float.map(|float| float as i64)) else {
            return Err("must be an integer that fits in 64 bits with a sign, without quotes".to_owned());
        };
        match (self.minimum, self.maximum) {
            (Some(least), _) if number < least => Err(format!("must be at least {least}, not {number}")),
            (_, Some(most)) if number > most => Err(format!("must be at most {most}, not {number}")),
            _ => Ok(number),
        }
    }
}
