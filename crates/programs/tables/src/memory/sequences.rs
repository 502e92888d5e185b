//! Finds the sequence of passages that a text continues, and the part of the text that it has already.

use conclave_proto::v1;
use rusqlite::params;
use serde_json::{Value, json};
use xxhash_rust::xxh3::xxh3_64;

use super::graph::{Graph, digest};
use super::{at_most, time_text};
use crate::{Error, Result};

const MAX_SOURCE_BYTES: usize = 2 << 10;
/// Each passage of a text repeats the metadata.
const MAX_METADATA_BYTES: usize = 4 << 10;
const YEARS_1_TO_9999: std::ops::Range<i64> = -62_135_596_800..253_402_300_800;

/// Hashes of a passage with its metadata, and of its time if that is stated.
pub type Turn = (u64, Option<u64>);

/// Returns the ids of the passages with which a sequence ends and `turns` begin, the last first. A client that sends
/// a text again, or a conversation that has grown, thus stores nothing twice.
pub fn overlap(graph: &Graph, sequence: &str, turns: &[Turn]) -> Result<Vec<String>> {
    let sql = "SELECT entity_id FROM entities WHERE source = ?1 ORDER BY position DESC LIMIT ?2";
    let mut ids = graph.texts(sql, params![sequence, turns.len() as i64])?;
    let mut stored = Vec::new();
    for entity_id in ids.iter().rev() {
        let entity = graph.entity(entity_id)?;
        let metadata = entity.get("metadata").cloned().unwrap_or(json!({}));
        stored.push((hash(json!([entity["context"], metadata])), hash(entity["valid_at"].clone())));
    }
    let overlaps = |length: &usize| {
        stored[stored.len() - length..]
            .iter()
            .zip(turns)
            .all(|(old, (text, time))| old.0 == *text && time.is_none_or(|time| time == old.1))
    };
    ids.truncate((0..=stored.len()).rfind(overlaps).unwrap_or(0));
    Ok(ids)
}

/// Returns the name under which the passages of a text keep their order. The rows that come from the same columns of a
/// table share a `row_prefix`.
pub fn sequence_of(source: &v1::MemorySource, row_prefix: Option<&String>) -> Result<String> {
    let metadata = json!(source.metadata).to_string();
    at_most("source", MAX_SOURCE_BYTES, source.source.len())?;

    match (source.source.as_str(), row_prefix) {
        ("", _) if source.replace => Err(Error::invalid("source", "is required with replace")),
        ("", Some(prefix)) => Ok(format!("{prefix}{}", digest(&[&source.text]))),
        ("", None) if source.metadata.is_empty() && source.valid_time.is_none() => Ok(digest(&[&source.text])),
        ("", None) => Ok(digest(&[&source.text, &metadata, &stated_time(source)?.unwrap_or_default()])),
        (name, _) => Ok(name.to_owned()),
    }
}

pub fn turns(source: &v1::MemorySource, passages: &[String]) -> Result<Vec<Turn>> {
    at_most("metadata", MAX_METADATA_BYTES, json!(source.metadata).to_string().len())?;
    let time = stated_time(source)?.map(|time| hash(time.into()));
    Ok(passages.iter().map(|passage| (hash(json!([passage, source.metadata])), time)).collect())
}

pub fn stated_time(source: &v1::MemorySource) -> Result<Option<String>> {
    match source.valid_time.map(|time| time.normalized()) {
        Some(time) if !YEARS_1_TO_9999.contains(&time.seconds) => {
            Err(Error::invalid("valid_time", "must be in the years 1 to 9999"))
        }
        time => Ok(time.map(time_text)),
    }
}

fn hash(value: Value) -> u64 {
    xxh3_64(value.to_string().as_bytes())
}
