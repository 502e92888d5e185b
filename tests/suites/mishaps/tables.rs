//! Tests which cluster table gateways and commands follow after a restore, or if a host founds a second cluster.

use std::fs;
use std::process::Command;

use anyhow::{Result, ensure};
use conclave_client::Client;
use conclave_cluster::MetaClient;
use conclave_proto::v1::{ErrorReason, GetRoomRequest};
use conclave_tests::claims::{says, within};
use conclave_tests::cluster::{CLUSTER_TOKEN, Cluster, binary, free_address};
use conclave_workload::patience::eventually;

#[tokio::test]
async fn revocation_confirmed_after_a_restore_holds_at_once() -> Result<()> {
    within(async {
        let mut cluster = Cluster::start(1, 1).await?;
        let eve = cluster.client_with_room("eve", "lab").await?;
        cluster.wait_for_latest_feature_level().await?;
        let data = cluster.data_folder(0);
        let backup = data.with_extension("backup");
        cluster.kill_host(0)?;
        ensure!(Command::new("cp").arg("-r").args([&data, &backup]).status()?.success(), "cp failed");
        cluster.start_host(0)?;
        for participant in ["ann", "bob", "cy"] {
            revoke(&cluster, participant).await?;
        }

        cluster.kill_host(0)?;
        fs::remove_dir_all(&data)?;
        fs::rename(&backup, &data)?;
        cluster.start_host(0)?;
        revoke(&cluster, "eve").await?;
        assert_eq!(read_room(&eve).await, Err(Some(ErrorReason::TokenRevoked)));
        eventually("a warning", || async { says(&cluster.gateway_log(), &["the cluster table went back"]) }).await
    })
    .await
}

#[tokio::test]
async fn second_cluster_is_ignored_and_reported_and_a_lost_majority_is_not_serving() -> Result<()> {
    within(async {
        let mut cluster = Cluster::start(3, 1).await?;
        cluster.client_with_room("eve", "lab").await?;
        cluster.wait_for_latest_feature_level().await?;
        eventually("three replicas", || conclave_tests::status::whole(&cluster)).await?;
        let token = cluster.token("eve").await?;
        let founder = cluster.host_address(0).to_owned();
        cluster.kill_host(0)?;
        cluster.wipe_host(0)?;
        cluster.set_host_flag(0, "--initial-hosts", &founder);
        cluster.start_host(0)?;

        let named = format!("{founder} belongs to cluster");
        let listen = free_address()?;
        eventually("a report of the foreign host", || async {
            says(&all_output(&cluster, &["status"])?, &[&named, "another node runs at this address", "serving"])?;
            says(&all_output(&cluster, &["doctor", "gateway", "--listen", &listen])?, &[&named])?;
            says(&cluster.gateway_log(), &["a host serves another cluster"])
        })
        .await?;
        cluster.restart_gateway()?;
        let eve = eventually("a connection", || cluster.connect(&token)).await?;
        assert_eq!(read_room(&eve).await, Ok(()));
        revoke(&cluster, "eve").await?;
        assert_eq!(read_room(&eve).await, Err(Some(ErrorReason::TokenRevoked)));

        cluster.kill_host(1)?;
        let hosts = MetaClient::new(CLUSTER_TOKEN.parse()?);
        let (last, read) = tokio::join!(cluster.fetch_host_status_record(2), hosts.read_table(cluster.host_address(2)));
        ensure!(read.is_err(), "a host without a majority confirmed its table");
        says(&last?["state"].to_string(), &["cut off from their leader or majority", "shard 0"])
    })
    .await
}

async fn revoke(cluster: &Cluster, participant: &str) -> Result<()> {
    let arguments = ["participants", "revoke", participant, "--address", &cluster.address()];
    eventually("a revocation", || cluster.run_as_operator(&arguments)).await.map(drop)
}

async fn read_room(client: &Client) -> Result<(), Option<ErrorReason>> {
    let request = GetRoomRequest { name: "rooms/lab".into(), ..Default::default() };
    client.get_room(request).await.map(drop).map_err(|error| error.reason)
}

/// Runs a command against all hosts, and returns its standard output and standard error.
fn all_output(cluster: &Cluster, arguments: &[&str]) -> Result<String> {
    let hosts = ["--hosts", &cluster.running_host_addresses(), "--cluster-token", CLUSTER_TOKEN];
    let output = Command::new(binary()?).args(arguments).args(hosts).output()?;
    Ok(String::from_utf8([output.stdout, output.stderr].concat())?)
}
