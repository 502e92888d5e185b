//! Prints text, tables and JSON.
//!
//! Invariant: the only control characters that reach the terminal are line feeds and tabs. Much of the text comes from
//! other agents, and an escape sequence in it could rewrite the screen or fill the clipboard.

use std::io::Write;

use anyhow::Result;
use serde_json::Value;

use super::Output;

/// Maximum width of a table's cell, in characters. JSON output has the full text.
const MAX_CELL_WIDTH: usize = 100;

/// Prints text and a line feed on standard output.
pub(crate) fn line(text: &str) -> Result<()> {
    let mut out = std::io::stdout().lock();
    writeln!(out, "{}", escape_controls(text))?;
    Ok(out.flush()?)
}

/// Prints text and a line feed on standard error.
pub(crate) fn note(text: &str) {
    // Ignore a write error: if standard error is closed, there is nowhere to report it.
    let _ = writeln!(std::io::stderr(), "{}", escape_controls(text));
}

/// Prints an indented JSON document. [`line()`] replaces control characters with `\uXXXX`, which is valid JSON for the
/// same characters, so the output still parses to the same value.
pub(super) fn json(value: &Value) -> Result<()> {
    line(&serde_json::to_string_pretty(value)?)
}

/// Prints `answer` as JSON, or else `text`.
pub(super) fn either(output: Output, answer: &Value, text: &str) -> Result<()> {
    match output {
        Output::Json => json(answer),
        Output::Table => line(text),
    }
}

/// Prints `records` as a JSON list, or as a table of the fields in `columns`. If the table would have no rows, prints
/// `if_empty` instead.
pub(super) fn records(output: Output, columns: &[&str], records: &[Value], if_empty: &str) -> Result<()> {
    match output {
        Output::Json => json(&records.into()),
        Output::Table if records.is_empty() => line(if_empty),
        Output::Table => line(&table(columns, records)),
    }
}

/// Renders one line per record, with the fields named in `columns` aligned under a heading line. The text has no final
/// line feed.
pub(super) fn table(columns: &[&str], records: &[Value]) -> String {
    let head = columns.iter().map(|column| column.to_uppercase().replace('_', " ")).collect();
    let row = |record: &Value| columns.iter().map(|&column| shortened(cell(&record[column]))).collect();
    let rows: Vec<Vec<String>> = std::iter::once(head).chain(records.iter().map(row)).collect();
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or_default();
    let widths: Vec<usize> = (0..columns.len()).map(width).collect();
    let padded = |row: &Vec<String>| {
        let cells: Vec<String> = row.iter().zip(&widths).map(|(cell, width)| format!("{cell:<width$}")).collect();
        cells.join("  ").trim_end().to_owned()
    };
    rows.iter().map(padded).collect::<Vec<_>>().join("\n")
}

/// Renders a value as a table cell on one line. Otherwise, line breaks in an agent's text could fake further table
/// rows.
pub(crate) fn cell(value: &Value) -> String {
    let text = match value {
        Value::Null => String::new(),
        Value::String(text) => escape_controls(&text.split_whitespace().collect::<Vec<_>>().join(" ")),
        Value::Array(values) => values.iter().map(cell).collect::<Vec<_>>().join(", "),
        other => escape_controls(&other.to_string()),
    };
    if text.is_empty() { "-".to_owned() } else { text }
}

fn shortened(cell: String) -> String {
    if cell.chars().count() <= MAX_CELL_WIDTH {
        return cell;
    }
    cell.chars().take(MAX_CELL_WIDTH - 1).chain(['…']).collect()
}

/// Replaces control characters, and the characters that reverse the direction of text, with `\uXXXX`.
fn escape_controls(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        let changes_layout = matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        if changes_layout || (c.is_control() && c != '\n' && c != '\t') {
            escaped.push_str(&format!("\\u{:04x}", u32::from(c)));
        } else {
            escaped.push(c);
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const CONTROLS: &str = "a\u{1b}[2J\r\u{7}\u{7f}\u{9b}\u{202e}ü\n";

    #[test]
    fn control_characters_are_escaped_except_line_feeds() {
        assert_eq!(escape_controls(CONTROLS), "a\\u001b[2J\\u000d\\u0007\\u007f\\u009b\\u202eü\n");
    }

    #[test]
    fn json_with_escaped_control_characters_parses_to_the_original_value() {
        let value = json!({"text": CONTROLS});
        assert_eq!(serde_json::from_str::<Value>(&escape_controls(&value.to_string())).unwrap(), value);
    }

    #[test]
    fn table_has_one_aligned_line_for_each_record() {
        let records = [json!({"display_name": "Ann\nBob", "to": ["a", "b"]}), json!({"display_name": 7})];
        assert_eq!(table(&["display_name", "to"], &records), "DISPLAY NAME  TO\nAnn Bob       a, b\n7             -");
    }

    #[test]
    fn long_cell_is_shortened() {
        let rendered = table(&["text"], &[json!({"text": "ü".repeat(70_000)})]);
        assert_eq!(rendered, format!("TEXT\n{}…", "ü".repeat(MAX_CELL_WIDTH - 1)));
    }
}
