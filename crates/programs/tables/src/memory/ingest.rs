//! Stores texts as passages, and links them to the names in them. Every passage is kept, so poor extraction loses
//! nothing. The gateway has already read the files and tables, and asked the model.

use std::collections::{BTreeSet, HashMap};

use conclave_proto::v1;
use rusqlite::params;
use serde_json::json;

use super::graph::{Graph, Mode, PASSAGE, UNTYPED, digest, string};
use super::sequences::{Turn, overlap, sequence_of, stated_time, turns};
use super::{MAX_RECORDS, at_most, open_to_write, sources, text};
use crate::{Result, Store};

const MENTIONS: &str = "MENTIONS";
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
    let graph = open_to_write(store, &request.name)?;
    let texts: Vec<Vec<String>> = request.sources.iter().map(|source| text::passages(&source.text)).collect();
    at_most("passages", MAX_RECORDS, texts.iter().map(Vec::len).sum())?;
    let mut ingest = Ingest { graph, passages: Vec::new(), names: BTreeSet::new(), relationships: BTreeSet::new() };
    let row_prefix = format!("rows/{}/", digest(&[&request.table, &request.table_columns.join("\0")]));
    let has_table = !request.table.is_empty();
    let mut continuations: HashMap<&str, Vec<Turn>> = HashMap::new();
    for (source, passages) in request.sources.iter().zip(&texts) {
        continuations.entry(&source.source).or_default().extend(turns(source, passages)?);
    }
    let mut repeated: HashMap<String, Vec<String>> = HashMap::new();
    for (source, passages) in request.sources.iter().zip(&texts) {
        let is_row = has_table && source.metadata.get("table") == Some(&request.table);
        let sequence = sequence_of(source, is_row.then_some(&row_prefix))?;
        let stored = repeated.entry(sequence.clone()).or_default();
        if source.replace {
            ingest.clear(&sequence, passages)?;
            stored.clear();
        }
        if source.source.is_empty() {
            *stored = overlap(&ingest.graph, &sequence, &turns(source, passages)?)?;
            for entity_id in stored.iter().rev().filter(|_| !is_row) {
                ingest.graph.renew(entity_id, &ingest.time(source)?)?;
            }
        } else if let Some(continuation) = continuations.remove(source.source.as_str()) {
            *stored = overlap(&ingest.graph, &sequence, &continuation)?;
        }
        ingest.source(source, &sequence, passages, stored, if is_row { text::names_in_row } else { text::names })?;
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
    /// Deletes the passages of a source. If none replace them, the source is gone, and so are its names and facts.
    fn clear(&self, sequence: &str, replacements: &[String]) -> Result<()> {
        if replacements.is_empty() && self.graph.is_upgraded {
            return sources::forget(&self.graph, sequence).map(drop);
        }
        let old = self.graph.texts("SELECT entity_id FROM entities WHERE source = ?1", params![sequence])?;
        old.iter().try_for_each(|entity_id| self.graph.delete_entity(entity_id).map(drop))
    }

    fn time(&self, source: &v1::MemorySource) -> Result<String> {
        Ok(stated_time(source)?.unwrap_or_else(|| self.graph.now.clone()))
    }

    /// Stores one text, but takes the ids of its first passages from `stored`.
    fn source(
        &mut self,
        source: &v1::MemorySource,
        sequence: &str,
        passages: &[String],
        stored: &mut Vec<String>,
        find_names: fn(&str) -> Vec<String>,
    ) -> Result<()> {
        for mention in &source.mentions {
            self.mention(mention, &source.source)?;
        }
        for passage in passages {
            let passage_id = stored.pop().map_or_else(|| self.passage(source, sequence, passage), Ok)?;
            self.passages.push(passage_id.clone());
            let given = source.mentions.iter().map(|mention| &mention.name);
            let given = given.filter(|name| passages.len() == 1 || passage.contains(name.as_str()));
            let names = if source.mentions.is_empty() { find_names(passage) } else { given.cloned().collect() };
            for name in names {
                let target = self.name(&name, &source.source)?;
                let link =
                    json!({"source_entity_id": passage_id, "target_entity_id": target, "relationship_type": MENTIONS});
                let kind = self.graph.put_relationship(link, Mode::Merge)?;
                self.relationships.insert([passage_id.clone(), target, kind]);
            }
        }
        source.facts.iter().try_for_each(|fact| self.fact(fact, &source.source))
    }

    /// Deletes the passages of a table that this call has not written.
    fn delete_stale_rows(&self, row_prefix: &str) -> Result<()> {
        let current = BTreeSet::from_iter(&self.passages);
        let sql = "SELECT entity_id FROM entities WHERE source > ?1 AND source < ?1 || '~'";
        let stored = self.graph.texts(sql, params![row_prefix])?;
        stored.iter().filter(|id| !current.contains(id)).try_for_each(|id| self.graph.delete_entity(id).map(drop))
    }

    /// Appends a passage to `sequence`, and returns its id.
    fn passage(&self, source: &v1::MemorySource, sequence: &str, passage: &str) -> Result<String> {
        let mut entity_id = digest(&[sequence, passage]);
        let mut occurrence = self.graph.next_position(sequence)?;
        while self.graph.row_id(&entity_id)?.is_some() {
            entity_id = digest(&[sequence, passage, &occurrence.to_string()]);
            occurrence += 1;
        }
        let record = json!({
            "entity_id": entity_id,
            "valid_at": self.time(source)?,
            "name": text::title(passage),
            "entity_type": PASSAGE,
            "context": passage,
            "source": filled(&source.source),
            "metadata": (!source.metadata.is_empty()).then_some(&source.metadata),
        });
        let entity_id = self.graph.put_entity(record, Mode::Merge)?;
        self.graph.append(sequence, &entity_id)?;
        Ok(entity_id)
    }

    /// Returns the id of the entity with a name, and creates the entity if there is none.
    fn name(&mut self, name: &str, origin: &str) -> Result<String> {
        let entity_id = self.graph.id_of_name(name)?;
        self.names.insert(entity_id.clone());
        let is_new = self.graph.row_id(&entity_id)?.is_none();
        if is_new {
            self.graph.put_entity(json!({"entity_id": entity_id, "name": name}), Mode::Merge)?;
        }
        self.graph.note_origin(
            "REPLACE INTO derived_names SELECT ?1, ?2 WHERE ?3 OR EXISTS (SELECT 1 FROM derived_names WHERE id = ?1)",
            params![self.graph.row_id(&entity_id)?, origin, is_new],
        )?;
        Ok(entity_id)
    }

    /// Fills only the gaps of an entity, so that a model never overwrites what a client has written.
    fn mention(&mut self, mention: &v1::MemoryMention, origin: &str) -> Result<()> {
        let entity_id = self.name(&mention.name, origin)?;
        let stored = self.graph.entity(&entity_id)?;
        let entity_type = filled(&mention.entity_type).filter(|_| string(&stored, "entity_type") == UNTYPED);
        let context = filled(&mention.context).filter(|_| string(&stored, "context").is_empty());
        let record = json!({"entity_id": entity_id, "entity_type": entity_type, "context": context});
        self.graph.put_entity(record, Mode::Merge).map(drop)
    }

    fn fact(&mut self, fact: &v1::MemoryFact, origin: &str) -> Result<()> {
        let (source, target) = (self.name(&fact.source, origin)?, self.name(&fact.target, origin)?);
        let record = json!({
            "source_entity_id": source,
            "target_entity_id": target,
            "relationship_type": filled(&fact.relationship_type),
            "description": filled(&fact.description),
        });
        let is_new = self.graph.relationship_id(&record)?.is_none();
        let kind = self.graph.put_relationship(record.clone(), Mode::Merge)?;
        self.graph.note_origin(
            "REPLACE INTO derived_facts SELECT ?1, ?2 WHERE ?3 OR EXISTS (SELECT 1 FROM derived_facts WHERE id = ?1)",
            params![self.graph.relationship_id(&record)?, origin, is_new],
        )?;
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
