//! Takes one snapshot of all shards on their leaders, and reads from it.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail, ensure};
use conclave_cluster::{ClusterTable, MetaClient, MetaClientError};
use conclave_proto::internal::v1::backup_service_client::BackupServiceClient;
use conclave_proto::internal::v1::{BackupRecord, CopyShardsRequest, CopyShardsResponse, CopyStep};
use futures::channel::mpsc;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use futures::{SinkExt, StreamExt};
use tokio::time::{Instant, sleep, timeout};
use tonic::Streaming;

use crate::seal::MAX_CONTENT_BYTES;

/// Time for which the same groups must be missing before a backup goes on without them. An election is shorter.
const STEADY_FOR: Duration = Duration::from_secs(5);
/// Longest further wait for that, in a cluster whose leaders keep changing.
const MAX_UNSTEADY: Duration = Duration::from_secs(60);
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

/// The parts of the cluster that a snapshot lacks.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Missing {
    pub shards: Vec<u16>,
    pub is_table_unconfirmed: bool,
}

/// Returns the snapshots, and updates `table` to a state that knows the projects and keys of all their rooms. After
/// `patience`, goes on without the groups that have no leader.
pub async fn take(
    client: &MetaClient,
    table: &mut ClusterTable,
    patience: Duration,
) -> Result<(Vec<HostSnapshot>, Missing)> {
    let began = Instant::now();
    let (mut before, mut steady_since) = (None, began);
    loop {
        let taken = Box::pin(attempt(client, table)).await;
        let missing = taken.as_ref().ok().map(|(_, missing)| missing.clone());
        if before != missing {
            (before, steady_since) = (missing, Instant::now());
        }
        let is_settled = |overdue| steady_since.elapsed() >= STEADY_FOR || overdue >= MAX_UNSTEADY;
        if before == Some(Missing::default()) || began.elapsed().checked_sub(patience).is_some_and(is_settled) {
            return taken.context("the cluster gives no snapshot; see `conclave status`");
        }
        drop(taken);
        sleep(RETRY_PAUSE).await;
    }
}

async fn attempt(client: &MetaClient, table: &mut ClusterTable) -> Result<(Vec<HostSnapshot>, Missing)> {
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
    let is_table_unconfirmed = !confirm(client, &addresses, table).await?;
    let mut missing: BTreeSet<u16> = (0..table.shard_count()).collect();
    for host in &mut hosts {
        host.shards.retain(|shard| u16::try_from(*shard).is_ok_and(|shard| missing.remove(&shard)));
    }
    ensure!(missing.len() < table.shard_count().into(), "no shard has a leader that answers at its advertised address");
    Ok((hosts, Missing { shards: Vec::from_iter(missing), is_table_unconfirmed }))
}

/// Reads `table` from the metadata group's leader. Returns false if there is none.
async fn confirm(client: &MetaClient, addresses: &[String], table: &mut ClusterTable) -> Result<bool> {
    let mut reads: FuturesUnordered<_> = addresses.iter().map(|address| client.read_table(address)).collect();
    let mut refusal = None;
    while let Some(read) = reads.next().await {
        match read {
            Ok(newest) if newest.cluster == table.cluster => {
                *table = newest;
                return Ok(true);
            }
            Err(error @ (MetaClientError::Token { .. } | MetaClientError::Refused { .. })) => refusal = Some(error),
            Ok(_) | Err(_) => {}
        }
    }
    match refusal {
        Some(error) => bail!(error),
        None => Ok(false),
    }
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
