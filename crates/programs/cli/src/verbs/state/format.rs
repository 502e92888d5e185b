//! Formats state entries, their changes and the results of writes as tables or JSON.

use anyhow::Result;
use conclave_proto::v1;
use conclave_proto::v1::entry_change::Kind;
use prost_types::Timestamp;
use serde_json::{Value, json};

use crate::flags::{EntryWriteArgs, Output};
use crate::verbs::{body, print};

/// The entries of all pages of a listing.
pub struct Listing {
    pub entries: Vec<v1::Entry>,
    /// The room's revision when the first page was read. The listing includes all changes up to this revision.
    pub revision: u64,
    /// True if a write may have changed the listed key range while the pages were being read.
    pub changed: bool,
    /// True if the entries were read without their values and headers.
    pub keys_only: bool,
}

/// Formats one state entry. Table output shows all fields and the whole value, whereas the table of `state list`
/// shortens entries.
pub fn entry(output: Output, entry: &v1::Entry) -> Result<String> {
    if output == Output::Json {
        return print::document(&state_entry_to_json(entry));
    }
    let headers = (!entry.headers.is_empty()).then(|| print::json_line(&json!(entry.headers)));
    Ok(table_with_one_row(vec![
        ("key", json!(entry.key)),
        ("revision", json!(entry.revision)),
        ("create_revision", json!(entry.create_revision)),
        ("version", json!(entry.version)),
        ("writer", json!(entry.writer)),
        ("update_time", time(entry.update_time)),
        ("expire_time", time(entry.expire_time)),
        ("headers", json!(headers)),
        ("value", json!(body::line(&entry.value))),
    ]))
}

pub fn listing(output: Output, listing: &Listing) -> Result<String> {
    let Listing { entries, revision, changed, keys_only } = listing;
    if output == Output::Json {
        let fields = if *keys_only { entry_to_json_without_value_or_headers } else { state_entry_to_json };
        let entries: Vec<Value> = entries.iter().map(fields).collect();
        return print::document(&json!({"revision": revision, "changed": changed, "entries": entries}));
    }
    let mut columns = vec!["key", "revision", "writer", "expire_time"];
    columns.extend((!keys_only).then_some("value"));
    let row = |entry: &v1::Entry| {
        let mut row = vec![json!(entry.key), json!(entry.revision), json!(entry.writer), time(entry.expire_time)];
        row.extend((!keys_only).then(|| json!(body::excerpt(&entry.value))));
        row
    };
    Ok(print::table(&columns, &entries.iter().map(row).collect::<Vec<_>>()))
}

/// Formats the response to a write of a state entry. `fields` holds the response's fields. With `--previous`, also
/// shows the entry as it was before the write.
pub fn write_result(
    output: Output,
    mut fields: Vec<(&str, Value)>,
    write: &EntryWriteArgs,
    previous: Option<&v1::Entry>,
) -> Result<String> {
    match output {
        Output::Json => {
            if write.previous {
                fields.push(("previous", json!(previous.map(state_entry_to_json))));
            }
            print::document(&Value::from_iter(fields))
        }
        Output::Table => {
            if write.previous {
                fields.push(("previous_revision", json!(previous.map(|entry| entry.revision))));
                fields.push(("previous_value", json!(previous.map(|entry| body::line(&entry.value)))));
            }
            Ok(table_with_one_row(fields))
        }
    }
}

pub fn format_state_size_and_limits(output: Output, described: &v1::DescribeStateResponse) -> Result<String> {
    let limits = described.limits.unwrap_or_default();
    let fields = [
        ("entries", described.entry_count),
        ("max_entries", limits.max_entries),
        ("bytes", described.size_bytes),
        ("max_bytes", limits.max_bytes),
        ("changes", described.change_count),
        ("max_changes", limits.max_changes),
        ("max_change_bytes", limits.max_change_bytes),
        ("kept_after_revision", described.kept_after_revision),
        ("revision", described.revision),
    ];
    match output {
        Output::Json => print::document(&Value::from_iter(fields)),
        Output::Table => {
            let lines = fields.map(|(name, number)| (name.replace('_', " "), number));
            Ok(print::fields(&lines.each_ref().map(|(name, number)| (name.as_str(), number.to_string()))))
        }
    }
}

/// Returns an entry as a JSON object. A value that is not UTF-8 is encoded as base64.
pub fn state_entry_to_json(entry: &v1::Entry) -> Value {
    let (value, encoding) = body::text_or_base64(&entry.value);
    let mut fields = entry_to_json_without_value_or_headers(entry);
    fields["headers"] = json!(entry.headers);
    fields["value"] = json!(value);
    fields["encoding"] = json!(encoding);
    fields
}

/// Returns an entry's key and the start of its value on one line.
pub fn format_entry_summary(entry: &v1::Entry) -> String {
    format!("{}  {}", entry.key, body::excerpt(&entry.value))
}

/// Returns a change of a state entry as a JSON object. The object's `entry` field is null if the entry was deleted or
/// has expired.
pub fn entry_change_to_json(change: &v1::EntryChange) -> Value {
    json!({"change": change_label(change.kind()), "key": change.key, "entry": change.entry.as_ref().map(state_entry_to_json)})
}

/// Returns the key, the kind of change and the start of the new value on one line.
pub fn format_entry_change_summary(change: &v1::EntryChange) -> String {
    let summary = format!("{}  {}", change.key, change_label(change.kind()));
    match &change.entry {
        Some(entry) => format!("{summary}  {}", body::excerpt(&entry.value)),
        None => summary,
    }
}

fn change_label(kind: Kind) -> &'static str {
    match kind {
        Kind::Unspecified => "changed",
        Kind::Written => "written",
        Kind::Deleted => "deleted",
        Kind::Expired => "expired",
    }
}

fn entry_to_json_without_value_or_headers(entry: &v1::Entry) -> Value {
    json!({
        "key": entry.key, "revision": entry.revision, "create_revision": entry.create_revision,
        "version": entry.version, "writer": entry.writer, "update_time": time(entry.update_time),
        "expire_time": time(entry.expire_time),
    })
}

fn table_with_one_row(fields: Vec<(&str, Value)>) -> String {
    let (columns, row): (Vec<_>, Vec<_>) = fields.into_iter().unzip();
    print::table(&columns, &[row])
}

fn time(time: Option<Timestamp>) -> Value {
    json!(time.map(|time| time.to_string()))
}

#[cfg(test)]
mod tests;
