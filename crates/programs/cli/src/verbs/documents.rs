//! Implements `conclave room documents …`.

mod grep;
mod markdown;
mod validate;
mod versions;

use anyhow::{Context, Result, bail};
use conclave_client::{Client, ClientError, DocumentReader, UpdateKind};
use conclave_document::tree::{Schema, Snapshot};
use conclave_proto::v1;
use conclave_types::RoomName;
use serde_json::{Value, json};

use super::events::{self, RECONNECT_FOR};
use super::{body, print, rooms};
use crate::flags::{DocumentArgs, FollowArgs, Output, SyncCommand};

pub async fn run(client: &Client, output: Output, command: SyncCommand) -> Result<()> {
    match command {
        SyncCommand::List { room } => list(client, output, &room).await,
        SyncCommand::Show { target, pointer, version } => {
            show(client, output, &target, pointer, version.unwrap_or_default()).await
        }
        SyncCommand::Validate { target, schema, root } => {
            validate::run(client, output, &target, schema.as_deref(), root.as_deref()).await
        }
        SyncCommand::Grep { target, pattern, ignore_case, fixed_strings } => {
            let pattern = if fixed_strings { regex_lite::escape(&pattern) } else { pattern };
            let pattern = if ignore_case { grep::Pattern::of_any_case(&pattern) } else { grep::Pattern::new(&pattern) };
            grep::run(client, output, &target, &pattern?).await
        }
        SyncCommand::Create(target) => create(client, output, &target).await,
        SyncCommand::Push { target, update_file, no_create } => {
            let mut pushed = Vec::new();
            for path in &update_file {
                let update = std::fs::read(path).with_context(|| path.display().to_string())?.into();
                let create = Some(!no_create);
                let request = v1::PushUpdateRequest { name: name(&target), update, create, ..Default::default() };
                let response = client.push_update(request).await.with_context(|| path.display().to_string())?;
                pushed.push(vec![json!(path.display().to_string()), json!(response.revision)]);
            }
            print::records(output, &["update", "revision"], &pushed)
        }
        SyncCommand::Insert { target, text, root, position, delete } => {
            let edits = vec![v1::TextEdit { position, delete_units: delete, insert: text }];
            let request = v1::EditTextRequest { name: name(&target), root, edits, ..Default::default() };
            let revision = client.edit_text(request).await?.revision;
            print_document_revision(output, target.document.as_str(), revision)
        }
        SyncCommand::Patch { target, patch } => {
            let request = v1::PatchDocumentRequest { name: name(&target), patch, ..Default::default() };
            let revision = client.patch_document(request).await?.revision;
            print_document_revision(output, target.document.as_str(), revision)
        }
        SyncCommand::Markdown(arguments) => markdown::read(client, output, arguments).await,
        SyncCommand::Edit(arguments) => markdown::edit(client, output, arguments).await,
        SyncCommand::Versions(target) => versions::list(client, output, &target).await,
        SyncCommand::Save { target, label } => versions::save(client, output, &target, label).await,
        SyncCommand::Diff { target, from, to } => versions::diff(client, output, &target, from, to).await,
        SyncCommand::Restore { target, to } => versions::restore(client, output, &target, to).await,
        SyncCommand::DeleteVersion { target, version } => versions::delete(client, output, &target, version).await,
        SyncCommand::Follow { target, follow } => run_follow(client, output, &target, &follow).await,
        SyncCommand::Rename { target, new_document } => {
            let new_name = format!("{}/documents/{new_document}", rooms::name(&target.room));
            let request = v1::RenameDocumentRequest { name: name(&target), new_name, ..Default::default() };
            let revision = client.rename_document(request).await?.revision;
            print_document_revision(output, new_document.as_str(), revision)
        }
        SyncCommand::Delete { target, mode } => {
            let request = v1::DeleteDocumentRequest { name: name(&target), purge: mode.purge, ..Default::default() };
            let v1::DeleteDocumentResponse { revision, trash_id } = client.delete_document(request).await?;
            super::undo::offer_entry(&rooms::name(&target.room), &trash_id);
            print_document_revision(output, target.document.as_str(), revision)
        }
    }
}

async fn list(client: &Client, output: Output, room: &RoomName) -> Result<()> {
    let request = v1::ListDocumentsRequest { parent: rooms::name(room), ..Default::default() };
    let documents = client.list_all(request, |page| page.documents).await?;
    print_documents(output, &documents)
}

