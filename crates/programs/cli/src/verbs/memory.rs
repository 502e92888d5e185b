//! Implements `conclave room memory …`.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Context, Result, anyhow};
use conclave_client::Client;
use conclave_proto::v1;
use conclave_types::markup::Markup;
use serde_json::{Value, json};

use super::{access_output, body, payload, print, rooms, undo};
use crate::flags::{ForgetArgs, IngestArgs, MemoryArgs, MemoryCommand, Output};

/// Bounds of one call of an import.
const BATCH_RECORDS: usize = 5_000;
const BATCH_BYTES: usize = 1 << 20;
/// The key under which an exported record names its dataset.
const DATASET_KEY: &str = "_dataset";
/// Every line of a whole export has this key, so that a filter on it needs no special case.
const TYPE_KEY: &str = "entity_type";

pub async fn run(client: &Client, output: Output, command: MemoryCommand) -> Result<()> {
    match command {
        MemoryCommand::Create { target, replace } => {
            client.call(v1::CreateMemoryRequest { name: name(&target), replace, ..Default::default() }).await?;
            access_output::one(output, &["name"], vec![json!(target.memory)])
        }
        MemoryCommand::List { room } => list(client, output, rooms::name(&room)).await,
        MemoryCommand::Get(target) => {
            let memory = client.call(v1::GetMemoryRequest { name: name(&target) }).await?.memory.unwrap_or_default();
            let records = memory
                .datasets
                .iter()
                .map(|set| vec![json!(set.dataset), json!(set.record_count), json!(set.properties)]);
            access_output::list(output, &["dataset", "records", "properties"], records)
        }
        MemoryCommand::Delete { target, mode } => {
            let request = v1::DeleteMemoryRequest { name: name(&target), purge: mode.purge, ..Default::default() };
            undo::offer_entry(&rooms::name(&target.room), &client.call(request).await?.trash_id);
            access_output::one(output, &["name", "deleted"], vec![json!(target.memory), json!(true)])
        }
        MemoryCommand::Ingest(arguments) => ingest(client, output, *arguments).await,
        MemoryCommand::Recall { target, query, limit, filter } => {
            let filter = v1::MemoryFilter {
                sources: filter.source,
                metadata: filter.metadata.into_iter().collect(),
                start_time: filter.since,
                end_time: filter.before,
            };
            let filter = (filter != Default::default()).then_some(filter);
            recall(
                client,
                output,
                v1::RecallMemoryRequest { name: name(&target), query, limit, filter, ..Default::default() },
            )
            .await
        }
        MemoryCommand::Sources(target) => {
            let request = v1::ListMemorySourcesRequest { name: name(&target), ..Default::default() };
            let sources = client.list_all(request, |page| page.sources).await?;
            access_output::list(output, &["source"], sources.into_iter().map(|source| vec![json!(source)]))
        }
        MemoryCommand::Query { target, statement, params } => {
            let parameters_json = params.unwrap_or_default();
            let result =
                client.call(v1::QueryMemoryRequest { name: name(&target), statement, parameters_json }).await?;
            let rows: Vec<Vec<Value>> = serde_json::from_str(&array_of(&result.rows_json))?;
            access_output::list(output, &Vec::from_iter(result.columns.iter().map(String::as_str)), rows)
        }
        MemoryCommand::Import { target, file, dataset, replace } => {
            let request =
                v1::UpsertMemoryRecordsRequest { name: name(&target), dataset, replace, ..Default::default() };
            let count = import(client, request, &file).await?;
            access_output::one(output, &["records"], vec![json!(count)])
        }
        MemoryCommand::Export { target, dataset } => export(client, name(&target), dataset).await,
        MemoryCommand::Forget(ForgetArgs { target, source: sources, exact_source: exact_sources, .. })
            if !sources.is_empty() || !exact_sources.is_empty() =>
        {
            let request =
                v1::DeleteMemorySourcesRequest { name: name(&target), sources, exact_sources, ..Default::default() };
            let done = client.call(request).await?;
            access_output::one(
                output,
                &["entities", "relationships"],
                vec![json!(done.entity_count), json!(done.relationship_count)],
            )
        }
        MemoryCommand::Forget(arguments) => forget(client, output, arguments).await,
        MemoryCommand::Optimize(target) => {
            let done = client.call(v1::OptimizeMemoryRequest { name: name(&target), ..Default::default() }).await?;
            access_output::one(
                output,
                &["removed_bytes", "embedded"],
                vec![json!(done.removed_bytes), json!(done.embedded_count)],
            )
        }
    }
}

