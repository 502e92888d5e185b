//! Implements `conclave room table …`. The table server reads and writes the formats, so files pass through as bytes.

mod reads;
mod writes;

use anyhow::Result;
use conclave_client::Client;
use conclave_proto::v1;
use conclave_proto::v1::table_index::{Kind, Metric};
use serde_json::json;

use super::access_output::{self, time};
use super::{rooms, undo};
use crate::flags::table::{BranchArgs, BranchCommand, IndexArgs, TableArgs};
use crate::flags::{Output, TableCommand};

pub async fn run(client: &Client, output: Output, command: TableCommand) -> Result<()> {
    match command {
        TableCommand::List(place) => list(client, output, place).await,
        TableCommand::Get(target) => describe(client, output, &target).await,
        TableCommand::Drop { target, mode } => {
            let (name, branch) = locate(&target);
            let request = v1::DeleteTableRequest { name, branch, purge: mode.purge, ..Default::default() };
            undo::offer_entry(&rooms::name(&target.place.room), &client.call(request).await?.trash_id);
            access_output::one(output, &["name", "deleted"], vec![json!(target.table), json!(true)])
        }
        TableCommand::Rename { target, new_table } => {
            let ((name, branch), record) = (locate(&target), vec![json!(new_table)]);
            client.call(v1::RenameTableRequest { name, branch, new_table, ..Default::default() }).await?;
            access_output::one(output, &["name"], record)
        }
        TableCommand::Write(write) => {
            let (version, rows) = Box::pin(writes::run(client, *write)).await?;
            access_output::one(output, &["version", "rows"], vec![json!(version), json!(rows)])
        }
        TableCommand::Search(arguments) => Box::pin(reads::search(client, output, *arguments)).await,
        TableCommand::Query(arguments) => Box::pin(reads::query(client, output, *arguments)).await,
        TableCommand::Watch { target, after } => Box::pin(reads::watch(client, &target, after)).await,
        TableCommand::Versions(target) => versions(client, output, &target).await,
        TableCommand::Optimize { target, keep } => {
            let ((name, branch), keep_ms) = (locate(&target), keep.map(|age| age.as_millis() as u64));
            let done = client.call(v1::OptimizeTableRequest { name, branch, keep_ms, ..Default::default() }).await?;
            access_output::one(output, &["removed_versions"], vec![json!(done.removed_versions)])
        }
        TableCommand::Index(arguments) => create_index(client, output, arguments).await,
        TableCommand::DropIndex { target, index } => {
            let ((name, branch), record) = (locate(&target), vec![json!(index), json!(true)]);
            client.call(v1::DeleteTableIndexRequest { name, branch, index, ..Default::default() }).await?;
            access_output::one(output, &["index", "deleted"], record)
        }
        TableCommand::Branch { namespace, command } => {
            branches(client, output, namespace.unwrap_or_default(), command).await
        }
    }
}

async fn list(client: &Client, output: Output, place: BranchArgs) -> Result<()> {
    let mut request =
        v1::ListTablesRequest { parent: rooms::name(&place.room), branch: place.branch, ..Default::default() };
    let mut records = Vec::new();
    loop {
        let page = client.call(request.clone()).await?;
        for v1::Table { name, size_bytes, create_time, .. } in page.tables {
            records.push(vec![json!(name.splitn(4, '/').last()), json!(size_bytes), time(create_time)]);
        }
        if page.next_page_token.is_empty() {
            return access_output::list(output, &["name", "size_bytes", "create_time"], records);
        }
        request.page_token = page.next_page_token;
    }
}

async fn describe(client: &Client, output: Output, target: &TableArgs) -> Result<()> {
    let (name, branch) = locate(target);
    let table = client.call(v1::GetTableRequest { name, branch, version: 0 }).await?.table.unwrap_or_default();
    let records = table.columns.iter().map(|column| {
        let indexes = table.indexes.iter().filter(|index| index.column == column.name).map(|index| &index.index);
        vec![json!(column.name), json!(type_of(column)), json!(column.required), json!(Vec::from_iter(indexes))]
    });
    access_output::list(output, &["column", "type", "required", "indexes"], records)
}

