//! Adds the MCP endpoint (`conclave-mesh`) to a gateway, and signs the tokens that the endpoint uses for its calls to
//! rooms.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use conclave_auth::{AccessibleRooms, NewTokenContents, Rights, Role};
use conclave_cluster::{ClusterTable, ClusterToken, TableWatch};
use conclave_gateway::Gateway;
use conclave_mesh::{Credentials, Options};
use conclave_types::{Clock, ProjectId, Timestamp};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// Participant name that the MCP endpoint uses in its calls to rooms.
const PARTICIPANT: &str = "conclave-mesh";
const TOKEN_LIFETIME: Duration = Duration::from_secs(2 * 60 * 60);
/// Age at which the MCP endpoint replaces the token that it uses in its calls to rooms. Reusing a token saves work,
/// because the gateway verifies each token only once.
const RENEW_AFTER_MS: u64 = 60 * 60 * 1_000;

/// Serves the paths of the MCP endpoint on the gateway's port. `stop` must be the token that stops the gateway.
pub(super) fn mount(gateway: &mut Gateway, tokens: Arc<ProjectTokenCache>, options: Options, stop: CancellationToken) {
    let service = conclave_mesh::service(&gateway.in_process_network(), tokens, options, stop);
    for prefix in conclave_mesh::PATHS {
        gateway.mount(prefix, service.clone());
    }
}

/// Signs and caches one token per project. Each token grants all permissions in its project.
pub(super) struct ProjectTokenCache {
    table: TableWatch,
    cluster_token: ClusterToken,
    clock: Arc<dyn Clock>,
    cache: Mutex<Cache>,
    access_changed: watch::Sender<()>,
}

#[derive(Default)]
struct Cache {
    /// The newest cluster table seen. Its projects, keys and revocations have not changed since any of the cached
    /// tokens was signed.
    table: Option<Arc<ClusterTable>>,
    tokens: HashMap<ProjectId, CachedToken>,
}

struct CachedToken {
    text: String,
    renew_at: Timestamp,
}

impl ProjectTokenCache {
    pub fn new(table: TableWatch, cluster_token: ClusterToken, clock: Arc<dyn Clock>) -> Arc<Self> {
        let access_changed = watch::Sender::new(());
        Arc::new(ProjectTokenCache { table, cluster_token, clock, cache: Mutex::default(), access_changed })
    }

    /// Watches the cluster table. Whenever the credentials in the table change, notifies the receivers of
    /// [`Credentials::revocations`]. Never returns.
    pub async fn follow_table(&self) {
        let mut table = self.table.clone();
        loop {
            drop(self.lock_and_refresh_cache());
            if table.changed().await.is_err() {
                // The sender was dropped, which happens when the process shuts down.
                return std::future::pending().await;
            }
        }
    }

    /// Locks the cache and updates it to the newest cluster table. If the accepted credentials differ from those of the
    /// previous table, drops all cached tokens and notifies the receivers of [`Credentials::revocations`].
    fn lock_and_refresh_cache(&self) -> MutexGuard<'_, Cache> {
        let mut cache = self.cache.lock();
        let Some(newest) = self.table.borrow().clone() else { return cache };
        let previous = cache.table.replace(newest.clone());
        if !previous
            .is_some_and(|previous| Arc::ptr_eq(&previous, &newest) || accept_same_credentials(&previous, &newest))
        {
            cache.tokens.clear();
            self.access_changed.send_replace(());
        }
        cache
    }
}

impl Credentials for ProjectTokenCache {
    fn token(&self, project: &str) -> Option<String> {
        let project: ProjectId = project.parse().ok()?;
        let now = self.clock.wall();
        let mut cache = self.lock_and_refresh_cache();
        if let Some(cached) = cache.tokens.get(&project).filter(|cached| now < cached.renew_at) {
            return Some(cached.text.clone());
        }
        let table = cache.table.as_deref()?;
        let key = conclave_access::signing_key_for_operator(table, &self.cluster_token, &project).ok()?;
        let spec = NewTokenContents {
            participant: PARTICIPANT.parse().expect("a valid participant name"),
            role: Role::default(),
            rooms: AccessibleRooms::All,
            rights: Rights::owner(),
            lifetime: TOKEN_LIFETIME,
        };
        let text = conclave_auth::mint(&key, &spec, now);
        cache.tokens.insert(project, CachedToken { text: text.clone(), renew_at: now.plus_ms(RENEW_AFTER_MS) });
        Some(text)
    }

    fn revocations(&self) -> watch::Receiver<()> {
        self.access_changed.subscribe()
    }
}

/// True if both tables have the same projects, keys, revocations and identity providers.
fn accept_same_credentials(one: &ClusterTable, other: &ClusterTable) -> bool {
    one.projects == other.projects && one.token_keys == other.token_keys && one.access == other.access
}

#[cfg(test)]
mod tests;
