//! The tools for SQL. A query runs to its end when it is opened, and the connection keeps its result.

use conclave_proto::v1::{QueryTablesRequest, TableData, TableField, TableSource};
use serde_json::{Value, json};

use super::input::{Source, embedded};
use super::{Request, qualified, streams, values};
use crate::call::Call;
use crate::content::Content;
use crate::error::{Code, Error, Result};

/// Maximum number of a connection's unread results. Each holds up to 1 MiB.
const MAX_OPEN_QUERIES: usize = 64;

pub(super) async fn execute(request: &Request, call: &mut Call) -> Result<Content> {
    let grants = request.grant.tables();
    let query = QueryTablesRequest {
        parent: request.room(),
        branch: request.input.branch.clone(),
        namespace: request.namespace.clone(),
        sql: request.input.query.clone(),
        parameters: parameters(request)?,
        arrow_parameters: call.arguments.data.clone(),
        sources: request.input.tables.iter().map(|table| source(request, table)).collect::<Result<_>>()?,
        read_only: call.tool == "open_sql_query",
        restricted: grants.is_some(),
        grants: grants.unwrap_or_default(),
        format: request.format(),
        ..Default::default()
    };
    let result = request.client.call(query).await?;
    if call.tool == "sql" {
        return streams::answer(request, call, result.rows.unwrap_or_default()).await;
    }
    match (call.tool.as_str(), result.rows) {
        ("execute_sql_statement", None) => Ok(Content::json(json!({"rows_affected": result.row_count}))),
        ("execute_sql_statement", Some(_)) => Err(Error::invalid("the statement returns rows: run it as a query")),
        (_, None) => Ok(Content::json(json!({"kind": "statement", "rows_affected": result.row_count}))),
        (_, Some(rows)) => {
            Ok(Content::binary(json!({"kind": "query", "query_id": keep(request, rows)?}), result.arrow_schema))
        }
    }
}

pub(super) async fn read(request: &Request, call: &mut Call) -> Result<Content> {
    let rows = take(request).ok_or_else(|| Error::new(Code::NotFound, "the query was read or closed: run it again"))?;
    streams::answer(request, call, rows).await
}

pub(super) async fn close(request: &Request, tool: &str) -> Result<Content> {
    let rows = take(request);
    let status = if rows.is_some() { "cancelled" } else { "not_cancellable" };
    streams::discard(request, &rows.unwrap_or_default()).await;
    Ok(if tool == "cancel_sql_query" { Content::json(json!({"status": status})) } else { Content::empty() })
}

fn keep(request: &Request, rows: TableData) -> Result<String> {
    let mut queries = request.connection.dataset.queries.lock();
    if queries.len() >= MAX_OPEN_QUERIES {
        return Err(Error::new(Code::InvalidState, format!("{MAX_OPEN_QUERIES} queries are open: read or close some")));
    }
    let id = uuid::Uuid::new_v4().to_string();
    queries.insert(id.clone(), rows);
    Ok(id)
}

fn take(request: &Request) -> Option<TableData> {
    request.connection.dataset.queries.lock().remove(&request.input.query_id)
}

fn source(request: &Request, source: &Source) -> Result<TableSource> {
    let table = qualified(source.namespace.as_ref().unwrap_or(&request.input.namespace), &source.name)?;
    Ok(TableSource {
        alias: source.alias.as_ref().unwrap_or(&source.name).clone(),
        branch: source.branch.as_ref().unwrap_or(&request.input.branch).clone(),
        version: source.version.unwrap_or_else(|| request.version(&format!("{}/tables/{table}", request.room()))),
        table,
    })
}

fn parameters(request: &Request) -> Result<Vec<TableField>> {
    match embedded("params_json", request.input.params_json.as_deref().unwrap_or("{}"))? {
        Value::Object(fields) => Ok(values::object(&fields, values::plain)?.fields),
        _ => Err(Error::invalid("params_json must be an object with a value for each $name")),
    }
}
