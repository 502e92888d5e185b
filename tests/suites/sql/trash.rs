//! Checks the trash of databases, tables and memories.

mod model;
mod refusals;

use std::collections::BTreeSet;
use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use conclave_client::{Client, ClientError};
use conclave_cluster::TableClient;
use conclave_edge::{Edge, Room};
use conclave_proto::v1::{self, ErrorReason, TrashEntry, TrashFilter};
use conclave_tests::cluster::{CLUSTER_TOKEN, Cluster};
use conclave_types::Timestamp;
use conclave_workload::patience::eventually;
use tokio::task::JoinSet;

use crate::workers::start_gateway;

const PROJECT: &str = "default";
const LAB: &str = "rooms/lab";
const WEEK: Duration = Duration::from_hours(7 * 24);
const SETTINGS: [(&str, &str); 3] = [
    ("CONCLAVE_TABLES_TIME_LIMIT", "5m"),
    ("CONCLAVE_WORKER_LOG", "info,conclave_table_server=debug"),
    ("CONCLAVE_WORKER_LOG_FORMAT", "json"),
];

/// A cluster with the room `lab`.
struct Fixture {
    cluster: Cluster,
    /// May also purge.
    client: Client,
    operator: Client,
    edge: Edge,
    /// These keep `edge` working.
    _gateway: (TableClient, JoinSet<()>),
}

impl Fixture {
    async fn start() -> Result<Fixture> {
        let cluster = Cluster::start(1, 1).await?;
        cluster.client_with_room("ada", "lab").await?;
        cluster.wait_for_latest_feature_level().await?;
        let client = connect(&cluster, &["admin", "purge"]).await?;
        let listing = v1::ListTrashRequest { parent: LAB.into(), ..Default::default() };
        eventually("the gateway's feature level", || async { Ok(client.call(listing.clone()).await?) }).await?;
        let now = Timestamp(UNIX_EPOCH.elapsed()?.as_millis() as u64);
        let token = conclave_access::operator_token(&*cluster.table().await?, &CLUSTER_TOKEN.parse()?, now);
        let operator = cluster.connect(&token).await?;
        let table = TableClient::start(cluster.host_addresses().to_vec(), CLUSTER_TOKEN.parse()?);
        let mut tasks = JoinSet::new();
        let edge = start_gateway(&table, &mut tasks);
        Ok(Fixture { cluster, client, operator, edge, _gateway: (table, tasks) })
    }

    /// Returns the system room that stores the databases of a room.
    async fn storage(&self, room: &str) -> Result<Room> {
        let found = self.client.call(v1::GetRoomRequest { name: room.into(), ..Default::default() }).await?;
        Ok(self.edge.project_room(PROJECT, &format!("tables-{}", found.room.context("no room")?.uid)))
    }

    /// Waits until the entries and files of a room's logs belong to exactly `count` databases.
    async fn expect_stored(&self, room: &str, count: usize) -> Result<()> {
        let storage = self.storage(room).await?;
        eventually("the stored databases", || async {
            let files = v1::ListFilesRequest { parent: storage.path(), page_size: 1_000, ..Default::default() };
            let files = storage.call(files).await?.files.into_iter().map(|file| file.path.replace("log/", ""));
            let entries = storage.list("log/", true, 10_000).await?.into_iter().map(|entry| entry.key);
            let ids = BTreeSet::from_iter(files.chain(entries).map(|key| key[..16].to_owned()));
            ensure!(ids.len() == count, "{ids:?} instead of {count}");
            Ok(())
        })
        .await
    }

    /// Returns once the host applies the period to deletions.
    async fn set_period(&self, period: Duration) -> Result<()> {
        let settings = Some(v1::ProjectSettings { trash_period: Some(period.try_into()?), ..Default::default() });
        let name = format!("projects/{PROJECT}");
        self.operator.call(v1::UpdateProjectRequest { name, settings, update_mask: None, etag: String::new() }).await?;
        eventually("the period", || async {
            let name = format!("{LAB}/files/probe");
            self.client.call(v1::PutFileRequest { name: name.clone(), ..Default::default() }).await?;
            let id = self.client.call(v1::DeleteFileRequest { name, ..Default::default() }).await?.trash_id;
            let entry = list(&self.client).await?.into_iter().find(|entry| entry.id == id);
            self.purge(&id).await?;
            let seconds = entry.and_then(|entry| Some(entry.expire_time?.seconds - entry.delete_time?.seconds));
            ensure!(seconds.unwrap_or(0).abs_diff(period.as_secs() as i64) <= 1, "{seconds:?}");
            Ok(())
        })
        .await
    }

    async fn restore(&self, id: &str, new_path: &str) -> Result<(), ClientError> {
        let (parent, new_path) = (LAB.into(), new_path.into());
        self.client.call(v1::RestoreTrashRequest { parent, filter: only(id), new_path, ..Default::default() }).await?;
        Ok(())
    }

    async fn purge(&self, id: &str) -> Result<u64> {
        Ok(self.client.call(v1::PurgeTrashRequest { parent: LAB.into(), filter: only(id) }).await?.purged_count)
    }
}

async fn connect(cluster: &Cluster, scopes: &[&str]) -> Result<Client> {
    let mut arguments = vec!["token", "create", "--name", "ada"];
    arguments.extend(scopes.iter().flat_map(|scope| ["--scope", scope]));
    cluster.connect(cluster.run_as_operator(&arguments).await?.trim()).await
}

async fn list(client: &Client) -> Result<Vec<TrashEntry>> {
    Ok(client.call(v1::ListTrashRequest { parent: LAB.into(), page_size: 1_000, ..Default::default() }).await?.entries)
}

fn only(id: &str) -> Option<TrashFilter> {
    Some(TrashFilter { id: id.into(), ..Default::default() })
}

fn refused<T: std::fmt::Debug>(result: Result<T, ClientError>, reason: ErrorReason) -> Result<()> {
    ensure!(result.as_ref().is_err_and(|error| error.reason == Some(reason)), "{result:?} instead of {reason:?}");
    Ok(())
}
