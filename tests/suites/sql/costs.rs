//! Counts the commits and loads of a table server, and checks that sparing them changes no result.

use anyhow::{Result, bail, ensure};
use conclave_client::Client;
use conclave_cluster::TableClient;
use conclave_proto::v1::{
    CreateDatabaseRequest, DeleteRoomRequest, DescribeStateRequest, ErrorReason, ExecuteSqlRequest, GetRoomRequest,
    PutEntryRequest, StateLimits, UpdateStateLimitsRequest,
};
use conclave_tests::claims::within;
use conclave_tests::cluster::{CLUSTER_TOKEN, Cluster};
use conclave_tests::table_server::TableServer;
use futures::future::join_all;
use serde_json::Value;
use tokio::task::JoinSet;

use super::{COUNTING, create, database, lines, numbers, request};
use crate::workers::start_gateway;

const SETTINGS: [(&str, &str); 4] = [
    ("CONCLAVE_TABLES_MAX_ROOMS", "1"),
    ("CONCLAVE_TABLES_MEMORY_MIB", "128"),
    ("CONCLAVE_WORKER_LOG", "info,conclave_table_server=debug"),
    ("CONCLAVE_WORKER_LOG_FORMAT", "json"),
];
const SCHEMA: &str = "CREATE TABLE t (a NOT NULL)";
const COUNT: &str = "SELECT count(*) FROM t";
const WRITERS: i64 = 32;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rooms_keep_their_files_and_writers_share_commits() -> Result<()> {
    within(async {
        let cluster = Cluster::start(1, 1).await?;
        let client = cluster.client_with_room("ada", "lab").await?;
        let mut server = TableServer::start(&cluster, &SETTINGS).await?;
        Box::pin(rooms_take_turns_without_loading(&client, &server)).await?;

        create(&client, "busy", SCHEMA).await?;
        let mut rows = 0;
        // An overloaded machine may let the calls of a round arrive one by one.
        while !lines(&server, "calls have passed the fence").iter().any(|line| line["writes"].as_u64() > Some(1)) {
            ensure!(rows < 20 * WRITERS, "no commit was shared");
            rows = Box::pin(write_at_once(
                &client,
                rows,
                WRITERS,
                "INSERT INTO t VALUES (NULL)",
                ErrorReason::SqlConstraint,
            ))
            .await?;
        }
        let greedy = format!("DELETE FROM t; {COUNTING} SELECT zeroblob(5000000) || i FROM n ORDER BY -i");
        rows = Box::pin(write_at_once(&client, rows, WRITERS, &greedy, ErrorReason::SqlLimit)).await?;
        rows = Box::pin(refused_commit_fails_only_the_call_that_does_not_fit(&cluster, &client, &server, rows)).await?;

        let _successor = TableServer::start(&cluster, &[]).await?;
        server.process.terminate().await?;
        ensure!(numbers(client.call(request("busy", COUNT)).await?)? == [rows]);
        Ok(())
    })
    .await
}

async fn rooms_take_turns_without_loading(client: &Client, server: &TableServer) -> Result<()> {
    for room in ["left", "right"] {
        create(client, room, SCHEMA).await?;
    }
    for (count, room) in [(1, "left"), (1, "right"), (2, "left"), (2, "right")] {
        let insert = request(room, &format!("INSERT INTO t VALUES (1); {COUNT}"));
        ensure!(numbers(client.call(insert).await?)? == [count]);
    }
    // A call that went back to its gateway has ended its engine without parking.
    let loads = lines(server, "an engine loads a database").len();
    ensure!(loads <= lines(server, "a call goes back to its gateway").len(), "{loads} loads");
    client.call(DeleteRoomRequest { name: "rooms/left".into(), ..Default::default() }).await?;
    create(client, "left", SCHEMA).await?;
    ensure!(numbers(client.call(request("left", COUNT)).await?)? == [0], "a new room has the rows of a deleted one");
    Ok(())
}

/// Returns the new number of rows.
async fn refused_commit_fails_only_the_call_that_does_not_fit(
    cluster: &Cluster,
    client: &Client,
    server: &TableServer,
    mut rows: i64,
) -> Result<i64> {
    let table = TableClient::start(cluster.host_addresses().to_vec(), CLUSTER_TOKEN.parse()?);
    let mut tasks = JoinSet::new();
    let room = client.call(GetRoomRequest { name: "rooms/busy".into(), ..Default::default() }).await?.room;
    let storage = format!("tables-{}", room.unwrap_or_default().uid);
    let storage = start_gateway(&table, &mut tasks).project_room("default", &storage);
    // The record of this call is small enough to share a commit, and larger than the rows of 8 writers.
    let large = "INSERT INTO t VALUES (randomblob(180000))";
    let is_shared = |line: &Value| line["error"].as_str().is_some_and(|error| error.contains("is full"));
    // The lowest limit is 1 MiB.
    for index in 0..5 {
        let (name, value) = (format!("{}/state/filler{index}", storage.path()), vec![0; 200_000].into());
        storage.actor.call(PutEntryRequest { name, value, ..Default::default() }).await?;
    }
    for _ in 0..20 {
        // A short log gets no snapshot, which would free space.
        client.call(CreateDatabaseRequest { name: database("busy"), replace: true, ..Default::default() }).await?;
        client
            .call(request("busy", &format!("{SCHEMA}; {COUNTING} INSERT INTO t SELECT i FROM n LIMIT {rows}")))
            .await?;
        let state = DescribeStateRequest { parent: storage.path(), ..Default::default() };
        let max_bytes = storage.actor.call(state).await?.size_bytes + 150_000;
        let limits = Some(StateLimits { max_bytes, ..Default::default() });
        storage.actor.call(UpdateStateLimitsRequest { parent: storage.path(), limits, ..Default::default() }).await?;
        rows = Box::pin(write_at_once(client, rows, 8, large, ErrorReason::SqlLimit)).await?;
        if lines(server, "a call goes back to its gateway").iter().any(is_shared) {
            return Ok(rows);
        }
    }
    bail!("no shared commit was refused")
}

/// Sends each of some inserts twice, with a failing statement among them. Returns the new number of rows.
async fn write_at_once(client: &Client, rows: i64, writers: i64, failing: &str, reason: ErrorReason) -> Result<i64> {
    let insert = |number: i64| async move {
        let insert = request("busy", &format!("INSERT INTO t VALUES ({number}) RETURNING rowid, a"));
        let insert = ExecuteSqlRequest { request_id: number.to_string(), ..insert };
        let (first, second) = tokio::try_join!(client.call(insert.clone()), client.call(insert))?;
        ensure!(first == second, "a repeated write has another result");
        let found = numbers(first)?;
        ensure!(found[1] == number, "a writer has the result of another");
        Ok(found[0])
    };
    let (middle, end) = (rows + writers / 2, rows + writers);
    let (before, failed, after) = tokio::join!(
        join_all((rows..middle).map(insert)),
        client.call(request("busy", failing)),
        join_all((middle..end).map(insert))
    );
    ensure!(failed.as_ref().is_err_and(|error| error.reason == Some(reason)), "{failed:?}");
    let mut ids = before.into_iter().chain(after).collect::<Result<Vec<i64>>>()?;
    ids.sort_unstable();
    ensure!(ids == Vec::from_iter(rows + 1..=end), "the rows have the ids {ids:?}");
    Ok(end)
}
