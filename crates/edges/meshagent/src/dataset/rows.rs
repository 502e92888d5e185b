//! The tools that write and find rows.

use conclave_proto::v1::{
    DeleteTableRowsRequest, InsertTableRowsRequest, SearchTableRequest, TableAssignment, UpdateTableRowsRequest,
};
use serde_json::{Value, json};

use super::input::{embedded, text};
use super::{Request, Toolkit, Use, filter, streams, values};
use crate::call::Call;
use crate::content::Content;
use crate::error::{Error, Result};

pub(super) async fn insert(request: &Request, call: &mut Call) -> Result<Content> {
    let (name, branch) = request.table(Use::Write)?;
    let merge_on = if call.tool == "merge" { merge_key(request)? } else { String::new() };
    let rows = Some(streams::receive(request, call).await?);
    request.client.call(InsertTableRowsRequest { name, branch, rows, merge_on, ..Default::default() }).await?;
    Ok(Content::empty())
}

pub(super) fn merge_key(request: &Request) -> Result<String> {
    Some(request.input.on.clone())
        .filter(|key| !key.is_empty())
        .ok_or_else(|| Error::invalid("on must name the key column"))
}

pub(super) async fn update(request: &Request) -> Result<Content> {
    let (name, branch) = request.table(Use::Write)?;
    let mut assignments = Vec::new();
    for given in &request.input.values {
        assignments.push(assignment(request.toolkit, given)?);
    }
    for given in &request.input.values_sql {
        assignments.push(computed(text(given, "column")?, given)?);
    }
    let filter = filter::standard(&request.input.r#where);
    request.client.call(UpdateTableRowsRequest { name, branch, filter, assignments, ..Default::default() }).await?;
    Ok(Content::empty())
}

pub(super) async fn delete(request: &Request) -> Result<Content> {
    let (name, branch) = request.table(Use::Write)?;
    let filter = filter::standard(&request.input.r#where);
    request.client.call(DeleteTableRowsRequest { name, branch, filter, ..Default::default() }).await?;
    Ok(Content::empty())
}

pub(super) async fn search(request: &Request, call: &mut Call) -> Result<Content> {
    let found = request.client.call(native_search(request)?).await?;
    streams::answer(request, call, found.rows.unwrap_or_default()).await
}

pub(super) async fn count(request: &Request) -> Result<Content> {
    let found = request.client.call(SearchTableRequest { count_only: true, ..native_search(request)? }).await?;
    Ok(Content::json(json!({"count": found.row_count})))
}

pub(super) fn native_search(request: &Request) -> Result<SearchTableRequest> {
    let (name, branch) = request.table(Use::Read)?;
    let input = &request.input;
    Ok(SearchTableRequest {
        version: request.version(&name),
        name,
        branch,
        filter: filter::standard(&input.r#where),
        text: input.text.clone(),
        text_columns: input.text_columns.clone(),
        vector: input.vector.clone(),
        columns: input.select.clone(),
        offset: input.offset,
        limit: input.limit,
        format: request.format(),
        ..Default::default()
    })
}

fn assignment(toolkit: Toolkit, given: &Value) -> Result<TableAssignment> {
    let (column, value) = (text(given, "column")?, embedded("value_json", &text(given, "value_json")?)?);
    let value = match toolkit {
        Toolkit::Dataset if value.get("expression").is_some() => return computed(column, &value),
        Toolkit::Dataset => values::wrapped(&value)?,
        Toolkit::Database => values::plain(&value)?,
    };
    Ok(TableAssignment { column, expression: String::new(), value: Some(value) })
}

fn computed(column: String, given: &Value) -> Result<TableAssignment> {
    match text(given, "expression")? {
        expression if expression.is_empty() => Err(Error::invalid("expression must not be empty")),
        expression => Ok(TableAssignment { column, expression, value: None }),
    }
}
