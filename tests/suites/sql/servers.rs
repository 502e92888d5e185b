//! Checks the limits of engines, the handover of rooms, and the life of the stored data.

use anyhow::{Context, Result, ensure};
use conclave_client::Client;
use conclave_proto::v1::{
    DeleteRoomRequest, ErrorReason, ExecuteSqlRequest, GetRoomRequest, ListEntriesRequest, ListFilesRequest,
    ReadSpoolRequest, WriteSpoolRequest,
};
use conclave_tests::claims::{says, within};
use conclave_tests::cluster::Cluster;
use conclave_tests::table_server::TableServer;
use conclave_tests::worker::{Worker, sum_over_shards};
use conclave_workload::patience::eventually;

use super::{COUNTING, create, numbers, request};

const SETTINGS: [(&str, &str); 2] = [("CONCLAVE_TABLES_MEMORY_MIB", "128"), ("CONCLAVE_TABLES_MAX_ROOMS", "2")];
const SCHEMA: &str = "CREATE TABLE t (a); INSERT INTO t VALUES (randomblob(1500000))";
const COUNT: &str = "SELECT count(*) FROM t";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn engines_are_confined_and_databases_live_as_long_as_their_room() -> Result<()> {
    within(async {
        let cluster = Cluster::start(1, 1).await?;
        let client = cluster.client_with_room("ada", "lab").await?;
        let _worker = Worker::start_and_wait(&cluster, &[]).await?;
        eventually("an error that says why", || async {
            let error = client.call(request("lab", COUNT)).await.err().context("no error")?;
            says(&error.message, &["conclave tables", "cargo xtask dev"])
        })
        .await?;
        let mut server = TableServer::start(&cluster, &SETTINGS).await?;
        // One room more than the server has engines.
        for room in ["calm", "wild", "brief"] {
            create(&client, room, SCHEMA).await?;
        }
        Box::pin(spool_outlasts_the_engines_of_its_room(&client)).await?;
        let greedy = format!("{COUNTING} SELECT zeroblob(5000000) || i FROM n ORDER BY -i");
        Box::pin(runaway_sql_ends_while_another_room_works(&client, "memory", &greedy)).await?;
        commands_copy_a_database_through_files(&cluster, &cluster.token("ada").await?)?;

        let insert = request("brief", "INSERT INTO t VALUES (random()) RETURNING a");
        let insert = ExecuteSqlRequest { request_id: "once".into(), ..insert };
        let first = client.call(insert.clone()).await?;
        let _successor = TableServer::start(&cluster, &[("CONCLAVE_TABLES_TIME_LIMIT", "2s")]).await?;
        server.process.terminate().await?;
        ensure!(client.call(insert).await? == first, "the repeated write has another result");
        ensure!(numbers(client.call(request("brief", COUNT)).await?)? == [2]);

        // SQLite cannot interrupt one call of a function, so the server must kill the engine.
        let endless = "SELECT instr(zeroblob(8000000), unhex(hex(zeroblob(4000000)) || '01'))";
        Box::pin(runaway_sql_ends_while_another_room_works(&client, "time", endless)).await?;
        Box::pin(storage_is_hidden_and_ends_with_its_room(&cluster, &client)).await
    })
    .await
}

async fn spool_outlasts_the_engines_of_its_room(client: &Client) -> Result<()> {
    let mut spool = String::new();
    for (index, data) in [(0, "first"), (1, "second")] {
        spool = client
            .call(WriteSpoolRequest { parent: "rooms/calm".into(), spool, index, data: data.into() })
            .await?
            .spool;
        for room in ["wild", "brief"] {
            client.call(request(room, COUNT)).await?;
        }
    }
    let chunk = client.call(ReadSpoolRequest { parent: "rooms/calm".into(), spool, index: 1 }).await?;
    ensure!(chunk.data == "second" && !chunk.more, "{chunk:?}");
    Ok(())
}

async fn runaway_sql_ends_while_another_room_works(client: &Client, limit: &str, sql: &str) -> Result<()> {
    let runaway = request("wild", &format!("DELETE FROM t; {sql}"));
    let (wild, calm) = tokio::join!(client.call(runaway), client.call(request("calm", COUNT)));
    let error = wild.err().context("the statement has ended by itself")?;
    ensure!(error.reason == Some(ErrorReason::SqlLimit) && error.metadata["field"] == limit, "{error}");
    ensure!(numbers(calm?)? == [1]);
    ensure!(numbers(client.call(request("wild", COUNT)).await?)? == [1], "the ended call had an effect");
    Ok(())
}

fn commands_copy_a_database_through_files(cluster: &Cluster, token: &str) -> Result<()> {
    let address = cluster.address();
    let sql = |arguments: &[&str]| {
        cluster.run(&[&["room", "--address", &address, "--token", token, "sql"], arguments].concat())
    };
    let [backup, rows] = ["backup.db", "rows.csv"].map(|name| cluster.folder().join(name).display().to_string());
    sql(&["backup", "calm", "main", &backup])?;
    ensure!(sql(&["backup", "calm", "main", &backup]).is_err(), "a backup has overwritten a file");
    sql(&["create", "calm", "copy", "--from", &backup])?;
    let query = "SELECT length(a) AS bytes, ? AS code FROM t LIMIT 1";
    std::fs::write(&rows, sql(&["run", "calm", "copy", query, "--params", r#"["007"]"#, "--format", "csv"])?)?;
    sql(&["import", "calm", "main", "sizes", &rows])?;
    says(&sql(&["run", "calm", "main", "SELECT * FROM sizes"])?, &["1500000", "007"])?;
    sql(&["delete", "calm", "copy"])?;
    let listed = sql(&["list", "calm"])?;
    ensure!(listed.contains("main") && !listed.contains("copy"), "{listed}");
    Ok(())
}

async fn storage_is_hidden_and_ends_with_its_room(cluster: &Cluster, client: &Client) -> Result<()> {
    let room = client
        .call(GetRoomRequest { name: "rooms/brief".into(), ..Default::default() })
        .await?
        .room
        .context("no room")?;
    ensure!(client.call(ListFilesRequest { parent: room.name, ..Default::default() }).await?.files.is_empty());
    let hidden = ListEntriesRequest { parent: format!("rooms/_system-tables-{}", room.uid), ..Default::default() };
    ensure!(client.call(hidden).await.err().and_then(|error| error.reason) == Some(ErrorReason::NameInvalid));
    let stored_bytes = || sum_over_shards(cluster, "conclave_file_embedded_bytes");
    eventually("the size of the databases", || async {
        stored_bytes().await?.filter(|bytes| *bytes > 4_500_000).context("too few bytes")
    })
    .await?;
    let token = cluster.run_as_operator(&["token", "create", "--name=ada", "--scope=admin", "--scope=purge"]).await?;
    let purger = cluster.connect(token.trim()).await?;
    for room in ["calm", "wild", "brief"] {
        purger.call(DeleteRoomRequest { name: format!("rooms/{room}"), purge: true, ..Default::default() }).await?;
    }
    eventually("the removal of the databases", || async {
        let bytes = stored_bytes().await?;
        ensure!(bytes == Some(0), "{bytes:?} bytes are left");
        Ok(())
    })
    .await?;
    create(client, "brief", "CREATE TABLE t (a)").await.context("a new room of the same name")
}
