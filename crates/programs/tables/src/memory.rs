//! Serves memories: graphs of JSON records with a text index, each in a database of its own.
//!
//! [`graph`] stores the records, [`ingest`] makes them from text, and [`recall`] and [`cypher`] read them.

mod graph;
mod records;

mod documents;
mod ingest;
mod sequences;
mod sources;
mod text;

mod cypher;
mod embeddings;
mod filter;
mod recall;

#[cfg(test)]
mod tests;

use conclave_proto::internal::v1::Discard;
use conclave_proto::status::ApiError;
use conclave_proto::v1;
use graph::Graph;
use prost_types::Timestamp;

use crate::{Error, Family, Head, Methods, Result, Store, name_of, words};

/// Maximum number of records or passages in one call.
const MAX_RECORDS: usize = 10_000;
/// Maximum size of an id, a type, or the name of a dataset or model.
const MAX_KEY_BYTES: usize = 512;
/// Maximum size of a question or a Cypher statement.
const MAX_QUERY_BYTES: usize = 16 << 10;

pub fn add_methods(methods: &mut Methods) {
    methods.add(create);
    methods.add(get);
    methods.add(list);
    methods.add(delete);
    methods.add(optimize);
    methods.add(records::upsert);
    methods.add(records::list);
    methods.add(records::delete);
    methods.add(ingest::ingest);
    methods.add(documents::extract);
    methods.add(sources::list);
    methods.add(sources::delete);
    methods.add(recall::recall);
    methods.add(cypher::query);
    methods.add(embeddings::list_missing);
    methods.add(embeddings::put);
}

fn create(store: &mut Store, request: v1::CreateMemoryRequest) -> Result<v1::CreateMemoryResponse> {
    let key = key(&request.name)?;
    if request.replace && store.head(&key).is_some() {
        store.discard(&key, discard(&request.name)?)?;
    }
    if !request.allow_existing || store.head(&key).is_none() {
        store.create(&key)?.lock().execute_batch(include_str!("memory/schema.sql"))?;
    }
    Ok(v1::CreateMemoryResponse {})
}

fn get(store: &mut Store, request: v1::GetMemoryRequest) -> Result<v1::GetMemoryResponse> {
    let datasets = records::datasets(&open(store, &request.name)?)?;
    let head = store.head(&key(&request.name)?);
    Ok(v1::GetMemoryResponse { memory: head.map(|head| v1::Memory { datasets, ..describe(request.name, head) }) })
}

fn list(store: &mut Store, request: v1::ListMemoriesRequest) -> Result<v1::ListMemoriesResponse> {
    let (heads, next_page_token) =
        store.page(Family::Memory, &request.prefix, request.page_size, &request.page_token)?;
    let memories = heads.into_iter().map(|head| describe(format!("{}/{}", request.parent, head.key), head)).collect();
    Ok(v1::ListMemoriesResponse { memories, next_page_token })
}

fn delete(store: &mut Store, request: v1::DeleteMemoryRequest) -> Result<v1::DeleteMemoryResponse> {
    if !request.allow_missing || store.head(&key(&request.name)?).is_some() {
        let key = existing_key(store, &request.name)?;
        store.check_etag(&key, &request.etag)?;
        store.discard(&key, Discard { purge: request.purge, ..discard(&request.name)? })?;
    }
    Ok(v1::DeleteMemoryResponse::default())
}

fn optimize(store: &mut Store, request: v1::OptimizeMemoryRequest) -> Result<v1::OptimizeMemoryResponse> {
    let graph = open_to_write(store, &request.name)?;
    let before = graph.count("PRAGMA page_count", &[])?;
    graph.execute("INSERT INTO words (words) VALUES ('optimize')", &[])?;
    let after = graph.count("PRAGMA page_count", &[])? - graph.count("PRAGMA freelist_count", &[])?;
    let removed_bytes = before.saturating_sub(after) * graph.count("PRAGMA page_size", &[])?;
    Ok(v1::OptimizeMemoryResponse { removed_bytes, embedded_count: 0 })
}

fn discard(resource: &str) -> Result<Discard> {
    let path = name_of(Family::Memory, resource)?.into();
    Ok(Discard { kind: v1::TrashKind::Memory.into(), path, ..Default::default() })
}

fn key(resource: &str) -> Result<String> {
    Ok(format!("memories/{}", name_of(Family::Memory, resource)?))
}

/// The error has the metadata `memory`, which tells it from that for a missing table.
fn existing_key(store: &Store, resource: &str) -> Result<String> {
    let (name, key) = (name_of(Family::Memory, resource)?, key(resource)?);
    match store.head(&key) {
        Some(_) => Ok(key),
        None => Err(Error::not_found(format!("the memory {name:?}")).0.with("memory", name).into()),
    }
}

fn open(store: &mut Store, resource: &str) -> Result<Graph> {
    let key = existing_key(store, resource)?;
    let database = store.open(&key)?;
    let is_upgraded = database.lock().query_row("PRAGMA user_version", [], |row| row.get::<_, i64>(0))? > 1;
    Ok(Graph { database, now: time_text(timestamp(store.now_ms())), is_upgraded })
}

/// Opens a memory, and gives it the stored form of feature level 4 once that is allowed.
fn open_to_write(store: &mut Store, resource: &str) -> Result<Graph> {
    let mut graph = open(store, resource)?;
    if store.has_level_4() && !graph.is_upgraded {
        graph.database.lock().execute_batch(&format!(include_str!("memory/upgrade.sql"), words::TOKENIZER))?;
        graph.is_upgraded = true;
        for entity_ids in graph.texts("SELECT entity_id FROM entities ORDER BY id", &[])?.chunks(MAX_RECORDS) {
            entity_ids
                .iter()
                .try_for_each(|entity_id| graph.index(entity_id, &graph::searchable(&graph.entity(entity_id)?)))?;
            store.restart_clock()?;
        }
    }
    Ok(graph)
}

/// Always has three decimals, so that times sort as text.
fn time_text(time: Timestamp) -> String {
    let seconds = Timestamp { nanos: 0, ..time }.to_string();
    format!("{}.{:03}Z", seconds.trim_end_matches('Z'), time.nanos / 1_000_000)
}

fn describe(name: String, head: &Head) -> v1::Memory {
    v1::Memory {
        name,
        size_bytes: head.size_bytes,
        etag: crate::store::etag(head),
        create_time: Some(timestamp(head.create_time_ms)),
        datasets: Vec::new(),
    }
}

fn timestamp(ms: u64) -> Timestamp {
    Timestamp { seconds: (ms / 1_000) as i64, nanos: (ms % 1_000) as i32 * 1_000_000 }
}

fn at_most(field: &str, limit: usize, actual: usize) -> Result<()> {
    if actual > limit { Err(ApiError::too_large(field, limit, actual).into()) } else { Ok(()) }
}

fn check_key(field: &str, key: &str) -> Result<()> {
    if key.trim().is_empty() || key.contains('\0') {
        return Err(Error::invalid(field, "must be a text that is not empty and has no zero byte"));
    }
    at_most(field, MAX_KEY_BYTES, key.len())
}
