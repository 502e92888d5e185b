//! Replaces the certificate files and the CA of a running cluster while a session stays open.

use std::fs;

use anyhow::{Context, Result, ensure};
use conclave_client::Session;
use conclave_cluster::MetaClient;
use conclave_network::Network;
use conclave_proto::v1::{NewItem, SendItemsRequest};
use conclave_tests::claims::says;
use conclave_tests::cluster::{CLUSTER_TOKEN, Cluster};
use conclave_tests::promise;
use conclave_tests::tls::{ClusterCertificates, GATEWAY_IP, TestCa, restart_hosts_one_by_one};
use conclave_workload::patience::eventually;

use crate::tls::tools::presents_certificate;
use crate::tls::{ROOM, with_tls_cluster};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replaced_certificates_and_ca_take_effect_while_a_session_stays_open() -> Result<()> {
    with_tls_cluster(3, async |cluster, certificates| {
        let client = cluster.connect(&cluster.token("writer").await?).await?;
        let session = Session::open(&client, &format!("rooms/{ROOM}")).await?;
        send_item(&session, 1).await?;
        check_broken_key_is_ignored(cluster, certificates).await.context("a broken key")?;
        send_item(&session, 2).await?;

        let renewed = certificates.ca.issue("renewed-gateway", GATEWAY_IP)?;
        certificates.gateway.overwrite_with(&renewed)?;
        eventually("the gateway's renewed certificate", || async {
            ensure!(presents_certificate(cluster.gateway_address(), &renewed).await?, "it presents another one");
            Ok(())
        })
        .await?;
        send_item(&session, 3).await?;

        rotate_ca(cluster, certificates).await.context("the rotation of the CA")?;
        send_item(&session, 4).await?;
        // Connections that were open before the CA rotation stay open. The restarts force the gateway, and the hosts
        // that have not restarted yet, to connect again with their reloaded certificate files.
        restart_hosts_one_by_one(cluster).await?;
        send_item(&session, 5).await?;
        promise!(session.resumes() == 0, "the session's stream broke {} times", session.resumes());
        cluster.client_with_room("newcomer", "after").await.map(drop)
    })
    .await
}

/// Sends one item, and checks that the item gets the position `number` in its queue.
async fn send_item(session: &Session, number: u64) -> Result<()> {
    let parent = format!("rooms/{ROOM}/queues/jobs");
    let request = SendItemsRequest { parent, items: vec![NewItem::default()], ..Default::default() };
    let sent = session.send_items(request).await.with_context(|| format!("item {number}"))?;
    promise!(sent.first_item == number, "item {number} was stored as item {}", sent.first_item);
    Ok(())
}

async fn check_broken_key_is_ignored(cluster: &Cluster, certificates: &ClusterCertificates) -> Result<()> {
    let key = fs::read(&certificates.gateway.key)?;
    fs::write(&certificates.gateway.key, &key[..key.len() / 2])?;
    eventually("the gateway's warning", || async { says(&cluster.gateway_log(), &["cannot reload"]) }).await?;
    let is_kept = presents_certificate(cluster.gateway_address(), &certificates.gateway).await?;
    promise!(is_kept, "the gateway no longer presents its old certificate");
    Ok(())
}

/// Moves all nodes to a new CA in three steps: trust both CAs, replace the certificates, trust only the new CA.
async fn rotate_ca(cluster: &mut Cluster, old: &ClusterCertificates) -> Result<()> {
    let new = ClusterCertificates::issue(TestCa::create(cluster.folder(), "new-ca")?, cluster.host_addresses())?;
    // Issue a client certificate from the old CA, into separate files. The rotation overwrites the cluster's existing
    // certificate files.
    let old_caller = old.ca.issue("old-caller", "caller.invalid")?;
    let (old_ca, new_ca) = (old.ca.authority.certificate_pem(), new.ca.authority.certificate_pem());

    fs::write(&old.ca.file, format!("{old_ca}{new_ca}"))?;
    wait_until_hosts_accept_caller(cluster, &old.ca.network(Some(&new.caller))?).await.context("with both CAs")?;

    for (files, replacement) in old.hosts.iter().zip(&new.hosts) {
        files.overwrite_with(replacement)?;
    }
    old.caller.overwrite_with(&new.caller)?;
    old.gateway.overwrite_with(&new.gateway)?;
    // The caller keeps its old certificate, but now trusts only the new CA. It can therefore connect only to hosts that
    // present their new certificates.
    let old_caller = new.ca.network(Some(&old_caller))?;
    wait_until_hosts_accept_caller(cluster, &old_caller).await.context("with new certificates")?;

    fs::write(&old.ca.file, new_ca)?;
    for address in cluster.host_addresses() {
        eventually("a refusal of the old CA", || async {
            ensure!(fetch_status(&old_caller, address).await.is_err(), "the host at {address} still trusts the old CA");
            Ok(())
        })
        .await?;
    }
    cluster.enable_tls_for_host_calls(&new)?;
    cluster.use_tls_to_gateway(&new.ca)
}

async fn wait_until_hosts_accept_caller(cluster: &Cluster, network: &Network) -> Result<()> {
    for address in cluster.host_addresses() {
        eventually("a host that serves the caller", || fetch_status(network, address)).await?;
    }
    Ok(())
}

/// Requests a host's status on a new connection.
async fn fetch_status(network: &Network, address: &str) -> Result<()> {
    MetaClient::over(network.clone(), CLUSTER_TOKEN.parse()?).host_status(address).await?;
    Ok(())
}
