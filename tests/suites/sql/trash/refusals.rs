//! Checks the trash against rights, quotas, limits, races and a full disk.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use conclave_client::{Client, ClientError};
use conclave_proto::v1::commit_write::Kind as Write;
use conclave_proto::v1::{self, ErrorReason};
use conclave_tests::claims::within;
use conclave_tests::table_server::TableServer;
use conclave_tests::worker::Worker;
use conclave_workload::patience::eventually;
use rustix::process::{Pid, Signal, kill_process};

use super::{Fixture, LAB, PROJECT, SETTINGS, WEEK, connect, list, only, refused};
use crate::sql::{database, lines, numbers, request};

const BYTES: u64 = 400_000;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn trash_respects_rights_and_limits_and_frees_a_full_disk() -> Result<()> {
    within(async {
        let mut fixture = Fixture::start().await?;
        let mut server = TableServer::start(&fixture.cluster, &SETTINGS).await?;
        let worker = Worker::start_and_wait(&fixture.cluster, &[]).await?;
        Box::pin(only_readers_list_and_only_writers_restore(&fixture)).await?;
        Box::pin(of_two_returns_one_succeeds(&fixture)).await?;
        Box::pin(entry_expires_during_its_return(&fixture, &server)).await?;
        Box::pin(deleting_frees_limits_that_a_return_needs(&fixture)).await?;
        Box::pin(fork_leaves_the_trash_out_and_a_deleted_room_keeps_it(&fixture)).await?;
        drop(worker);
        server.process.terminate().await?;
        Box::pin(full_disk_is_freed(&mut fixture)).await
    })
    .await
}

async fn only_readers_list_and_only_writers_restore(fixture: &Fixture) -> Result<()> {
    let id = create_and_delete(&fixture.client).await?;
    for (scope, count) in [("sql.read=main", 1), ("sql=other", 0), ("tables", 0), ("files", 0)] {
        let client = connect(&fixture.cluster, &[scope, "purge"]).await?;
        ensure!(list(&client).await?.len() == count, "{scope}");
        let restore = v1::RestoreTrashRequest { parent: LAB.into(), filter: only(&id), ..Default::default() };
        ensure!(client.call(restore).await.is_err(), "{scope}");
        client.call(v1::PurgeTrashRequest { parent: LAB.into(), filter: only(&id) }).await?;
    }
    refused(fixture.restore(&id, "a/../b").await, ErrorReason::NameInvalid)?;
    fixture.restore(&id, "").await?;

    let admin = connect(&fixture.cluster, &["admin"]).await?;
    refused(admin.call(deletion(true)).await, ErrorReason::ScopeMissing)?;
    let add = v1::AddToTrash { prefix: "notes/".into(), purge: true, ..Default::default() };
    for write in [Write::AddToTrash(add), Write::TakeFromTrash(v1::TakeFromTrash { revision: 1 })] {
        let writes = vec![v1::CommitWrite { kind: Some(write) }];
        let commit = v1::CommitRequest { parent: LAB.into(), writes, ..Default::default() };
        refused(fixture.client.call(commit).await, ErrorReason::ScopeMissing)?;
    }
    fixture.client.call(deletion(true)).await?;
    fixture.expect_stored(LAB, 0).await
}

async fn of_two_returns_one_succeeds(fixture: &Fixture) -> Result<()> {
    let id = create_and_delete(&fixture.client).await?;
    let (own, other) = tokio::join!(fixture.restore(&id, ""), fixture.restore(&id, "other"));
    let (name, loser) = if own.is_ok() { (database("lab"), other) } else { (format!("{LAB}/databases/other"), own) };
    refused(loser, ErrorReason::TrashEntryNotFound)?;
    ensure!(databases(&fixture.client).await? == 1);
    fixture.client.call(v1::DeleteDatabaseRequest { name, ..deletion(true) }).await?;
    Ok(())
}

/// The engine hangs after the gateway has found the entry, and continues once that has expired.
async fn entry_expires_during_its_return(fixture: &Fixture, server: &TableServer) -> Result<()> {
    fixture.set_period(Duration::from_secs(1)).await?;
    let id = create_and_delete(&fixture.client).await?;
    let taken = lines(server, "table server has taken a room").pop().context("the room has no engine")?;
    let engine = Pid::from_raw(serde_json::from_value(taken["engine"].clone())?).context("no process")?;
    kill_process(engine, Signal::STOP)?;
    let expiring = async {
        let expired = fixture.expect_stored(LAB, 0).await;
        kill_process(engine, Signal::CONT)?;
        expired
    };
    let (restored, expired) = tokio::join!(fixture.restore(&id, ""), expiring);
    expired?;
    refused(restored, ErrorReason::TrashEntryNotFound)?;
    ensure!(databases(&fixture.client).await? == 0, "a name leads to erased records");
    fixture.set_period(WEEK).await
}

