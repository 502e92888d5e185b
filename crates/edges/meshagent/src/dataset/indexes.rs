//! The tools for indexes. Each of Lance's index types becomes one of three kinds, and is kept as the index's label.

use conclave_proto::v1::table_index::{Kind, Metric};
use conclave_proto::v1::{CreateTableIndexRequest, DeleteTableIndexRequest, TableIndex};
use serde_json::{Value, json};

use super::input::text;
use super::{Request, Use};
use crate::content::Content;
use crate::error::{Error, Result, quoted};

pub(super) async fn create_configured(request: &Request) -> Result<Content> {
    let config = &request.input.config;
    let column = match config["column"].as_array().map(Vec::as_slice) {
        Some([Value::String(column)]) => column.clone(),
        Some(_) => return Err(Error::invalid("an index has exactly one column: create one index for each")),
        None => text(config, "column")?,
    };
    let metric = match config["metric"].as_str().unwrap_or_default().to_lowercase().as_str() {
        "" => Metric::Unspecified,
        "l2" | "euclidean" => Metric::L2,
        "cosine" => Metric::Cosine,
        "dot" => Metric::Dot,
        _ => return Err(Error::invalid("metric must be l2, cosine or dot")),
    };
    let index = TableIndex {
        index: text(config, "name").unwrap_or_default(),
        metric: metric.into(),
        ..of_type(column, &text(config, "index_type")?)?
    };
    create(request, index, config["replace"].as_bool()).await
}

pub(super) async fn create_plain(request: &Request, index_type: &str) -> Result<Content> {
    create(request, of_type(request.input.column.clone(), index_type)?, request.input.replace).await
}

pub(super) async fn list(request: &Request) -> Result<Content> {
    let table = request.describe(Use::Inspect).await?;
    Ok(Content::json(json!({"indexes": table.indexes.iter().map(describe).collect::<Value>()})))
}

pub(super) async fn delete(request: &Request) -> Result<Content> {
    let (name, branch) = request.table(Use::Alter)?;
    let index = request.input.name.clone();
    request.client.call(DeleteTableIndexRequest { name, branch, index, ..Default::default() }).await?;
    Ok(Content::empty())
}

async fn create(request: &Request, index: TableIndex, replace: Option<bool>) -> Result<Content> {
    let (name, branch) = request.table(Use::Alter)?;
    let replace = replace.unwrap_or(true);
    request
        .client
        .call(CreateTableIndexRequest { name, branch, index: Some(index), replace, ..Default::default() })
        .await?;
    Ok(Content::empty())
}

fn of_type(column: String, index_type: &str) -> Result<TableIndex> {
    let kind = match index_type {
        "INVERTED" | "FTS" => Kind::Text,
        "BTREE" | "BITMAP" | "LABEL_LIST" | "NGRAM" | "ZONEMAP" | "BLOOMFILTER" | "RTREE" => Kind::Scalar,
        other if other == "HNSW" || other.starts_with("IVF_") => Kind::Vector,
        other => {
            return Err(Error::invalid(format!(
                "index_type {} is unknown: use BTREE, FTS or IVF_HNSW_SQ",
                quoted(other)
            )));
        }
    };
    Ok(TableIndex { column, kind: kind.into(), label: index_type.into(), ..Default::default() })
}

fn describe(index: &TableIndex) -> Value {
    let structure = match index.kind() {
        Kind::Text => "FTS",
        Kind::Vector => "HNSW",
        Kind::Scalar | Kind::Unspecified => "BTREE",
    };
    let index_type = if index.label.is_empty() { structure } else { index.label.as_str() };
    json!({
        "name": index.index,
        "columns": [index.column],
        "type": index_type,
        "details_json": json!({"structure": structure}).to_string(),
        "statistics_json": "{}",
    })
}
