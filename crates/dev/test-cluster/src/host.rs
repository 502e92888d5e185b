//! The cluster's only host, which keeps its data in memory and writes its log on the test's thread.

use std::sync::Arc;

use anyhow::{Context, Result};
use conclave_cluster::{ClusterOptions, ClusterTable, ClusterToken, DataFolder, FoundingOptions, Origin};
use conclave_host::{Blocking, Host, HostOptions, HostResources};
use conclave_network::Network;
use conclave_raft::Step;
use conclave_storage::MemoryEngine;
use conclave_types::Clock;
use tempfile::TempDir;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::network::Dialer;

/// Only a name: nothing listens on this port.
pub const ADDRESS: &str = "localhost:7001";
/// More than one, so that code which assumes a common order of all rooms fails.
const SHARDS: u16 = 2;

pub struct MemoryHost {
    /// A network in which every address leads to the host.
    pub network: Network,
    /// While this is true, no write becomes durable.
    pub are_syncs_paused: watch::Sender<bool>,
    pub engine: Arc<MemoryEngine>,
    /// `None` during a restart.
    running: Option<Running>,
    dialer: Arc<Dialer>,
    token: ClusterToken,
    clock: Arc<dyn Clock>,
    /// Holds the host's identity.
    folder: TempDir,
}

struct Running {
    host: Host,
    log_tasks: JoinSet<()>,
}

impl MemoryHost {
    pub async fn start(token: ClusterToken, clock: Arc<dyn Clock>) -> Result<MemoryHost> {
        let dialer = Arc::new(Dialer::default());
        let mut host = MemoryHost {
            network: Network::Other(dialer.clone()),
            are_syncs_paused: watch::Sender::new(false),
            engine: Arc::new(MemoryEngine::new()),
            running: None,
            dialer,
            token,
            clock,
            folder: TempDir::new()?,
        };
        host.restart().await?;
        Ok(host)
    }

    /// Starts the host from its store, after it has lost its memory and its writes that were not synced.
    pub async fn restart(&mut self) -> Result<()> {
        if let Some(Running { host, mut log_tasks }) = self.running.take() {
            host.stop().await;
            log_tasks.shutdown().await;
            self.engine.crash();
        }
        let resources = HostResources {
            folder: DataFolder::open(self.folder.path(), &self.token, Origin::founder(vec![ADDRESS.into()], ADDRESS)?)?,
            engine: self.engine.clone(),
            clock: self.clock.clone(),
            incoming: self.dialer.listen(),
            blocking: Blocking::Inline,
        };
        let (mut log_tasks, paused) = (JoinSet::new(), self.are_syncs_paused.subscribe());
        let options = options(self.token.clone(), self.network.clone());
        let starting = Host::start(options, resources, |mut writer, mut syncer| {
            log_tasks.spawn(async move { while matches!(writer.step().await, Step::Done) {} });
            log_tasks.spawn(pausable(paused, async move { while matches!(syncer.step().await, Step::Done) {} }));
        });
        let host = Box::pin(starting).await?;
        self.running = Some(Running { host, log_tasks });
        Ok(())
    }

    pub fn table(&self) -> Result<Arc<ClusterTable>> {
        let running = self.running.as_ref().context("the host is stopped")?;
        running.host.table().borrow().clone().context("the cluster has no table yet")
    }
}

async fn pausable(mut paused: watch::Receiver<bool>, work: impl Future<Output = ()>) {
    let mut work = std::pin::pin!(work);
    while paused.wait_for(|is_paused| !is_paused).await.is_ok() {
        tokio::select! {
            biased;
            _ = paused.changed() => {}
            () = &mut work => return,
        }
    }
}

fn options(token: ClusterToken, network: Network) -> HostOptions {
    HostOptions {
        cluster: ClusterOptions {
            advertise: ADDRESS.into(),
            zone: String::new(),
            founding: FoundingOptions { shard_count: SHARDS, ..FoundingOptions::default() },
            join: Vec::new(),
            network,
            balance: Default::default(),
        },
        raft: Default::default(),
        token,
        version_interval: Some(conclave_host::DEFAULT_VERSION_INTERVAL),
        max_shard_file_bytes: conclave_types::file::DEFAULT_MAX_SHARD_FILE_BYTES,
        memory_bytes: 1 << 30,
        instruments: Arc::default(),
    }
}
