//! The inputs of all tools. Clients send null for an absent field, which only the top level drops.

use serde::Deserialize;
use serde_json::Value;

use crate::error::{Error, Result};

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Input {
    pub namespace: Vec<String>,
    pub branch: String,
    pub from_branch: String,
    pub version: Option<u64>,
    pub table: Option<String>,
    /// An index if `table` is set, and otherwise a table.
    pub name: String,
    pub new_name: String,
    pub mode: String,
    pub ignore_missing: bool,
    pub fields: Vec<Value>,
    pub metadata: Value,
    pub columns: Vec<Value>,
    pub on: String,
    pub r#where: String,
    pub values: Vec<Value>,
    pub values_sql: Vec<Value>,
    pub text: String,
    pub text_columns: Vec<String>,
    pub vector: Vec<f32>,
    pub select: Vec<String>,
    pub offset: u64,
    pub limit: Option<u64>,
    pub query: String,
    pub tables: Vec<Source>,
    pub params_json: Option<String>,
    pub query_id: String,
    pub config: Value,
    pub column: String,
    pub replace: Option<bool>,
    pub path: String,
    pub format: String,
}

/// A table of an SQL statement.
#[derive(Deserialize)]
pub(super) struct Source {
    pub name: String,
    pub namespace: Option<Vec<String>>,
    pub alias: Option<String>,
    pub branch: Option<String>,
    pub version: Option<u64>,
}

pub(super) fn text(object: &Value, field: &str) -> Result<String> {
    object[field].as_str().map(str::to_owned).ok_or_else(|| Error::invalid(format!("{field} must be a text")))
}

pub(super) fn list<'a>(object: &'a Value, field: &str) -> Result<&'a [Value]> {
    object[field].as_array().map(Vec::as_slice).ok_or_else(|| Error::invalid(format!("{field} must be a list")))
}

/// Parses the JSON text in `field`.
pub(super) fn embedded(field: &str, json: &str) -> Result<Value> {
    // The bound on a message's values does not see into texts. A native request could hold little more.
    const MAX_BYTES: usize = 2 << 20;
    if json.len() > MAX_BYTES {
        return Err(Error::too_large(field, MAX_BYTES, json.len()));
    }
    serde_json::from_str(json).map_err(|error| Error::invalid(format!("{field} must be JSON: {error}")))
}