async fn deleting_frees_limits_that_a_return_needs(fixture: &Fixture) -> Result<()> {
    let (client, storage) = (&fixture.client, fixture.storage(LAB).await?);
    let limit = async |max_embedded_bytes| {
        let limits = Some(v1::FileLimits { max_embedded_bytes, ..Default::default() });
        storage.call(v1::UpdateFileLimitsRequest { parent: storage.path(), limits, ..Default::default() }).await
    };
    limit(BYTES * 3 / 2).await?;
    let first = create_and_delete(client).await?;
    let parent = format!("projects/{PROJECT}");
    let sizes =
        fixture.operator.call(v1::ListRoomSizesRequest { parent: parent.clone(), ..Default::default() }).await?;
    ensure!(sizes.stored_bytes < BYTES / 10, "the trash counts: {sizes:?}");
    create(client).await.context("in the space that a deletion has freed")?;
    refused(fixture.restore(&first, "first").await, ErrorReason::SqlLimit)?;
    limit(BYTES * 10).await?;

    let put_quota = async |stored_bytes| {
        let quota = Some(v1::Quota { subject: LAB.into(), stored_bytes: Some(stored_bytes), ..Default::default() });
        fixture.operator.call(v1::PutQuotaRequest { parent: parent.clone(), quota, etag: String::new() }).await
    };
    put_quota(BYTES * 3 / 2).await?;
    // The name is taken, so a return that passes the quota changes nothing either.
    eventually("the quota", || async { refused(fixture.restore(&first, "").await, ErrorReason::QuotaExceeded) })
        .await?;
    put_quota(BYTES * 100).await?;
    eventually("a return within the quota", || async { Ok(fixture.restore(&first, "first").await?) }).await?;
    client.call(v1::DeleteDatabaseRequest { name: format!("{LAB}/databases/first"), ..deletion(false) }).await?;
    Ok(())
}

/// Begins and ends with `main` in use and one entry in the trash.
async fn fork_leaves_the_trash_out_and_a_deleted_room_keeps_it(fixture: &Fixture) -> Result<()> {
    let (client, cluster) = (&fixture.client, &fixture.cluster);
    cluster.run(&[
        "rooms",
        "--address",
        &cluster.address(),
        "--token",
        &cluster.token("ada").await?,
        "fork",
        "lab",
        "copy",
    ])?;
    fixture.expect_stored("rooms/copy", 1).await?;
    ensure!(numbers(client.call(request("copy", "SELECT length(a) FROM t")).await?)? == [BYTES as i64]);

    // The workers handle deletions in order, so they have passed `lab` once the databases of `copy` are gone.
    let copy = fixture.storage("rooms/copy").await?;
    client.call(v1::DeleteRoomRequest { name: LAB.into(), ..Default::default() }).await?;
    refused(client.call(request("lab", "SELECT 1")).await, ErrorReason::RoomNotFound)?;
    client.call(v1::DeleteRoomRequest { name: "rooms/copy".into(), purge: true, ..Default::default() }).await?;
    eventually("the removal of the databases", || async {
        let request = v1::GetRoomRequest { name: copy.path(), ..Default::default() };
        refused(copy.actor.call(request).await, ErrorReason::RoomNotFound)
    })
    .await?;
    client.call(v1::UndeleteRoomRequest { name: LAB.into(), ..Default::default() }).await?;
    ensure!(list(client).await?.len() == 1 && databases(client).await? == 1);
    fixture.expect_stored(LAB, 2).await
}

/// A new server must also get a lease and the room.
async fn full_disk_is_freed(fixture: &mut Fixture) -> Result<()> {
    fixture.cluster.stop_host(0).await?;
    fixture.cluster.set_host_environment(0, "CONCLAVE_CLUSTER_DISK_RESERVE_MIB", Some("1000000000"));
    fixture.cluster.start_host(0)?;
    let _server = TableServer::start(&fixture.cluster, &SETTINGS).await?;
    let grow = request("lab", "INSERT INTO t VALUES (1)");
    eventually("a full disk", || async { refused(fixture.client.call(grow.clone()).await, ErrorReason::DiskFull) })
        .await?;
    fixture.client.call(deletion(false)).await?;
    fixture.expect_stored(LAB, 0).await
}

async fn create(client: &Client) -> Result<()> {
    client.call(v1::CreateDatabaseRequest { name: database("lab"), ..Default::default() }).await?;
    client.call(request("lab", &format!("CREATE TABLE t AS SELECT randomblob({BYTES}) AS a"))).await?;
    Ok(())
}

/// Returns the id of the entry.
async fn create_and_delete(client: &Client) -> Result<String> {
    create(client).await?;
    Ok(client.call(deletion(false)).await?.trash_id)
}

fn deletion(purge: bool) -> v1::DeleteDatabaseRequest {
    v1::DeleteDatabaseRequest { name: database("lab"), purge, ..Default::default() }
}

async fn databases(client: &Client) -> Result<usize, ClientError> {
    Ok(client.call(v1::ListDatabasesRequest { parent: LAB.into(), ..Default::default() }).await?.databases.len())
}
