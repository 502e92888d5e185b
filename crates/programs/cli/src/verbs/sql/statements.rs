//! Implements `conclave room sql run`.

use std::io::IsTerminal;

use anyhow::{Context, Result, anyhow, bail, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use conclave_client::Client;
use conclave_proto::v1::sql_value::Kind;
use conclave_proto::v1::{ExecuteSqlRequest, ReadSqlRowsRequest, SqlColumn, SqlResult, SqlStatement, SqlValue};
use serde_json::{Value, json};

use crate::flags::{Output, RunSqlArgs};
use crate::verbs::{access_output, body, payload, rooms};

/// Maximum number of further pages of a result that is printed, for which all rows must be in memory.
const MAX_PAGES: u32 = 64;

pub async fn run(client: &Client, output: Output, arguments: RunSqlArgs) -> Result<()> {
    let name = super::name(&arguments.target);
    let format = arguments.format.clone().unwrap_or_default();
    ensure!(format != "arrow", "--format must be csv, tsv, json, jsonl or parquet");
    ensure!(format != "parquet" || !std::io::stdout().is_terminal(), "Parquet is binary: redirect it into a file");
    let request = ExecuteSqlRequest {
        name: name.clone(),
        statements: vec![statement(&arguments)?],
        format,
        read_only: arguments.read_only,
        request_id: arguments.request_id.unwrap_or_default(),
        ..Default::default()
    };
    let result = client.call(request).await?.results.pop().unwrap_or_default();
    if result.columns.is_empty() {
        return access_output::one(output, &["changes"], vec![json!(result.changes)]);
    }
    if arguments.format.is_some() {
        return Ok(client
            .read_spool_into(&rooms::name(&arguments.target.room), &result.spool, &mut std::io::stdout())
            .await?);
    }
    print_rows(client, output, name, result).await
}

async fn print_rows(client: &Client, output: Output, name: String, result: SqlResult) -> Result<()> {
    let mut rows = result.rows;
    let mut more = !result.spool.is_empty();
    let mut request = ReadSqlRowsRequest { name, spool: result.spool, index: 0 };
    while more {
        ensure!(request.index < MAX_PAGES, "the SQL has run, but its result is too large to print: add --format csv");
        let page = client.call(request.clone()).await?;
        rows.extend(page.rows);
        more = page.more;
        request.index += 1;
    }
    let names = distinct_names(&result.columns);
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    access_output::list(output, &names, rows.into_iter().map(|row| row.values.into_iter().map(to_json).collect()))
}

/// Returns printable names. A join can repeat a name, which a JSON object cannot.
fn distinct_names(columns: &[SqlColumn]) -> Vec<String> {
    let mut names = Vec::new();
    for column in columns {
        let name = body::line(column.name.as_bytes());
        names.push(if names.contains(&name) { format!("{name}:{}", names.len() + 1) } else { name });
    }
    names
}

fn statement(arguments: &RunSqlArgs) -> Result<SqlStatement> {
    let mut statement = SqlStatement { sql: arguments.sql.clone().unwrap_or_default(), ..Default::default() };
    if let Some(path) = &arguments.file {
        let bytes = payload::read_file(path).with_context(|| path.display().to_string())?;
        statement
            .sql
            .push_str(&conclave_types::text::decode(&bytes).map_err(|error| anyhow!("{} {error}", path.display()))?);
    }
    match serde_json::from_str::<Value>(arguments.params.as_deref().unwrap_or("[]")).context("--params is not JSON")? {
        Value::Array(values) => statement.parameters = values.into_iter().map(from_json).collect::<Result<_>>()?,
        Value::Object(values) => {
            for (name, value) in values {
                statement.named_parameters.insert(name, from_json(value)?);
            }
        }
        _ => bail!("--params must be a JSON array or object, such as '[1, \"tea\"]'"),
    }
    Ok(statement)
}

fn from_json(value: Value) -> Result<SqlValue> {
    let kind = match value {
        Value::Null => None,
        Value::Bool(flag) => Some(Kind::Integer(flag.into())),
        Value::Number(number) if number.is_f64() => number.as_f64().map(Kind::Real),
        Value::Number(number) => Some(Kind::Integer(number.as_i64().context("--params has too large an integer")?)),
        Value::String(text) => Some(Kind::Text(text)),
        nested => Some(Kind::Text(nested.to_string())),
    };
    Ok(SqlValue { kind })
}

fn to_json(value: SqlValue) -> Value {
    match value.kind {
        None => Value::Null,
        Some(Kind::Integer(integer)) => json!(integer),
        Some(Kind::Real(real)) if real.is_finite() => json!(real),
        Some(Kind::Real(real)) => json!(real.to_string()),
        Some(Kind::Text(text)) => json!(text),
        Some(Kind::Blob(blob)) => json!({"base64": STANDARD.encode(blob)}),
    }
}
