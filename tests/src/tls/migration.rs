//! Moves a running cluster from plain text to TLS, by the steps of `docs/tls.md`.

use anyhow::{Context, Result, ensure};
use conclave_client::Client;
use conclave_cluster::MetaClient;
use conclave_proto::v1::ListRoomsRequest;
use conclave_workload::patience::{READY_WITHIN, eventually};

use super::{ClusterCertificates, TestCa};
use crate::cluster::{CLUSTER_TOKEN, Cluster, binary};
use crate::ledger::Ledger;
use crate::promise;
use crate::status::whole;

const MODE: &str = "CONCLAVE_CLUSTER_NODE_TLS_MODE";
const ACCEPT_PLAIN: &str = "CONCLAVE_GATEWAY_TLS_ACCEPT_PLAIN";
/// Number of rooms to which each client writes.
const ROOMS: usize = 2;

/// Moves a plain-text cluster to TLS by rolling restarts while clients write without a pause. Fails if a write fails or
/// is lost, or if a port still serves plain text at the end. The first restart of each node also upgrades the node to
/// the current binary.
pub async fn move_to_tls_under_load(cluster: &mut Cluster) -> Result<()> {
    let ca = TestCa::create(cluster.folder(), "cluster-ca")?;
    let certificates = ClusterCertificates::issue(ca, cluster.host_addresses())?;
    let client = cluster.client_with_room("writer", "before").await?;
    let mut plain_writers = Ledger::open_with_room_prefix(client, "plain", ROOMS).await?;
    plain_writers.flow(READY_WITHIN).await?;

    migrate_nodes_to_mutual_tls(cluster, &certificates, &mut plain_writers).await?;

    for (key, value) in certificates.gateway_environment() {
        cluster.set_gateway_environment(&key, Some(&value));
    }
    cluster.set_gateway_environment(ACCEPT_PLAIN, Some("true"));
    restart_gateway(cluster, &mut plain_writers).await.context("with --tls-accept-plain")?;
    cluster.use_tls_to_gateway(&certificates.ca)?;
    let client = cluster.client_with_room("writer", "before").await?;
    let mut tls_writers = Ledger::open_with_room_prefix(client, "tls", ROOMS).await?;
    tls_writers.flow(READY_WITHIN).await?;
    check_no_write_failed(plain_writers).await.context("the plain-text client")?;

    cluster.set_gateway_environment(ACCEPT_PLAIN, None);
    restart_gateway(cluster, &mut tls_writers).await.context("without --tls-accept-plain")?;
    check_no_write_failed(tls_writers).await.context("the TLS client")?;
    check_plain_text_is_refused(cluster).await
}

/// Restarts each host gracefully with the current binary. Waits before each restart, and after the last one, until all
/// replicas have caught up.
pub async fn restart_hosts_one_by_one(cluster: &mut Cluster) -> Result<()> {
    eventually("replicas that have caught up", || whole(cluster)).await?;
    for host in 0..cluster.hosts() {
        cluster.upgrade_host(host).await?;
        eventually(&format!("replicas that have caught up after the restart of host {host}"), || whole(cluster))
            .await?;
    }
    Ok(())
}

/// Switches the hosts and the gateway to each mode of mutual TLS in turn: `accept`, `prefer` and `require`.
async fn migrate_nodes_to_mutual_tls(
    cluster: &mut Cluster,
    certificates: &ClusterCertificates,
    writers: &mut Ledger,
) -> Result<()> {
    for (host, certificate) in certificates.hosts.iter().enumerate() {
        for (key, value) in certificates.node_environment(certificate) {
            cluster.set_host_environment(host, &key, Some(&value));
        }
    }
    for (key, value) in certificates.node_environment(&certificates.caller) {
        cluster.set_gateway_environment(&key, Some(&value));
    }
    for mode in ["accept", "prefer", "require"] {
        for host in 0..cluster.hosts() {
            cluster.set_host_environment(host, MODE, Some(mode));
        }
        cluster.set_gateway_environment(MODE, Some(mode));
        restart_hosts_one_by_one(cluster).await.with_context(|| format!("hosts in mode {mode}"))?;
        restart_gateway(cluster, writers).await.with_context(|| format!("the gateway in mode {mode}"))?;
        // Every host serves TLS after the first step of the migration, so the test's operator commands can use TLS from
        // then on.
        cluster.enable_tls_for_host_calls(certificates)?;
    }
    Ok(())
}

async fn restart_gateway(cluster: &mut Cluster, writers: &mut Ledger) -> Result<()> {
    cluster.restart_gateway_with_binary(&binary()?).await?;
    writers.flow(READY_WITHIN).await.map(drop)
}

async fn check_no_write_failed(writers: Ledger) -> Result<()> {
    let account = writers.close().await?;
    account.check()?;
    ensure!(account.acknowledged > 0, "nothing was written");
    promise!(account.unknown + account.refused == 0, "writes failed: {account}; {} refused", account.refused);
    eprintln!("{account}");
    Ok(())
}

async fn check_plain_text_is_refused(cluster: &Cluster) -> Result<()> {
    let operator = MetaClient::new(CLUSTER_TOKEN.parse()?);
    for address in cluster.host_addresses() {
        promise!(operator.host_status(address).await.is_err(), "the host at {address} still serves plain text");
    }
    let token = cluster.token("writer").await?;
    let call = async {
        let client = Client::connect(cluster.gateway_address(), &token).await?;
        client.list_rooms(ListRoomsRequest::default()).await
    };
    promise!(call.await.is_err(), "the gateway still serves plain text");
    Ok(())
}
