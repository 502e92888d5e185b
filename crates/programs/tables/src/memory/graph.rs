//! Writes and deletes single records, and keeps the text index and the embeddings in step with the entities.

use rusqlite::{Row, ToSql, params};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::{at_most, check_key, text};
use crate::{Database, Error, Result, words};

/// The type of an entity that holds a piece of an ingested text.
pub const PASSAGE: &str = "MEMORY";
/// The type of an entity that was given none.
pub const UNTYPED: &str = "ENTITY";
const DEFAULT_RELATIONSHIP: &str = "RELATED_TO";
const MAX_RECORD_BYTES: usize = 64 << 10;

/// The treatment of a stored record with the same key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// Keeps the properties that the new record lacks.
    Merge,
    Replace,
}

/// An open memory.
pub struct Graph {
    pub database: Database,
    /// The time of the call, in RFC 3339.
    pub now: String,
    /// True after `upgrade.sql`.
    pub is_upgraded: bool,
}

impl Graph {
    /// Stores an entity, and returns its id. Without an id, the record refers to the entity of its name.
    pub fn put_entity(&self, record: Value, mode: Mode) -> Result<String> {
        let entity_id = match record["entity_id"].as_str() {
            Some(entity_id) => entity_id.to_owned(),
            None => self.id_of_name(string(&record, "name"))?,
        };
        check_key("entity_id", &entity_id)?;
        let stored = self.entity(&entity_id)?;
        let defaults = json!({"entity_id": entity_id, "entity_type": UNTYPED});
        let record = self.dated(combine(defaults, &stored, record, mode));
        let (name, entity_type) = (string(&record, "name"), string(&record, "entity_type"));
        if name.trim().is_empty() {
            return Err(Error::invalid("name", "is required for an entity"));
        }
        self.execute(
            "INSERT INTO entities (entity_id, name, entity_type, folded_name, properties) VALUES (?1, ?2, ?3, ?4, ?5)
             ON CONFLICT (entity_id) DO UPDATE SET name = ?2, entity_type = ?3, folded_name = ?4, properties = ?5",
            params![entity_id, name, entity_type, name.to_lowercase(), encode(&record)?],
        )?;
        let content = searchable(&record);
        if content != searchable(&stored) {
            self.index(&entity_id, &content)?;
            self.execute("REPLACE INTO embeddings (id) VALUES (?1)", params![self.row_id(&entity_id)?])?;
        }
        Ok(entity_id)
    }

    pub fn index(&self, entity_id: &str, content: &str) -> Result<()> {
        let tokens = if self.is_upgraded { words::tokens(content) } else { text::spaced(content) };
        self.execute("REPLACE INTO words (rowid, text) VALUES (?1, ?2)", params![self.row_id(entity_id)?, tokens])
            .map(drop)
    }

    /// Makes an entity the last passage of a sequence, unless it has a place already.
    pub fn append(&self, sequence: &str, entity_id: &str) -> Result<()> {
        let sql = "UPDATE entities SET source = ?1, position = ?2 WHERE entity_id = ?3 AND source IS NULL";
        self.execute(sql, params![sequence, self.next_position(sequence)?, entity_id]).map(drop)
    }

    pub fn next_position(&self, sequence: &str) -> Result<i64> {
        Ok(1 + self.count(
            "SELECT position FROM entities WHERE source = ?1 ORDER BY position DESC LIMIT 1",
            params![sequence],
        )? as i64)
    }

    /// Makes a passage the newest entity.
    pub fn renew(&self, entity_id: &str, time: &str) -> Result<()> {
        let (id, newest) = (self.row_id(entity_id)?, self.count("SELECT max(id) + 1 FROM entities", &[])? as i64);
        self.execute(
            "UPDATE entities SET properties = json_set(properties, '$.valid_at', ?2) WHERE id = ?1",
            params![id, time],
        )?;
        for table in ["words", "embeddings", "entities"] {
            self.execute(&format!("UPDATE {table} SET rowid = ?2 WHERE rowid = ?1"), params![id, newest])?;
        }
        Ok(())
    }

