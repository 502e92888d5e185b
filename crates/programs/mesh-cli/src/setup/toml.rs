//! Edits the entries `[TABLE.NAME]` of a TOML file and keeps its comments and order.

use anyhow::{Context, Result, anyhow};
use serde_json::{Map, Value};
use toml_edit::{Document, DocumentMut, Item, Key, Table};

use super::edit::fields_in_output_order;
use super::files::line_number_at_offset;

pub(super) fn read(text: &str) -> Result<Value> {
    Ok(to_json(parse(text)?.as_item()))
}

pub(super) fn set(text: &str, table: &str, name: &str, entry: &Map<String, Value>) -> Result<String> {
    let fields = fields_in_output_order(entry).into_iter().map(|(key, value)| (key.as_str(), to_toml(value)));
    put(text, table, name, Item::Table(fields.collect()))
}

/// Returns the TOML `text` with the entry `name` of `table` reset to its content in `original`. Removes the entry if
/// `original` lacks it.
pub(super) fn restore(text: &str, table: &str, name: &str, original: &str) -> Result<String> {
    if let Some(entry) = parse(original)?.into_mut().get(table).and_then(|entries| entries.get(name)) {
        return put(text, table, name, entry.clone());
    }
    let mut document = parse(text)?.into_mut();
    let removed = document.get_mut(table).and_then(Item::as_table_like_mut).and_then(|entries| entries.remove(name));
    if let Some(Item::Table(removed)) = removed {
        keep_comments_above(&removed, &mut document);
    }
    Ok(document.to_string())
}

fn parse(text: &str) -> Result<Document<&str>> {
    Document::parse(text).map_err(|error| {
        let offset = error.span().map_or(0, |span| span.start);
        anyhow!("line {}: {}", line_number_at_offset(text.as_bytes(), offset), error.message())
    })
}

/// Adds an entry, or replaces an existing one in place. A replaced entry keeps its TOML form: a table with a header, or
/// an inline table.
fn put(text: &str, table: &str, name: &str, mut entry: Item) -> Result<String> {
    let parsed = parse(text)?;
    let offset = parsed.as_table().key(table).and_then(Key::span).map_or(0, |span| span.start);
    let mut document = parsed.into_mut();
    let Some(entries) = document.get_mut(table).filter(|entries| !entries.is_table() || entries.get(name).is_some())
    else {
        return Ok(append(text, table, name, entry));
    };
    let entries = entries.as_table_like_mut().with_context(|| {
        format!("line {}: `{table}` must be a table", line_number_at_offset(text.as_bytes(), offset))
    })?;
    match (entries.get_mut(name), &mut entry) {
        (Some(Item::Table(old)), Item::Table(new)) if !old.is_dotted() => {
            for_each_table(new, &mut |table| table.set_position(old.position()));
            *new.decor_mut() = old.decor().clone();
            std::mem::swap(old, new);
        }
        (Some(old), new) => {
            new.make_value();
            if let (Some(old), Some(new)) = (old.as_value(), new.as_value_mut()) {
                *new.decor_mut() = old.decor().clone();
            }
            std::mem::swap(old, new);
        }
        (None, new) => {
            entries.insert(name, std::mem::take(new));
        }
    }
    Ok(document.to_string())
}

/// Appends `entry` to the TOML text as a table with its own `[table.name]` header. Leaves all existing lines unchanged.
fn append(text: &str, table: &str, name: &str, entry: Item) -> String {
    let mut entry = entry.into_table().map_or_else(|other| other, Item::Table);
    if let Some(entry) = entry.as_table_mut() {
        // Drop the comments above the entry. When the entry was removed earlier, its comments stayed in the file.
        // Writing them back with the entry would duplicate them.
        entry.decor_mut().clear();
        entry.set_dotted(false);
    }
    let mut entries = Table::new();
    entries.set_implicit(true);
    entries.insert(name, entry);
    let mut addition = DocumentMut::new();
    addition.insert(table, Item::Table(entries));
    let separator = match text {
        "" => "",
        text if text.ends_with('\n') => "\n",
        _ => "\n\n",
    };
    format!("{text}{separator}{addition}")
}

/// Keeps the lines above the header of a removed table, by attaching them to the next header or to the end of the file.
/// toml_edit would delete these lines with the table, but the user wrote them.
fn keep_comments_above(removed: &Table, document: &mut DocumentMut) {
    let above = text_above_table_header(removed);
    // Drop the last empty line, which `append` added as a separator before the table.
    let kept = above.strip_suffix('\n').filter(|rest| rest.is_empty() || rest.ends_with('\n')).unwrap_or(above);
    let mut later = Vec::new();
    for_each_table(document, &mut |table| {
        if !table.is_implicit() && !table.is_dotted() && table.position() > removed.position() {
            later.extend(table.position());
        }
    });
    match later.into_iter().min() {
        Some(next) => for_each_table(document, &mut |table| {
            if table.position() == Some(next) {
                let lines = format!("{kept}{}", text_above_table_header(table));
                table.decor_mut().set_prefix(lines);
            }
        }),
        None => {
            let lines = format!("{kept}{}", document.trailing().as_str().unwrap_or_default());
            document.set_trailing(lines);
        }
    }
}

fn text_above_table_header(table: &Table) -> &str {
    table.decor().prefix().and_then(|prefix| prefix.as_str()).unwrap_or_default()
}

fn for_each_table(table: &mut Table, visit: &mut dyn FnMut(&mut Table)) {
    visit(table);
    for (_, item) in table.iter_mut() {
        match item {
            Item::Table(table) => for_each_table(table, visit),
            Item::ArrayOfTables(tables) => tables.iter_mut().for_each(|table| for_each_table(table, visit)),
            Item::None | Item::Value(_) => {}
        }
    }
}

/// Converts a TOML item to JSON. Supports the value types that MCP server entries use; all other types become null.
fn to_json(item: &Item) -> Value {
    if let Some(table) = item.as_table_like() {
        return Value::Object(table.iter().map(|(key, item)| (key.to_owned(), to_json(item))).collect());
    }
    match item.as_value() {
        Some(toml_edit::Value::String(text)) => text.value().as_str().into(),
        Some(toml_edit::Value::Integer(number)) => (*number.value()).into(),
        Some(toml_edit::Value::Float(number)) => (*number.value()).into(),
        Some(toml_edit::Value::Boolean(value)) => (*value.value()).into(),
        Some(toml_edit::Value::Array(list)) => list.iter().map(|value| to_json(&Item::Value(value.clone()))).collect(),
        _ => Value::Null,
    }
}

fn to_toml(value: &Value) -> toml_edit::Value {
    match value {
        Value::Bool(value) => (*value).into(),
        Value::Number(number) => number.as_i64().unwrap_or_default().into(),
        Value::Array(elements) => toml_edit::Value::Array(elements.iter().map(to_toml).collect()),
        Value::Object(fields) => {
            toml_edit::Value::InlineTable(fields.iter().map(|(key, value)| (key.as_str(), to_toml(value))).collect())
        }
        Value::String(_) | Value::Null => value.as_str().unwrap_or_default().into(),
    }
}