async fn list(client: &Client, output: Output, parent: String) -> Result<()> {
    let mut request = v1::ListMemoriesRequest { parent, ..Default::default() };
    let mut records = Vec::new();
    loop {
        let page = client.call(request.clone()).await?;
        for v1::Memory { name, size_bytes, create_time, .. } in page.memories {
            records.push(vec![json!(name.splitn(4, '/').last()), json!(size_bytes), access_output::time(create_time)]);
        }
        if page.next_page_token.is_empty() {
            return access_output::list(output, &["name", "size_bytes", "create_time"], records);
        }
        request.page_token = page.next_page_token;
    }
}

async fn ingest(client: &Client, output: Output, arguments: IngestArgs) -> Result<()> {
    let named = v1::MemorySource {
        source: arguments.source.unwrap_or_default(),
        metadata: arguments.metadata.into_iter().collect(),
        valid_time: arguments.at,
        ..Default::default()
    };
    let mut sources = Vec::new();
    if arguments.text.is_some() || arguments.image.is_some() {
        let image = arguments.image.map(|path| payload::read_file(&path).with_context(|| path.display().to_string()));
        let (text, image) = (arguments.text.unwrap_or_default(), image.transpose()?.unwrap_or_default());
        sources.push(v1::MemorySource { text, image, ..named.clone() });
    }
    for path in &arguments.file {
        sources.push(v1::MemorySource { text: read_document(client, &arguments.target, path).await?, ..named.clone() });
    }
    let request = v1::IngestMemoryRequest {
        name: name(&arguments.target),
        sources,
        files: arguments.room_file,
        table: arguments.table.unwrap_or_default(),
        table_columns: arguments.column,
        table_filter: arguments.filter.unwrap_or_default(),
        extract: arguments.extract,
        model: arguments.model.unwrap_or_default(),
        ..Default::default()
    };
    let done = client.call(request).await?;
    if arguments.extract && done.model.is_empty() {
        eprintln!("No model was used, because the operator has not set gateway.openai_memory_models.");
    }
    for (path, reason) in &done.skipped_files {
        eprintln!("Skipped {path:?}: {}", body::line(reason.as_bytes()));
    }
    let counts = [done.source_count, done.entity_count, done.relationship_count].map(Value::from);
    access_output::one(output, &["sources", "entities", "relationships"], counts.into())
}

async fn read_document(client: &Client, target: &MemoryArgs, path: &Path) -> Result<String> {
    let file_name = path.display().to_string();
    let content = payload::read_file(path).context(file_name.clone())?;
    if Markup::of(&file_name, &content).is_none() {
        return conclave_types::text::decode(&content).map_err(|error| anyhow!("{file_name} {error}"));
    }
    let spool = client.write_spool_from(&rooms::name(&target.room), &mut content.as_ref()).await?;
    Ok(client.call(v1::ExtractMemoryTextRequest { name: name(target), spool, file_name }).await?.text)
}

async fn recall(client: &Client, output: Output, request: v1::RecallMemoryRequest) -> Result<()> {
    print_matches(output, &client.call(request).await?.matches)
}

fn print_matches(output: Output, matches: &[v1::MemoryMatch]) -> Result<()> {
    let mut entities = Vec::new();
    for found in matches {
        let mut entity = Value::Object(serde_json::from_str(&found.entity_json)?);
        entity["score"] = json!(found.score);
        entity["relationships"] = serde_json::from_str(&array_of(&found.relationships_json))?;
        entities.push(entity);
    }
    if output == Output::Json {
        return print::text(&print::document(&Value::Array(entities))?);
    }
    let columns = ["entity_id", "entity_type", "name", "context"];
    access_output::list(
        output,
        &columns,
        entities.iter().map(|entity| columns.map(|column| entity[column].clone()).to_vec()),
    )
}

