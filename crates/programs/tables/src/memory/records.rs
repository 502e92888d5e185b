//! Serves the calls that write, list and delete records, and checks the properties that have a defined meaning.

use conclave_proto::v1;
use rusqlite::params;
use serde_json::Value;

use super::graph::{Graph, Mode, digest, string};
use super::{MAX_RECORDS, at_most, check_key, open, open_to_write};
use crate::{Error, Result, Store};

const ENTITY_PROPERTIES: &str = "entity_id name entity_type context confidence created_at valid_at metadata";
const RELATIONSHIP_PROPERTIES: &str = "source_entity_id target_entity_id relationship_type description confidence \
    created_at valid_at expired_at invalid_at source_entity_name target_entity_name metadata";
/// The property that names the sequence of a listed passage, so that writing the list again restores their order.
const SEQUENCE: &str = "_sequence";
const DEFAULT_PAGE_SIZE: usize = 100;
const MAX_PAGE_SIZE: usize = 1_000;
const MAX_PAGE_BYTES: usize = 1 << 20;
/// Maximum number of further datasets, all of which one response describes.
const MAX_DATASETS: usize = 100;

/// The SQLite table that holds a dataset.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Table {
    Entities,
    Relationships,
    Records,
}

impl Table {
    pub fn of(dataset: &str) -> Table {
        match dataset.to_ascii_lowercase().as_str() {
            "" | "entity" => Table::Entities,
            "relationship" => Table::Relationships,
            _ => Table::Records,
        }
    }

    pub fn name(self) -> &'static str {
        match self {
            Table::Entities => "entities",
            Table::Relationships => "relationships",
            Table::Records => "records",
        }
    }

    /// True if a column repeats the property.
    pub fn has_column(self, property: &str) -> bool {
        self.properties().take(3).any(|column| column == property)
    }

    fn properties(self) -> impl Iterator<Item = &'static str> {
        let names = match self {
            Table::Entities => ENTITY_PROPERTIES,
            Table::Relationships => RELATIONSHIP_PROPERTIES,
            Table::Records => "",
        };
        names.split_whitespace()
    }

    /// Returns the SQL that selects the records of the dataset `?1`.
    fn selection(self) -> String {
        format!("FROM {} WHERE ?1 {}", self.name(), if self == Table::Records { "= dataset" } else { "IS NOT NULL" })
    }
}

pub fn upsert(store: &mut Store, request: v1::UpsertMemoryRecordsRequest) -> Result<v1::UpsertMemoryRecordsResponse> {
    let graph = open_to_write(store, &request.name)?;
    let records: Vec<Value> = serde_json::from_str(&request.records_json)
        .map_err(|error| Error::invalid("records_json", format!("must be a JSON array of objects: {error}")))?;
    at_most("records", MAX_RECORDS, records.len())?;
    let table = Table::of(&request.dataset);
    if table == Table::Records && !has_dataset(&graph, &request.dataset)? {
        check_key("dataset", &request.dataset)?;
        at_most("datasets", MAX_DATASETS, further_datasets(&graph)?.len() + 1)?;
    }
    let mode = if request.replace { Mode::Replace } else { Mode::Merge };
    let record_count = records.len() as u64;
    for (index, record) in records.into_iter().enumerate() {
        let written = check(table, &record).and_then(|()| match table {
            Table::Entities => put_entity(&graph, record, mode),
            Table::Relationships => {
                graph
                    .note_origin("DELETE FROM derived_facts WHERE id = ?1", params![graph.relationship_id(&record)?])?;
                graph.put_relationship(record, mode).map(drop)
            }
            Table::Records => graph.put_record(&request.dataset, record, mode),
        });
        if let Err(Error(mut error)) = written {
            error.message = format!("record {}: {}", index + 1, error.message);
            return Err(Error(error));
        }
    }
    Ok(v1::UpsertMemoryRecordsResponse { record_count })
}

pub fn list(store: &mut Store, request: v1::ListMemoryRecordsRequest) -> Result<v1::ListMemoryRecordsResponse> {
    let size = page_size(request.page_size)?;
    let first: i64 = match request.page_token.as_str() {
        "" => 0,
        token => token.parse().map_err(|_| Error::invalid("page_token", "must come from the previous page"))?,
    };
    let graph = open(store, &request.name)?;
    let connection = graph.database.lock();
    let table = Table::of(&request.dataset);
    let record = match table {
        Table::Entities => format!("iif(source IS NULL, properties, json_set(properties, '$.{SEQUENCE}', source))"),
        _ => "properties".to_owned(),
    };
    let sql = format!("SELECT id, {record} {} AND id >= ?2 ORDER BY id", table.selection());
    let mut statement = connection.prepare(&sql)?;
    let mut rows = statement.query(params![request.dataset, first])?;
    let (mut page, mut bytes) = (v1::ListMemoryRecordsResponse::default(), 0);
    while let Some(row) = rows.next()? {
        let json: String = row.get(1)?;
        bytes += json.len();
        if page.records_json.len() == size || bytes > MAX_PAGE_BYTES {
            page.next_page_token = row.get::<_, i64>(0)?.to_string();
            break;
        }
        page.records_json.push(json);
    }
    Ok(page)
}

