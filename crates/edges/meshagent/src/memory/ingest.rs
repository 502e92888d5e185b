//! The five tools that ingest, which differ only in their sources.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use conclave_proto::v1::{
    ErrorReason, IngestMemoryRequest, ListFilesRequest, ListFilesResponse, ListMemorySourcesRequest, MemorySource,
};
use conclave_types::limits::MAX_PAGE_SIZE;
use serde_json::json;

use super::{Request, join, parse};
use crate::content::Content;
use crate::dataset::grant::{Grant, Use};
use crate::error::{Error, Result};
use crate::grants::Grants;
use crate::storage::{Action, Permissions};

/// The start of a file's name as a source.
const FILES: &str = "files/";

pub(super) async fn run(request: &Request, sources: fn(&Request) -> Result<IngestMemoryRequest>) -> Result<Content> {
    let extract = match request.optional::<String>("strategy")?.as_str() {
        "" | "heuristic" => false,
        "llm" => true,
        _ => return Err(Error::invalid("strategy must be heuristic or llm")),
    };
    let (model, temperature) = (request.optional("llm_model")?, request.optional("llm_temperature")?);
    let mut ingest =
        IngestMemoryRequest { name: request.memory("ingest")?, extract, model, temperature, ..sources(request)? };
    ingest.files = ingest.files.iter().map(|path| path.strip_prefix("room://").unwrap_or(path).into()).collect();
    if let Some(rules) = file_rules(&request.connection.grants) {
        choose_files(request, rules, &mut ingest).await?;
    }
    let gone = ingest.sources.iter().filter(|source| source.replace).count() as u64;
    let done = request.call(ingest).await?;
    let sources = done.source_count - gone;
    let stats = json!({"entities": done.entity_count, "relationships": done.relationship_count, "sources": sources});
    Ok(Content::json(json!({"name": request.input["name"], "stats": stats, "entity_ids": done.entity_ids})))
}

pub(super) fn text(request: &Request) -> Result<IngestMemoryRequest> {
    Ok(only(MemorySource { text: request.required("text")?, source: request.optional("path")?, ..Default::default() }))
}

pub(super) fn image(request: &Request) -> Result<IngestMemoryRequest> {
    let image = STANDARD
        .decode(request.optional::<String>("data_base64")?)
        .map_err(|_| Error::invalid("data_base64 must be base64"))?;
    let annotations: Option<String> = request.optional("annotations_json")?;
    let metadata: BTreeMap<String, String> = parse("annotations_json", annotations.as_deref().unwrap_or("{}"))?;
    let source: String = request.optional("source")?;
    let mut lines: Vec<String> = vec![request.optional("caption")?, source.clone()];
    lines.extend(metadata.iter().map(|(name, value)| format!("{name}: {value}")));
    lines.retain(|line| !line.is_empty());
    Ok(only(MemorySource { text: lines.join("\n"), source, image: image.into(), metadata, ..Default::default() }))
}

/// A path always names a file of the room, never one of the server.
pub(super) fn file(request: &Request) -> Result<IngestMemoryRequest> {
    if !request.input["text"].is_null() {
        return text(request);
    }
    Ok(IngestMemoryRequest { files: vec![request.required("path")?], ..Default::default() })
}

pub(super) fn storage(request: &Request) -> Result<IngestMemoryRequest> {
    Ok(IngestMemoryRequest { files: request.required("paths")?, ..Default::default() })
}

pub(super) fn table(request: &Request) -> Result<IngestMemoryRequest> {
    let (namespace, table): (Vec<String>, String) = (request.optional("table_namespace")?, request.required("table")?);
    let grants = &request.connection.grants;
    if grants.is_meshagent_token {
        Grant::of(grants)?.require(Use::Read, &join(&namespace)?, &table)?;
    }
    Ok(IngestMemoryRequest {
        table: join(&[namespace, vec![table]].concat())?,
        table_columns: request.optional("text_columns")?,
        table_limit: request.optional("limit")?,
        ..Default::default()
    })
}

/// Returns the rules of a token with `storage.files`. They have no scopes, so the edge chooses the files.
pub(super) fn file_rules(grants: &Grants) -> Option<Permissions<'_>> {
    Permissions::of(grants).ok().filter(|permissions| matches!(permissions, Permissions::Rules(_)))
}

/// Replaces each folder with the files in it that the rules let the caller list and read. Empties the sources of
/// such files that have left the folder.
async fn choose_files(request: &Request, rules: Permissions<'_>, ingest: &mut IngestMemoryRequest) -> Result<()> {
    ingest.exact_files = true;
    for path in std::mem::take(&mut ingest.files).iter().map(|path| path.trim_matches('/')) {
        let prefix = if path.is_empty() { String::new() } else { format!("{path}/") };
        let sources = ListMemorySourcesRequest {
            name: ingest.name.clone(),
            prefix: format!("{FILES}{prefix}"),
            ..Default::default()
        };
        let remembered = match request.client.list_all(sources, |page| page.sources).await {
            // The ingest itself reports a missing memory.
            Err(error) if matches!(error.reason, Some(ErrorReason::NotYetAvailable | ErrorReason::RecordNotFound)) => {
                Vec::new()
            }
            listed => listed?,
        };
        let list = ListFilesRequest {
            parent: request.connection.room.clone(),
            prefix,
            page_size: MAX_PAGE_SIZE,
            ..Default::default()
        };
        let is_readable = |path: &String| rules.allows(Action::List, path) && rules.allows(Action::Read, path);
        let select =
            |page: ListFilesResponse| page.files.into_iter().map(|file| file.path).filter(is_readable).collect();
        let found = BTreeSet::from_iter(request.client.list_all(list, select).await?);
        let is_gone = |source: &String| {
            source.strip_prefix(FILES).is_some_and(|path| !found.contains(path) && is_readable(&path.into()))
        };
        let gone = Vec::from_iter(remembered.into_iter().filter(is_gone));
        if found.is_empty() && gone.is_empty() {
            rules.require(Action::Read, path)?;
            ingest.files.push(path.into());
        }
        ingest.files.extend(found);
        ingest.sources.extend(gone.into_iter().map(|source| MemorySource {
            source,
            replace: true,
            ..Default::default()
        }));
    }
    Ok(())
}

fn only(source: MemorySource) -> IngestMemoryRequest {
    IngestMemoryRequest { sources: vec![source], ..Default::default() }
}
