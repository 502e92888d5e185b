//! A small test client for a gateway's MCP endpoint and management API, and helpers that create keys for that client.

mod answer;
mod window;

use std::time::Duration;

use anyhow::{Result, ensure};
use conclave_workload::patience::eventually;

pub use self::answer::{Answer, Events};
pub use self::window::{NEWEST_PROTOCOL, Window};
use crate::cluster::{CLUSTER_TOKEN, Cluster, Gateway};

/// Starts a cluster whose gateway ends an agent's claim on a task once the agent has been inactive for `claim_ttl`. Add
/// further gateways with [`start_extra_gateway`], because gateways started in other ways do not get this setting.
pub async fn start_cluster(hosts: usize, shards: u16, claim_ttl: Duration) -> Result<Cluster> {
    Cluster::start_with(hosts, shards, &[("CONCLAVE_GATEWAY_MESH_CLAIM_TTL", &seconds(claim_ttl))]).await
}

/// Starts one more gateway. `claim_ttl` becomes its `--mesh-claim-ttl`: how long a silent agent keeps its tasks.
pub fn start_extra_gateway(cluster: &Cluster, claim_ttl: Duration) -> Result<Gateway> {
    cluster.start_extra_gateway_with_flags(&["--mesh-claim-ttl".to_owned(), seconds(claim_ttl)])
}

/// Creates a key with the scope `mesh` for the account `name`, and waits until the gateway at the cluster's address
/// accepts the key.
///
/// # Panics
///
/// Panics if the cluster is not ready in time.
pub async fn create_account_key(cluster: &Cluster, name: &str) -> String {
    match create_account_key_and_wait(cluster, name).await {
        Ok(key) => key,
        Err(error) => panic!("no key for the account {name}: {error:#}\n{}", cluster.last_lines(20)),
    }
}

/// Waits until the gateway at `address` accepts an account's key and can list the account's meshworks (teams of
/// agents). Listing works only once the cluster is at feature level 2 and every shard has a leader.
pub async fn wait_until_gateway_lists_meshworks(address: &str, key: &str) -> Result<()> {
    let account = Window::new(address, key);
    eventually("a gateway that serves meshworks", || async {
        let answer = account.get("/meshworks").await?;
        ensure!(answer.status == 200, "{answer:?}");
        Ok(())
    })
    .await
}

async fn create_account_key_and_wait(cluster: &Cluster, name: &str) -> Result<String> {
    let hosts: Vec<&str> = (0..cluster.hosts()).map(|host| cluster.host_address(host)).collect();
    let hosts = hosts.join(",");
    let command = ["token", "create", "--hosts", &hosts, "--cluster-token", CLUSTER_TOKEN];
    let command = [&command[..], &["--name", name, "--scope", "mesh"]].concat();
    let key = eventually("a token", || async { Ok(cluster.run(&command)?.trim().to_owned()) }).await?;
    wait_until_gateway_lists_meshworks(&cluster.address(), &key).await?;
    Ok(key)
}

fn seconds(duration: Duration) -> String {
    format!("{}s", duration.as_secs())
}
