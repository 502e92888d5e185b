//! Implements `conclave room documents validate`.

use std::path::Path;

use anyhow::{Context, Result, bail, ensure};
use conclave_client::Client;
use conclave_document::tree::{Completeness, ROOT, Schema, Snapshot};
use conclave_types::text;
use serde_json::{Value, json};

use super::{load, print_findings, stored_schema};
use crate::flags::{DocumentArgs, Output};
use crate::verbs::commit::file::decode;
use crate::verbs::{payload, print};

/// Maximum number of violations that are listed.
const MAX_VIOLATIONS: usize = 1_000;

pub async fn run(
    client: &Client,
    output: Output,
    target: &DocumentArgs,
    file: Option<&Path>,
    root: Option<&str>,
) -> Result<()> {
    let read = |path: &Path| parse_schema(&payload::read_file(path)?);
    let given = file.map(|path| read(path).with_context(|| path.display().to_string())).transpose()?;
    let snapshot = load(client, target).await?;
    let schema = match given {
        Some(schema) => schema,
        None => stored_schema(&snapshot)?.context("the document has no schema of its own; pass --schema FILE")?,
    };
    let violations = schema.validate(&content(&snapshot, &schema, root)?, Completeness::Finished, MAX_VIOLATIONS);
    if violations.is_empty() && output == Output::Table {
        return print::line(&format!("{} is valid", target.document));
    }
    let count = violations.len();
    print_findings(
        output,
        "problem",
        violations.into_iter().map(|found| (found.pointer, json!(found.problem))).collect(),
    )?;
    match count {
        0 => Ok(()),
        MAX_VIOLATIONS => bail!("{} breaks the schema; the first {count} violations are listed", target.document),
        _ => bail!("{} breaks the schema", target.document),
    }
}

fn parse_schema(bytes: &[u8]) -> Result<Schema> {
    let text = text::decode(bytes)?;
    let text = text::trim_invisible(&text);
    ensure!(!text.is_empty(), "is empty; save the result of the schema's to_json() in it");
    Ok(Schema::from_json(decode::json(text.as_bytes())?)?)
}

/// Returns the document's XML tree. If it has only other root types, returns those, as `get` prints them.
fn content(snapshot: &Snapshot, schema: &Schema, root: Option<&str>) -> Result<Value> {
    let roots = snapshot.roots_json()?;
    let name = root.unwrap_or(ROOT);
    let is_tree = snapshot.holds_xml(name)?;
    if is_tree || (root.is_none() && roots.is_empty()) {
        return Ok(snapshot.tree_json(name, Some(schema))?);
    }
    let names: Vec<_> = roots.keys().collect();
    ensure!(root.is_none(), "--root {name:?} holds no XML; the document's root types are {names:?}");
    Ok(roots.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    const SCHEMA: &str =
        r##"{"$root_tag_ref": "#/$defs/é", "$defs": {"é": {"properties": {"é": {"properties": {}}}}}}"##;

    #[test]
    fn schema_files_are_read_as_editors_save_them() {
        let marked = format!("\u{feff}{SCHEMA}\r\n\u{200b}");
        let utf16 = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [SCHEMA.into(), marked.into_bytes(), utf16] {
            assert_eq!(parse_schema(&bytes).unwrap().json()["$root_tag_ref"], "#/$defs/é");
        }
        for (text, words) in [("", "is empty"), ("{,}", "line 1"), ("[]", "$defs"), (r#"{"a": 1, "a": 2}"#, "twice")] {
            let error = format!("{:#}", parse_schema(text.as_bytes()).unwrap_err());
            assert!(error.contains(words), "{error}");
        }
    }
}
