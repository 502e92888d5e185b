//! Prints results as an aligned table or as one JSON document.

use std::io::Write;

use anyhow::Result;
use serde_json::Value;

use crate::flags::Output;

/// Maximum width of a table column, in characters. A longer cell is printed in full, and pushes the remaining cells of
/// its row to the right. Without this limit, one large item body would make every row that wide. `format!` also panics
/// on widths above 65,535.
const MAX_COLUMN_WIDTH: usize = 200;

/// Prints records that all have the same columns.
pub fn records(output: Output, columns: &[&str], records: &[Vec<Value>]) -> Result<()> {
    text(&rendered(output, columns, records)?)
}

/// Renders records in the given output format.
pub fn rendered(output: Output, columns: &[&str], records: &[Vec<Value>]) -> Result<String> {
    let object = |record: &Vec<Value>| {
        let pairs = columns.iter().map(|column| (*column).to_owned()).zip(record.iter().cloned());
        Value::Object(pairs.collect())
    };
    match output {
        Output::Json => document(&Value::Array(records.iter().map(object).collect())),
        Output::Table => Ok(table(columns, records)),
    }
}

/// Pretty-prints a JSON document with a trailing newline.
pub fn document(value: &Value) -> Result<String> {
    Ok(escape_controls_in_json(serde_json::to_string_pretty(value)?) + "\n")
}

/// Renders a JSON value on one line, without a trailing newline.
pub fn json_line(value: &Value) -> String {
    escape_controls_in_json(value.to_string())
}

/// Escapes the control characters U+007F to U+009F. JSON allows them in strings, but some terminals execute them.
pub fn escape_controls_in_json(json: String) -> String {
    let needs_escape = |c: char| ('\u{7f}'..='\u{9f}').contains(&c);
    if !json.contains(needs_escape) {
        return json;
    }
    let mut escaped = String::with_capacity(json.len());
    for c in json.chars() {
        match needs_escape(c) {
            true => escaped.push_str(&format!("\\u{:04x}", u32::from(c))),
            false => escaped.push(c),
        }
    }
    escaped
}

/// Prints one line of a stream and flushes.
pub fn line(line: &str) -> Result<()> {
    text(&format!("{line}\n"))
}

/// Prints text without adding a newline, and flushes.
pub fn text(text: &str) -> Result<()> {
    bytes(text.as_bytes())
}

/// Prints bytes exactly as they are, and flushes.
pub fn bytes(bytes: &[u8]) -> Result<()> {
    let mut out = std::io::stdout().lock();
    out.write_all(bytes)?;
    Ok(out.flush()?)
}

/// Quotes a word for a shell, if it has special characters.
pub fn quote_for_shell(text: &str) -> String {
    let needs_no_quotes = text.chars().all(|character| character.is_alphanumeric() || "/._-".contains(character));
    if needs_no_quotes { text.to_owned() } else { format!("'{}'", text.replace('\'', r"'\''")) }
}

/// Renders names and values, one pair per line.
pub fn fields(fields: &[(&str, String)]) -> String {
    let width = fields.iter().map(|(name, _)| name.len()).max().unwrap_or_default();
    let line = |(name, value): &(&str, String)| format!("{name:<width$}  {value}").trim_end().to_owned() + "\n";
    fields.iter().map(line).collect()
}

/// Renders records in columns as wide as their widest cell, up to [`MAX_COLUMN_WIDTH`]. No cell is truncated.
pub fn table(columns: &[&str], records: &[Vec<Value>]) -> String {
    let head: Vec<String> = columns.iter().map(|column| column.to_uppercase().replace('_', " ")).collect();
    let rows: Vec<Vec<String>> = records.iter().map(|record| record.iter().map(cell).collect()).collect();
    let width = |column: usize| {
        let cells = rows.iter().map(|row| &row[column]).chain([&head[column]]);
        let widths = cells.map(|cell| cell.chars().count()).filter(|width| *width <= MAX_COLUMN_WIDTH);
        widths.max().unwrap_or_default()
    };
    let widths: Vec<usize> = (0..columns.len()).map(width).collect();
    let line = |cells: &Vec<String>| {
        let padded = cells.iter().zip(&widths).map(|(cell, width)| format!("{cell:<width$}"));
        padded.collect::<Vec<_>>().join("  ").trim_end().to_owned() + "\n"
    };
    std::iter::once(&head).chain(&rows).map(line).collect()
}

fn cell(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Null => "-".to_owned(),
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn columns_are_as_wide_as_their_widest_cell() {
        let records = [vec![json!("rooms/a"), json!(12)], vec![json!("rooms/longer"), Value::Null]];
        assert_eq!(table(&["name", "size"], &records), "NAME          SIZE\nrooms/a       12\nrooms/longer  -\n");
    }

    #[test]
    fn overlong_cell_is_printed_in_full_without_widening_other_rows() {
        let long = "x".repeat(70_000);
        let records = [vec![json!(long), json!(1)], vec![json!("a"), json!(2)]];
        assert_eq!(table(&["name", "size"], &records), format!("NAME  SIZE\n{long}  1\na     2\n"));
    }
}
