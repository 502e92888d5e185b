//! Checks that a table server which has lost a room, and does not know it, can neither write nor answer with old rows.
//!
//! The test edits the list of servers itself. Leases are so long that no server renews one and notices.

use anyhow::{Context, Result, ensure};
use conclave_client::Client;
use conclave_cluster::TableClient;
use conclave_edge::{Room, Transaction};
use conclave_proto::v1::{DeleteDatabaseRequest, ExecuteSqlRequest, ListDatabasesRequest};
use conclave_tests::claims::{says, within};
use conclave_tests::cluster::{CLUSTER_TOKEN, Cluster};
use conclave_tests::table_server::TableServer;
use conclave_workload::patience::eventually;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tokio::task::JoinSet;

use super::{create, numbers, request};
use crate::workers::start_gateway;

const SETTINGS: [(&str, &str); 4] = [
    ("CONCLAVE_WORKER_LEASE", "10m"),
    ("CONCLAVE_TABLES_TIME_LIMIT", "5m"),
    ("CONCLAVE_WORKER_LOG", "info,conclave_table_server=debug"),
    ("CONCLAVE_WORKER_LOG_FORMAT", "json"),
];
/// The room that its former owner tries to write, and the room that it tries to read.
const WRITTEN: &str = "written";
const READ: &str = "read";
/// The room that its former owner reads with a method that cannot write.
const LISTED: &str = "listed";
const INCREMENT: &str = "UPDATE t SET a = a + 1 RETURNING a";
const SELECT: &str = "SELECT a FROM t";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn former_owner_can_neither_commit_nor_read_old_rows() -> Result<()> {
    within(async {
        let cluster = Cluster::start(1, 1).await?;
        let client = cluster.client_with_room("ada", "lab").await?;
        let table = TableClient::start(cluster.host_addresses().to_vec(), CLUSTER_TOKEN.parse()?);
        let mut tasks = JoinSet::new();
        let directory = start_gateway(&table, &mut tasks).cluster_room("table-servers");
        let former = TableServer::start(&cluster, &SETTINGS).await?;
        for room in [WRITTEN, READ, LISTED] {
            create(&client, room, "CREATE TABLE t AS SELECT 0 AS a").await?;
        }
        Box::pin(repeated_write_counts_once(&client)).await?;
        let listed = eventually("the list", || async { Ok(directory.list("", true, 1).await?) }).await?;
        let lease = &listed.first().context("no server is listed")?.key;

        signal_engine(&former, Signal::STOP)?;
        let deposing = async {
            // Two calls have created the database. The third hangs before its commit.
            wait_for_lines(&former, "a call goes to its engine", 3).await?;
            expect(&client, READ, SELECT, 0).await.context("beside a room whose engine hangs")?;
            let successor = TableServer::start(&cluster, &SETTINGS).await?;
            edit(&directory, |list| list.delete(lease)).await.map(|()| successor)
        };
        let ((), mut successor) = tokio::try_join!(expect(&client, WRITTEN, INCREMENT, 1), Box::pin(deposing))?;
        expect(&client, WRITTEN, INCREMENT, 2).await?;
        expect(&client, READ, INCREMENT, 1).await?;
        let name = format!("rooms/{LISTED}/databases/main");
        client.call(DeleteDatabaseRequest { name, ..Default::default() }).await?;

        signal_engine(&former, Signal::CONT)?;
        let refusal = wait_for_lines(&former, "a call goes back to its gateway", 1).await?;
        says(&refusal["error"].to_string(), &["condition"])?;

        edit(&directory, |list| list.put(lease, &())).await?;
        successor.process.terminate().await?;
        expect(&client, READ, SELECT, 1).await.context("at a server that still has the old rows")?;
        let listing = ListDatabasesRequest { parent: format!("rooms/{LISTED}"), ..Default::default() };
        ensure!(client.call(listing).await?.databases.is_empty(), "the former owner lists a deleted database");
        expect(&client, WRITTEN, SELECT, 2).await.context("after the former owner's commit")
    })
    .await
}

/// The room's first owner reads only the receipts that it remembers.
async fn repeated_write_counts_once(client: &Client) -> Result<()> {
    for _ in 0..2 {
        let increment = ExecuteSqlRequest { request_id: "once".into(), ..request(LISTED, INCREMENT) };
        ensure!(numbers(client.call(increment).await?)? == [1], "the write has counted twice");
    }
    Ok(())
}

async fn expect(client: &Client, room: &str, sql: &str, expected: i64) -> Result<()> {
    let found = numbers(client.call(request(room, sql)).await?)?;
    ensure!(found == [expected], "{sql} in {room} gave {found:?} instead of {expected}");
    Ok(())
}

async fn edit(directory: &Room, change: impl FnOnce(&mut Transaction)) -> Result<()> {
    let mut transaction = Transaction::default();
    change(&mut transaction);
    transaction.commit(directory).await?;
    Ok(())
}

fn signal_engine(server: &TableServer, signal: Signal) -> Result<()> {
    let line = lines(server, "table server has taken a room").pop().context("the room has no engine")?;
    let pid = Pid::from_raw(serde_json::from_value(line["engine"].clone())?).context("no process")?;
    Ok(kill_process(pid, signal)?)
}

/// Waits for `count` such [`lines`], and returns the last.
async fn wait_for_lines(server: &TableServer, message: &str, count: usize) -> Result<Value> {
    eventually(message, || async { lines(server, message).into_iter().nth(count - 1).context(server.process.log()) })
        .await
}

/// Returns the fields of the log's lines about the room [`WRITTEN`] that have this message.
fn lines(server: &TableServer, message: &str) -> Vec<Value> {
    super::lines(server, message).into_iter().filter(|fields| fields["room"] == WRITTEN).collect()
}
