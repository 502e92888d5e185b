//! Prints the results of the commands for projects, credentials and secrets.
//!
//! Table output replaces control characters in every cell. Display names, scopes and rules come from other users, and
//! could otherwise send escape sequences to the terminal.

use anyhow::Result;
use prost_types::Timestamp;
use serde_json::{Value, json};

use super::{body, print};
use crate::flags::{ClientFlags, Output};

/// Prints records as a table or as a JSON array.
pub fn list(output: Output, columns: &[&str], records: impl IntoIterator<Item = Vec<Value>>) -> Result<()> {
    let shown = |record: Vec<Value>| match output {
        Output::Json => record,
        Output::Table => record.iter().map(|value| json!(cell(value))).collect(),
    };
    print::records(output, columns, &records.into_iter().map(shown).collect::<Vec<_>>())
}

/// Prints one record as a table or as a JSON object.
pub fn one(output: Output, columns: &[&str], record: Vec<Value>) -> Result<()> {
    match output {
        Output::Json => print::text(&print::document(&object(columns, record))?),
        Output::Table => list(output, columns, [record]),
    }
}

/// Prints one line per field, or a JSON object.
pub fn fields(output: Output, fields: &[(&str, Value)]) -> Result<()> {
    let text = match output {
        Output::Json => print::document(&fields.iter().cloned().collect())?,
        Output::Table => print::fields(&fields.iter().map(|(name, value)| (*name, cell(value))).collect::<Vec<_>>()),
    };
    print::text(&text)
}

/// Prints a new key. Only the key goes to standard output, so that a shell can capture it; `explanation` goes to
/// standard error. In JSON mode, prints the object `description` with the additional field `key` instead.
pub fn new_key(output: Output, key: &str, mut description: Value, explanation: &str) -> Result<()> {
    if output == Output::Json {
        description["key"] = json!(key);
        return print::text(&print::document(&description)?);
    }
    print::line(key)?;
    eprintln!("{}", body::line(explanation.as_bytes()));
    Ok(())
}

/// Prints a signed path as a URL of the gateway that the command has called.
pub fn signed_url(flags: &ClientFlags, path: &str, expire_time: Option<Timestamp>) -> Result<()> {
    let url = flags.url() + path;
    match flags.output {
        Output::Table => print::line(&url),
        Output::Json => print::text(&print::document(&json!({"url": url, "expire_time": time(expire_time)}))?),
    }
}

/// Returns a record as a JSON object whose fields are the columns.
pub fn object(columns: &[&str], record: Vec<Value>) -> Value {
    columns.iter().copied().zip(record).collect()
}

/// Returns a time in RFC 3339 form, or null if the time is unset.
pub fn time(time: Option<Timestamp>) -> Value {
    json!(time.map(|time| time.to_string()))
}

/// Returns the text, or null if the text is empty.
pub fn optional(text: &str) -> Value {
    if text.is_empty() { Value::Null } else { json!(text) }
}

/// Shortens the name of an enum's value, such as `JOB_STATE_RUNNING`, to its last word.
pub fn word(name: &str) -> String {
    name.rsplit('_').next().unwrap_or_default().to_lowercase()
}

/// Returns the last segment of a resource name, which is the id that commands take.
pub fn id(resource_name: &str) -> &str {
    resource_name.rsplit('/').next().unwrap_or_default()
}

/// Returns a value as one line of a table.
pub fn cell(value: &Value) -> String {
    match value {
        Value::Null => "-".to_owned(),
        Value::String(text) => body::line(text.as_bytes()),
        Value::Array(items) => items.iter().map(cell).collect::<Vec<_>>().join(","),
        other => print::json_line(other),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_cell_replaces_control_characters_in_strings_and_in_lists() {
        assert_eq!(cell(&json!("a\n\u{1b}[2J")), "a  [2J");
        assert_eq!(cell(&json!(["sync=\u{9b}a", "keys"])), "sync= a,keys");
    }
}
