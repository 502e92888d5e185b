//! Queries the status of the hosts' replicas through the admin API.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail, ensure};
use conclave_cluster::{ClusterToken, Replica, proof};
use conclave_proto::internal::v1::admin_service_client::AdminServiceClient;
use conclave_proto::internal::v1::{
    GetHostStatusRequest, GetHostStatusResponse, ShardStatus, TransferLeadershipRequest,
};
use conclave_types::NodeUuid;
use conclave_workload::patience::eventually;
use tokio::time::Instant;
use tonic::Request;
use tonic::transport::Endpoint;

use crate::cluster::{CLUSTER_TOKEN, Cluster};

/// Timeout of a status request to a running host.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// Time allowed for followers to catch up. Followers learn of a commit up to 100 ms after the leader, so under load
/// they are always slightly behind.
const FOLLOWERS_APPLY_WITHIN: Duration = Duration::from_millis(250);
const POLL: Duration = Duration::from_millis(50);

pub async fn fetch_host_status(cluster: &Cluster, host: usize) -> Result<GetHostStatusResponse> {
    let token: ClusterToken = CLUSTER_TOKEN.parse().context("the cluster token")?;
    let endpoint = Endpoint::from_shared(format!("http://{}", cluster.host_address(host)))?;
    let ask = async {
        let channel = cluster.network_to_hosts().connect(&endpoint).await?;
        let mut request = Request::new(GetHostStatusRequest {});
        request.metadata_mut().insert(proof::METADATA_KEY, proof::token_proof_header_value(&token));
        Ok(AdminServiceClient::new(channel).get_host_status(request).await?.into_inner())
    };
    tokio::time::timeout(ANSWER_WITHIN, ask).await.context("no answer")?
}

/// Makes the leader of shard 0 hand over to the host `to`, and waits until it leads.
pub async fn transfer_leadership(cluster: &Cluster, to: usize) -> Result<()> {
    let token: ClusterToken = CLUSTER_TOKEN.parse().context("the cluster token")?;
    eventually("a leader transfer", || async {
        let replica = fetch_host_status(cluster, to)
            .await?
            .shards
            .into_iter()
            .find(|status| status.shard == 0)
            .context("the host has no replica")?;
        if replica.leading {
            return Ok(());
        }
        let shards = cluster.shards()?;
        let leader = shards.first().and_then(|shard| shard["leader"].as_str()).context("the shard has no leader")?;
        let channel = cluster.network_to_hosts().connect(&Endpoint::from_shared(format!("http://{leader}"))?).await?;
        let mut request = Request::new(TransferLeadershipRequest { shard: 0, to_replica_id: replica.replica_id });
        request.metadata_mut().insert(proof::METADATA_KEY, proof::token_proof_header_value(&token));
        AdminServiceClient::new(channel).transfer_leadership(request).await?;
        bail!("host {to} does not lead yet")
    })
    .await
}

/// Checks that all Raft groups, including the metadata group, are fully replicated. The error names the failed
/// condition:
/// - Every replica that the cluster table lists is running with the listed replica id, and is a voter.
/// - Every replica has applied all entries that any replica had applied when the check began.
/// - No group has a voter that the cluster table does not list.
/// - Every group has a leader.
pub async fn whole(cluster: &Cluster) -> Result<()> {
    check_full_replication_on_hosts(cluster, &(0..cluster.hosts()).collect::<Vec<_>>()).await
}

/// Checks that all groups are fully replicated, like [`whole`]. Unlike that check, it passes even if a host that holds
/// no replicas does not answer.
pub async fn check_replication_on_answering_hosts(cluster: &Cluster) -> Result<()> {
    let mut answering = Vec::new();
    for host in cluster.running_hosts() {
        if fetch_host_status(cluster, host).await.is_ok() {
            answering.push(host);
        }
    }
    check_full_replication_on_hosts(cluster, &answering).await
}

async fn check_full_replication_on_hosts(cluster: &Cluster, hosts: &[usize]) -> Result<()> {
    // First read the highest applied index of each group, then require every replica to reach it.
    let reached = furthest(&groups(cluster, hosts).await?);
    let deadline = Instant::now() + FOLLOWERS_APPLY_WITHIN;
    loop {
        match check_all_groups_caught_up(cluster, hosts, &reached).await {
            Err(_) if Instant::now() < deadline => tokio::time::sleep(POLL).await,
            verdict => return verdict,
        }
    }
}

