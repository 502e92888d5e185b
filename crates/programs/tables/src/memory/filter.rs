//! Decides which entities a recall may return.

use conclave_proto::v1::MemoryFilter;
use prost_types::Timestamp;
use rusqlite::params;
use serde_json::Value;

use super::at_most;
use super::graph::{Graph, string};
use super::recall::Scores;
use crate::Result;

pub const MAX_SOURCES: usize = 1_000;
const MAX_METADATA: usize = 64;

/// Keeps the first `count` entities of a ranking that meet the filter.
pub fn retain(graph: &Graph, filter: Option<&MemoryFilter>, ranking: Scores, count: usize) -> Result<Scores> {
    let Some(filter) = filter else { return Ok(ranking.into_iter().take(count).collect()) };
    at_most("filter.sources", MAX_SOURCES, filter.sources.len())?;
    at_most("filter.metadata", MAX_METADATA, filter.metadata.len())?;
    let mut kept = Scores::new();
    for (id, score) in ranking {
        if kept.len() < count
            && meets(filter, &graph.record("SELECT properties FROM entities WHERE id = ?1", params![id])?)
        {
            kept.push((id, score));
        }
    }
    Ok(kept)
}

/// True if a source has this name, or starts with what precedes a final `*`.
fn matches(pattern: &str, source: &str) -> bool {
    pattern.strip_suffix('*').map_or(source == pattern, |prefix| source.starts_with(prefix))
}

fn meets(filter: &MemoryFilter, entity: &Value) -> bool {
    let has_source = |pattern: &String| entity["source"].as_str().is_some_and(|source| matches(pattern, source));
    let has_value = |(key, wanted): (&String, &String)| match &entity["metadata"][key] {
        Value::Null => false,
        Value::String(text) => text == wanted,
        other => serde_json::from_str::<Value>(wanted).is_ok_and(|wanted| wanted == *other),
    };
    // Stored times have milliseconds.
    let ordered = |time: Timestamp| (time.seconds, time.nanos / 1_000_000);
    let time = || string(entity, "valid_at").parse().ok().map(ordered);
    (filter.sources.is_empty() || filter.sources.iter().any(has_source))
        && filter.metadata.iter().all(has_value)
        && filter.start_time.is_none_or(|start| time().is_some_and(|time| time >= ordered(start)))
        && filter.end_time.is_none_or(|end| time().is_some_and(|time| time < ordered(end)))
}
