//! Fills the placeholders `${self}`, `${now}` and `${params.NAME}`, in one pass.

use serde_json::{Map, Value};

use crate::error::{Error, Result};
use crate::json::member;
use crate::limits::MAX_BODY_BYTES;
use crate::meter::{Meter, decoding_steps};
use crate::time::Time;

/// Maximum size of all values that one invocation inserts. A template can repeat a large parameter many times.
const MAX_INSERTED_BYTES: usize = MAX_BODY_BYTES;

pub struct Filler<'a> {
    agent: &'a str,
    params: &'a Value,
    now: Time,
    meter: &'a Meter,
    inserted_bytes: usize,
}

impl<'a> Filler<'a> {
    pub fn new(agent: &'a str, params: &'a Value, now: Time, meter: &'a Meter) -> Filler<'a> {
        Filler { agent, params, now, meter, inserted_bytes: 0 }
    }

    /// Fills texts and member names at every depth. A placeholder that stands alone keeps its value's type.
    pub fn fill(&mut self, template: &Value) -> Result {
        match template {
            Value::String(text) => match split_placeholder(text) {
                Some((name, "")) => self.value_of(name),
                _ => self.fill_text(text).map(Value::String),
            },
            Value::Array(items) => items.iter().map(|item| self.fill(item)).collect(),
            Value::Object(members) => {
                let mut filled = Map::new();
                for (name, member) in members {
                    filled.insert(self.fill_text(name)?, self.fill(member)?);
                }
                Ok(filled.into())
            }
            constant => Ok(constant.clone()),
        }
    }

    pub fn fill_text(&mut self, mut rest: &str) -> Result<String> {
        let mut filled = String::new();
        while let Some(at) = rest.find("${") {
            let Some((name, after)) = split_placeholder(&rest[at..]) else {
                filled.push_str(&rest[..=at]);
                rest = &rest[at + 1..];
                continue;
            };
            filled.push_str(&rest[..at]);
            match self.value_of(name)? {
                Value::Null => {}
                Value::String(text) => filled.push_str(&text),
                value => filled.push_str(&value.to_string()),
            }
            rest = after;
        }
        Ok(filled + rest)
    }

    fn value_of(&mut self, name: &str) -> Result {
        let value: Value = match name.strip_prefix("params.") {
            Some(param) => self.params.get(param).cloned().unwrap_or_else(|| "".into()),
            None if name == "self" => self.agent.into(),
            None => self.now.iso().into(),
        };
        let json = value.to_string();
        self.inserted_bytes += json.len();
        if self.inserted_bytes > MAX_INSERTED_BYTES || !self.meter.charge(decoding_steps(json.as_bytes())) {
            return Err(Error::too_large("writes", MAX_INSERTED_BYTES, "bytes of filled placeholders"));
        }
        Ok(value)
    }

    /// Fills a member that must become text, such as a key.
    pub fn fill_name(&mut self, template: &Value, field: &str) -> Result {
        match member(template, field) {
            Some(Value::String(text)) => self.fill_text(text).map(Value::String),
            other => Ok(other.cloned().unwrap_or_default()),
        }
    }
}

/// If the text begins with a known placeholder, returns its name and the text after it.
fn split_placeholder(text: &str) -> Option<(&str, &str)> {
    let inner = text.strip_prefix("${")?;
    let (name, rest) = inner.split_at(inner.find(|letter: char| !letter.is_alphanumeric() && !"_.".contains(letter))?);
    let is_param = name.strip_prefix("params.").is_some_and(|param| !param.is_empty() && !param.contains('.'));
    (is_param || matches!(name, "self" | "now")).then_some((name, rest.strip_prefix('}')?))
}
