//! The tools that read memories.

use conclave_proto::v1;
use serde_json::{Value, json};

use super::{Request, grant, join, parse};
use crate::content::Content;
use crate::dataset::values;
use crate::error::Result;

pub(super) async fn list(request: &Request) -> Result<Content> {
    let (grants, parent) = (&request.connection.grants, request.connection.room.clone());
    if grants.is_meshagent_token {
        grants.require("memory", "list")?;
    }
    let namespace: Vec<String> = request.optional("namespace")?;
    let prefix = if namespace.is_empty() { String::new() } else { format!("{}/", join(&namespace)?) };
    let start = format!("{parent}/memories/{prefix}");
    let mut listing = v1::ListMemoriesRequest { parent, prefix, ..Default::default() };
    let mut names: Vec<String> = Vec::new();
    loop {
        let page = request.call(listing.clone()).await?;
        let found = page.memories.iter().filter_map(|memory| memory.name.strip_prefix(&start));
        names.extend(
            found.filter(|name| !name.contains('/') && grant::is_visible(grants, &namespace, name)).map(String::from),
        );
        if page.next_page_token.is_empty() {
            return Ok(Content::json(json!({"memories": names})));
        }
        listing.page_token = page.next_page_token;
    }
}

pub(super) async fn inspect(request: &Request) -> Result<Content> {
    let memory =
        request.call(v1::GetMemoryRequest { name: request.memory("inspect")? }).await?.memory.unwrap_or_default();
    let describe =
        |set: &v1::MemoryDataset| json!({"name": set.dataset, "rows": set.record_count, "columns": set.properties});
    Ok(Content::json(json!({
        "name": request.input["name"],
        "namespace": request.input["namespace"],
        "path": memory.name,
        "datasets": Vec::from_iter(memory.datasets.iter().map(describe)),
    })))
}

/// Answers with tagged values, the only form of lists and maps that all versions of the SDKs read alike.
pub(super) async fn query(request: &Request) -> Result<Content> {
    let (name, statement) = (request.memory("query")?, request.required("statement")?);
    let result = request.call(v1::QueryMemoryRequest { name, statement, ..Default::default() }).await?;
    let mut rows = Vec::new();
    for row in &result.rows_json {
        let mut fields = Vec::new();
        for (name, value) in result.columns.iter().zip(parse::<Vec<Value>>("the result", row)?) {
            fields.push(v1::TableField { name: name.clone(), value: Some(values::plain(&value)?) });
        }
        let columns = values::tag_fields(v1::TableRecord { fields });
        rows.push(json!({"columns": columns}));
    }
    Ok(Content::json(json!({"kind": "rows", "rows": rows})))
}

pub(super) async fn recall(request: &Request) -> Result<Content> {
    let recall = v1::RecallMemoryRequest {
        name: request.memory("recall")?,
        query: request.required("query")?,
        limit: request.optional("limit")?,
        omit_relationships: request.is_off("include_relationships")?,
        ..Default::default()
    };
    let mut items = Vec::new();
    for found in request.call(recall).await?.matches {
        let mut item = Value::Object(parse("the entity", &found.entity_json)?);
        item["score"] = json!(found.score);
        item["relationships"] = parse("the relationships", &format!("[{}]", found.relationships_json.join(",")))?;
        items.push(item);
    }
    Ok(Content::json(json!({"name": request.input["name"], "query": request.input["query"], "items": items})))
}