    /// Returns the row id of the stored relationship with a record's key.
    pub fn relationship_id(&self, record: &Value) -> Result<Option<i64>> {
        let sql = "SELECT id FROM relationships
            WHERE source_entity_id = ?1 AND target_entity_id = ?2 AND relationship_type = ?3";
        let kind = record["relationship_type"].as_str().unwrap_or(DEFAULT_RELATIONSHIP);
        Ok(self
            .rows(sql, params![string(record, "source_entity_id"), string(record, "target_entity_id"), kind], |row| {
                row.get(0)
            })?
            .pop())
    }

    /// Runs a statement on the tables that only an upgraded memory has.
    pub fn note_origin(&self, sql: &str, values: &[&dyn ToSql]) -> Result<()> {
        if self.is_upgraded { self.execute(sql, values).map(drop) } else { Ok(()) }
    }

    /// Stores a relationship, and returns its type. Its entities need not exist yet.
    pub fn put_relationship(&self, record: Value, mode: Mode) -> Result<String> {
        let [source, target] = ["source_entity_id", "target_entity_id"].map(|key| string(&record, key).to_owned());
        let kind = record["relationship_type"].as_str().unwrap_or(DEFAULT_RELATIONSHIP).to_owned();
        check_key("source_entity_id", &source)?;
        check_key("target_entity_id", &target)?;
        check_key("relationship_type", &kind)?;
        let stored = self.record(
            "SELECT properties FROM relationships
             WHERE source_entity_id = ?1 AND target_entity_id = ?2 AND relationship_type = ?3",
            params![source, target, kind],
        )?;
        let name = |entity_id: &str| self.texts("SELECT name FROM entities WHERE entity_id = ?1", params![entity_id]);
        let (source_name, target_name) = (name(&source)?.pop(), name(&target)?.pop());
        let defaults =
            json!({"relationship_type": kind, "source_entity_name": source_name, "target_entity_name": target_name});
        let properties = encode(&self.dated(combine(defaults, &stored, record, mode)))?;
        self.execute(
            "INSERT INTO relationships (source_entity_id, target_entity_id, relationship_type, properties)
             VALUES (?1, ?2, ?3, ?4) ON CONFLICT DO UPDATE SET properties = ?4",
            params![source, target, kind, properties],
        )?;
        Ok(kind)
    }

    /// Stores a record of another dataset. Its key is `id`, or else `entity_id`, or else its whole content.
    pub fn put_record(&self, dataset: &str, record: Value, mode: Mode) -> Result<()> {
        let key = [&record["id"], &record["entity_id"]].into_iter().find(|key| !key.is_null()).unwrap_or(&record);
        let key = digest(&[&key.to_string()]);
        let stored =
            self.record("SELECT properties FROM records WHERE dataset = ?1 AND key = ?2", params![dataset, key])?;
        self.execute(
            "INSERT INTO records (dataset, key, properties) VALUES (?1, ?2, ?3)
             ON CONFLICT DO UPDATE SET properties = ?3",
            params![dataset, key, encode(&combine(Value::Null, &stored, record, mode))?],
        )?;
        Ok(())
    }

    /// Returns the numbers of entities and of relationships that were deleted.
    pub fn delete_entity(&self, entity_id: &str) -> Result<(u64, u64)> {
        let links = "DELETE FROM relationships WHERE source_entity_id = ?1 OR target_entity_id = ?1";
        let relationships = self.execute(links, params![entity_id])?;
        let Some(id) = self.row_id(entity_id)? else { return Ok((0, relationships)) };
        for table in ["words", "embeddings", "entities"] {
            self.execute(&format!("DELETE FROM {table} WHERE rowid = ?1"), params![id])?;
        }
        Ok((1, relationships))
    }

    /// Returns an entity, or null.
    pub fn entity(&self, entity_id: &str) -> Result<Value> {
        self.record("SELECT properties FROM entities WHERE entity_id = ?1", params![entity_id])
    }

