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

use crate::network;

/// Only a name: nothing listens on this port.
pub const ADDRESS: &str = "localhost:7001";
/// More than one, so that code which assumes a common order of all rooms fails.
const SHARDS: u16 = 2;

pub struct MemoryHost {
    /// A network in which every address leads to the host.
    pub network: Network,
    /// While this is true, no write becomes durable.
    pub are_syncs_paused: watch::Sender<bool>,
    host: Host,
    _log_tasks: JoinSet<()>,
    /// Holds the host's identity.
    _folder: TempDir,
}

impl MemoryHost {
    pub async fn start(token: ClusterToken, clock: Arc<dyn Clock>) -> Result<MemoryHost> {
        let (incoming, network) = network::listen();
        let folder = TempDir::new()?;
        let resources = HostResources {
            folder: DataFolder::open(folder.path(), &token, Origin::founder(vec![ADDRESS.into()], ADDRESS)?)?,
            engine: Arc::new(MemoryEngine::new()),
            clock,
            incoming,
            blocking: Blocking::Inline,
        };
        let mut log_tasks = JoinSet::new();
        let (are_syncs_paused, paused) = watch::channel(false);
        let starting = Host::start(options(token, network.clone()), resources, |mut writer, mut syncer| {
            log_tasks.spawn(async move { while matches!(writer.step().await, Step::Done) {} });
            log_tasks.spawn(pausable(paused, async move { while matches!(syncer.step().await, Step::Done) {} }));
        });
        let host = Box::pin(starting).await?;
        Ok(MemoryHost { network, are_syncs_paused, host, _log_tasks: log_tasks, _folder: folder })
    }

    pub fn table(&self) -> Result<Arc<ClusterTable>> {
        self.host.table().borrow().clone().context("the cluster has no table yet")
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
