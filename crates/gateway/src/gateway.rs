//! A gateway: built from the cluster's table, served on a listener.

use std::sync::Arc;
use std::time::Duration;

use conclave_cluster::{LeaderHints, TableWatch};
use conclave_network::Incoming;
use conclave_telemetry::Source;
use conclave_types::Clock;
use futures::future::join;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tonic_health::ServingStatus;
use tonic_health::server::HealthReporter;

use crate::GatewayOptions;
use crate::auth::Authority;
use crate::core::Core;
use crate::edge::Edge;
use crate::routing::{LeaderHint, ShardMap};
use crate::server;

/// How long a stopping gateway waits for calls in work after it has sent sessions and streams away.
const CLOSING_PATIENCE: Duration = Duration::from_secs(5);
/// In the health check, the gateway as a whole: it serves once a host has told where rooms are.
const READY: &str = "";
/// In the health check, the process: it serves whether there are hosts or not, so that nobody restarts it for their sake.
const LIVE: &str = "live";

/// A stateless edge of a cluster.
pub struct Gateway {
    core: Arc<Core>,
    authority: Arc<Authority>,
    table: TableWatch,
    leaders: watch::Receiver<Arc<LeaderHints>>,
}

impl Gateway {
    /// `table` and `leaders` are followed for as long as the gateway serves.
    pub fn new(
        options: GatewayOptions,
        table: TableWatch,
        leaders: watch::Receiver<Arc<LeaderHints>>,
        clock: Arc<dyn Clock>,
    ) -> Self {
        let authority = Arc::new(Authority::new(table.clone(), clock.clone(), options.token_audience.clone()));
        Gateway { core: Core::new(options, clock), authority, table, leaders }
    }

    /// What the gateway counts.
    pub fn figures(&self) -> Arc<dyn Source> {
        self.core.clone()
    }

    /// Serves until `cancel`, then sends sessions and streams away and lets calls in work finish for a while.
    pub async fn serve(self, incoming: impl Into<Incoming>, cancel: CancellationToken) {
        let Gateway { core, authority, table, leaders } = self;
        let (health, beside) = beside(&core.options).await;
        let edge = Edge::new(core.clone(), authority, beside);
        // Jitter, because many clients may have connected at the same time.
        let max_age = || {
            let most = core.options.max_connection_age.as_millis() as u64;
            core.jitter.duration_ms(most - most / 10..most)
        };
        let server = async {
            server::serve(edge, incoming.into(), max_age, cancel.clone()).await;
            // They have left their connections behind.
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
            tokio::time::sleep(CLOSING_PATIENCE).await;
        };
        tokio::select! {
            () = server => {}
            () = closing => {}
            ((), ()) = join(follow(&core, table, leaders), become_ready(&core, &health)) => {}
        }
    }
}

/// Health always, with what changes it; reflection where wanted.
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
    // Older tools and Python's grpcio-reflection ask for this version only.
    let alpha = reflection().build_v1alpha().expect("the descriptors were made by this build");
    (reporter, routes.add_service(current).add_service(alpha))
}

/// Asks for clients once their calls can be sent on.
async fn become_ready(core: &Core, health: &HealthReporter) {
    core.router.newer_map(None).await;
    health.set_service_status(READY, ServingStatus::Serving).await;
}

/// Keeps the shard map as new as the table and the hints as new as the hosts' own words. The gateway goes on with what
/// it knows when nobody tells more.
async fn follow(core: &Core, mut table: TableWatch, mut leaders: watch::Receiver<Arc<LeaderHints>>) {
    loop {
        let hints = leaders.borrow_and_update().clone();
        if let Some(table) = &*table.borrow_and_update() {
            core.levels.update(table, &hints);
            core.router.replace_map(ShardMap::from(&**table));
        }
        // All hints again, since a new map may have made a host known that was hinted at before.
        for hint in hints.iter() {
            if let Some(host) = core.router.host_named(hint.shard, &hint.address) {
                core.router.learn(hint.shard, LeaderHint { node: host.node, term: hint.term });
            }
        }
        let news = tokio::select! {
            news = table.changed() => news,
            news = leaders.changed() => news,
        };
        if news.is_err() {
            // Whoever told us has stopped, as it does when the process ends.
            return std::future::pending().await;
        }
    }
}
