//! The tools that create, change and delete memories and their records.

use conclave_proto::v1;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::{Request, parse};
use crate::content::Content;
use crate::error::Result;

#[derive(Deserialize)]
struct Selector {
    source_entity_id: String,
    target_entity_id: String,
    relationship_type: Option<String>,
}

pub(super) async fn create(request: &Request) -> Result<Content> {
    let (name, replace): (String, bool) = (request.memory("create")?, request.optional("overwrite")?);
    if replace {
        request.memory("drop")?;
    }
    let allow_existing = request.optional("ignore_exists")?;
    request.call(v1::CreateMemoryRequest { name, replace, allow_existing, ..Default::default() }).await?;
    Ok(Content::empty())
}

pub(super) async fn delete(request: &Request) -> Result<Content> {
    let (name, allow_missing) = (request.memory("drop")?, request.optional("ignore_missing")?);
    request.call(v1::DeleteMemoryRequest { name, allow_missing, ..Default::default() }).await?;
    Ok(Content::empty())
}

pub(super) async fn upsert(request: &Request, dataset: String, records_json: String) -> Result<Content> {
    let (name, replace) = (request.memory("upsert")?, request.is_off("merge")?);
    request.call(v1::UpsertMemoryRecordsRequest { name, dataset, records_json, replace, ..Default::default() }).await?;
    Ok(Content::empty())
}

pub(super) async fn delete_records(request: &Request) -> Result<Content> {
    let (name, entity_ids) = (request.memory("upsert")?, request.optional("entity_ids")?);
    let selectors: Vec<Selector> = request.optional("relationships")?;
    let relationships = Vec::from_iter(selectors.into_iter().map(|selector| v1::MemoryLink {
        source_entity_id: selector.source_entity_id,
        target_entity_id: selector.target_entity_id,
        relationship_type: selector.relationship_type.unwrap_or_default(),
    }));
    let deleted =
        request.call(v1::DeleteMemoryRecordsRequest { name, entity_ids, relationships, ..Default::default() }).await?;
    Ok(Content::json(json!({
        "name": request.input["name"],
        "deleted_entities": deleted.entity_count,
        "deleted_relationships": deleted.relationship_count,
    })))
}

pub(super) async fn optimize(request: &Request) -> Result<Content> {
    let done =
        request.call(v1::OptimizeMemoryRequest { name: request.memory("optimize")?, ..Default::default() }).await?;
    let datasets = json!([{"dataset": "Entity", "bytes_removed": done.removed_bytes}]);
    Ok(Content::json(json!({"name": request.input["name"], "datasets": datasets})))
}

/// Returns the records of `upsert_table` as plain JSON.
pub(super) fn table_records(request: &Request) -> Result<String> {
    let records: Vec<Map<String, Value>> = parse("records_json", &request.required::<String>("records_json")?)?;
    Ok(Value::from_iter(records.iter().map(plain_fields)).to_string())
}

fn plain_fields(fields: &Map<String, Value>) -> Value {
    Value::Object(fields.iter().map(|(name, value)| (name.clone(), plain(value))).collect())
}

/// Removes the wrappers of newer SDKs, such as `{"list": […]}`.
fn plain(value: &Value) -> Value {
    let only = value.as_object().filter(|fields| fields.len() == 1).and_then(|fields| fields.iter().next());
    match only.map(|(wrapper, inner)| (wrapper.as_str(), inner)) {
        Some(("list", Value::Array(items))) => items.iter().map(plain).collect(),
        Some(("struct", Value::Object(fields))) => plain_fields(fields),
        Some(("binary", Value::String(data))) => json!({"encoding": "base64", "data": data}),
        Some(("json" | "uuid" | "date" | "timestamp", inner)) => inner.clone(),
        _ => value.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrappers_are_removed_and_other_objects_stay() {
        let wrapped = json!({"list": [{"struct": {"date": {"date": "2026-01-31"}}}, {"team": "x"}]});
        assert_eq!(plain(&wrapped), json!([{"date": "2026-01-31"}, {"team": "x"}]));
    }
}
