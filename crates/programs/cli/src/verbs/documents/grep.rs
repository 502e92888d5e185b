//! Implements `conclave room documents grep`.

use anyhow::{Context, Result, ensure};
use conclave_client::Client;
use conclave_document::tree::{ROOT, child_pointer};
use regex_lite::Regex;
use serde_json::{Map, Value};

use super::{load, print_findings, stored_schema};
use crate::flags::{DocumentArgs, Output};

pub struct Pattern {
    regex: Regex,
    ignores_case: bool,
}

impl Pattern {
    pub fn new(pattern: &str) -> Result<Pattern> {
        let regex = Regex::new(pattern).context("the pattern is no regular expression; -F takes it as plain text")?;
        Ok(Pattern { regex, ignores_case: false })
    }

    pub fn of_any_case(pattern: &str) -> Result<Pattern> {
        Ok(Pattern { ignores_case: true, ..Pattern::new(&format!("(?i){}", lower_beyond_ascii(pattern)))? })
    }

    fn matches(&self, text: &str) -> bool {
        if self.ignores_case { self.regex.is_match(&lower_beyond_ascii(text)) } else { self.regex.is_match(text) }
    }
}

pub async fn run(client: &Client, output: Output, target: &DocumentArgs, pattern: &Pattern) -> Result<()> {
    let snapshot = load(client, target).await?;
    let (mut roots, mut found) = (snapshot.roots_json()?, Vec::new());
    if let Ok(Some(schema)) = stored_schema(&snapshot)
        && snapshot.holds_xml(ROOT)?
    {
        roots.remove(ROOT);
        search(pattern, "", &snapshot.tree_json(ROOT, Some(&schema))?, &mut found);
    }
    search(pattern, "", &roots.into(), &mut found);
    let has_match = !found.is_empty();
    if has_match || output == Output::Json {
        print_findings(output, "value", found)?;
    }
    ensure!(has_match, "nothing in {} matches", target.document);
    Ok(())
}

fn search(pattern: &Pattern, pointer: &str, value: &Value, found: &mut Vec<(String, Value)>) {
    match value {
        Value::Object(object) => {
            for (key, value) in object {
                let (pointer, key_matches) = (child_pointer(pointer, key), pattern.matches(key));
                if key_matches {
                    found.push((pointer.clone(), summary(value)));
                }
                if !key_matches || is_nested(value) {
                    search(pattern, &pointer, value, found);
                }
            }
        }
        Value::Array(values) => match joined_runs(values).filter(|_| pointer.ends_with("/delta")) {
            Some(text) => search(pattern, pointer, &text.into(), found),
            None => {
                for (index, value) in values.iter().enumerate() {
                    search(pattern, &format!("{pointer}/{index}"), value, found);
                }
            }
        },
        Value::String(text) => {
            found.extend(text.lines().filter(|line| pattern.matches(line)).map(|line| (pointer.into(), line.into())));
        }
        other => found.extend(pattern.matches(&other.to_string()).then(|| (pointer.into(), other.clone()))),
    }
}

/// Returns the characters of a formatted text, so that a match can span a change of format.
fn joined_runs(runs: &[Value]) -> Option<String> {
    runs.iter().map(|run| Some(run.get("insert")?.as_str().unwrap_or(" "))).collect()
}

/// Returns a value without the objects and arrays in it, such as an element without its children.
fn summary(value: &Value) -> Value {
    match value {
        Value::Object(object) => {
            let plain = object.iter().filter(|(_, value)| !is_nested(value));
            plain.map(|(key, value)| (key.clone(), value.clone())).collect::<Map<_, _>>().into()
        }
        Value::Array(values) => format!("array of {}", values.len()).into(),
        plain => plain.clone(),
    }
}

fn is_nested(value: &Value) -> bool {
    value.is_object() || value.is_array()
}

/// The regular expressions ignore only the case of ASCII letters, and those also spell their escapes.
fn lower_beyond_ascii(text: &str) -> String {
    text.chars().map(|letter| letter.to_lowercase().find(|_| !letter.is_ascii()).unwrap_or(letter)).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn keys_values_lines_and_formatted_text_are_searched() {
        let text = json!({"delta": [{"insert": "half "}, {"insert": "bold", "attributes": {"bold": true}}]});
        let document = json!({"a/b": "one\nÄrger two", "list": [{"card": {"points": 42, "text": text}}]});
        for (pattern, expected) in [
            (Pattern::of_any_case(r"^äRGER \S"), json!([["/a~1b", "Ärger two"]])),
            (Pattern::new("ärger"), json!([])),
            (Pattern::new("^card$"), json!([["/list/0/card", {"points": 42}]])),
            (Pattern::new("42|points"), json!([["/list/0/card/points", 42]])),
            (Pattern::new("half bold"), json!([["/list/0/card/text/delta", "half bold"]])),
        ] {
            let mut found = Vec::new();
            search(&pattern.unwrap(), "", &document, &mut found);
            assert_eq!(json!(found), expected);
        }
        assert!(Pattern::new("(").is_err());
    }
}
