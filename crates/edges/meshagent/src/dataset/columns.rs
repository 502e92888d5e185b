//! Converts between the column types of `database` and Arrow's.

use std::collections::BTreeMap;

use conclave_proto::v1::TableColumn;
use serde_json::{Value, json};

use super::input::{list, text};
use crate::error::{Error, Result, quoted};

/// Each type of `database`, the Arrow type that it creates, and the starts of the Arrow types that appear as it.
const TYPES: [(&str, &str, &[&str]); 10] = [
    ("text", "Utf8", &["Interval"]),
    ("int", "Int64", &["Int", "UInt"]),
    ("float", "Float64", &["Float"]),
    ("bool", "Boolean", &["Boolean"]),
    ("date", "Date32", &["Date"]),
    ("timestamp", "Timestamp(us, \"UTC\")", &["Timestamp"]),
    ("binary", "LargeBinary", &["Binary", "LargeBinary", "FixedSizeBinary"]),
    ("vector", "FixedSizeList", &["FixedSizeList"]),
    ("list", "List", &["List", "LargeList"]),
    ("struct", "Struct", &["Struct"]),
];

/// Reads `{name, data_type}`.
pub(super) fn parse(field: &Value) -> Result<TableColumn> {
    parse_type(text(field, "name")?, &field["data_type"])
}

pub(super) fn describe(columns: &[TableColumn]) -> Value {
    columns.iter().map(|column| json!({"name": column.name, "data_type": describe_type(column)})).collect()
}

/// Reads `[{key, value}]`, or null.
pub(super) fn metadata(entries: &Value) -> Result<BTreeMap<String, String>> {
    entries.as_array().into_iter().flatten().map(|entry| Ok((text(entry, "key")?, text(entry, "value")?))).collect()
}

fn parse_type(name: String, described: &Value) -> Result<TableColumn> {
    let kind = text(described, "type")?;
    let Some((_, data_type, _)) = TYPES.into_iter().find(|(known, ..)| *known == kind) else {
        return Err(Error::invalid(format!(
            "the type {} is not one of {:?}",
            quoted(&kind),
            TYPES.map(|(known, ..)| known)
        )));
    };
    let mut children = match kind.as_str() {
        "vector" | "list" => vec![parse_type("item".into(), &described["element_type"])?],
        "struct" => list(described, "fields")?.iter().map(parse).collect::<Result<_>>()?,
        _ => Vec::new(),
    };
    if kind == "vector" && children[0].data_type == "Float64" {
        children[0].data_type = "Float32".into();
    }
    Ok(TableColumn {
        name,
        data_type: data_type.into(),
        required: described["nullable"] == false,
        children,
        size: described["size"].as_u64().and_then(|size| size.try_into().ok()).unwrap_or(0),
        metadata: metadata(&described["metadata"])?,
    })
}

fn describe_type(column: &TableColumn) -> Value {
    let found = TYPES.into_iter().find(|(.., starts)| starts.iter().any(|start| column.data_type.starts_with(*start)));
    let kind = found.map_or("text", |(kind, ..)| kind);
    let metadata: Value = column.metadata.iter().map(|(key, value)| json!({"key": key, "value": value})).collect();
    let mut described = json!({"type": kind, "nullable": !column.required, "metadata": metadata});
    if kind == "struct" {
        described["fields"] = describe(&column.children);
    } else if let Some(item) = column.children.first() {
        described["element_type"] = describe_type(item);
    }
    if kind == "vector" {
        described["size"] = column.size.into();
    }
    described
}
