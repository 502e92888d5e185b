//! A cluster with a room, and an API key that signs tokens as MeshAgent's libraries do.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use conclave_auth::api_key;
use conclave_client::Client;
use conclave_proto::v1::GetCallerRequest;
use conclave_tests::cluster::{CLUSTER_TOKEN, Cluster, STABLE_LEADERS};
use conclave_tests::node::{report_skipped, test_name};
use conclave_tests::site::{Need, enclosed};
use conclave_workload::patience::eventually;
use jsonwebtoken::{EncodingKey, Header};
use serde_json::{Value, json};

use super::sdk;
use super::socket::Socket;

pub const ROOM: &str = "lab";
pub const ROOM_PATH: &str = "rooms/lab";
/// Time limit of one test, far above the normal duration.
const WITHIN: Duration = Duration::from_secs(300);

pub struct Fixture {
    pub cluster: Cluster,
    /// A gRPC client with the name `native` and the scope `admin`.
    pub client: Client,
    /// An API key in MeshAgent's format.
    pub key: String,
}

/// Runs a test that starts no SDK.
pub fn with_cluster(hosts: usize, test: impl AsyncFnOnce(&mut Fixture) -> Result<()>) {
    enclosed(&[], WITHIN, || run(hosts, test));
}

/// Runs a test in a network that has only loopback, because the SDKs default to their maker's servers.
pub fn with_sdks(hosts: usize, test: impl AsyncFnOnce(&mut Fixture) -> Result<()>) {
    match sdk::folder() {
        Ok(_) => enclosed(&[Need::Isolation], WITHIN, || run(hosts, test)),
        Err(lack) => report_skipped(&test_name(), &lack),
    }
}

async fn run(hosts: usize, test: impl AsyncFnOnce(&mut Fixture) -> Result<()>) -> Result<()> {
    let mut fixture = Box::pin(Fixture::start(hosts)).await?;
    Box::pin(test(&mut fixture)).await.with_context(|| fixture.cluster.last_lines(10))?;
    let crashes = [fixture.cluster.ended()?, fixture.cluster.panics()].concat();
    ensure!(crashes.is_empty(), "nodes crashed: {crashes:?}");
    Ok(())
}

/// Returns an `api` grant with every section that the edge reads.
pub fn all_apis() -> Value {
    let sections = ["queues", "messaging", "sync", "storage", "developer", "agents", "secrets", "admin"];
    sections.into_iter().map(|section| (section, json!({}))).collect()
}

impl Fixture {
    async fn start(hosts: usize) -> Result<Fixture> {
        let environment = [STABLE_LEADERS, ("CONCLAVE_GATEWAY_OUTGOING_ALLOW", "loopback")];
        let cluster = Cluster::start_with(hosts, 1, &environment).await?;
        let client = cluster.client_with_room("native", ROOM).await?;
        cluster.wait_for_latest_feature_level().await?;
        let mut fixture = Fixture { cluster, client, key: String::new() };
        fixture.key =
            eventually("a key", || async { fixture.manage(&["keys", "create", "--format", "meshagent"]) }).await?;
        fixture.wait_for_gateway(&fixture.cluster.address()).await?;
        Ok(fixture)
    }

    /// Runs a command that manages the project, and returns its output.
    pub fn manage(&self, command: &[&str]) -> Result<String> {
        let address = self.cluster.address();
        let flags = ["--address", &address, "--hosts", self.cluster.host_address(0), "--cluster-token", CLUSTER_TOKEN];
        Ok(self.cluster.run(&[command, &flags].concat())?.trim().to_owned())
    }

    /// Waits until the gateway at `address` accepts the key.
    pub async fn wait_for_gateway(&self, address: &str) -> Result<()> {
        eventually("a gateway that knows the key", || async {
            Client::connect(address, &self.key).await?.call(GetCallerRequest {}).await?;
            Ok(())
        })
        .await
    }

    /// Returns a token for [`ROOM`].
    pub fn token(&self, name: &str, api: Value) -> Result<String> {
        self.sign(name, json!([{"name": "room", "scope": ROOM}, {"name": "api", "scope": api}]))
    }

    pub fn sign(&self, name: &str, grants: Value) -> Result<String> {
        let key = api_key::split(&self.key).context("not an API key")?;
        let project = key.project.context("the key names no project")?.to_string();
        let claims = json!({"name": name, "grants": grants, "sub": project, "kid": key.kid, "version": "0.56.0"});
        Ok(jsonwebtoken::encode(&Header::default(), &claims, &EncodingKey::from_secret(key.secret.as_bytes())?)?)
    }

    /// Connects a participant with [`all_apis`].
    pub async fn join(&self, name: &str) -> Result<Socket> {
        self.join_with(name, all_apis()).await
    }

    pub async fn join_with(&self, name: &str, api: Value) -> Result<Socket> {
        Socket::join(&self.cluster.address(), ROOM, &self.token(name, api)?).await
    }
}