pub fn delete(store: &mut Store, request: v1::DeleteMemoryRecordsRequest) -> Result<v1::DeleteMemoryRecordsResponse> {
    at_most("records", MAX_RECORDS, request.entity_ids.len() + request.relationships.len() + request.datasets.len())?;
    let graph = open(store, &request.name)?;
    let mut deleted = v1::DeleteMemoryRecordsResponse::default();
    for entity_id in &request.entity_ids {
        let (entities, relationships) = graph.delete_entity(entity_id)?;
        deleted.entity_count += entities;
        deleted.relationship_count += relationships;
    }
    for link in &request.relationships {
        deleted.relationship_count += graph.execute(
            "DELETE FROM relationships
             WHERE source_entity_id = ?1 AND target_entity_id = ?2 AND ?3 IN ('', relationship_type)",
            params![link.source_entity_id, link.target_entity_id, link.relationship_type],
        )?;
    }
    for dataset in &request.datasets {
        if Table::of(dataset) != Table::Records {
            return Err(Error::invalid("datasets", "cannot name Entity or RELATIONSHIP; replace the memory instead"));
        }
        deleted.record_count += graph.execute("DELETE FROM records WHERE dataset = ?1", params![dataset])?;
    }
    Ok(deleted)
}

pub fn datasets(graph: &Graph) -> Result<Vec<v1::MemoryDataset>> {
    let mut datasets = Vec::new();
    for dataset in ["Entity", "RELATIONSHIP"].map(String::from).into_iter().chain(further_datasets(graph)?) {
        let table = Table::of(&dataset);
        let record_count = graph.count(&format!("SELECT count(*) {}", table.selection()), params![dataset])?;
        let mut properties = graph.texts(
            "SELECT DISTINCT key FROM (SELECT properties FROM records WHERE dataset = ?1 ORDER BY id LIMIT 100),
             json_each(properties) ORDER BY key",
            params![dataset],
        )?;
        properties.extend(table.properties().map(String::from));
        datasets.push(v1::MemoryDataset { dataset, record_count, properties });
    }
    Ok(datasets)
}

pub fn page_size(wanted: u32) -> Result<usize> {
    let size = if wanted == 0 { DEFAULT_PAGE_SIZE } else { wanted as usize };
    at_most("page_size", MAX_PAGE_SIZE, size).map(|()| size)
}

pub fn has_dataset(graph: &Graph, dataset: &str) -> Result<bool> {
    Ok(graph.count("SELECT 1 FROM records WHERE dataset = ?1 LIMIT 1", params![dataset])? > 0)
}

fn put_entity(graph: &Graph, mut record: Value, mode: Mode) -> Result<()> {
    let stated = record.as_object_mut().and_then(|properties| properties.remove(SEQUENCE));
    // In the lists of 0.3.0, only its id marks a passage.
    let is_passage = record["entity_id"] == digest(&[string(&record, "source"), string(&record, "context")]);
    let sequence = stated.or_else(|| is_passage.then(|| record["source"].clone()));
    let entity_id = graph.put_entity(record, mode)?;
    graph.note_origin("DELETE FROM derived_names WHERE id = ?1", params![graph.row_id(&entity_id)?])?;
    match sequence {
        None | Some(Value::Null) => Ok(()),
        Some(Value::String(sequence)) => graph.append(&sequence, &entity_id),
        Some(_) => Err(Error::invalid(SEQUENCE, "must be a text")),
    }
}

fn further_datasets(graph: &Graph) -> Result<Vec<String>> {
    graph.texts("SELECT DISTINCT dataset FROM records ORDER BY dataset", &[])
}

fn check(table: Table, record: &Value) -> Result<()> {
    if !record.is_object() {
        return Err(Error::invalid("records_json", "must hold only objects"));
    }
    for property in table.properties() {
        let value = &record[property];
        let (fits, rule) = match property {
            "confidence" => (value.is_number(), "must be a number"),
            "metadata" => (value.is_object(), "must be an object"),
            _ => (value.is_string(), "must be a text"),
        };
        if !fits && !value.is_null() {
            return Err(Error::invalid(property, rule));
        }
    }
    Ok(())
}
