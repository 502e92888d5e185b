//! Implements the commands that print rows, or write them to a file.

use std::io::Write;

use anyhow::{Context, Result, ensure};
use conclave_client::Client;
use conclave_proto::v1;
use conclave_proto::v1::table_value::Kind;
use prost::Message;
use serde_json::{Value, json};

use super::{locate, metric};
use crate::flags::Output;
use crate::flags::table::{ExportArgs, QueryArgs, SearchArgs, TableArgs};
use crate::verbs::imports::format_of;
use crate::verbs::{access_output, print, rooms};

/// The format of rows that this program renders.
const RECORDS: &str = "records";
const WATCH_WAIT_MS: u32 = 10_000;

pub async fn search(client: &Client, output: Output, arguments: SearchArgs) -> Result<()> {
    let (name, branch) = locate(&arguments.target);
    let vector = serde_json::from_str(arguments.vector.as_deref().unwrap_or("[]"));
    let request = v1::SearchTableRequest {
        name,
        branch,
        version: arguments.at.unwrap_or(0),
        filter: arguments.filter.unwrap_or_default(),
        text: arguments.text.unwrap_or_default(),
        vector: vector.context("--vector must be an array of numbers, such as [0.5, 1]")?,
        vector_column: arguments.vector_column.unwrap_or_default(),
        metric: metric(arguments.metric),
        columns: arguments.columns,
        offset: arguments.offset,
        limit: arguments.limit,
        format: wanted_format(&arguments.export)?,
        ..Default::default()
    };
    let rows = client.call(request).await?.rows.unwrap_or_default();
    deliver(client, output, &rooms::name(&arguments.target.place.room), rows, &arguments.export).await
}

pub async fn query(client: &Client, output: Output, arguments: QueryArgs) -> Result<()> {
    let room = rooms::name(&arguments.place.room);
    let request = v1::QueryTablesRequest {
        parent: room.clone(),
        branch: arguments.place.branch,
        namespace: arguments.namespace.unwrap_or_default(),
        sql: arguments.sql,
        parameters: arguments.parameters.into_iter().map(parameter).collect(),
        format: wanted_format(&arguments.export)?,
        ..Default::default()
    };
    let result = match request.sql.split_whitespace().any(|word| word.eq_ignore_ascii_case("drop")) {
        true => crate::verbs::undo::around_tables(client, &room, client.call(request)).await?,
        false => client.call(request).await?,
    };
    match result.rows {
        Some(rows) => deliver(client, output, &room, rows, &arguments.export).await,
        None => access_output::one(output, &["rows"], vec![json!(result.row_count)]),
    }
}

pub async fn watch(client: &Client, target: &TableArgs, after_version: u64) -> Result<()> {
    let ((name, branch), room) = (locate(target), rooms::name(&target.place.room));
    let mut request = v1::WatchTableRequest {
        name,
        branch,
        after_version,
        uid: String::new(),
        wait_ms: WATCH_WAIT_MS,
        format: RECORDS.into(),
    };
    loop {
        let v1::WatchTableResponse { version, uid, deleted, updated, inserted } = client.call(request.clone()).await?;
        for (change, rows) in [("deleted", deleted), ("updated", updated), ("inserted", inserted)] {
            for record in records(client, &room, rows.unwrap_or_default()).await? {
                print::line(&print::json_line(&json!({"version": version, "change": change, "row": object(record)})))?;
            }
        }
        (request.after_version, request.uid) = (version, uid);
    }
}

fn wanted_format(export: &ExportArgs) -> Result<String> {
    let Some(path) = &export.to else { return Ok(export.format.clone().unwrap_or_else(|| RECORDS.into())) };
    ensure!(!path.exists(), "{} exists: remove it, or choose another name", path.display());
    export.format.clone().map_or_else(|| format_of(path), Ok)
}

async fn deliver(client: &Client, output: Output, room: &str, rows: v1::TableData, export: &ExportArgs) -> Result<()> {
    if let Some(path) = &export.to {
        // The file gets its name only once it is complete.
        let folder = std::path::absolute(path)?.with_file_name("");
        let mut file = tempfile::NamedTempFile::new_in(&folder).with_context(|| folder.display().to_string())?;
        copy(client, room, &rows, &mut file).await?;
        file.persist_noclobber(path)?;
        return access_output::one(output, &["rows"], vec![json!(rows.row_count)]);
    }
    if export.format.is_some() {
        return copy(client, room, &rows, &mut std::io::stdout()).await;
    }
    let records = records(client, room, rows).await?;
    let first = records.first().cloned().unwrap_or_default();
    let columns: Vec<&str> = first.fields.iter().map(|field| field.name.as_str()).collect();
    let cells = |record: v1::TableRecord| Vec::from_iter(record.fields.into_iter().map(|field| plain(field.value)));
    access_output::list(output, &columns, records.into_iter().map(cells))
}

async fn copy(client: &Client, room: &str, rows: &v1::TableData, target: &mut (dyn Write + Send)) -> Result<()> {
    if !rows.spool.is_empty() {
        return Ok(client.read_spool_into(room, &rows.spool, target).await?);
    }
    target.write_all(&rows.data)?;
    Ok(target.flush()?)
}

async fn records(client: &Client, room: &str, rows: v1::TableData) -> Result<Vec<v1::TableRecord>> {
    let mut bytes: Vec<u8> = Vec::new();
    copy(client, room, &rows, &mut bytes).await?;
    Ok(v1::TableRecords::decode(bytes.as_slice())?.records)
}

fn object(record: v1::TableRecord) -> Value {
    Value::Object(record.fields.into_iter().map(|field| (field.name, plain(field.value))).collect())
}

fn plain(value: Option<v1::TableValue>) -> Value {
    let Some(kind) = value.and_then(|value| value.kind) else { return Value::Null };
    match kind {
        Kind::Boolean(value) => value.into(),
        Kind::Integer(value) => value.into(),
        Kind::Real(value) if value.is_finite() => value.into(),
        Kind::Real(value) => value.to_string().into(),
        Kind::Text(text) | Kind::Date(text) | Kind::Timestamp(text) | Kind::Uuid(text) => text.into(),
        Kind::Json(text) => serde_json::from_str(&text).unwrap_or(Value::String(text)),
        Kind::Binary(bytes) => format!("{bytes:x}").into(),
        Kind::List(list) => list.values.into_iter().map(Some).map(plain).collect(),
        Kind::Record(record) => object(record),
    }
}

fn parameter((name, text): (String, String)) -> v1::TableField {
    let kind = match serde_json::from_str::<Value>(&text) {
        Ok(Value::Null) => None,
        Ok(Value::Bool(value)) => Some(Kind::Boolean(value)),
        Ok(Value::Number(number)) => number.as_i64().map(Kind::Integer).or(number.as_f64().map(Kind::Real)),
        Ok(Value::String(text)) => Some(Kind::Text(text)),
        _ => Some(Kind::Text(text)),
    };
    v1::TableField { name, value: Some(v1::TableValue { kind }) }
}
