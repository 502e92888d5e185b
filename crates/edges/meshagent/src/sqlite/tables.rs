//! The tools for one table. Each becomes SQL, in which the engine checks the caller's grant for every table.

use bytes::Bytes;
use conclave_proto::v1::import_sql_rows_request::Mode as ImportMode;
use conclave_proto::v1::sql_value::Kind;
use conclave_proto::v1::{ErrorReason, ImportSqlRowsRequest, SqlStatement};
use serde_json::{Value, json};

use super::streams::{self, Upload};
use super::values::{identifier, literal, statement};
use super::{Input, Mode, Request};
use crate::call::Call;
use crate::content::Content;
use crate::error::{Error, Result};

const NAMES: &str = "SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT GLOB 'sqlite_*' ORDER BY name";

pub(super) async fn list(request: &Request) -> Result<Content> {
    request.grant.require("list_tables")?;
    let names = names(request).await?;
    Ok(Content::json(json!({"tables": names})))
}

/// Returns the tables that the caller may use.
pub(super) async fn names(request: &Request) -> Result<Vec<String>> {
    let result = request.run(statement(NAMES.into(), &Value::Null)?, "").await?;
    if !result.spool.is_empty() {
        return Err(Error::invalid("the list of tables exceeds 1 MiB: query sqlite_schema instead"));
    }
    let names = result.rows.into_iter().flat_map(|row| row.values).filter_map(|value| match value.kind {
        Some(Kind::Text(name)) if request.grant.covers_table(&name) => Some(name),
        _ => None,
    });
    Ok(names.collect())
}

/// Serves the tools whose input is Arrow. They write only once the client has closed its stream.
pub(super) async fn import(request: &Request, call: &mut Call) -> Result<Content> {
    let input = &request.input;
    let access = request.grant.table_access()?;
    let (table, mode) = match (call.tool.as_str(), input.mode) {
        ("insert", _) => (&input.table, ImportMode::Append),
        ("add_columns", _) => (&input.table, ImportMode::AddColumns),
        (_, Mode::Overwrite) => (&input.name, ImportMode::Replace),
        _ => (&input.name, ImportMode::Create),
    };
    let mut upload = Upload::default();
    upload.write(request, &call.arguments.data).await?;
    while mode != ImportMode::AddColumns
        && let Some(chunk) = streams::pull(call).await?
    {
        streams::require_kind(&chunk, "data")?;
        upload.write(request, &chunk.data).await?;
    }
    if upload.size_bytes == 0 && mode == ImportMode::Append {
        return Ok(Content::empty());
    }
    let import = ImportSqlRowsRequest {
        name: request.name.clone(),
        table: table.clone(),
        format: "arrow".into(),
        data: Bytes::from(upload.rest),
        spool: upload.spool,
        mode: mode.into(),
        access,
        ..Default::default()
    };
    match request.client.call(import).await {
        Err(error) if error.reason != Some(ErrorReason::RecordExists) || input.mode == Mode::Create => {
            Err(error.into())
        }
        _ => Ok(Content::empty()),
    }
}

pub(super) async fn alter(request: &Request, tool: &str) -> Result<Content> {
    let input = &request.input;
    let drop_column =
        |column: &String| format!("ALTER TABLE {} DROP COLUMN {}", identifier(&input.table), identifier(column));
    let texts = match tool {
        "drop_table" if input.ignore_missing => vec![format!("DROP TABLE IF EXISTS {}", identifier(&input.name))],
        "drop_table" => vec![format!("DROP TABLE {}", identifier(&input.name))],
        "rename_table" => {
            vec![format!("ALTER TABLE {} RENAME TO {}", identifier(&input.name), identifier(&input.new_name))]
        }
        _ => input.columns.iter().map(drop_column).collect(),
    };
    let statements = texts.into_iter().map(|sql| statement(sql, &Value::Null)).collect::<Result<_>>()?;
    request.client.call(request.transaction(statements)?).await?;
    Ok(Content::empty())
}

pub(super) async fn inspect(request: &Request) -> Result<Content> {
    let table = &request.input.table;
    let mut query =
        request.transaction(vec![statement(format!("SELECT * FROM {} LIMIT 0", identifier(table)), &Value::Null)?])?;
    // The SDKs inspect a table before they insert, also where they may not read it.
    if request.grant.covers_table(table) {
        query.access = None;
    }
    let result = request.client.call(query).await?.results.pop().unwrap_or_default();
    Ok(Content::binary(json!({"kind": "schema"}), result.arrow_schema))
}

/// Serves `update` and `delete`.
pub(super) async fn change(request: &Request, tool: &str) -> Result<Content> {
    let input = &request.input;
    let table = identifier(&input.table);
    let condition = filter(input)?.ok_or_else(|| Error::invalid("where is missing: write TRUE to change all rows"))?;
    let sql = if tool == "delete" {
        format!("DELETE FROM {table} WHERE {condition}")
    } else {
        let assignments = input.values.iter().map(assignment).collect::<Result<Vec<_>>>()?;
        format!("UPDATE {table} SET {} WHERE {condition}", assignments.join(", "))
    };
    let changes = request.run(statement(sql, &input.params)?, "").await?.changes;
    Ok(Content::json(json!({"rows_affected": changes})))
}

pub(super) async fn search(request: &Request, call: &mut Call) -> Result<Content> {
    let input = &request.input;
    let columns: Vec<String> = input.select.iter().map(|column| identifier(column)).collect();
    let columns = if columns.is_empty() { "*".to_owned() } else { columns.join(", ") };
    let mut statement = select(input, &columns)?;
    if input.limit.is_some() || input.offset > 0 {
        statement.sql += &format!(" LIMIT {} OFFSET {}", input.limit.map_or(-1, u64::cast_signed), input.offset);
    }
    let result = request.run(statement, "arrow").await?;
    let sent = streams::send_rows(request, call, &result).await;
    streams::discard(request, result.spool).await;
    sent
}

pub(super) async fn count(request: &Request) -> Result<Content> {
    let result = request.run(select(&request.input, "count(*)")?, "").await?;
    match result.rows.first().and_then(|row| row.values.first()?.kind.as_ref()) {
        Some(Kind::Integer(count)) => Ok(Content::json(json!({"count": count}))),
        _ => Err(Error::invalid("where must be a condition")),
    }
}

fn select(input: &Input, columns: &str) -> Result<SqlStatement> {
    let condition = filter(input)?;
    let sql =
        format!("SELECT {columns} FROM {} WHERE {}", identifier(&input.table), condition.as_deref().unwrap_or("1"));
    statement(sql, &input.params)
}

/// Returns the SQL of `where`.
fn filter(input: &Input) -> Result<Option<String>> {
    let condition = match &input.r#where {
        Value::Null => String::new(),
        // The line break ends a comment.
        Value::String(sql) => format!("{sql}\n"),
        Value::Object(values) => {
            let equal =
                values.iter().map(|(column, value)| Ok(format!("{} IS {}", identifier(column), literal(value)?)));
            equal.collect::<Result<Vec<_>>>()?.join(" AND ")
        }
        _ => return Err(Error::invalid("where must be SQL or an object")),
    };
    Ok(Some(condition).filter(|condition| !condition.trim().is_empty()))
}

fn assignment(entry: &Value) -> Result<String> {
    let json = entry["value_json"].as_str().and_then(|text| serde_json::from_str::<Value>(text).ok());
    let (column, json) = entry["column"]
        .as_str()
        .zip(json)
        .ok_or_else(|| Error::invalid("each of values needs column and value_json"))?;
    Ok(format!("{} = {}", identifier(column), literal(&json)?))
}
