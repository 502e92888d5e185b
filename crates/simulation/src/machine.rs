//! A simulated machine: a disk, a clock and a data folder that survive restarts of its host process.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use conclave_cluster::{ClusterOptions, ClusterToken, DataFolder, FoundingOptions, Origin};
use conclave_host::{Blocking, Host, HostOptions, HostResources};
use conclave_network::Network;
use conclave_raft::{Group, GroupStatus, Leadership, RaftOptions};
use parking_lot::Mutex;
use tokio::sync::mpsc;

use crate::clock::MachineClock;
use crate::disk::Disk;
use crate::trace::Trace;
use crate::wire;

/// Capacity of the channel through which the fault injector sends instructions to a host.
const MAX_ORDERS: usize = 16;

/// An instruction from the fault injector to a running host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Order {
    /// Transfer leadership of the n-th group that the host leads.
    Transfer(usize),
    /// Transfer all leaderships and exit, as on SIGTERM.
    Drain,
}

/// Settings that all hosts of a cluster share.
pub struct Settings {
    pub hosts: Vec<String>,
    pub token: ClusterToken,
    pub shards: u16,
    pub raft: RaftOptions,
    pub network: Network,
    pub trace: Arc<Trace>,
}

pub struct Machine {
    pub name: String,
    pub clock: MachineClock,
    pub disk: Arc<Disk>,
    pub folder: PathBuf,
    pub settings: Arc<Settings>,
    /// Sender for the fault injector's instructions to the host process. `None` while no host process runs.
    orders: Mutex<Option<mpsc::Sender<Order>>>,
    running: Mutex<Option<Arc<Running>>>,
    lives: AtomicU64,
}

/// Handle to a running host process, for the invariant checks.
struct Running {
    host: Mutex<Option<Host>>,
}

impl Machine {
    pub fn new(
        name: String,
        clock: MachineClock,
        disk: Arc<Disk>,
        folder: PathBuf,
        settings: Arc<Settings>,
    ) -> Arc<Machine> {
        Arc::new(Machine {
            name,
            clock,
            disk,
            folder,
            settings,
            orders: Mutex::default(),
            running: Mutex::default(),
            lives: AtomicU64::new(0),
        })
    }

    /// Runs a host process until it is ordered to shut down gracefully. A crash drops this future at any await point.
    ///
    /// If the host fails because its disk is full, this future waits instead of returning the error. The fault injector
    /// notices the failed write as soon as the host does, and stops the process.
    pub async fn run(self: Arc<Self>) -> turmoil::Result {
        self.lives.fetch_add(1, Ordering::Relaxed);
        let (sender, mut orders) = mpsc::channel(MAX_ORDERS);
        *self.orders.lock() = Some(sender);
        let host = match self.start().await {
            Err(_) if self.disk.has_failed_a_write() => return std::future::pending().await,
            started => started?,
        };
        let mut failure = host.failure();
        let running = Arc::new(Running { host: Mutex::new(Some(host)) });
        *self.running.lock() = Some(running.clone());
        loop {
            let order = tokio::select! {
                order = orders.recv() => order,
                failed = failure.wait_for(Option::is_some) => {
                    if self.disk.has_failed_a_write() {
                        return std::future::pending().await;
                    }
                    let failed = failed.ok().and_then(|failed| failed.clone());
                    return Err(format!("{} ends itself: {failed:?}", self.name).into());
                }
            };
            match order {
                Some(Order::Transfer(which)) => {
                    let groups = running.host.lock().as_ref().map(Host::groups).unwrap_or_default();
                    let led: Vec<_> = groups.into_iter().filter(is_leader_of_group).collect();
                    if let Some(group) = led.get(which % led.len().max(1)).cloned() {
                        // The transfer may fail if no follower is ready, which is acceptable.
                        tokio::spawn(async move { group.transfer_leader().await });
                    }
                }
                Some(Order::Drain) | None => {
                    let host = running.host.lock().take();
                    self.drop_process_handles();
                    if let Some(host) = host {
                        host.drain().await;
                        host.stop().await;
                    }
                    return Ok(());
                }
            }
        }
    }

    async fn start(&self) -> turmoil::Result<Host> {
        let settings = &self.settings;
        let advertise = wire::address(&self.name);
        let origin = Origin::founder(settings.hosts.clone(), &advertise)?;
        let options = HostOptions {
            cluster: ClusterOptions {
                advertise,
                zone: String::new(),
                founding: FoundingOptions { shard_count: settings.shards, ..FoundingOptions::default() },
                join: Vec::new(),
                network: settings.network.clone(),
            },
            raft: settings.raft.clone(),
            token: settings.token.clone(),
            version_interval: Some(conclave_host::DEFAULT_VERSION_INTERVAL),
            instruments: Arc::default(),
        };
        let parts = HostResources {
            folder: DataFolder::open(&self.folder, &settings.token, origin)?,
            engine: self.disk.engine_for_new_process(),
            clock: Arc::new(self.clock.clone()),
            incoming: wire::listen(settings.trace.clone()).await?,
            blocking: Blocking::Inline,
        };
        let disk = self.disk.clone();
        Ok(Host::start(options, parts, |writer, syncer| disk.drive(writer, syncer)).await?)
    }

    /// Sends an instruction from the fault injector to the running host. Does nothing if the host is down.
    pub fn order(&self, order: Order) {
        if let Some(orders) = &*self.orders.lock() {
            // The send may fail if the host has exited or is shutting down.
            let _ = orders.try_send(order);
        }
    }

    /// Returns the status of each replica of the running host.
    pub fn replicas(&self) -> Vec<GroupStatus> {
        let running = self.running.lock().clone();
        let Some(running) = running else { return Vec::new() };
        let host = running.host.lock();
        host.as_ref().map(Host::groups).unwrap_or_default().iter().map(|group| group.status()).collect()
    }

    /// Returns the number of host processes started on this machine so far.
    pub fn incarnation(&self) -> u64 {
        self.lives.load(Ordering::Relaxed)
    }

    /// Returns true if the host that runs here leads a group.
    pub fn leads(&self) -> bool {
        self.replicas().iter().any(|replica| matches!(replica.leadership, Leadership::Leader { .. }))
    }

    /// Drops the handles to a host process that has ended.
    pub fn drop_process_handles(&self) {
        *self.orders.lock() = None;
        *self.running.lock() = None;
    }
}

fn is_leader_of_group(group: &Group) -> bool {
    matches!(group.status().leadership, Leadership::Leader { .. })
}
