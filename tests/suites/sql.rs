//! Tests of table servers and SQLite databases, with real processes.

mod costs;
mod fence;
mod servers;
mod transfers;
mod trash;

use anyhow::{Context, Result, bail};
use conclave_client::Client;
use conclave_proto::v1::sql_value::Kind;
use conclave_proto::v1::{
    CreateDatabaseRequest, CreateRoomRequest, ExecuteSqlRequest, ExecuteSqlResponse, SqlStatement,
};
use conclave_tests::table_server::TableServer;
use serde_json::Value;

const COUNTING: &str = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n)";

fn database(room: &str) -> String {
    format!("rooms/{room}/databases/main")
}

/// Creates a room with a database.
async fn create(client: &Client, room: &str, schema: &str) -> Result<()> {
    client.call_with_retries(CreateRoomRequest { name: format!("rooms/{room}"), ..Default::default() }).await?;
    client.call_with_retries(CreateDatabaseRequest { name: database(room), ..Default::default() }).await?;
    client.call_with_retries(request(room, schema)).await?;
    Ok(())
}

fn request(room: &str, sql: &str) -> ExecuteSqlRequest {
    let statements = vec![SqlStatement { sql: sql.into(), ..Default::default() }];
    ExecuteSqlRequest { name: database(room), statements, ..Default::default() }
}

/// Returns the fields of the log's lines that have this message.
fn lines(server: &TableServer, message: &str) -> Vec<Value> {
    let log = server.process.log();
    let fields = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok()?.get("fields").cloned());
    fields.filter(|fields| fields["message"] == message).collect()
}

/// Returns the first row of a response.
fn numbers(response: ExecuteSqlResponse) -> Result<Vec<i64>> {
    let row = response.results.into_iter().flat_map(|result| result.rows).next().context("no row")?;
    let numbers = row.values.into_iter().map(|value| match value.kind {
        Some(Kind::Integer(number)) => Ok(number),
        other => bail!("{other:?} is no integer"),
    });
    numbers.collect()
}
