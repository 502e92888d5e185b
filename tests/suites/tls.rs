//! Tests TLS for clients and mutual TLS between nodes, with real processes and with other projects' TLS clients.

mod certificates;
mod dev;
mod nodes;
mod renewal;
mod tools;

use anyhow::{Context, Result};
use conclave_tests::claims::within;
use conclave_tests::cluster::Cluster;
use conclave_tests::node::{EditorOptions, Kit, Protocol, report_skipped};
use conclave_tests::tls::{ClusterCertificates, move_to_tls_under_load};

const SHARDS: u16 = 2;
/// Room that exists in every cluster that [`with_tls_cluster`] starts.
const ROOM: &str = "studio";
/// Number of lines of each log that a failed test prints.
const LAST_LINES: usize = 30;

/// Runs a test on a cluster that uses TLS on all connections, once that cluster serves requests.
async fn with_tls_cluster(
    hosts: usize,
    test: impl AsyncFnOnce(&mut Cluster, &ClusterCertificates) -> Result<()>,
) -> Result<()> {
    let (mut cluster, certificates) = Cluster::start_with_tls(hosts, SHARDS)?;
    let tested = within(Box::pin(async {
        cluster.client_with_room("writer", ROOM).await?;
        test(&mut cluster, &certificates).await
    }));
    tested.await.with_context(|| cluster.last_lines(LAST_LINES))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_plain_text_cluster_moves_to_tls_without_a_failed_write() -> Result<()> {
    let mut cluster = Cluster::start(3, SHARDS).await?;
    within(Box::pin(move_to_tls_under_load(&mut cluster))).await.with_context(|| cluster.last_lines(LAST_LINES))
}

#[tokio::test]
async fn editors_exchange_text_over_wss() -> Result<()> {
    let kit = match Kit::find() {
        Ok(kit) => kit,
        Err(lack) => {
            report_skipped("editors_exchange_text_over_wss", &lack);
            return Ok(());
        }
    };
    with_tls_cluster(1, async |cluster, certificates| {
        let kit = kit.trusting(&certificates.ca.file);
        let (gateway, token) = (cluster.address(), cluster.token("editor").await?);
        let open = |protocol| {
            let (gateway, token) = (gateway.as_str(), token.as_str());
            kit.open(EditorOptions { protocol, gateway, room: ROOM, document: "notes", token, create: None })
        };
        let (mut writer, mut reader) = (open(Protocol::YWebsocket)?, open(Protocol::Hocuspocus)?);
        writer.append("hello over TLS").await?;
        reader.until("the other editor's text", |state| state.text == "hello over TLS").await.map(drop)
    })
    .await
}
