//! Sample requests of `TableService`.

use anyhow::Result;
use conclave_client::Client;
use conclave_proto::v1::*;

use super::{Sample, sample};

const NO_READING: &[&str] = &["sql", "memory", "state", "files", "manage"];
const NO_WRITING: &[&str] = &["sql", "memory", "tables.read=*"];

pub async fn samples(client: &Client, method: &str, room: &str) -> Result<Vec<Sample>> {
    let name = &format!("{room}/tables/t");
    let rows = request!(TableData { data: r#"{"a": 1}"# });
    let index = request!(TableIndex { column: "a", kind: table_index::Kind::Scalar });
    let create_index = request!(CreateTableIndexRequest { name: name, index: index });
    let create_branch = request!(CreateTableBranchRequest { parent: room, branch: "b" });
    let assignments = [request!(TableAssignment { column: "a" })];
    client.call(request!(CreateTableRequest { name: name, rows: rows.clone() })).await?;
    if method == "DeleteTableIndex" {
        client.call(create_index.clone()).await?;
    } else if method == "DeleteTableBranch" {
        client.call(create_branch.clone()).await?;
    }
    let reads = [
        sample(request!(GetTableRequest { name: name })),
        sample(request!(ListTablesRequest { parent: room })),
        sample(request!(SearchTableRequest { name: name })),
        sample(request!(WatchTableRequest { name: name })),
        sample(request!(ListTableVersionsRequest { name: name })),
        sample(request!(ListTableBranchesRequest { parent: room })),
    ];
    let writes = [
        sample(request!(CreateTableRequest { name: format!("{name}2"), rows: rows.clone() })),
        sample(request!(DeleteTableRequest { name: name })),
        sample(request!(RenameTableRequest { name: name, new_table: "u" })),
        sample(request!(AlterTableRequest { name: name })),
        sample(request!(MergeTableRowsRequest { name: name })),
        sample(request!(InsertTableRowsRequest { name: name, rows: rows })),
        sample(request!(UpdateTableRowsRequest { name: name, filter: "true", assignments: assignments })),
        sample(request!(DeleteTableRowsRequest { name: name, filter: "true" })),
        sample(request!(QueryTablesRequest { parent: room, sql: "INSERT INTO t SELECT * FROM t" })),
        sample(request!(RestoreTableRequest { name: name, version: 1_u64 })),
        sample(request!(OptimizeTableRequest { name: name })),
        sample(create_index),
        sample(request!(DeleteTableIndexRequest { name: name, index: "a_idx" })),
        sample(create_branch),
        sample(request!(DeleteTableBranchRequest { parent: room, branch: "b" })),
    ];
    let reads = reads.into_iter().map(|read| read.refused_with(NO_READING));
    Ok(reads.chain(writes.map(|write| write.refused_with(NO_WRITING))).collect())
}
