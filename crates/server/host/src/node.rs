//! Starts and stops one host: its store, its Raft groups, its cluster membership, and the listener for peers and
//! gateways.
//!
//! Crash safety: the host writes a durable record of each replica before it opens the replica's Raft group. After a
//! restart, these records list every group in which the host may have voted. The host opens the recorded groups without
//! waiting for the metadata group.

pub(crate) mod admin;
mod announcing;
mod closable;
mod directory;
mod load;
mod metrics;
mod peer_clocks;
mod registry;
mod repair;
mod replicas;
mod reports;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use conclave_cluster::{
    Cluster, ClusterError, ClusterOptions, ClusterToken, DataFolder, LeaderHints, MetaClient, StartError,
};
use conclave_network::{HTTP2_FRAME_BYTES, Incoming};
use conclave_proto::internal::v1::admin_service_server::AdminServiceServer;
use conclave_raft::{Group, LogSyncer, LogWriter, RaftNode, RaftOptions};
use conclave_storage::{Engine, EngineError};
use conclave_telemetry::instruments::HostInstruments;
use conclave_telemetry::{Figures, Source};
use conclave_transport::{GrpcTransport, LocalIdentity, PeerTransportOptions, peer_service_checking_certificates};
use conclave_types::Clock;
use futures::future::BoxFuture;
use futures::stream::{self, StreamExt, TryStreamExt};
use parking_lot::{Mutex, RwLock};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::service::Routes;
use tonic::transport::Server;
use tracing::{error, info, warn};

use crate::api;
use crate::cluster_time::ClusterTime;
use crate::disk_shares::DiskShares;
use crate::documents::autosave;
use crate::group::HostedGroup;
use crate::maintenance::disk_space;
use crate::maintenance::garbage;
use crate::maintenance::membership;
use crate::maintenance::readiness;
use crate::maintenance::readiness::Observer;
use crate::maintenance::reclaim;
use crate::maintenance::scrub;
use crate::memory::HostMemory;
use crate::node::admin::Admin;
use crate::queues::series;
use crate::serving::Serving;
use crate::shard::ShardParts;
use crate::shard::level::ClusterFeatureLevel;
use crate::workers::{Blocking, Workers};
use closable::Closable;
use directory::ClusterDirectory;
use peer_clocks::ReportedHostClocks;
use replicas::ReplicaManager;

/// Maximum concurrent HTTP/2 streams per gateway connection. Each session uses one.
const MAX_STREAMS: u32 = 4_096;
/// Sizes of the HTTP/2 flow-control windows. They are chosen so that one slow stream does not block the others, and so
/// that a connection buffers little. The receiver sends a `WINDOW_UPDATE` each time it has consumed half of a stream's
/// window.
const STREAM_WINDOW_BYTES: u32 = 1 << 20;
const CONNECTION_WINDOW_BYTES: u32 = 4 << 20;
const KEEPALIVE: Duration = Duration::from_secs(20);
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(10);
/// Time between the starts of two leadership transfers before a shutdown. Transfers that overlap compete for CPU and
/// disk, and pause each group longer.
const DRAIN_SPACING: Duration = Duration::from_millis(30);
/// Time within which a stopping host starts all its leadership transfers. If the host leads very many groups, it
/// shortens the usual pause between transfers (`DRAIN_SPACING`) to meet this limit.
const DRAIN_STARTS_WITHIN: Duration = Duration::from_secs(5);
/// Time that open connections get to close when the host stops. Without this limit, an idle connection would keep the
/// host from stopping.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum number of Raft groups that are stopped concurrently.
const STOP_AT_ONCE: usize = 64;
/// Pause between two rounds of leadership transfers before a shutdown.
const DRAIN_ROUND_PAUSE: Duration = Duration::from_millis(20);
/// Time limit for transferring all leaderships before a shutdown. After this time the host stops anyway.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(20);