async fn show(client: &Client, output: Output, target: &DocumentArgs, pointer: String, version: u64) -> Result<()> {
    let described = describe(client, target, pointer, version).await?;
    let contents: Value = serde_json::from_str(&described.json).context("the document's JSON cannot be read")?;
    let shown = match output {
        Output::Table => contents,
        Output::Json => {
            let document = described.document.unwrap_or_default();
            json!({"document": path(&document), "revision": document.revision, "contents": contents})
        }
    };
    print::line(&serde_json::to_string_pretty(&shown)?)
}

/// Creates an empty document by opening it with `create` set. No Yjs update needs to be pushed.
async fn create(client: &Client, output: Output, target: &DocumentArgs) -> Result<()> {
    let request = v1::OpenDocumentRequest { name: name(target), create: Some(true), ..Default::default() };
    let mut stream = client.open_document(request).await?;
    loop {
        match stream.next().await.transpose()? {
            Some(update) if matches!(update.kind, UpdateKind::Live(_)) => break,
            Some(_) => {}
            None => bail!("the document was closed before it was there"),
        }
    }
    let document = describe(client, target, String::new(), 0).await?.document.context("the answer has no document")?;
    print_documents(output, &[document])
}

async fn run_follow(client: &Client, output: Output, target: &DocumentArgs, follow: &FollowArgs) -> Result<()> {
    let request = v1::OpenDocumentRequest {
        name: name(target),
        after_revision: follow.after_revision,
        create: Some(false),
        ..Default::default()
    };
    let mut stream = client.open_document(request).await?.reconnecting(RECONNECT_FOR);
    events::print_event_stream(output, &follow.end, async || stream.next().await).await
}

/// Reads a document's JSON page by page, because the JSON may not fit in one response. Requests the largest page size.
async fn describe(
    client: &Client,
    target: &DocumentArgs,
    pointer: String,
    version: u64,
) -> Result<v1::DescribeDocumentResponse, ClientError> {
    let (name, page_bytes) = (name(target), u32::MAX);
    let mut request = v1::DescribeDocumentRequest { name, version, pointer, page_bytes, ..Default::default() };
    let mut described = client.describe_document(request.clone()).await?;
    while !described.next_page_token.is_empty() {
        request.page_token = described.next_page_token;
        let page = client.describe_document(request.clone()).await?;
        described = v1::DescribeDocumentResponse { json: described.json + &page.json, ..page };
    }
    Ok(described)
}

async fn load(client: &Client, target: &DocumentArgs) -> Result<Snapshot> {
    let (_, updates) = DocumentReader::open(client, &name(target), RECONNECT_FOR).await?;
    Ok(Snapshot::load(&updates)?)
}

fn stored_schema(snapshot: &Snapshot) -> Result<Option<Schema>> {
    snapshot.schema_text()?.map(|text| Schema::from_text(&text)).transpose().context("the document's own schema")
}

/// Prints a value for each JSON Pointer. A table shows no control characters of the document.
fn print_findings(output: Output, column: &str, findings: Vec<(String, Value)>) -> Result<()> {
    let cell = |value: Value| match value {
        Value::String(text) if output == Output::Table => json!(body::line(text.as_bytes())),
        value => value,
    };
    let records = findings.into_iter().map(|(pointer, value)| vec![cell(pointer.into()), cell(value)]);
    print::records(output, &["pointer", column], &records.collect::<Vec<_>>())
}

fn print_documents(output: Output, documents: &[v1::Document]) -> Result<()> {
    let record = |document: &v1::Document| {
        let changed = document.update_time.map(|time| time.to_string());
        let counts = [document.revision, document.update_count, document.update_bytes].map(|count| json!(count));
        [vec![json!(path(document))], counts.to_vec(), vec![json!(changed)]].concat()
    };
    let columns = ["document", "revision", "update_count", "update_bytes", "update_time"];
    print::records(output, &columns, &documents.iter().map(record).collect::<Vec<_>>())
}

fn print_document_revision(output: Output, path: &str, revision: u64) -> Result<()> {
    print::records(output, &["document", "revision"], &[vec![json!(path), json!(revision)]])
}

fn name(target: &DocumentArgs) -> String {
    format!("{}/documents/{}", rooms::name(&target.room), target.document)
}

/// Returns the document's path without the room prefix.
fn path(document: &v1::Document) -> &str {
    document.name.split_once("/documents/").map_or(document.name.as_str(), |(_, path)| path)
}
