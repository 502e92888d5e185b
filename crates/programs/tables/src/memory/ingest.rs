//! Stores texts as passages, and links them to the names in them. Every passage is kept, so poor extraction loses
//! nothing. The gateway has already read the files and tables, and asked the model.

use std::collections::BTreeSet;

use conclave_proto::v1;
use rusqlite::params;
use serde_json::json;

use super::graph::{Graph, Mode, PASSAGE, UNTYPED, digest, string};
use super::{MAX_RECORDS, at_most, open, text};
use crate::{Error, Result, Store};

const MENTIONS: &str = "MENTIONS";
const MAX_SOURCE_BYTES: usize = 2 << 10;
/// Each passage of a text repeats the metadata.
const MAX_METADATA_BYTES: usize = 4 << 10;
/// The response is stored for retries, so it must be small.
const MAX_IDS_BYTES: usize = 64 << 10;

/// The records that one call has written so far.
struct Ingest {
    graph: Graph,
    passages: Vec<String>,
    names: BTreeSet<String>,
    relationships: BTreeSet<[String; 3]>,
}

pub fn ingest(store: &mut Store, request: v1::IngestMemoryRequest) -> Result<v1::IngestMemoryResponse> {
    let graph = open(store, &request.name)?;
    let texts: Vec<Vec<String>> = request.sources.iter().map(|source| text::passages(&source.text)).collect();
    at_most("passages", MAX_RECORDS, texts.iter().map(Vec::len).sum())?;
    let mut ingest = Ingest { graph, passages: Vec::new(), names: BTreeSet::new(), relationships: BTreeSet::new() };
    let row_prefix = format!("rows/{}/", digest(&[&request.table, &request.table_columns.join("\0")]));
    let has_table = !request.table.is_empty();
    for (source, passages) in request.sources.iter().zip(&texts) {
        let is_row = has_table && source.metadata.get("table") == Some(&request.table);
        ingest.source(source, passages, is_row.then_some(row_prefix.as_str()))?;
    }
    if has_table && request.table_filter.is_empty() && request.table_limit.is_none() {
        ingest.delete_stale_rows(&row_prefix)?;
    }
    let entity_count = (BTreeSet::from_iter(&ingest.passages).len() + ingest.names.len()) as u64;
    let mut bytes = 0;
    let entity_ids = ingest.passages.into_iter().chain(ingest.names).take_while(|entity_id| {
        bytes += entity_id.len() + 3;
        bytes <= MAX_IDS_BYTES
    });
    let relationship_count = ingest.relationships.len() as u64;
    Ok(v1::IngestMemoryResponse {
        entity_ids: entity_ids.collect(),
        entity_count,
        relationship_count,
        ..Default::default()
    })
}

impl Ingest {
    /// Stores one text. The rows that come from the same columns of a table share a `row_prefix`.
    fn source(&mut self, source: &v1::MemorySource, passages: &[String], row_prefix: Option<&str>) -> Result<()> {
        at_most("source", MAX_SOURCE_BYTES, source.source.len())?;
        at_most("metadata", MAX_METADATA_BYTES, json!(source.metadata).to_string().len())?;
        let sequence = match source.source.as_str() {
            "" if source.replace => return Err(Error::invalid("source", "is required with replace")),
            "" => format!("{}{}", row_prefix.unwrap_or_default(), digest(&[&source.text])),
            name => name.to_owned(),
        };
        if source.replace {
            for old in self.graph.texts("SELECT entity_id FROM entities WHERE source = ?1", params![sequence])? {
                self.graph.delete_entity(&old)?;
            }
        }
        for mention in &source.mentions {
            self.mention(mention)?;
        }
        let find_names = if row_prefix.is_some() { text::names_in_row } else { text::names };
        for passage in passages {
            let passage_id = self.passage(source, &sequence, passage)?;
            let given = source.mentions.iter().map(|mention| &mention.name);
            let given = given.filter(|name| passages.len() == 1 || passage.contains(name.as_str()));
            let names = if source.mentions.is_empty() { find_names(passage) } else { given.cloned().collect() };
            for name in names {
                let target = self.name(&name)?;
                let link =
                    json!({"source_entity_id": passage_id, "target_entity_id": target, "relationship_type": MENTIONS});
                let kind = self.graph.put_relationship(link, Mode::Merge)?;
                self.relationships.insert([passage_id.clone(), target, kind]);
            }
        }
        source.facts.iter().try_for_each(|fact| self.fact(fact))
    }