/// A host's own settings.
#[derive(Debug, Clone)]
pub struct HostOptions {
    pub cluster: ClusterOptions,
    pub raft: RaftOptions,
    pub token: ClusterToken,
    /// Time from the first edit of a document until the host automatically saves a version of the document. `None`
    /// disables automatic versions.
    pub version_interval: Option<Duration>,
    /// Limit on the content of files that is embedded in each shard that this host leads.
    pub max_shard_file_bytes: u64,
    /// Memory for what the host keeps for clients. The store's caches are not part of it.
    pub memory_bytes: usize,
    /// The host's metrics; shared with the thread that drives the log writer.
    pub instruments: Arc<HostInstruments>,
}

/// The external resources that a host runs on.
pub struct HostResources {
    pub folder: DataFolder,
    pub engine: Arc<dyn Engine>,
    pub clock: Arc<dyn Clock>,
    /// Incoming connections from peer hosts, gateways and operators.
    pub incoming: Incoming,
    pub blocking: Blocking,
}

#[derive(Debug, thiserror::Error)]
pub enum HostError {
    #[error("storage: {0}")]
    Engine(#[from] EngineError),
    #[error(transparent)]
    Start(#[from] StartError),
    #[error("the internal listener failed: {0}")]
    Serve(String),
}

/// The callback of [`Host::start`].
type Drive<'a> = Box<dyn FnOnce(LogWriter, LogSyncer) + Send + 'a>;

/// A running host.
pub struct Host {
    cluster: Arc<Cluster>,
    serving: Arc<Serving>,
    transport: Arc<GrpcTransport>,
    raft: Arc<RaftNode>,
    admin: Arc<Admin>,
    /// The reason why the host is not ready, if any.
    missing: watch::Receiver<Option<String>>,
    tasks: TaskTracker,
    /// Task that opens the replicas that the cluster's table assigns to this host.
    keeper: JoinHandle<()>,
    serve: CancellationToken,
    keep: CancellationToken,
}

impl Host {
    /// Starts a host. Before the host writes anything, it passes its log writer and its log syncer to the callback
    /// `drive`. The callback must run each of them on a thread that may block, until that writer or syncer is closed.
    pub async fn start(
        options: HostOptions,
        parts: HostResources,
        drive: impl FnOnce(LogWriter, LogSyncer) + Send,
    ) -> Result<Host, HostError> {
        Host::start_boxed(options, parts, Box::new(drive)).await
    }

    /// An async function is compiled in each crate that awaits it, with that crate's optimisation. Behind the box, Raft
    /// is compiled once, in this crate.
    #[inline(never)]
    fn start_boxed(
        options: HostOptions,
        parts: HostResources,
        drive: Drive<'_>,
    ) -> BoxFuture<'_, Result<Host, HostError>> {
        Box::pin(Host::start_tasks(options, parts, drive))
    }

    async fn start_tasks(options: HostOptions, parts: HostResources, drive: Drive<'_>) -> Result<Host, HostError> {
        let HostResources { folder, engine, clock, incoming, blocking } = parts;
        let (node, store) = (folder.node(), folder.store());
        let load = Arc::new(load::LoadExchange::default());
        let identity = LocalIdentity::new(node, options.token.proof_for_peer_handshake(), folder.cluster());
        let lanes = PeerTransportOptions { network: options.cluster.network.clone(), ..Default::default() };
        let transport = GrpcTransport::new(lanes, identity.clone(), clock.clone());
        let (raft, writer, syncer) = RaftNode::new(options.raft, engine.clone(), transport.clone());
        drive(writer, syncer);

        let (led, led_here) = watch::channel(LeaderHints::default());
        let groups_per_host = options.cluster.founding.groups_per_host.unwrap_or(1);
        let advertise = options.cluster.advertise.clone();
        let hosts = MetaClient::over(options.cluster.network.clone(), options.token.clone());
        let cluster = Cluster::start(
            options.cluster,
            options.token.clone(),
            folder,
            raft.clone(),
            &transport,
            engine.clone(),
            led_here,
        )
        .await?;
        let cluster = Arc::new(cluster);
        let (tasks, serve, keep) = (TaskTracker::new(), CancellationToken::new(), CancellationToken::new());
        let serving = Arc::new(Serving {
            groups: RwLock::default(),
            disk_shares: Arc::new(DiskShares::new(advertise.clone(), engine.clone(), cluster.table())),
            memory: Arc::new(HostMemory::new(options.memory_bytes)),
            shards: Arc::default(),
            table: cluster.table(),
            time: ClusterTime::new(clock.clone(), Box::new(ReportedHostClocks::new(transport.clocks(), clock.clone()))),
            leadership_changed: watch::channel(()).0,
            unopened: RwLock::default(),
            rebuilds: AtomicU64::new(0),
            admission: Arc::default(),
            pools: Arc::new(crate::pools::Pools::new(cluster.table(), hosts.clone())),
            room_watchers: Arc::new(crate::rooms::watchers::RoomWatchers::new(serve.clone())),
            backup_pauses: Default::default(),
            token: options.token.clone(),
            known_claims: Default::default(),
            root_key: Default::default(),
            instruments: options.instruments,
        });

        let workers = Arc::new(Workers::new(blocking));
        let parts = Arc::new(ShardParts {
            engine: engine.clone(),
            workers: workers.clone(),
            leader_tasks: options
                .version_interval
                .map(autosave::task)
                .into_iter()
                .chain([series::task(), serving.pools.clone().leader_task()])
                .collect(),
            level: ClusterFeatureLevel::of(cluster.table()),
            max_file_bytes: options.max_shard_file_bytes,
            admission: serving.admission.clone(),
            memory: serving.memory.clone(),
            disk_shares: serving.disk_shares.clone(),
            instruments: serving.instruments.clone(),
            clock: clock.clone(),
            voters: peer_clocks::of_voters(node, Arc::downgrade(&serving), transport.clocks(), clock.clone()),
            room_watchers: serving.room_watchers.clone(),
            held: Arc::downgrade(&serving.shards),
            leadership_changed: serving.leadership_changed.clone(),
        });
        let keeper = ReplicaManager {
            node,
            store,
            parts,
            raft: raft.clone(),
            transport: transport.clone(),
            identity,
            serving: serving.clone(),
            founding: Mutex::default(),
            blocking,
        };
        keeper.open_recorded_replicas().await?;
        let following = keeper.follow(cluster.table(), keep.clone());
        let keeper = tasks.spawn(following);
        let (publisher, missing) = watch::channel(Some("the host is starting".to_owned()));
        let admin = Admin {
            node,
            store,
            groups_per_host,
            token: options.token,
            serving: serving.clone(),
            cluster: cluster.clone(),
            engine,
            disk_health: raft.disk_health(),
            missing: missing.clone(),
            load,
            peers: transport.clocks(),
            stopping: CancellationToken::new(),
        };
        let admin = Arc::new(admin);
        let host = Host { cluster, serving, transport, raft, admin, missing, tasks, keeper, serve, keep };
        host.spawn_server(incoming, &host.raft);
        let observer = Observer { admin: host.admin.clone(), clocks: host.transport.clocks(), clock };
        host.tasks.spawn(observer.run(publisher, host.keep.clone()));
        host.tasks.spawn(announcing::publish_shards_led_here(host.serving.clone(), advertise, led, host.keep.clone()));
        host.spawn_maintenance(blocking);
        let Serving { memory, disk_shares, shards, .. } = &*host.serving;
        host.tasks.spawn(host.keep.clone().run_until_cancelled_owned(memory.clone().end_stalled_responses()));
        let memory = memory.clone();
        let trimming = async move { workers.residents().trim_regularly(&memory, blocking).await };
        host.tasks.spawn(host.keep.clone().run_until_cancelled_owned(trimming));
        host.tasks.spawn(host.keep.clone().run_until_cancelled_owned(host.serving.pools.clone().follow_settings()));
        let sharing = disk_shares.clone().run(shards.clone(), hosts, blocking);
        host.tasks.spawn(host.keep.clone().run_until_cancelled_owned(sharing));
        Ok(host)
    }

    /// Returns a watch channel that receives an error once the host can no longer take part in the cluster. The process
    /// should exit with that error.
    pub fn failure(&self) -> watch::Receiver<Option<Arc<ClusterError>>> {
        self.cluster.failure()
    }

    /// The cluster's table, as this host knows it.
    pub fn table(&self) -> conclave_cluster::TableWatch {
        self.cluster.table()
    }

    /// Returns a source of the host's metrics, which yields values while the host runs.
    pub fn figures(&self) -> Arc<dyn Source> {
        let admin = Arc::downgrade(&self.admin);
        Arc::new(move |figures: &mut Figures| {
            if let Some(admin) = admin.upgrade() {
                admin.read(figures);
            }
        })
    }

    /// Returns a watch channel with the reason why the host is not ready, or `None` while the host is ready.
    pub fn unready_reason(&self) -> watch::Receiver<Option<String>> {
        self.missing.clone()
    }

    /// Adds the HTTP endpoint `/ready` to `routes`.
    pub fn add_readiness_endpoint(&self, routes: Routes) -> Routes {
        readiness::add_readiness_endpoint(routes, self.missing.clone())
    }

    /// Returns the Raft groups that have a replica on this host, including the metadata group.
    pub fn groups(&self) -> Vec<Group> {
        let groups = self.serving.groups.read();
        self.cluster.meta_group().into_iter().chain(groups.values().map(|group| group.raft.clone())).collect()
    }

    /// Prepares for a stop: hands over all leaderships, and tells the other hosts not to hand any back.
    pub async fn drain(&self) {
        self.raft.announce_stop();
        self.hand_over_leaderships().await;
    }

    /// Hands each Raft group that this host leads to another replica, if one is ready to lead. If this host is
    /// re-elected meanwhile, it transfers the leadership again. Sessions resume at the new leaders.
    pub async fn hand_over_leaderships(&self) {
        self.admin.stopping.cancel();
        let meta = async {
            if let Some(group) = self.cluster.meta_group().filter(has_other_voters) {
                // Ignore errors: this host may not be the leader, or no other replica may be ready.
                let _ = group.transfer_leader().await;
            }
        };
        if tokio::time::timeout(DRAIN_TIMEOUT, async { tokio::join!(self.transfer_group_leaderships(), meta) })
            .await
            .is_err()
        {
            warn!("not every leadership could be handed over in time");
        }
    }

    /// Transfers the leadership of this host's groups to other hosts. Repeats the transfers, because an election may
    /// make this host leader again. Returns when no leadership remains that can be transferred.
    async fn transfer_group_leaderships(&self) {
        let kept = Mutex::new(BTreeSet::new());
        loop {
            let groups = self.serving.groups.read().values().cloned().collect::<Vec<_>>();
            let may_go = |group: &Arc<HostedGroup>| {
                group.is_led_here() && has_other_voters(&group.raft) && !kept.lock().contains(&group.raft.id())
            };
            let led: Vec<_> = groups.into_iter().filter(may_go).collect();
            if led.is_empty() {
                return;
            }
            let kept = &kept;
            let spacing = DRAIN_SPACING.min(DRAIN_STARTS_WITHIN / led.len() as u32);
            let transfers = led.into_iter().zip(0..).map(|(group, turn)| async move {
                tokio::time::sleep(spacing * turn).await;
                if let Err(reason) = group.transfer().await {
                    info!(group = group.raft.id().0, %reason, "leadership transfer failed; this host stays leader");
                    kept.lock().insert(group.raft.id());
                }
            });
            futures::future::join_all(transfers).await;
            // Pause before checking again which groups this host leads. `is_led_here` stays true for a moment after the
            // Raft group has changed its leader.
            tokio::time::sleep(DRAIN_ROUND_PAUSE).await;
        }
    }

    /// Stops serving requests, then stops the Raft groups. Call [`Host::drain`] first.
    pub async fn stop(self) {
        self.keep.cancel();
        self.serve.cancel();
        // First wait for the task that opens replicas to exit. While it runs, the task would reopen the replicas that
        // are stopped below. This wait cannot hang, because the task was cancelled above or has already panicked.
        let _ = self.keeper.await;
        let groups: Vec<_> = std::mem::take(&mut *self.serving.groups.write()).into_values().collect();
        stream::iter(groups).for_each_concurrent(STOP_AT_ONCE, |group| async move { group.stop().await }).await;
        self.cluster.shutdown().await;
        // Stop the metadata replica only after the cluster task has shut down, because that task may open the replica
        // at any time while it runs.
        if let Some(meta) = self.cluster.meta_group() {
            meta.shutdown().await;
        }
        self.transport.shutdown().await;
        self.tasks.close();
        self.tasks.wait().await;
    }

    fn spawn_maintenance(&self, blocking: Blocking) {
        let engine = self.admin.engine.clone();
        self.tasks.spawn(reclaim::run(engine.clone(), blocking, self.keep.clone()));
        self.tasks.spawn(garbage::run(engine.clone(), blocking, self.keep.clone()));
        self.tasks.spawn(disk_space::run(engine.clone(), blocking, self.keep.clone()));
        self.tasks.spawn(scrub::run(engine, self.serving.clone(), blocking, self.keep.clone()));
        self.tasks.spawn(crate::maintenance::trash::run(self.serving.clone(), blocking, self.keep.clone()));
        self.tasks.spawn(crate::maintenance::clocks::run(self.serving.clone(), self.keep.clone()));
        self.tasks.spawn(membership::reconcile_group_members(self.serving.clone(), self.keep.clone()));
        self.tasks.spawn(announcing::activate_groups(self.serving.clone(), self.cluster.clone(), self.keep.clone()));
    }

    /// Serves peers, gateways and operators.
    fn spawn_server(&self, incoming: Incoming, raft: &Arc<RaftNode>) {
        let admin = Admin::clone(&self.admin);
        let pages = self.add_readiness_endpoint(metrics::add_metrics_endpoint(Routes::default(), admin.clone()));
        let directory = Arc::new(ClusterDirectory(self.cluster.clone()));
        // The peer, metadata and admin services are outside the concurrency limit for client calls, so client load
        // cannot block them.
        let router = Server::builder()
            // The metrics and readiness endpoints are fetched over HTTP/1.
            .accept_http1(true)
            .tcp_nodelay(true)
            .http2_keepalive_interval(Some(KEEPALIVE))
            .http2_keepalive_timeout(Some(KEEPALIVE_TIMEOUT))
            .max_concurrent_streams(MAX_STREAMS)
            // Calls that time out during a pause of this host must not end a connection that all projects share.
            .http2_max_pending_accept_reset_streams(Some(usize::MAX))
            .initial_stream_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .max_frame_size(HTTP2_FRAME_BYTES)
            .add_routes(api::add_services(pages, self.serving.clone()))
            .add_service(peer_service_checking_certificates(&self.transport, raft.handler(), directory))
            .add_service(self.cluster.meta_service())
            .add_service(self.cluster.repair_service())
            .add_service(crate::backup::service(admin.clone()))
            .add_service(AdminServiceServer::new(admin));
        let serve = self.serve.clone();
        self.tasks.spawn(async move {
            let close = CancellationToken::new();
            let incoming = incoming.map_ok(|connection| Closable::new(connection, &close));
            let patience = async {
                serve.cancelled().await;
                tokio::time::sleep(CLOSE_TIMEOUT).await;
            };
            tokio::select! {
                served = router.serve_with_incoming_shutdown(incoming, serve.cancelled()) => {
                    if let Err(reason) = served {
                        error!(%reason, "the internal listener failed");
                    }
                }
                () = patience => info!("closing connections that are still open after the shutdown timeout"),
            }
            close.cancel();
        });
    }
}

/// True if the group has another voter. A single-host cluster has no target for a leadership transfer.
fn has_other_voters(group: &Group) -> bool {
    group.status().voters.len() > 1
}
