//! Mounts the edges on a gateway, and tells them when a credential may have been revoked.

use std::sync::Arc;

use conclave_auth::issue_time::ISSUED_CLAIM;
use conclave_cluster::{ClusterTable, ClusterToken, TableWatch};
use conclave_edge::{Edge, Environment, HttpService, Limits, TokenSigner};
use conclave_gateway::Gateway;
use tokio::sync::watch;

use crate::config::EdgesConfig;

/// Serves the paths of all edges on the gateway's port.
pub(super) fn mount(
    gateway: &mut Gateway,
    environment: &Environment,
    containers: &conclave_containers::Containers,
    config: &EdgesConfig,
) {
    let limits = Limits { mirror_bytes: config.mirror_bytes, ..Limits::default() };
    let mut mount = |name, paths: &[&'static str], service: &dyn Fn(Edge) -> HttpService| {
        let edge = Edge::new(name, environment.clone(), limits);
        gateway.add_figures(vec![Arc::new(edge.clone())]);
        let service = service(edge);
        paths.iter().for_each(|prefix| gateway.mount(prefix, service.clone()));
        service
    };
    let mesh = conclave_mesh::Options { claim_ttl: config.mesh_claim_ttl };
    mount("mesh", &conclave_mesh::PATHS, &|edge| conclave_mesh::service(edge, mesh.clone()));
    mount("hooks", &conclave_webhooks::PATHS, &conclave_webhooks::service);
    mount("containers", &conclave_containers::PATHS, &|edge| conclave_containers::service(edge, containers.clone()));
    mount("http", &conclave_http::PATHS, &|edge| conclave_http::service(edge, Default::default()));
    let proxy = &config.models.proxy;
    let models = mount("models", &conclave_models::PATHS, &|edge| conclave_models::service(edge, proxy.clone()));
    let livekit = config.models.livekit.clone();
    let meshagent = conclave_meshagent::Options { tool_timeout: config.meshagent_tool_timeout, livekit };
    mount("meshagent", &conclave_meshagent::PATHS, &|edge| {
        conclave_meshagent::service(edge, meshagent.clone(), models.clone(), Arc::new(containers.clone()))
    });
    let parc = conclave_parc::Options {
        project: config.parc_project.to_string(),
        anyone_creates: config.parc_anyone_creates,
        anyone_reads: config.parc_anyone_reads,
        rooms_per_minute: config.parc_rooms_per_minute,
    };
    mount("parc", &conclave_parc::PATHS, &|edge| conclave_parc::service(edge, parc.clone()));

    mount("site-login", &conclave_routes::LOGIN_PATHS, &conclave_routes::login_service);
    let edge = Edge::new("routes", environment.clone(), limits);
    gateway.add_figures(vec![Arc::new(edge.clone())]);
    let domains = config.route_domains.clone();
    let sign_in = conclave_meshagent::admit_sender;
    let options = conclave_routes::Options {
        domains: domains.clone(),
        containers: Arc::new(containers.clone()),
        sign_in,
        by_grant: conclave_meshagent::admit_by_grant,
        login_url: config.route_login_url.clone(),
    };
    let routes = conclave_routes::service(edge, options);
    gateway
        .mount_hosts(Box::new(move |request| domains.of_request(request.uri(), request.headers()).is_some()), routes);
}

/// Returns a signer that uses the keys of the newest cluster table.
pub(super) fn token_signer(tables: TableWatch, cluster_token: ClusterToken) -> TokenSigner {
    Arc::new(move |project: &str, kid: &str, claims: &serde_json::Value| {
        let table = tables.borrow().clone()?;
        let key = conclave_access::signing_key(&table, &cluster_token, project, kid)?;
        // `kid` may stand for a key with another id.
        let mut claims = claims.clone();
        if let Some(claimed) = claims.get_mut("kid") {
            *claimed = key.kid.as_str().into();
        }
        // This node's clock may be behind that of the gateway which has created the project.
        let created = table.access.of(&key.project).created.0;
        claims[ISSUED_CLAIM] = claims[ISSUED_CLAIM].as_u64().unwrap_or(0).max(created).into();
        Some(key.sign(&claims))
    })
}

/// Signals `revocations` whenever the credentials that the cluster table accepts have changed. Never returns.
pub(super) async fn signal_revocations(mut tables: TableWatch, revocations: watch::Sender<()>) {
    let mut previous = tables.borrow_and_update().clone();
    while tables.changed().await.is_ok() {
        let newest = tables.borrow_and_update().clone();
        if !matches!((&previous, &newest), (Some(previous), Some(newest)) if accept_same_credentials(previous, newest))
        {
            revocations.send_replace(());
        }
        previous = newest;
    }
    // The sender was dropped, which happens when the process shuts down.
    std::future::pending().await
}

/// True if both tables have the same projects, keys, revocations and identity providers.
fn accept_same_credentials(one: &ClusterTable, other: &ClusterTable) -> bool {
    one.projects == other.projects
        && one.token_keys == other.token_keys
        && one.access == other.access
        && one.token_history == other.token_history
}

#[cfg(test)]
mod tests {
    use conclave_cluster::{Secret, TableRevision};
    use conclave_types::{ClusterUuid, FeatureLevel, ReplicaId};
    use futures::FutureExt;

    use super::*;

    fn table(revision: u64, projects: &[&str]) -> Option<Arc<ClusterTable>> {
        Some(Arc::new(ClusterTable {
            cluster: ClusterUuid([9; 16]),
            revision: TableRevision(revision),
            replication: 1,
            secret: Secret::new([5; 32]),
            feature_level: FeatureLevel::LATEST,
            next_replica: ReplicaId(1_000),
            nodes: Default::default(),
            meta_replicas: Vec::new(),
            grouping: Default::default(),
            projects: projects.iter().map(|project| project.parse().unwrap()).collect(),
            token_keys: Default::default(),
            token_history: Default::default(),
            access: Default::default(),
            moves: Default::default(),
        }))
    }

    #[test]
    fn revocation_watchers_are_notified_only_when_the_set_of_accepted_credentials_changes() {
        let (tables, watched) = watch::channel(table(1, &["shop"]));
        let (signal, revocations) = watch::channel(());
        let mut following = Box::pin(signal_revocations(watched, signal));
        assert_eq!(following.as_mut().now_or_never(), None);
        for (next, fires) in [(table(2, &["shop"]), false), (table(3, &["shop", "other"]), true)] {
            tables.send_replace(next);
            assert_eq!(following.as_mut().now_or_never(), None);
            assert_eq!(revocations.has_changed().unwrap(), fires);
        }
    }
}
