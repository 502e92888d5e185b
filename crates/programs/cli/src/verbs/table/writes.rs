//! Implements the commands that make a new version of a table.

use std::fs::File;
use std::io::Read;

use anyhow::{Context, Result};
use conclave_client::Client;
use conclave_proto::v1;
use conclave_proto::v1::create_table_request::Mode;

use super::locate;
use crate::flags::table::{ImportArgs, TableWrite};
use crate::verbs::imports::{format_of, print_report};
use crate::verbs::rooms;

/// The new version, and the number of changed rows if the command counts them.
type Written = (u64, Option<u64>);

pub async fn run(client: &Client, write: TableWrite) -> Result<Written> {
    match write {
        TableWrite::Create { target, columns } => {
            let (name, branch) = locate(&target);
            let request = v1::CreateTableRequest { name, branch, columns: typed(columns), ..Default::default() };
            Ok((client.call(request).await?.version, None))
        }
        TableWrite::Import(arguments) => import(client, arguments).await,
        TableWrite::Update { target, filter, set } => {
            let ((name, branch), assignments) = (locate(&target), computed(set));
            let request = v1::UpdateTableRowsRequest { name, branch, filter, assignments, ..Default::default() };
            let done = client.call(request).await?;
            Ok((done.version, Some(done.row_count)))
        }
        TableWrite::Delete { target, filter } => {
            let (name, branch) = locate(&target);
            let done = client.call(v1::DeleteTableRowsRequest { name, branch, filter, ..Default::default() }).await?;
            Ok((done.version, Some(done.row_count)))
        }
        TableWrite::Alter(arguments) => {
            let (name, branch) = locate(&arguments.target);
            let request = v1::AlterTableRequest {
                name,
                branch,
                drop_columns: arguments.dropped,
                rename_columns: arguments.rename.into_iter().collect(),
                change_columns: typed(arguments.change),
                add_columns: typed(arguments.add),
                compute_columns: computed(arguments.compute),
                ..Default::default()
            };
            Ok((client.call(request).await?.version, None))
        }
        TableWrite::Restore { target, earlier } => {
            let (name, branch) = locate(&target);
            let request = v1::RestoreTableRequest { name, branch, version: earlier, ..Default::default() };
            Ok((client.call(request).await?.version, None))
        }
    }
}

async fn import(client: &Client, arguments: ImportArgs) -> Result<Written> {
    let ImportArgs { target, file, format, mut merge_on, evolve, replace } = arguments;
    let format = format.map_or_else(|| format_of(&file), Ok)?;
    let mut source: Box<dyn Read + Send> = match file.to_str() {
        Some("-") => Box::new(std::io::stdin()),
        _ => Box::new(File::open(&file).with_context(|| file.display().to_string())?),
    };
    let spool = client.write_spool_from(&rooms::name(&target.place.room), &mut source).await?;
    let ((name, branch), rows) = (locate(&target), Some(v1::TableData { format, spool, ..Default::default() }));
    if evolve || merge_on.len() > 1 {
        let request =
            v1::MergeTableRowsRequest { name, branch, rows, key_columns: merge_on, evolve, ..Default::default() };
        let done = client.call(request).await?;
        print_report(done.report);
        return Ok((done.version, Some(done.row_count)));
    }
    if let Some(merge_on) = merge_on.pop() {
        let done =
            client.call(v1::InsertTableRowsRequest { name, branch, rows, merge_on, ..Default::default() }).await?;
        print_report(done.report);
        return Ok((done.version, Some(done.row_count)));
    }
    let mode = i32::from(if replace { Mode::Replace } else { Mode::Append });
    let done = client.call(v1::CreateTableRequest { name, branch, rows, mode, ..Default::default() }).await?;
    print_report(done.report);
    Ok((done.version, Some(done.row_count)))
}

fn typed(columns: Vec<(String, String)>) -> Vec<v1::TableColumn> {
    columns
        .into_iter()
        .map(|(name, written)| v1::TableColumn { name, data_type: arrow_type(&written), ..Default::default() })
        .collect()
}

fn computed(columns: Vec<(String, String)>) -> Vec<v1::TableAssignment> {
    columns.into_iter().map(|(column, expression)| v1::TableAssignment { column, expression, value: None }).collect()
}

fn arrow_type(written: &str) -> String {
    if let Some(size) = written.strip_prefix("vector(").and_then(|rest| rest.strip_suffix(')')) {
        return format!("FixedSizeList({size} x Float32)");
    }
    String::from(match written.to_ascii_lowercase().as_str() {
        "int" => "Int64",
        "float" => "Float64",
        "text" => "Utf8",
        "bool" => "Boolean",
        "date" => "Date32",
        "timestamp" => r#"Timestamp(µs, "+00:00")"#,
        "binary" => "Binary",
        _ => written,
    })
}
