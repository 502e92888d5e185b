//! The tools that take SQL. A query runs to its end at once, and the connection keeps its result under an id.

use std::collections::VecDeque;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use conclave_proto::v1::{SqlResult, SqlStatement};
use parking_lot::Mutex;
use prost::Message;
use serde_json::json;
use uuid::Uuid;

use super::values::statement;
use super::{Request, streams};
use crate::call::Call;
use crate::content::Content;
use crate::error::{Code, Error, Result};

/// Maximum number and total size of a connection's results. Beyond them, the oldest result is forgotten.
const MAX_QUERIES: usize = 1_024;
const MAX_QUERIES_BYTES: usize = 16 << 20;

/// The open queries of one connection, oldest first.
#[derive(Default)]
pub struct State(Mutex<VecDeque<Query>>);

struct Query {
    id: String,
    result: SqlResult,
    size_bytes: usize,
}

impl State {
    fn keep(&self, result: &SqlResult) -> String {
        // A copy, because the original shares the buffer of the whole response.
        let result = SqlResult {
            arrow_rows: result.arrow_rows.to_vec().into(),
            spool: result.spool.clone(),
            ..Default::default()
        };
        let id = Uuid::new_v4().to_string();
        let mut queries = self.0.lock();
        queries.push_back(Query { id: id.clone(), size_bytes: result.encoded_len(), result });
        while queries.len() > MAX_QUERIES
            || queries.iter().map(|query| query.size_bytes).sum::<usize>() > MAX_QUERIES_BYTES
        {
            queries.pop_front();
        }
        id
    }

    fn get(&self, id: &str) -> Option<SqlResult> {
        self.0.lock().iter().find(|query| query.id == id).map(|query| query.result.clone())
    }
}

pub(super) async fn execute(request: &Request, call: &mut Call) -> Result<Content> {
    request.grant.require("execute")?;
    let statement = SqlStatement { single: false, ..statement(request.input.query.clone(), &request.input.params)? };
    let mut transaction = request.transaction(vec![statement])?;
    transaction.read_only = call.tool == "open_sql_query";
    let result = request.client.call(transaction).await?.results.pop().unwrap_or_default();
    if call.tool == "execute_sql_statement" {
        streams::discard(request, result.spool).await;
        return Ok(Content::json(json!({"rows_affected": result.changes})));
    }
    if result.columns.is_empty() {
        return Ok(Content::json(json!({"kind": "statement", "rows_affected": result.changes})));
    }
    Ok(Content::binary(json!({"kind": "query", "query_id": call.connection.sqlite.keep(&result)}), result.arrow_schema))
}

pub(super) async fn execute_batch(request: &Request, call: &mut Call) -> Result<Content> {
    request.grant.require("execute")?;
    let mut statements = Vec::new();
    for command in &request.input.commands {
        statements.push(statement(command["query"].as_str().unwrap_or_default().into(), &command["params"])?);
    }
    let results = request.client.call(request.transaction(statements)?).await?.results;
    let results = results.iter().map(|result| match result.columns.is_empty() {
        true => json!({"kind": "statement", "rows_affected": result.changes}),
        false => json!({
            "kind": "query",
            "query_id": call.connection.sqlite.keep(result),
            "schema_base64": STANDARD.encode(&result.arrow_schema),
        }),
    });
    Ok(Content::json(json!({"results": results.collect::<Vec<_>>()})))
}

pub(super) async fn read(request: &Request, call: &mut Call) -> Result<Content> {
    let result = call.connection.sqlite.get(&request.input.query_id);
    let result = result.ok_or_else(|| Error::new(Code::NotFound, "this connection has no such query: run it again"))?;
    streams::send_rows(request, call, &result).await
}

pub(super) async fn close(request: &Request, call: &mut Call) -> Result<Content> {
    let id = &request.input.query_id;
    let result = call.connection.sqlite.get(id);
    call.connection.sqlite.0.lock().retain(|query| query.id != *id);
    let status = if result.is_some() { "cancelled" } else { "not_cancellable" };
    streams::discard(request, result.unwrap_or_default().spool).await;
    Ok(if call.tool == "cancel_sql_query" { Content::json(json!({"status": status})) } else { Content::empty() })
}