    /// Deletes the passages of a table that this call has not written.
    fn delete_stale_rows(&self, row_prefix: &str) -> Result<()> {
        let current = BTreeSet::from_iter(&self.passages);
        let sql = "SELECT entity_id FROM entities WHERE source > ?1 AND source < ?1 || '~'";
        let stored = self.graph.texts(sql, params![row_prefix])?;
        stored.iter().filter(|id| !current.contains(id)).try_for_each(|id| self.graph.delete_entity(id).map(drop))
    }

    /// Appends a passage to `sequence`, unless it is there already, and returns its id.
    fn passage(&mut self, source: &v1::MemorySource, sequence: &str, passage: &str) -> Result<String> {
        let record = json!({
            "entity_id": digest(&[sequence, passage]),
            "name": text::title(passage),
            "entity_type": PASSAGE,
            "context": passage,
            "source": filled(&source.source),
            "metadata": (!source.metadata.is_empty()).then_some(&source.metadata),
        });
        let entity_id = self.graph.put_entity(record, Mode::Merge)?;
        self.graph.execute(
            "UPDATE entities
             SET source = ?1, position = 1 + coalesce((SELECT max(position) FROM entities WHERE source = ?1), 0)
             WHERE entity_id = ?2 AND source IS NULL",
            params![sequence, entity_id],
        )?;
        self.passages.push(entity_id.clone());
        Ok(entity_id)
    }

    /// Returns the id of the entity with a name, and creates the entity if there is none.
    fn name(&mut self, name: &str) -> Result<String> {
        let entity_id = self.graph.id_of_name(name)?;
        if self.names.insert(entity_id.clone()) && self.graph.row_id(&entity_id)?.is_none() {
            self.graph.put_entity(json!({"entity_id": entity_id, "name": name}), Mode::Merge)?;
        }
        Ok(entity_id)
    }

    /// Fills only the gaps of an entity, so that a model never overwrites what a client has written.
    fn mention(&mut self, mention: &v1::MemoryMention) -> Result<()> {
        let entity_id = self.name(&mention.name)?;
        let stored = self.graph.entity(&entity_id)?;
        let entity_type = filled(&mention.entity_type).filter(|_| string(&stored, "entity_type") == UNTYPED);
        let context = filled(&mention.context).filter(|_| string(&stored, "context").is_empty());
        let record = json!({"entity_id": entity_id, "entity_type": entity_type, "context": context});
        self.graph.put_entity(record, Mode::Merge).map(drop)
    }

    fn fact(&mut self, fact: &v1::MemoryFact) -> Result<()> {
        let (source, target) = (self.name(&fact.source)?, self.name(&fact.target)?);
        let record = json!({
            "source_entity_id": source,
            "target_entity_id": target,
            "relationship_type": filled(&fact.relationship_type),
            "description": filled(&fact.description),
        });
        let kind = self.graph.put_relationship(record, Mode::Merge)?;
        // A fact that is stated again is valid again.
        self.graph.execute(
            "UPDATE relationships SET properties = json_set(json_remove(properties, '$.invalid_at'), '$.valid_at', ?4)
             WHERE source_entity_id = ?1 AND target_entity_id = ?2 AND relationship_type = ?3
             AND properties ->> '$.invalid_at' IS NOT NULL",
            params![source, target, kind, self.graph.now],
        )?;
        if fact.exclusive {
            self.graph.execute(
                "UPDATE relationships SET properties = json_insert(properties, '$.invalid_at', ?4)
                 WHERE source_entity_id = ?1 AND target_entity_id != ?2 AND relationship_type = ?3",
                params![source, target, kind, self.graph.now],
            )?;
        }
        self.relationships.insert([source, target, kind]);
        Ok(())
    }
}

fn filled(text: &str) -> Option<&str> {
    Some(text).filter(|text| !text.trim().is_empty())
}
