//! A simulated machine: a disk, a clock and a data folder that survive restarts of its host process.

mod image;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use conclave_cluster::{
    BalanceOptions, ClusterOptions, ClusterTable, ClusterToken, DataFolder, FoundingOptions, Origin,
};
use conclave_host::{Blocking, Host, HostOptions, HostResources};
use conclave_network::Network;
use conclave_raft::{Group, GroupStatus, Leadership, RaftOptions};
use conclave_types::{GroupId, NodeUuid};
use parking_lot::Mutex;
use tokio::sync::mpsc;
use turmoil::Sim;

use crate::clock::MachineClock;
use crate::disk::Disk;
use crate::trace::Trace;
use crate::wire;
use image::Data;
pub use image::Image;

/// Capacity of the channel through which the fault injector sends instructions to a host.
const MAX_ORDERS: usize = 16;
/// Part of the message with which a removed host exits.
const REMOVAL_MESSAGE: &str = "was removed from the cluster";

/// An instruction from the fault injector to a running host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Order {
    /// Transfer the leadership of one Raft group. The number is an index into the groups that the host leads.
    Transfer(usize),
    /// Transfer all leaderships and exit, as on SIGTERM.
    Drain,
}

/// Settings that all hosts of a cluster share.
pub struct Settings {
    /// Addresses of the hosts that create the cluster.
    pub founders: Vec<String>,
    pub token: ClusterToken,
    pub founding: FoundingOptions,
    pub raft: RaftOptions,
    pub balance: BalanceOptions,
    pub network: Network,
    pub refusing: wire::RefusingMachines,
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
    /// Addresses through which the host joins the cluster. They stay the same at each restart. Empty for one of the
    /// cluster's initial hosts.
    join: Mutex<Vec<String>>,
    advertised: Mutex<String>,
    data: Mutex<Data>,
    in_service: AtomicBool,
    /// True once the operator removes the host. The host may then exit with [`REMOVAL_MESSAGE`].
    expects_removal: AtomicBool,
    noticed_removal: AtomicBool,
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
            advertised: Mutex::new(wire::address(&name)),
            data: Mutex::new(Data::Own),
            name,
            clock,
            disk,
            folder,
            settings,
            orders: Mutex::default(),
            running: Mutex::default(),
            lives: AtomicU64::new(0),
            join: Mutex::default(),
            in_service: AtomicBool::new(false),
            expects_removal: AtomicBool::new(false),
            noticed_removal: AtomicBool::new(false),
        })
    }

    /// Adds the machine to the simulation and starts its first host process. The host joins the cluster through the
    /// hosts at `join`. If `join` is empty, the host is a founder.
    pub fn add_to_simulation_and_start(self: &Arc<Self>, sim: &mut Sim<'_>, join: Vec<String>) {
        *self.join.lock() = join;
        self.in_service.store(true, Ordering::Relaxed);
        let machine = self.clone();
        sim.host(self.name.as_str(), move || machine.clone().run());
    }

    /// Makes the host advertise `address` instead of this machine's address, from its next start on.
    pub fn advertise(&self, address: String) {
        *self.advertised.lock() = address;
    }

    /// Records that the host process has ended permanently.
    pub fn take_out_of_service(&self) {
        self.in_service.store(false, Ordering::Relaxed);
    }

    /// True from the first start of the host until its permanent end, also while a fault keeps the host down.
    pub fn has_started_and_not_retired(&self) -> bool {
        self.in_service.load(Ordering::Relaxed)
    }

    /// Tells the simulation that this host may now exit because it was removed from the cluster. Before this call, such
    /// an exit fails the run.
    pub fn allow_exit_after_removal_from_cluster(&self) {
        self.expects_removal.store(true, Ordering::Relaxed);
    }

    /// True once the host wants to exit because it was removed from the cluster.
    pub fn has_noticed_its_removal(&self) -> bool {
        self.noticed_removal.load(Ordering::Relaxed)
    }

    /// Runs a host process until it is ordered to shut down gracefully. A crash drops this future at any await point.
    async fn run(self: Arc<Self>) -> turmoil::Result {
        self.lives.fetch_add(1, Ordering::Relaxed);
        self.settings.refusing.lock().remove(&self.name);
        let (sender, mut orders) = mpsc::channel(MAX_ORDERS);
        *self.orders.lock() = Some(sender);
        let host = match self.start().await {
            Ok(host) => host,
            Err(error) => return self.fail(error.to_string()).await,
        };
        let mut failure = host.failure();
        let running = Arc::new(Running { host: Mutex::new(Some(host)) });
        *self.running.lock() = Some(running.clone());
        loop {
            let order = tokio::select! {
                order = orders.recv() => order,
                failed = failure.wait_for(Option::is_some) => {
                    let reason = failed.ok().and_then(|failed| failed.as_ref().map(ToString::to_string));
                    return self.fail(reason.unwrap_or_default()).await;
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

    /// Returns the error with which the host exits, which fails the run. Never returns if the host's disk is full or
    /// a copy, or if the operator has removed the host: the simulation notices these cases and stops the process.
    async fn fail(&self, reason: String) -> turmoil::Result {
        if let Data::Copied { exit } = &mut *self.data.lock() {
            *exit = Some(reason);
        } else if self.expects_removal.load(Ordering::Relaxed) && reason.contains(REMOVAL_MESSAGE) {
            self.noticed_removal.store(true, Ordering::Relaxed);
        } else if !self.disk.has_failed_a_write() {
            return Err(format!("{} ends itself: {reason}", self.name).into());
        }
        std::future::pending().await
    }

    async fn start(&self) -> turmoil::Result<Host> {
        let settings = &self.settings;
        let advertise = self.advertised.lock().clone();
        let join = self.join.lock().clone();
        let folder = if matches!(*self.data.lock(), Data::Copied { .. }) {
            DataFolder::open_existing_node_folder(&self.folder, &settings.token)?
        } else if join.is_empty() {
            DataFolder::open(&self.folder, &settings.token, Origin::founder(settings.founders.clone(), &advertise)?)?
        } else {
            DataFolder::open(&self.folder, &settings.token, Origin::Joined)?
        };
        let options = HostOptions {
            cluster: ClusterOptions {
                advertise,
                zone: String::new(),
                founding: settings.founding.clone(),
                join,
                network: settings.network.clone(),
                balance: settings.balance.clone(),
            },
            raft: settings.raft.clone(),
            token: settings.token.clone(),
            version_interval: Some(conclave_host::DEFAULT_VERSION_INTERVAL),
            max_shard_file_bytes: conclave_types::file::DEFAULT_MAX_SHARD_FILE_BYTES,
            memory_bytes: 1 << 30,
            instruments: Arc::default(),
        };
        let parts = HostResources {
            folder,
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
            // Ignore a failed send, because the host may have exited or be shutting down.
            let _ = orders.try_send(order);
        }
    }

    /// Returns the status of each replica of the running host.
    pub fn replicas(&self) -> Vec<GroupStatus> {
        self.with_host(Host::groups).unwrap_or_default().iter().map(Group::status).collect()
    }

    /// Returns the status of the running host's replica of `group`.
    pub fn replica_status(&self, group: GroupId) -> Option<GroupStatus> {
        self.with_host(Host::groups)?.iter().find(|open| open.id() == group).map(Group::status)
    }

    /// Returns the uuid under which `table` lists this machine's host.
    pub fn node_uuid_in_table(&self, table: &ClusterTable) -> Option<NodeUuid> {
        let address = wire::address(&self.name);
        table.nodes.values().find(|node| node.address == address).map(|node| node.node)
    }

    fn with_host<T>(&self, read: impl FnOnce(&Host) -> T) -> Option<T> {
        let running = self.running.lock().clone()?;
        running.host.lock().as_ref().map(read)
    }

    /// Returns the number of host processes started on this machine so far.
    pub fn incarnation(&self) -> u64 {
        self.lives.load(Ordering::Relaxed)
    }

    /// Returns true if the host that runs here leads a group.
    pub fn leads(&self) -> bool {
        self.replicas().iter().any(|replica| matches!(replica.leadership, Leadership::Leader { .. }))
    }

    /// Simulates the end of the host process on a machine that keeps its power. The disk keeps all unsynced data, and
    /// the machine refuses connections until the next process starts.
    pub fn simulate_process_crash(&self) {
        self.disk.simulate_process_crash();
        self.settings.refusing.lock().insert(self.name.clone());
    }

    /// Drops the handles to a host process that has ended.
    pub fn drop_process_handles(&self) {
        *self.orders.lock() = None;
        *self.running.lock() = None;
    }
}

/// Returns the newest cluster table that any running host knows.
pub fn newest_table(machines: &[Arc<Machine>]) -> Option<Arc<ClusterTable>> {
    let tables = machines.iter().filter_map(|machine| machine.with_host(|host| host.table().borrow().clone())?);
    tables.max_by_key(|table| table.revision)
}

/// Returns the host that leads `group` in the highest term, and the status of its replica.
pub fn leader_of(machines: &[Arc<Machine>], group: GroupId) -> Option<(usize, GroupStatus)> {
    let hosts = machines.iter().enumerate();
    hosts
        .filter_map(|(host, machine)| Some((host, machine.replica_status(group)?)))
        .filter(|(_, status)| matches!(status.leadership, Leadership::Leader { .. }))
        .max_by_key(|(_, status)| status.term)
}

/// Returns the addresses of the hosts that are in service.
pub fn addresses_in_service(machines: &[Arc<Machine>]) -> Vec<String> {
    machines
        .iter()
        .filter(|machine| machine.has_started_and_not_retired())
        .map(|machine| wire::address(&machine.name))
        .collect()
}

fn is_leader_of_group(group: &Group) -> bool {
    matches!(group.status().leadership, Leadership::Leader { .. })
}
