//! The tools that create, describe, change and drop tables.

use conclave_proto::v1::create_table_request::Mode;
use conclave_proto::v1::{
    AlterTableRequest, CreateTableRequest, DeleteTableRequest, ListTablesRequest, RenameTableRequest, TableAssignment,
};
use serde_json::json;

use super::input::text;
use super::{PAGE_SIZE, Request, Toolkit, Use, columns, qualified, streams};
use crate::call::Call;
use crate::content::Content;
use crate::error::{Error, Result};

pub(super) async fn list(request: &Request) -> Result<Content> {
    request.grant.require_listing()?;
    let prefix = if request.namespace.is_empty() { String::new() } else { format!("{}/", request.namespace) };
    let start = format!("{}/tables/{prefix}", request.room());
    let branch = request.input.branch.clone();
    let mut list =
        ListTablesRequest { parent: request.room(), branch, prefix, page_size: PAGE_SIZE, ..Default::default() };
    let mut names: Vec<String> = Vec::new();
    loop {
        let page = request.client.call(list.clone()).await?;
        names.extend(page.tables.iter().filter_map(|table| table.name.strip_prefix(&start)).map(str::to_owned));
        list.page_token = page.next_page_token;
        if list.page_token.is_empty() {
            break;
        }
    }
    names.retain(|name| !name.contains('/') && request.grant.require(Use::Inspect, &request.namespace, name).is_ok());
    Ok(Content::json(json!({"tables": names})))
}

pub(super) async fn create(request: &Request, call: &mut Call) -> Result<Content> {
    let mode = match request.input.mode.as_str() {
        "" | "create" => Mode::Unspecified,
        "overwrite" => Mode::Replace,
        "create_if_not_exists" => Mode::Keep,
        _ => return Err(Error::invalid("mode must be create, overwrite or create_if_not_exists")),
    };
    let target = request.table(Use::Alter);
    // Agents make sure of their tables at every start, also if they may only use them.
    if target.is_err() && mode == Mode::Keep && request.describe(Use::Inspect).await.is_ok() {
        return call.output.open().await.map(|()| Content::empty());
    }
    let (name, branch) = target?;
    let columns = request.input.fields.iter().map(columns::parse).collect::<Result<_>>()?;
    let metadata = columns::metadata(&request.input.metadata)?;
    let arrow_schema = call.arguments.data.clone();
    let rows = Some(streams::receive(request, call).await?);
    let create = CreateTableRequest {
        name,
        branch,
        mode: mode.into(),
        columns,
        arrow_schema,
        metadata,
        rows,
        ..Default::default()
    };
    request.client.call(create).await?;
    Ok(Content::empty())
}

pub(super) async fn inspect(request: &Request) -> Result<Content> {
    let table = request.describe(Use::Inspect).await?;
    Ok(match request.toolkit {
        Toolkit::Dataset => Content::binary(json!({"kind": "schema"}), table.arrow_schema),
        Toolkit::Database => Content::json(json!({"fields": columns::describe(&table.columns)})),
    })
}

pub(super) async fn stats(request: &Request) -> Result<Content> {
    let table = request.describe(Use::Read).await?;
    // A table is one file. With more fragments, agents would call `optimize`.
    let dataset =
        json!({"num_fragments": 1, "num_small_files": 0, "num_rows": table.row_count, "version": table.version});
    let data = json!({"bytes_on_disk": table.size_bytes});
    Ok(Content::json(json!({"dataset_json": dataset.to_string(), "data_json": data.to_string()})))
}

pub(super) async fn delete(request: &Request) -> Result<Content> {
    let (name, branch) = request.table(Use::Alter)?;
    let allow_missing = request.input.ignore_missing;
    request.client.call(DeleteTableRequest { name, branch, allow_missing, ..Default::default() }).await?;
    Ok(Content::empty())
}

pub(super) async fn rename(request: &Request) -> Result<Content> {
    // The new name may be readable, so the old one must be.
    request.table(Use::Read)?;
    let (name, branch) = request.table(Use::Alter)?;
    request.grant.require(Use::Alter, &request.namespace, &request.input.new_name)?;
    let new_table = qualified(&request.input.namespace, &request.input.new_name)?;
    request.client.call(RenameTableRequest { name, branch, new_table, ..Default::default() }).await?;
    Ok(Content::empty())
}

pub(super) async fn alter(request: &Request, call: &mut Call) -> Result<Content> {
    let (name, branch) = request.table(Use::Alter)?;
    let mut alter =
        AlterTableRequest { name, branch, add_arrow_schema: call.arguments.data.clone(), ..Default::default() };
    for column in &request.input.columns {
        match (call.tool.as_str(), column["value_sql"].as_str()) {
            ("drop_columns", _) => alter.drop_columns.push(column.as_str().unwrap_or_default().into()),
            ("alter_columns", _) => alter.change_columns.push(columns::parse(column)?),
            (_, None) => alter.add_columns.push(columns::parse(column)?),
            (_, Some(sql)) => alter.compute_columns.push(TableAssignment {
                column: text(column, "name")?,
                expression: sql.into(),
                value: None,
            }),
        }
    }
    request.client.call(alter).await?;
    Ok(Content::empty())
}
