//! Starts the nodes, and signs the credentials of a test's clients.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use conclave_auth::{AccessibleRooms, NewTokenContents, Rights, Role};
use conclave_cli::config;
use conclave_cli::roles::embedded::Embedding;
use conclave_client::Client;
use conclave_proto::v1::{CreateProjectRequest, CreateRoomRequest, ListRoomsRequest};
use conclave_storage::{DiskSpace, EngineView, Family, KeyRange};
use conclave_types::{Clock, FeatureLevel, Timestamp};
use tracing_subscriber::EnvFilter;

use crate::host::{self, MemoryHost};
use crate::time::RuntimeClock;
use crate::{DAY, Gateway, Worker, until};

/// The project that a new cluster has.
pub const PROJECT: &str = "default";
const CLUSTER_TOKEN: &str = "the-token-of-the-test-cluster";
/// Longer than any test moves the clock.
const OWNER_TOKEN_LIFETIME: Duration = DAY.saturating_mul(20 * 365);
/// The only settings that differ from the binary's defaults. The last lets nodes reach a [`crate::WebServer`].
const SETTINGS: [(&str, &str); 4] = [
    ("CONCLAVE_CLUSTER_TOKEN", CLUSTER_TOKEN),
    ("CONCLAVE_GATEWAY_HOSTS", host::ADDRESS),
    ("CONCLAVE_GATEWAY_MAIL_DOMAINS", "example.test"),
    ("CONCLAVE_GATEWAY_OUTGOING_ALLOW", "127.0.0.1"),
];

/// A host, gateways and workers. A `#[tokio::test]` can have one. `RUST_LOG` chooses what the nodes log.
pub struct TestCluster {
    /// The cluster's own clients use the first.
    pub gateways: Vec<Gateway>,
    pub workers: Vec<Worker>,
    host: MemoryHost,
    clock: Arc<dyn Clock>,
    settings: Vec<(String, String)>,
}

impl TestCluster {
    /// Starts a host, a gateway and a worker, and waits until they serve.
    pub async fn start() -> Result<TestCluster> {
        TestCluster::with_settings(&[]).await
    }

    /// Like [`Self::start`], with variables for gateways and workers, such as `("CONCLAVE_WORKER_LEASE", "5s")`.
    pub async fn with_settings(settings: &[(&str, &str)]) -> Result<TestCluster> {
        let filter = EnvFilter::try_from_default_env().unwrap_or_else(|_| "warn".into());
        // Another test in this process may have installed it already.
        let _ = tracing_subscriber::fmt().with_env_filter(filter).with_test_writer().try_init();
        let defaults = SETTINGS.iter().filter(|(name, _)| settings.iter().all(|(given, _)| given != name));
        let settings = defaults.chain(settings).map(|&(name, value)| (name.into(), value.into())).collect();
        let clock = Arc::new(RuntimeClock::start());
        let host = MemoryHost::start(CLUSTER_TOKEN.parse()?, clock.clone()).await?;
        until("the latest feature level", async || {
            ensure!(host.table()?.feature_level == FeatureLevel::LATEST);
            Ok(())
        })
        .await?;
        let mut cluster = TestCluster { gateways: Vec::new(), workers: Vec::new(), host, clock, settings };
        cluster.add_worker()?;
        cluster.add_gateway().await?;
        Ok(cluster)
    }

    pub async fn add_gateway(&mut self) -> Result<()> {
        let config = config::load_gateway(&Default::default(), &self.settings)?;
        self.gateways.push(Gateway::start(config, self.embedding())?);
        self.wait_until_served(PROJECT).await
    }

    pub fn add_worker(&mut self) -> Result<()> {
        self.add_adapted_worker(|_| ())
    }

    /// Adds a worker whose jobs `adapt` has changed.
    pub fn add_adapted_worker(&mut self, adapt: impl FnOnce(&mut conclave_worker::Worker)) -> Result<()> {
        let config = config::load_worker(&Default::default(), &self.settings)?;
        self.workers.push(Worker::start(&config, self.embedding(), adapt)?);
        Ok(())
    }

    /// Creates a project, and returns a client of its owner.
    pub async fn add_project(&self, project: &str) -> Result<Client> {
        self.owner(PROJECT)?.call(CreateProjectRequest { name: format!("projects/{project}") }).await?;
        self.wait_until_served(project).await?;
        self.owner(project)
    }

    /// Creates a room in [`PROJECT`], and returns a client of that project's owner.
    pub async fn add_room(&self, room: &str) -> Result<Client> {
        let owner = self.owner(PROJECT)?;
        owner.call(CreateRoomRequest { name: format!("rooms/{room}"), ..Default::default() }).await?;
        Ok(owner)
    }

    /// Restarts the host, so that every shard gets a leader that remembers nothing. Does not wait until it serves.
    pub async fn fail_over(&mut self) -> Result<()> {
        self.host.restart().await
    }

    /// Runs `work` while no write becomes durable.
    pub async fn with_paused_disk<T>(&self, work: impl Future<Output = T>) -> T {
        self.host.are_syncs_paused.send_replace(true);
        let result = work.await;
        self.host.are_syncs_paused.send_replace(false);
        result
    }

    /// Returns a client with [`Self::owner_token`].
    pub fn owner(&self, project: &str) -> Result<Client> {
        self.gateways[0].client(&self.owner_token(project)?)
    }

    /// Signs a token with all rights in the project, which also manages the cluster.
    pub fn owner_token(&self, project: &str) -> Result<String> {
        let contents = NewTokenContents {
            participant: "owner".parse()?,
            role: Role::User,
            rooms: AccessibleRooms::All,
            rights: Rights::owner(),
            lifetime: OWNER_TOKEN_LIFETIME,
        };
        let table = self.host.table()?;
        Ok(conclave_access::console_token(&table, &CLUSTER_TOKEN.parse()?, &project.parse()?, &contents, self.now()))
    }

    /// Signs a participant's token, as `conclave token create` does.
    pub fn token(&self, project: &str, contents: &NewTokenContents) -> Result<String> {
        let table = self.host.table()?;
        let key = conclave_access::signing_key_for_operator(&table, &CLUSTER_TOKEN.parse()?, &project.parse()?);
        Ok(conclave_auth::mint(&key.map_err(|error| anyhow!(error.message))?, contents, self.now()))
    }

    /// Returns the number of records that the host has read from its store.
    pub fn reads(&self) -> u64 {
        self.host.engine.state_reads()
    }

    /// True if the host stores a value that contains `text`.
    pub fn stores(&self, text: &str) -> bool {
        let mut pairs = self.host.engine.scan(Family::State, KeyRange { from: Vec::new(), to: vec![0xff] }).flatten();
        pairs.any(|(_, value)| value.windows(text.len()).any(|part| part == text.as_bytes()))
    }

    /// Lets the host measure a disk of 100 GiB with a reserve of 1 GiB, and this much free space.
    pub fn set_free_bytes(&self, free_bytes: u64) {
        self.host.engine.set_disk_space(DiskSpace { total_bytes: 100 << 30, free_bytes, reserve_bytes: 1 << 30 });
    }

    pub fn now(&self) -> Timestamp {
        self.clock.wall()
    }

    fn embedding(&self) -> Embedding {
        Embedding { network: self.host.network.clone(), clock: self.clock.clone(), stop: Default::default() }
    }

    async fn wait_until_served(&self, project: &str) -> Result<()> {
        for gateway in &self.gateways {
            let client = gateway.client(&self.owner_token(project)?)?;
            until("a gateway", async || Ok(client.call(ListRoomsRequest::default()).await?)).await?;
        }
        Ok(())
    }
}
