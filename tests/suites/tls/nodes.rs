//! Tests mutual TLS on the hosts' internal port. Every caller in these checks has the cluster token.

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use conclave_cluster::{ClusterToken, MetaClient};
use conclave_network::Network;
use conclave_proto::internal::v1::peer_service_client::PeerServiceClient;
use conclave_proto::internal::v1::{MuxMessage, PeerHello, PeerLane};
use conclave_tests::claims::says;
use conclave_tests::cluster::{CLUSTER_TOKEN, Cluster};
use conclave_tests::ledger::Ledger;
use conclave_tests::promise;
use conclave_tests::status::{fetch_host_status, whole};
use conclave_tests::tls::{CertificateFiles, ClusterCertificates, TestCa};
use conclave_workload::patience::{READY_WITHIN, eventually};
use futures::stream;
use tonic::Status;
use tonic::transport::Endpoint;

use crate::tls::with_tls_cluster;

/// Version of the protocol between hosts.
const PEER_PROTOCOL_VERSION: u32 = 1;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_on_mutual_tls_serves_writes_and_refuses_wrong_certificates() -> Result<()> {
    with_tls_cluster(3, async |cluster, certificates| {
        let mut writers = Ledger::open(cluster.connect(&cluster.token("writer").await?).await?, 1).await?;
        writers.flow(READY_WITHIN).await?;
        eventually("replicas that have caught up", || whole(cluster)).await?;
        ensure!(cluster.status()?.len() == 3, "conclave status does not list three hosts");

        check_internal_port_needs_certificate(cluster, certificates).await.context("the internal port")?;
        check_peer_impersonation_is_refused(cluster, certificates).await.context("the peer stream")?;
        check_wrong_certificate_name_refused(cluster, certificates).await.context("the dialer")?;
        check_host_stops_with_wrong_certificate(cluster, certificates).await.context("the start of a host")?;

        writers.flow(READY_WITHIN).await?;
        writers.close().await?.check()
    })
    .await
}

async fn check_internal_port_needs_certificate(cluster: &Cluster, certificates: &ClusterCertificates) -> Result<()> {
    const NAME: &str = "caller.invalid";
    let ca = &certificates.ca;
    let other_ca = TestCa::create(cluster.folder(), "other-ca")?;
    let token: ClusterToken = CLUSTER_TOKEN.parse()?;
    let fetch_status =
        async |network| MetaClient::over(network, token.clone()).host_status(cluster.host_address(0)).await;
    fetch_status(ca.network(Some(&certificates.caller))?).await.context("a caller with a valid certificate")?;
    for (caller, network) in [
        ("plain text", Network::System),
        ("no certificate", ca.network(None)?),
        ("a certificate of another CA", ca.network(Some(&other_ca.issue("caller", NAME)?))?),
        ("an expired certificate", ca.network(Some(&ca.issue_expired("expired", NAME)?))?),
    ] {
        promise!(fetch_status(network).await.is_err(), "a host served a caller with {caller}");
    }
    Ok(())
}

/// Opens Raft peer streams to host 0 while claiming to be host 1, each with a different certificate. Host 0 must accept
/// only the stream with host 1's certificate.
async fn check_peer_impersonation_is_refused(cluster: &Cluster, certificates: &ClusterCertificates) -> Result<()> {
    let node = fetch_host_status(cluster, 1).await?.node_uuid;
    let open = async |certificate: &CertificateFiles| {
        open_peer_stream(&certificates.ca.network(Some(certificate))?, cluster.host_address(0), node.clone()).await
    };
    for (owner, certificate) in [("host 2", &certificates.hosts[2]), ("a gateway", &certificates.caller)] {
        let refusal = open(certificate).await?.err();
        let refusal = refusal.with_context(|| format!("the certificate of {owner} was accepted for host 1"))?;
        says(refusal.message(), &["certificate"])?;
    }
    open(&certificates.hosts[1]).await?.context("the certificate of host 1 was refused")
}

/// Opens a peer stream and sends only the hello message, claiming to be `node`. The inner result is the host's answer
/// to the hello.
async fn open_peer_stream(network: &Network, address: &str, node: Bytes) -> Result<Result<(), Status>> {
    let hello = PeerHello {
        protocol_version: PEER_PROTOCOL_VERSION,
        cluster_proof: Bytes::copy_from_slice(&CLUSTER_TOKEN.parse::<ClusterToken>()?.proof_for_peer_handshake()),
        node_uuid: node,
        lane: PeerLane::Control.into(),
        ..PeerHello::default()
    };
    let channel = network.connect(&Endpoint::from_shared(format!("http://{address}"))?).await?;
    let messages = stream::iter([MuxMessage { hello: Some(hello), ..MuxMessage::default() }]);
    let answer = async { PeerServiceClient::new(channel).mux(messages).await?.into_inner().message().await };
    Ok(answer.await.map(drop))
}

/// Checks that a node refuses to connect to a server whose certificate is for another address, here that of host 1. A
/// host would refuse to start with such a certificate, so the test uses a gateway as the server.
async fn check_wrong_certificate_name_refused(cluster: &Cluster, certificates: &ClusterCertificates) -> Result<()> {
    let CertificateFiles { cert, key } = &certificates.hosts[1];
    let flags = [format!("--tls-cert={}", cert.display()), format!("--tls-key={}", key.display())];
    let server = cluster.start_extra_gateway_with_flags(&flags)?;
    let endpoint = Endpoint::from_shared(server.address.clone())?;
    // Retry until the error is about the server's name. The first attempts fail only because the server does not listen
    // yet.
    eventually("a refusal of the server's name", || async {
        let refusal = cluster.network_to_hosts().connect(&endpoint).await.err().context("the dialer has connected")?;
        says(&format!("{:#}", anyhow::Error::from(refusal)), &["not valid for name"])
    })
    .await
}

/// Starts host 2 with host 1's certificate, and then with an expired one. Leaves host 2 stopped.
async fn check_host_stops_with_wrong_certificate(
    cluster: &mut Cluster,
    certificates: &ClusterCertificates,
) -> Result<()> {
    const IP: &str = "127.0.0.4";
    cluster.stop_host(2).await?;
    let expired = certificates.ca.issue_expired("expired-host", IP)?;
    for (certificate, reason) in [(&certificates.hosts[1], IP), (&expired, "has expired")] {
        for (key, value) in certificates.node_environment(certificate) {
            cluster.set_host_environment(2, &key, Some(&value));
        }
        let earlier_log = cluster.host_log(2);
        cluster.start_host(2)?;
        let log = cluster.refused(2).await?;
        says(&log[earlier_log.len()..], &[&certificate.cert.display().to_string(), reason])?;
    }
    Ok(())
}
