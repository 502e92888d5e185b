//! Lists and forgets the named documents and conversations of a memory.

use conclave_proto::v1;
use rusqlite::params;

use super::filter::MAX_SOURCES;
use super::graph::Graph;

use super::{open, open_to_write, records};
use crate::{Error, Result, Store};

pub fn list(store: &mut Store, request: v1::ListMemorySourcesRequest) -> Result<v1::ListMemorySourcesResponse> {
    let size = records::page_size(request.page_size)?;
    let first = hex::decode(&request.page_token).ok().and_then(|bytes| String::from_utf8(bytes).ok());
    let first = first.ok_or_else(|| Error::invalid("page_token", "must come from the previous page"))?;
    let mut sources = named(&open(store, &request.name)?, &request.prefix, &first, size as i64 + 1)?;
    let next_page_token = sources.get(size).map(hex::encode).unwrap_or_default();
    sources.truncate(size);
    Ok(v1::ListMemorySourcesResponse { sources, next_page_token })
}

pub fn delete(store: &mut Store, request: v1::DeleteMemorySourcesRequest) -> Result<v1::DeleteMemorySourcesResponse> {
    let names = || request.sources.iter().chain(&request.exact_sources);
    if !(1..=MAX_SOURCES).contains(&names().count()) || names().any(String::is_empty) {
        return Err(Error::invalid("sources", format!("must be 1 to {MAX_SOURCES} names; `*` stands for all")));
    }
    let graph = open_to_write(store, &request.name)?;
    let mut deleted = v1::DeleteMemorySourcesResponse::default();
    let patterns = request.sources.iter().map(|name| (name, name.strip_suffix('*')));
    for (name, prefix) in patterns.chain(request.exact_sources.iter().map(|name| (name, None))) {
        let found = named(&graph, prefix.unwrap_or(name), "", if prefix.is_some() { i64::MAX } else { 1 })?;
        for source in found.iter().filter(|source| prefix.is_some() || *source == name) {
            let (entities, relationships) = forget(&graph, source)?;
            deleted.entity_count += entities;
            deleted.relationship_count += relationships;
            store.restart_clock()?;
        }
    }
    Ok(deleted)
}

/// Returns the numbers of entities and of relationships that were deleted.
pub fn forget(graph: &Graph, source: &str) -> Result<(u64, u64)> {
    let names = graph.texts(
        "SELECT entity_id FROM derived_names own CROSS JOIN entities USING (id) WHERE own.source = ?1
         AND NOT EXISTS (SELECT 1 FROM derived_names WHERE id = own.id AND source != ?1)",
        params![source],
    )?;
    graph.execute("DELETE FROM derived_names WHERE source = ?1", params![source])?;
    let mut relationships = graph.execute(
        "DELETE FROM relationships WHERE id IN (SELECT id FROM derived_facts own WHERE source = ?1
         AND NOT EXISTS (SELECT 1 FROM derived_facts WHERE id = own.id AND source != ?1))",
        params![source],
    )?;
    graph.execute("DELETE FROM derived_facts WHERE source = ?1", params![source])?;
    let passages = graph.texts("SELECT entity_id FROM entities WHERE source = ?1", params![source])?;
    let mut entities = passages.len() as u64;
    for entity_id in &passages {
        relationships += graph.delete_entity(entity_id)?.1;
    }
    let links = "SELECT 1 FROM relationships WHERE source_entity_id = ?1 OR target_entity_id = ?1 LIMIT 1";
    for entity_id in &names {
        if graph.count(links, params![entity_id])? == 0 {
            entities += graph.delete_entity(entity_id)?.0;
        }
    }
    Ok((entities, relationships))
}

/// Texts without a name have a sequence too, but no property `source`.
fn named(graph: &Graph, prefix: &str, first: &str, limit: i64) -> Result<Vec<String>> {
    let range = "WHERE source >= max(?1, ?2) AND source < ?1 || x'ff' AND source != ''";
    let mut sql = format!("SELECT DISTINCT source FROM entities {range} AND properties ->> '$.source' IS NOT NULL");
    if graph.is_upgraded {
        // Names and facts can outlast the passages of their source.
        sql +=
            &format!(" UNION SELECT source FROM derived_names {range} UNION SELECT source FROM derived_facts {range}");
    }
    graph.texts(&format!("{sql} ORDER BY source LIMIT ?3"), params![prefix, first, limit])
}
