//! Sample requests for databases and spools.

use anyhow::Result;
use conclave_client::Client;
use conclave_proto::v1::*;

use super::{Sample, sample};

const NO_READING: &[&str] = &["tables", "memory", "state", "files", "manage"];
const NO_WRITING: &[&str] = &["tables", "memory", "sql.read=*"];
const NO_SPOOLS: &[&str] = &["state", "files", "manage"];

pub async fn samples(client: &Client, room: &str) -> Result<Vec<Sample>> {
    let name = &format!("{room}/databases/shop");
    client.create_database(request!(CreateDatabaseRequest { name: name })).await?;
    let spool = &client.write_spool(request!(WriteSpoolRequest { parent: room })).await?.spool;
    let statement = request!(SqlStatement { sql: "CREATE TABLE t (a)" });
    let import = request!(ImportSqlRowsRequest { name: name, table: "t", format: "csv", data: "a,b\n1,2\n" });
    Ok(vec![
        sample(request!(CreateDatabaseRequest { name: format!("{name}-2") })).refused_with(NO_WRITING),
        sample(request!(GetDatabaseRequest { name: name })).refused_with(&["sql=other"]),
        sample(request!(ListDatabasesRequest { parent: room })).refused_with(NO_READING),
        sample(request!(DeleteDatabaseRequest { name: name })).refused_with(NO_WRITING),
        sample(request!(ExportDatabaseRequest { name: name })).refused_with(NO_READING),
        sample(request!(ExecuteSqlRequest { name: name, statements: [statement] })).refused_with(NO_WRITING),
        sample(request!(ReadSqlRowsRequest { name: name, spool: spool })).refused_with(NO_READING),
        sample(import).refused_with(NO_WRITING),
        sample(request!(WriteSpoolRequest { parent: room })).refused_with(NO_SPOOLS),
        sample(request!(ReadSpoolRequest { parent: room, spool: spool })).refused_with(NO_SPOOLS),
        sample(request!(DeleteSpoolRequest { parent: room, spool: spool })).refused_with(NO_SPOOLS),
    ])
}
