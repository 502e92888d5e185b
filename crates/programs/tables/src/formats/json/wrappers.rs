//! Finds the records in a file that is one JSON object, and reads the `NaN` that Python writes.

use serde::de::IgnoredAny;
use serde_json::{Deserializer, json};

use crate::Result;
use crate::formats::{invalid, listed};

/// The value of the option `rows` for an object with one member for each column.
const BY_COLUMNS: &str = "columns";
/// The column for the keys of such a file, unless they only count the rows.
const INDEX: &str = "index";

/// The keys of an object, each with the text of its value.
type Members<'a> = Vec<(String, &'a str)>;

/// Returns the records inside an object, or `None` if the file is read as it is. `is_column` knows the table.
pub fn unwrap(
    text: &str,
    rows: Option<&str>,
    is_column: impl Fn(&str) -> bool,
    notes: &mut Vec<String>,
) -> Result<Option<String>> {
    let members = members(text).unwrap_or_default();
    if let Some(wanted) = rows {
        let member = members.iter().find(|(key, value)| key.to_lowercase() == wanted && value.starts_with('['));
        let records = member.map(|(_, list)| (*list).to_owned());
        let records = records.or_else(|| Some(by_columns(&members).filter(|_| wanted == BY_COLUMNS)?.0));
        return records.map(Some).ok_or_else(|| invalid(format!("is no object with records under {wanted:?}")));
    }
    let lists = Vec::from_iter(members.iter().filter(|(_, value)| is_list_of_objects(value)));
    let columns = by_columns(&members);
    let (records, note) = match (&lists[..], columns) {
        ([(key, list)], _) if members.len() == 1 && !is_column(key) => {
            (Some((*list).to_owned()), format!("the rows are those under {key:?}"))
        }
        (_, Some((records, true))) => (Some(records), "each key of the object is a column".to_owned()),
        _ if members.iter().all(|(key, _)| is_column(key)) => return Ok(None),
        (_, Some(_)) => (None, format!("the object is one row; if its keys are columns, use `json;rows={BY_COLUMNS}`")),
        ([], None) => (None, "the object is one row".to_owned()),
        (lists, None) => {
            let keys = listed(lists.iter().map(|(key, _)| key.as_str()));
            (None, format!("the object is one row; for the records under {keys}, use the format `json;rows=KEY`"))
        }
    };
    notes.push(note);
    Ok(records)
}

/// Replaces each `NaN` outside strings by null, and counts them.
pub fn without_nan(text: String) -> Result<(String, usize)> {
    if !text.contains("NaN") && !text.contains("Infinity") {
        return Ok((text, 0));
    }
    let (mut plain, mut count, mut rest) = (String::with_capacity(text.len()), 0, text.as_str());
    while !rest.is_empty() {
        let (outside, string) = rest.split_at(rest.find('"').unwrap_or(rest.len()));
        if outside.contains("Infinity") {
            return Err(invalid("has Infinity, which JSON lacks; write null, or use CSV or Parquet"));
        }
        count += outside.matches("NaN").count();
        let (string, after) = value(string).unwrap_or((string, ""));
        plain.extend([outside.replace("NaN", "null").as_str(), string]);
        rest = after;
    }
    Ok((plain, count))
}

/// Reads the default form of pandas. Also returns whether the inner keys only count the rows.
fn by_columns(columns: &Members<'_>) -> Option<(String, bool)> {
    let cells = columns.iter().map(|(_, cells)| members(cells)).collect::<Option<Vec<_>>>()?;
    let keys = Vec::from_iter(cells.first()?.iter().map(|(key, _)| key));
    if keys.is_empty() || !cells.iter().all(|column| column.iter().map(|(key, _)| key).eq(keys.iter().copied())) {
        return None;
    }
    let only_count = keys.iter().enumerate().all(|(row, key)| **key == row.to_string());
    let records = keys.iter().enumerate().map(|(row, key)| {
        let index = (!only_count).then(|| format!("{}:{}", json!(INDEX), json!(key)));
        let values = columns.iter().zip(&cells).map(|((name, _), cells)| format!("{}:{}", json!(name), cells[row].1));
        format!("{{{}}}\n", Vec::from_iter(index.into_iter().chain(values)).join(","))
    });
    Some((records.collect(), only_count))
}

fn is_list_of_objects(value: &str) -> bool {
    value.strip_prefix('[').is_some_and(|rest| rest.trim_start().starts_with('{'))
}

/// Splits a text that is exactly one object. The order of its keys becomes that of the columns.
fn members(text: &str) -> Option<Members<'_>> {
    let (mut members, mut rest) = (Vec::new(), text.trim_start().strip_prefix('{')?);
    loop {
        let (key, after) = value(rest)?;
        let (member, after) = value(after.trim_start().strip_prefix(':')?)?;
        members.push((serde_json::from_str(key).ok()?, member));
        match after.trim_start().split_at_checked(1)? {
            (",", after) => rest = after,
            ("}", after) => return after.trim().is_empty().then_some(members),
            _ => return None,
        }
    }
}

/// Splits the first value off a text.
fn value(text: &str) -> Option<(&str, &str)> {
    let text = text.trim_start();
    let mut values = Deserializer::from_str(text).into_iter::<IgnoredAny>();
    values.next()?.ok()?;
    text.split_at_checked(values.byte_offset())
}
