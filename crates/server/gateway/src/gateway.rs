//! Builds a gateway from the cluster table and serves it on a listener.

use std::sync::Arc;
use std::time::Duration;

use conclave_cluster::{LeaderHints, MetaClient, TableWatch};
use conclave_network::{Incoming, Network};
use conclave_telemetry::Source;
use conclave_types::Clock;
use futures::future::{BoxFuture, join};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::service::Routes;
use tonic_health::ServingStatus;
use tonic_health::server::HealthReporter;

use crate::GatewayOptions;
use crate::auth::Authority;
use crate::clock_offset;
use crate::core::Core;
use crate::entrance::{Entrance, guarded_api};
use crate::in_process::InProcessListener;
use crate::mounts::{HttpService, Mounts};
use crate::routing::{LeaderHint, ShardMap};
use crate::server;

/// Time that a stopping gateway waits for in-flight calls after it has closed its sessions and streams.
const SHUTDOWN_GRACE_PERIOD: Duration = Duration::from_secs(5);
/// Health check service name for readiness. Reports serving once the gateway has a shard map.
const READY: &str = "";
/// Health check service name for liveness. Always reports serving, so that an orchestrator does not restart gateways
/// when only the hosts are down.
const LIVE: &str = "live";

/// A stateless node that accepts client connections and forwards their calls to hosts.
pub struct Gateway {
    core: Arc<Core>,
    authority: Arc<Authority>,
    table: TableWatch,
    leaders: watch::Receiver<Arc<LeaderHints>>,
    api: HttpService,
    mounts: Mounts,
    in_process: InProcessListener,
    finishing: TaskTracker,
}

impl Gateway {
    /// Creates a gateway that watches `table` and `leaders` for as long as it serves. When a caller changes a project
    /// or credential, the gateway submits the change to the metadata group through `meta`.
    pub fn new(
        options: GatewayOptions,
        meta: MetaClient,
        table: TableWatch,
        leaders: watch::Receiver<Arc<LeaderHints>>,
        clock: Arc<dyn Clock>,
    ) -> Self {
        let core = Core::new(options, clock);
        let authority = Arc::new(Authority::new(core.clone(), meta, table.clone()));
        let api = guarded_api(&core, &authority);
        Gateway {
            core,
            authority,
            table,
            leaders,
            api,
            mounts: Mounts::default(),
            in_process: InProcessListener::new(),
            finishing: TaskTracker::new(),
        }
    }

    /// Passes requests for the path `prefix`, and for all paths below it, to `service`. `prefix` starts with a slash
    /// and does not end with one. The service sees the whole path. If several prefixes match, the longest wins.
    ///
    /// The gateway authenticates none of these requests, and counts only their responses in their
    /// [footprints](conclave_budget::Footprint). If a client disconnects, the gateway drops the
    /// service's future or response body. When the gateway stops, the service should end its open responses.
    pub fn mount(&mut self, prefix: &'static str, service: HttpService) {
        self.mounts.add(prefix, service);
    }

    /// Gives a service all requests that `filter` selects, whatever their paths. The gateway serves nothing of its own
    /// under these host names.
    pub fn mount_hosts(&mut self, filter: crate::mounts::HostFilter, service: HttpService) {
        self.mounts.other_hosts = Some((filter, service));
    }

    /// Passes the methods with `KIND_SERVICE` to `handler`, for as long as the caller keeps the handler alive.
    pub fn mount_services(&self, handler: &Arc<crate::ServiceHandler>) {
        self.core.services.set(handler);
    }

    /// Lets the gateway check tethers, for as long as the caller keeps `tethers`.
    pub fn mount_tethers(&self, tethers: &Arc<dyn conclave_auth::tether::Tethers>) {
        self.authority.tethers().set(tethers);
    }

    /// Makes clients wait until the returned function is called, because the table may lack a revocation.
    pub fn distrust_table(&self) -> impl FnOnce() + use<> {
        let is_current = self.authority.is_table_current.clone();
        is_current.send_replace(false);
        move || {
            is_current.send_replace(true);
        }
    }

    /// Shows all calls to `meter`, for as long as the caller keeps the meter alive.
    pub fn mount_meter(&self, meter: &Arc<dyn conclave_auth::meter::Meter>) {
        self.core.metering.set(meter);
    }

    /// Returns a network in which every address leads to this gateway's gRPC API, without a socket. Calls need a
    /// credential as usual.
    ///
    /// Connections on this network have no maximum age. During shutdown, the gateway keeps serving unary calls on these
    /// connections until all other connections have ended. Services that are mounted on the gateway's port use these
    /// connections, and can thus finish their requests. The gateway then closes the in-process connections without
    /// waiting.
    pub fn in_process_network(&self) -> Network {
        self.in_process.network()
    }

    /// Returns the gRPC API as a service, which a mounted service can call without a connection. Calls need a
    /// credential as usual.
    pub fn api(&self) -> HttpService {
        self.api.clone()
    }

    /// Returns the gateway's memory, which the caches of mounted services must share.
    pub fn memory(&self) -> conclave_budget::Memory {
        self.core.memory.clone()
    }

    /// Returns a tracker of work for which a stopping gateway waits. Such work must limit its own time.
    pub fn finishing(&self) -> TaskTracker {
        self.finishing.clone()
    }

    /// Returns the objects of the cluster's files, for the worker that deletes them. `None` without an object store.
    pub fn file_objects(&self) -> Option<crate::FileObjects> {
        self.authority.file_objects.clone()
    }