    /// Returns the id of the oldest entity with this name in any case, or the id that a new one gets.
    pub fn id_of_name(&self, name: &str) -> Result<String> {
        let folded = name.to_lowercase();
        let sql = "SELECT entity_id FROM entities WHERE folded_name = ?1 AND source IS NULL ORDER BY id LIMIT 1";
        Ok(self.texts(sql, params![folded])?.pop().unwrap_or_else(|| digest(&[&folded])))
    }

    pub fn row_id(&self, entity_id: &str) -> Result<Option<i64>> {
        Ok(self.rows("SELECT id FROM entities WHERE entity_id = ?1", params![entity_id], |row| row.get(0))?.pop())
    }

    /// Runs a statement, and returns the number of changed rows.
    pub fn execute(&self, sql: &str, values: &[&dyn ToSql]) -> Result<u64> {
        Ok(self.database.lock().prepare_cached(sql)?.execute(values)? as u64)
    }

    /// Runs a query. `read` must not use the graph.
    pub fn rows<T>(
        &self,
        sql: &str,
        values: &[&dyn ToSql],
        read: impl FnMut(&Row<'_>) -> rusqlite::Result<T>,
    ) -> Result<Vec<T>> {
        let connection = self.database.lock();
        let mut statement = connection.prepare_cached(sql)?;
        let rows: rusqlite::Result<Vec<T>> = statement.query_map(values, read)?.collect();
        Ok(rows?)
    }

    pub fn texts(&self, sql: &str, values: &[&dyn ToSql]) -> Result<Vec<String>> {
        self.rows(sql, values, |row| row.get(0))
    }

    /// Returns the number that a query yields, or 0 if it has no row.
    pub fn count(&self, sql: &str, values: &[&dyn ToSql]) -> Result<u64> {
        Ok(self.rows(sql, values, |row| row.get::<_, i64>(0))?.pop().unwrap_or_default() as u64)
    }

    /// Returns the JSON that a query yields, or null.
    pub fn record(&self, sql: &str, values: &[&dyn ToSql]) -> Result<Value> {
        self.texts(sql, values)?.pop().map_or(Ok(Value::Null), |json| serde_json::from_str(&json).map_err(Error::sql))
    }

    fn dated(&self, record: Value) -> Value {
        let time = record["created_at"].as_str().unwrap_or(&self.now);
        let defaults = json!({"created_at": time, "valid_at": time});
        combine(defaults, &Value::Null, record, Mode::Replace)
    }
}

/// Returns a text property, or the empty text.
pub fn string<'a>(record: &'a Value, property: &str) -> &'a str {
    record[property].as_str().unwrap_or_default()
}

/// Returns the text by which an entity is recalled.
pub fn searchable(entity: &Value) -> String {
    let [name, entity_type, context] = ["name", "entity_type", "context"].map(|property| string(entity, property));
    let name = if context.starts_with(name) { "" } else { name };
    let entity_type = if matches!(entity_type, PASSAGE | UNTYPED) { "" } else { entity_type };
    Vec::from_iter([name, entity_type, context].into_iter().filter(|part| !part.is_empty())).join("\n")
}

/// Derives an id from content, so that repeated content is stored once.
pub fn digest(parts: &[&str]) -> String {
    hex::encode(&Sha256::digest(parts.join("\0"))[..12])
}

/// Lays the properties of three objects over each other. Null counts as absent.
fn combine(defaults: Value, stored: &Value, record: Value, mode: Mode) -> Value {
    let stored = if mode == Mode::Merge { stored.clone() } else { Value::Null };
    let mut combined = serde_json::Map::new();
    for layer in [defaults, stored, record] {
        if let Value::Object(properties) = layer {
            combined.extend(properties.into_iter().filter(|(_, value)| !value.is_null()));
        }
    }
    Value::Object(combined)
}

fn encode(record: &Value) -> Result<String> {
    let json = record.to_string();
    at_most("record", MAX_RECORD_BYTES, json.len()).map(|()| json)
}
