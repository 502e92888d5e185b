//! Takes one snapshot of all shards on their leaders, and reads from it.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use conclave_cluster::{ClusterTable, MetaClient};
use conclave_proto::internal::v1::backup_service_client::BackupServiceClient;
use conclave_proto::internal::v1::{BackupRecord, CopyShardsRequest, CopyShardsResponse, CopyStep};
use futures::SinkExt;
use futures::channel::mpsc;
use futures::future::{join_all, select_ok};
use tokio::time::{Instant, sleep, timeout};
use tonic::Streaming;

use crate::seal::MAX_CONTENT_BYTES;

/// Time to wait until every shard has a leader.
const PATIENCE: Duration = Duration::from_secs(60);
const RETRY_PAUSE: Duration = Duration::from_millis(500);
const CALL_TIMEOUT: Duration = Duration::from_secs(30);

/// A host lost its snapshot, so the backup must take a new one.
#[derive(Debug, thiserror::Error)]
#[error("host {0} failed")]
pub struct HostLost(String);

/// The share of one host, which keeps the snapshot until this value is dropped.
pub struct HostSnapshot {
    pub shards: Vec<u32>,
    address: String,
    requests: mpsc::Sender<CopyShardsRequest>,
    responses: Streaming<CopyShardsResponse>,
}

/// Returns the snapshots, and updates `table` to a state that knows the projects and keys of all their rooms.
pub async fn take(client: &MetaClient, table: &mut ClusterTable) -> Result<Vec<HostSnapshot>> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        match Box::pin(attempt(client, table)).await {
            Err(_) if Instant::now() < deadline => sleep(RETRY_PAUSE).await,
            result => return result.context("the cluster gives no snapshot; see `conclave status`"),
        }
    }
}

async fn attempt(client: &MetaClient, table: &mut ClusterTable) -> Result<Vec<HostSnapshot>> {
    let addresses: Vec<String> = table.nodes_not_removed().map(|node| node.address.clone()).collect();
    let hosts = join_all(addresses.iter().map(|address| HostSnapshot::connect(client, address))).await;
    let mut hosts: Vec<_> = hosts.into_iter().flatten().collect();
    for step in [CopyStep::Pause, CopyStep::Snapshot] {
        let cluster_uuid = table.cluster.0.to_vec().into();
        let request = &CopyShardsRequest { step: step.into(), cluster_uuid, ..Default::default() };
        let steps = hosts.into_iter().map(|mut host| async move {
            host.shards = host.call(request.clone()).await.ok()?.shards;
            Some(host)
        });
        hosts = join_all(steps).await.into_iter().flatten().collect();
    }
    let cluster = table.cluster;
    let reads = addresses.iter().map(|address| {
        Box::pin(async move {
            let newest = client.read_table(address).await?;
            ensure!(newest.cluster == cluster, "{address} belongs to another cluster");
            Ok(newest)
        })
    });
    *table = select_ok(reads).await?.0;
    let mut missing: BTreeSet<u32> = (0..table.shard_count().into()).collect();
    for host in &mut hosts {
        host.shards.retain(|shard| missing.remove(shard));
    }
    ensure!(missing.is_empty(), "{} shards have no leader that answers at its advertised address", missing.len());
    Ok(hosts)
}

impl HostSnapshot {
    /// Returns the next records of a shard, or none at its end.
    pub async fn read(&mut self, shard: u32, after_key: bytes::Bytes) -> Result<Vec<BackupRecord>> {
        let request = CopyShardsRequest { step: CopyStep::Read.into(), shard, after_key, ..Default::default() };
        Ok(self.call(request).await.with_context(|| HostLost(self.address.clone()))?.records)
    }

    async fn connect(client: &MetaClient, address: &str) -> Result<HostSnapshot> {
        let channel = client.connect(address).await?;
        let mut service = BackupServiceClient::new(channel).max_decoding_message_size(MAX_CONTENT_BYTES);
        let (requests, sent) = mpsc::channel::<CopyShardsRequest>(1);
        let responses = timeout(CALL_TIMEOUT, service.copy_shards(client.request(sent, None))).await??.into_inner();
        Ok(HostSnapshot { shards: Vec::new(), address: address.into(), requests, responses })
    }

    async fn call(&mut self, request: CopyShardsRequest) -> Result<CopyShardsResponse> {
        self.requests.send(request).await?;
        let response = timeout(CALL_TIMEOUT, self.responses.message()).await?;
        response.map_err(|status| anyhow!("{}", status.message()))?.context("it is stopping")
    }
}