/// Writes a file in batches, and returns the number of its records.
async fn import(client: &Client, mut request: v1::UpsertMemoryRecordsRequest, path: &Path) -> Result<usize> {
    let mut records: Vec<(String, String)> = Vec::new();
    for value in serde_json::Deserializer::from_str(&read_text(path)?).into_iter::<Value>() {
        let items = match value.with_context(|| format!("{} is not JSON", path.display()))? {
            Value::Array(items) => items,
            record => vec![record],
        };
        for mut record in items {
            let named = record.as_object_mut().and_then(|fields| {
                let named = fields.remove(DATASET_KEY)?;
                fields.retain(|key, value| key != TYPE_KEY || !value.is_null());
                Some(named)
            });
            let dataset = named.as_ref().map_or(Some(request.dataset.as_str()), Value::as_str);
            records
                .push((dataset.with_context(|| format!("{DATASET_KEY} must be a text"))?.into(), record.to_string()));
        }
    }
    let largest = records.iter().map(|(_, record)| record.len()).max().unwrap_or(1);
    let (batch_size, mut written) = ((BATCH_BYTES / largest).clamp(1, BATCH_RECORDS), 0);
    for batch in records.chunk_by(|one, next| one.0 == next.0).flat_map(|run| run.chunks(batch_size)) {
        request.dataset.clone_from(&batch[0].0);
        request.records_json = array_of(&Vec::from_iter(batch.iter().map(|(_, record)| record.clone())));
        client.call(request.clone()).await.with_context(|| format!("after {written} imported records"))?;
        written += batch.len();
    }
    Ok(written)
}

async fn export(client: &Client, name: String, only: Option<String>) -> Result<()> {
    if let Some(dataset) = only {
        return export_dataset(client, name, dataset, false).await;
    }
    let memory = client.call(v1::GetMemoryRequest { name: name.clone() }).await?.memory.unwrap_or_default();
    // Entities come first, and are what an import expects by default.
    for (index, dataset) in memory.datasets.into_iter().enumerate() {
        export_dataset(client, name.clone(), dataset.dataset, index > 0).await?;
    }
    Ok(())
}

async fn export_dataset(client: &Client, name: String, dataset: String, is_named: bool) -> Result<()> {
    let mut request = v1::ListMemoryRecordsRequest { name, dataset, page_size: 1_000, page_token: String::new() };
    loop {
        let page = client.call(request.clone()).await?;
        for record in &page.records_json {
            let mut record: serde_json::Map<String, Value> = serde_json::from_str(record)?;
            if is_named {
                record.insert(DATASET_KEY.into(), json!(request.dataset));
                record.entry(TYPE_KEY).or_insert(Value::Null);
            }
            print::line(&print::json_line(&record.into()))?;
        }
        if page.next_page_token.is_empty() {
            return Ok(());
        }
        request.page_token = page.next_page_token;
    }
}

async fn forget(client: &Client, output: Output, arguments: ForgetArgs) -> Result<()> {
    let link = |[source_entity_id, relationship_type, target_entity_id]: [String; 3]| v1::MemoryLink {
        source_entity_id,
        target_entity_id,
        relationship_type,
    };
    let request = v1::DeleteMemoryRecordsRequest {
        name: name(&arguments.target),
        entity_ids: arguments.entity.clone(),
        relationships: arguments.relationship.as_chunks::<3>().0.iter().cloned().map(link).collect(),
        datasets: arguments.dataset,
        ..Default::default()
    };
    let done = client.call(request).await?;
    if let Some(note) = note_on_unknown_ids(&arguments.entity, done.entity_count) {
        eprintln!("{note}");
    }
    let counts = [done.entity_count, done.relationship_count, done.record_count].map(Value::from);
    access_output::one(output, &["entities", "relationships", "records"], counts.into())
}

/// Explains why fewer entities were deleted than given. That is no error, so that `forget` can be repeated.
fn note_on_unknown_ids(ids: &[String], deleted: u64) -> Option<String> {
    let given = BTreeSet::from_iter(ids).len() as u64;
    let remedy = "--entity takes an entity_id, not a name; `conclave room memory recall` shows the ids";
    (deleted < given).then(|| format!("Found {deleted} of {given} entities: {remedy}."))
}

fn read_text(path: &Path) -> Result<String> {
    let bytes = payload::read_file(path).with_context(|| path.display().to_string())?;
    conclave_types::text::decode(&bytes).map_err(|error| anyhow!("{} {error}", path.display()))
}

fn array_of(items: &[String]) -> String {
    format!("[{}]", items.join(","))
}

fn name(target: &MemoryArgs) -> String {
    format!("{}/memories/{}", rooms::name(&target.room), target.memory)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forgetting_an_unknown_id_explains_that_names_are_no_ids() {
        let ids = ["Yuri", "Yuri"].map(String::from);
        assert!(note_on_unknown_ids(&ids, 0).unwrap().contains("0 of 1 entities: --entity takes an entity_id"));
        assert_eq!(note_on_unknown_ids(&ids, 1), None);
    }
}
