//! Commands that save, list, compare and restore document versions.

use anyhow::{Context, Result};
use conclave_client::Client;
use conclave_proto::v1;
use conclave_proto::v1::restore_document_request::Target;
use serde_json::{Value, json};

use super::name;
use crate::flags::{DocumentArgs, Output, RestoreTargetArgs};
use crate::verbs::print;

pub async fn list(client: &Client, output: Output, target: &DocumentArgs) -> Result<()> {
    let request = v1::ListDocumentVersionsRequest { parent: name(target), ..Default::default() };
    let versions = client.list_all(request, |page| page.versions.iter().map(record).collect()).await?;
    print::records(output, &COLUMNS, &versions)
}

const COLUMNS: [&str; 6] = ["version", "change_time", "create_time", "author", "size_bytes", "label"];

/// Returns the table row for a document version. A version that was saved automatically has no author.
fn record(version: &v1::DocumentVersion) -> Vec<Value> {
    let times = [version.change_time, version.create_time].map(|time| json!(time.map(|time| time.to_string())));
    let author = if version.automatic { Value::Null } else { json!(version.author) };
    let [changed, created] = times;
    vec![json!(version.version), changed, created, author, json!(version.size_bytes), json!(version.label)]
}

pub async fn save(client: &Client, output: Output, target: &DocumentArgs, label: String) -> Result<()> {
    let request = v1::CreateDocumentVersionRequest { name: name(target), label, ..Default::default() };
    let version = client.create_document_version(request).await?.version;
    print::records(output, &["document", "version"], &[vec![json!(target.document.as_str()), json!(version)]])
}

/// Prints the differences between two versions of a document. Table output has one line per change. JSON output has the
/// structure of the API's response.
pub async fn diff(client: &Client, output: Output, target: &DocumentArgs, from: u64, to: Option<u64>) -> Result<()> {
    let (from_version, to_version) = (from, to.unwrap_or_default());
    let request = v1::DiffDocumentRequest { name: name(target), from_version, to_version, ..Default::default() };
    let diff = client.diff_document(request).await?;
    let patch: Vec<Value> = serde_json::from_str(&diff.patch).context("the patch cannot be read")?;
    match output {
        Output::Json => print::text(&print::document(&json!({"texts": texts(&diff.texts), "patch": patch}))?),
        Output::Table => print::text(&lines(&diff.texts, &patch)),
    }
}

fn texts(texts: &[v1::TextDiff]) -> Value {
    let text = |text: &v1::TextDiff| {
        let changes: Vec<Value> = text.changes.iter().map(change).collect();
        json!({"root": text.root, "changes": changes})
    };
    texts.iter().map(text).collect()
}

fn change(change: &v1::TextChange) -> Value {
    let v1::TextChange { position, deleted, inserted } = change;
    json!({"position": position, "deleted": deleted, "inserted": inserted})
}

fn lines(texts: &[v1::TextDiff], patch: &[Value]) -> String {
    let mut lines = String::new();
    for text in texts {
        for v1::TextChange { position, deleted, inserted } in &text.changes {
            lines.push_str(&format!("{} at {position}\n", text.root));
            let signed = [('-', deleted), ('+', inserted)].into_iter().filter(|(_, text)| !text.is_empty());
            signed.for_each(|(sign, text)| lines.push_str(&format!("  {sign} {text:?}\n")));
        }
    }
    patch.iter().for_each(|operation| lines.push_str(&format!("{operation}\n")));
    lines
}

pub async fn restore(client: &Client, output: Output, target: &DocumentArgs, to: RestoreTargetArgs) -> Result<()> {
    let wanted = to.version.map(Target::Version).or(to.time.map(Target::Time));
    let request = v1::RestoreDocumentRequest { name: name(target), target: wanted, ..Default::default() };
    let v1::RestoreDocumentResponse { revision, previous_version } = client.restore_document(request).await?;
    let previous = if previous_version == 0 { Value::Null } else { json!(previous_version) };
    let record = vec![json!(target.document.as_str()), json!(revision), previous];
    print::records(output, &["document", "revision", "previous_version"], &[record])
}

pub async fn delete(client: &Client, output: Output, target: &DocumentArgs, version: u64) -> Result<()> {
    let request = v1::DeleteDocumentVersionRequest { name: name(target), version, ..Default::default() };
    let revision = client.delete_document_version(request).await?.revision;
    super::print_document_revision(output, target.document.as_str(), revision)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn diff_prints_deleted_and_inserted_text_on_separate_lines() {
        let change = |position, deleted: &str, inserted: &str| v1::TextChange {
            position,
            deleted: deleted.into(),
            inserted: inserted.into(),
        };
        let text = v1::TextDiff { root: "text".into(), changes: vec![change(4, "a\nb", "c"), change(9, "", "d")] };
        let patch = [json!({"op": "remove", "path": "/board"})];
        let expected =
            "text at 4\n  - \"a\\nb\"\n  + \"c\"\ntext at 9\n  + \"d\"\n{\"op\":\"remove\",\"path\":\"/board\"}\n";
        assert_eq!(lines(&[text], &patch), expected);
    }
}