    /// Reports the metrics of `sources` together with the gateway's own.
    pub fn add_figures(&self, sources: Vec<Arc<dyn Source>>) {
        self.core.instruments.extra.extend(sources);
    }

    /// Returns the source of the gateway's metrics.
    pub fn figures(&self) -> Arc<dyn Source> {
        self.core.clone()
    }

    /// Serves until `cancel` fires, then closes sessions and streams and gives in-flight calls a grace period.
    pub async fn serve(self, incoming: impl Into<Incoming>, cancel: CancellationToken) {
        self.serve_boxed(incoming.into(), cancel).await;
    }

    /// Behind the box, the server is compiled once and with this crate's optimisation, not in each caller.
    #[inline(never)]
    fn serve_boxed(self, incoming: Incoming, cancel: CancellationToken) -> BoxFuture<'static, ()> {
        Box::pin(self.run(incoming, cancel))
    }

    async fn run(self, incoming: Incoming, cancel: CancellationToken) {
        let Gateway { core, authority, table, leaders, api, mounts, in_process, finishing } = self;
        finishing.close();
        let (health, beside) = beside(&core.options).await;
        let entrance = Entrance::new(core.clone(), authority.clone(), api, mounts, beside);
        // Randomize each connection's maximum age, so that clients that connected at the same time do not all reconnect
        // at the same time.
        let max_age = || {
            let most = core.options.max_connection_age.as_millis() as u64;
            core.jitter.random_duration_in_ms_range(most - most / 10..most)
        };
        let clients = async {
            let GatewayOptions { max_connection_idle, max_connections, .. } = core.options;
            server::serve(entrance.clone(), incoming, max_age, max_connection_idle, max_connections, cancel.clone())
                .await;
            finishing.wait().await;
            core.metering.meter().close().await;
        };
        let server = async {
            tokio::select! {
                biased;
                () = clients => {}
                () = in_process.serve(entrance.clone()) => {}
            }
            // Upgraded WebSockets outlive their HTTP connections, so wait for them separately.
            core.sockets.wait().await;
            core.leaving.close();
            core.leaving.wait().await;
        };
        let closing = async {
            cancel.cancelled().await;
            core.sessions.close();
            core.streams.close();
            core.sockets.close();
            core.closing.cancel();
            finishing.wait().await;
            tokio::time::sleep(SHUTDOWN_GRACE_PERIOD).await;
        };
        let following = follow(&core, &authority, table, leaders);
        tokio::select! {
            () = server => {}
            () = closing => {}
            () = authority.poll_for_revoked_room_keys() => {}
            never = core.memory.keep_room() => match never {},
            () = clock_offset::keep_measuring(&core, &authority) => {}
            ((), ()) = join(following, report_ready_once_shard_map_arrives(&core, &health)) => {}
        }
    }
}

/// Builds the health service, and the reflection service if enabled. Also returns the health reporter.
async fn beside(options: &GatewayOptions) -> (HealthReporter, Routes) {
    let (reporter, health) = tonic_health::server::health_reporter();
    reporter.set_service_status(READY, ServingStatus::NotServing).await;
    reporter.set_service_status(LIVE, ServingStatus::Serving).await;
    let routes = Routes::new(health);
    if !options.reflection {
        return (reporter, routes);
    }
    let reflection = || {
        tonic_reflection::server::Builder::configure()
            .register_encoded_file_descriptor_set(conclave_proto::FILE_DESCRIPTOR_SET)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
    };
    let current = reflection().build_v1().expect("the descriptors were made by this build");
    // Older tools and Python's grpcio-reflection use only the `v1alpha` version of the reflection service.
    let alpha = reflection().build_v1alpha().expect("the descriptors were made by this build");
    (reporter, routes.add_service(current).add_service(alpha))
}

/// Reports the gateway as ready once it has a shard map.
async fn report_ready_once_shard_map_arrives(core: &Core, health: &HealthReporter) {
    core.router.wait_for_newer_map(None).await;
    health.set_service_status(READY, ServingStatus::Serving).await;
}

/// Updates the router whenever the cluster table or the leader hints change. If the updates stop, the gateway keeps
/// serving with its last known state.
async fn follow(
    core: &Core,
    authority: &Authority,
    mut table: TableWatch,
    mut leaders: watch::Receiver<Arc<LeaderHints>>,
) {
    let mut generation = 0;
    loop {
        let hints = leaders.borrow_and_update().clone();
        if hints.generation() != generation {
            generation = hints.generation();
            core.router.forget_leaders();
            authority.forget_nonexistent_room_keys();
        }
        if let Some(table) = &*table.borrow_and_update() {
            core.levels.update(table, &hints);
            core.outages.update(table.shard_count(), &hints);
            core.router.replace_map(ShardMap::from(&**table));
        }
        // Pass all known shard leaders to the router, not only the changed ones. An earlier iteration may have skipped
        // a leader whose host was not in the shard map yet.
        for hint in hints.iter() {
            if let Some(host) = core.router.find_shard_host_by_address_or_uuid(hint.shard, &hint.address) {
                core.router.learn(hint.shard, LeaderHint { node: host.node, term: hint.term });
            }
        }
        let news = tokio::select! {
            news = table.changed() => news,
            news = leaders.changed() => news,
        };
        if news.is_err() {
            // The sender was dropped, which happens when the process shuts down.
            return std::future::pending().await;
        }
    }
}