async fn check_all_groups_caught_up(
    cluster: &Cluster,
    hosts: &[usize],
    reached: &BTreeMap<Option<u32>, u64>,
) -> Result<()> {
    let now = groups(cluster, hosts).await?;
    let table = cluster.table().await?;
    for (id, shard) in table.shards() {
        let group = Some(u32::from(id.0));
        agree(&shard.replicas, group, &now, reached).with_context(|| format!("shard {}", id.0))?;
    }
    agree(&table.meta_replicas, None, &now, reached).context("the metadata group")
}

/// Returns the highest index in the Raft log of any host. The cluster must have exactly one shard.
pub async fn highest_log_index(cluster: &Cluster) -> Result<u64> {
    let mut end = 0;
    for host in 0..cluster.hosts() {
        let last = status_of_only_shard(cluster, host).await?.last_index.unwrap_or_default();
        end = end.max(last);
    }
    Ok(end)
}

/// Repeats `work`, which returns its number of unexpected log entries, until it has none. Gateways store usage and audit
/// events in the same log every few seconds, whereas a defect adds entries to every attempt.
pub async fn expect_no_extra_entries(work: impl AsyncFn(usize) -> Result<u64>) -> Result<()> {
    const ATTEMPTS: usize = 8;
    let mut counts = Vec::new();
    while counts.last() != Some(&0) {
        ensure!(counts.len() < ATTEMPTS, "every attempt added unexpected entries to the log: {counts:?}");
        counts.push(Box::pin(work(counts.len())).await?);
    }
    Ok(())
}

/// Returns true if all of `hosts` have purged Raft log entries beyond `index`. A replica whose log ends at `index` can
/// then catch up only from a snapshot. The cluster must have exactly one shard.
pub async fn have_purged_log_beyond(cluster: &Cluster, hosts: &[usize], index: u64) -> Result<bool> {
    for host in hosts {
        if status_of_only_shard(cluster, *host).await?.purged_index.is_none_or(|purged| purged <= index) {
            return Ok(false);
        }
    }
    Ok(true)
}

async fn status_of_only_shard(cluster: &Cluster, host: usize) -> Result<ShardStatus> {
    let status = fetch_host_status(cluster, host).await.with_context(|| format!("host {host}"))?;
    let [shard]: [ShardStatus; 1] = status.shards.try_into().map_err(|_| anyhow!("a cluster of one shard"))?;
    Ok(shard)
}

/// Replica statuses by shard and node. The key `None` is the metadata group.
type Groups = BTreeMap<Option<u32>, BTreeMap<NodeUuid, ShardStatus>>;

async fn groups(cluster: &Cluster, hosts: &[usize]) -> Result<Groups> {
    let mut groups = Groups::new();
    for &host in hosts {
        let status = fetch_host_status(cluster, host).await.with_context(|| format!("host {host}"))?;
        let node = NodeUuid(status.node_uuid.as_ref().try_into().context("a node's uuid")?);
        let shards = status.shards.into_iter().map(|shard| (Some(shard.shard), shard));
        for (group, replica) in shards.chain(status.metadata.map(|metadata| (None, metadata))) {
            groups.entry(group).or_default().insert(node, replica);
        }
    }
    Ok(groups)
}

fn furthest(groups: &Groups) -> BTreeMap<Option<u32>, u64> {
    let applied = |replicas: &BTreeMap<NodeUuid, ShardStatus>| {
        replicas.values().filter_map(|replica| replica.applied_index).max().unwrap_or_default()
    };
    groups.iter().map(|(group, replicas)| (*group, applied(replicas))).collect()
}

fn agree(listed: &[Replica], group: Option<u32>, now: &Groups, reached: &BTreeMap<Option<u32>, u64>) -> Result<()> {
    let replicas = now.get(&group).context("nobody has a replica")?;
    let reached = reached.get(&group).copied().unwrap_or_default();
    let voters: BTreeSet<u64> = listed.iter().map(|replica| replica.replica.0).collect();
    for Replica { replica, node, .. } in listed {
        let status = replicas.get(node).with_context(|| format!("no replica on {node:?}"))?;
        ensure!(status.replica_id == replica.0, "the replica on {node:?} is {}, not {replica:?}", status.replica_id);
        if let Some(reason) = &status.stopped_reason {
            bail!("the replica on {node:?} has stopped: {reason}");
        }
        let its_voters: BTreeSet<u64> = status.voters.iter().copied().collect();
        ensure!(its_voters == voters && status.learners.is_empty(), "the replica on {node:?} knows {its_voters:?}");
        let applied = status.applied_index.unwrap_or_default();
        ensure!(applied >= reached, "the replica on {node:?} has applied {applied} of {reached}");
    }
    ensure!(replicas.values().any(|replica| replica.leading), "nobody leads");
    Ok(())
}