fn type_of(column: &v1::TableColumn) -> String {
    let parts = Vec::from_iter(column.children.iter().map(|child| format!("{}: {}", child.name, type_of(child))));
    match (column.children.as_slice(), column.size) {
        ([], _) => column.data_type.clone(),
        ([item], 1..) => format!("{}({} x {})", column.data_type, column.size, type_of(item)),
        _ => format!("{}({})", column.data_type, parts.join(", ")),
    }
}

async fn versions(client: &Client, output: Output, target: &TableArgs) -> Result<()> {
    let (name, branch) = locate(target);
    let mut request = v1::ListTableVersionsRequest { name, branch, page_size: 1_000, page_token: String::new() };
    let mut records = Vec::new();
    loop {
        let page = client.call(request.clone()).await?;
        for v1::TableVersion { version, create_time, operation, writer, row_count } in page.versions {
            records.push(vec![json!(version), time(create_time), json!(operation), json!(writer), json!(row_count)]);
        }
        if page.next_page_token.is_empty() {
            return access_output::list(output, &["version", "create_time", "operation", "writer", "rows"], records);
        }
        request.page_token = page.next_page_token;
    }
}

async fn create_index(client: &Client, output: Output, arguments: IndexArgs) -> Result<()> {
    let (name, branch) = locate(&arguments.target);
    let kind = Kind::from_str_name(&format!("KIND_{}", arguments.kind.to_uppercase())).map_or(0, i32::from);
    let index =
        Some(v1::TableIndex { column: arguments.column, kind, metric: metric(arguments.metric), ..Default::default() });
    let done = client.call(v1::CreateTableIndexRequest { name, branch, index, ..Default::default() }).await?;
    access_output::one(output, &["index"], vec![json!(done.index.unwrap_or_default().index)])
}

async fn branches(client: &Client, output: Output, namespace: String, command: BranchCommand) -> Result<()> {
    match command {
        BranchCommand::Create { from, name } => {
            let (parent, branch, parent_branch) = (rooms::name(&from.room), name.clone(), from.branch);
            client
                .call(v1::CreateTableBranchRequest { parent, branch, namespace, parent_branch, ..Default::default() })
                .await?;
            access_output::one(output, &["branch"], vec![json!(name)])
        }
        BranchCommand::Delete { room, name, mode } => {
            let (parent, branch, purge) = (rooms::name(&room), name.clone(), mode.purge);
            let request = v1::DeleteTableBranchRequest { parent, branch, namespace, purge, ..Default::default() };
            undo::around_tables(client, &rooms::name(&room), client.call(request)).await?;
            access_output::one(output, &["branch", "deleted"], vec![json!(name), json!(true)])
        }
        BranchCommand::List { room } => {
            let mut request =
                v1::ListTableBranchesRequest { parent: rooms::name(&room), namespace, ..Default::default() };
            let mut records = Vec::new();
            loop {
                let page = client.call(request.clone()).await?;
                for v1::TableBranch { branch, parent_branch, create_time, unfinished } in page.branches {
                    records.push(vec![json!(branch), json!(parent_branch), time(create_time), json!(unfinished)]);
                }
                if page.next_page_token.is_empty() {
                    return access_output::list(output, &["branch", "parent", "create_time", "unfinished"], records);
                }
                request.page_token = page.next_page_token;
            }
        }
    }
}

/// Returns the table's resource name and its branch.
fn locate(target: &TableArgs) -> (String, String) {
    (format!("{}/tables/{}", rooms::name(&target.place.room), target.table), target.place.branch.clone())
}

fn metric(name: Option<String>) -> i32 {
    name.and_then(|name| Metric::from_str_name(&format!("METRIC_{}", name.to_uppercase()))).map_or(0, i32::from)
}
