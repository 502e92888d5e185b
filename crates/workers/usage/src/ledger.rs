//! The meter of one gateway, and its background work.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU16, AtomicU64};
use std::time::Duration;

use conclave_auth::AccessibleRooms;
use conclave_auth::meter::{Account, Meter, Pending, Unmetered, User};
use conclave_edge::{Edge, Environment, Limits};
use conclave_proto::methods::Method;
use conclave_proto::status::ApiError;
use conclave_proto::v1::{AuditEvent, ErrorReason, Quota};
use futures::future::{join, join_all};
use parking_lot::RwLock;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use crate::account::{UserAccount, reason_name};
use crate::audit::{self, REFUSAL};
use crate::metrics::Instruments;
use crate::peers::{Peers, Report};
use crate::project::{Counts, Project};
use crate::quotas::Quotas;

/// Stands for the project of audit events that belong to none.
pub const NO_PROJECT: &str = "";
const TICK: Duration = Duration::from_secs(1);
/// Time for which a stopping gateway tries to store.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
const SURVEY_INTERVAL: Duration = Duration::from_secs(60 * 60);
/// Time from a worker's start to its first survey, so that frequent restarts do not prevent all surveys.
const FIRST_SURVEY: Duration = Duration::from_secs(10 * 60);

/// The quotas, usage and audit of all projects at one gateway. Clones share everything.
#[derive(Clone)]
pub struct Ledger {
    pub(crate) shared: Arc<Shared>,
    projects: Arc<RwLock<HashMap<String, Arc<Project>>>>,
}

pub(crate) struct Shared {
    pub edge: Edge,
    /// Differs for each start of a gateway.
    pub id: String,
    /// 0 until the cluster has system rooms.
    pub shards: AtomicU16,
    /// Number of the next batch of counts.
    pub batches: AtomicU64,
    pub peers: RwLock<Peers>,
    pub instruments: Instruments,
    report: tokio::sync::Mutex<Report>,
}

impl Ledger {
    pub fn new(environment: Environment) -> Ledger {
        let shared = Shared {
            edge: Edge::new("usage", environment, Limits::default()),
            id: uuid::Uuid::new_v4().to_string(),
            shards: 0.into(),
            batches: 1.into(),
            peers: RwLock::default(),
            instruments: Instruments::default(),
            report: Default::default(),
        };
        Ledger { shared: shared.into(), projects: Arc::default() }
    }

    /// Takes the number of shards and every project's quotas from the cluster table. Nothing is stored before the first
    /// call, which must wait for feature level 3.
    pub fn configure(&self, shards: u16, quotas: &BTreeMap<&str, &BTreeMap<String, Quota>>) {
        self.shared.shards.store(shards, Relaxed);
        self.projects.write().retain(|id, _| id == NO_PROJECT || quotas.contains_key(id.as_str()));
        for (id, &quotas) in quotas {
            let project = self.project(id);
            project.state.lock().quotas = Quotas(quotas.clone());
            project.has_quotas.store(!quotas.is_empty(), Relaxed);
        }
    }

    /// Stores counts and events, and exchanges loads with the other gateways. Never returns.
    pub fn run(&self) -> Pending<'_, ()> {
        Box::pin(async {
            join(self.keep_storing(), self.keep_exchanging()).await;
        })
    }

    /// Measures every project once an hour. A size is stored only if it has changed. Never returns.
    pub fn survey(&self) -> Pending<'_, ()> {
        Box::pin(async {
            sleep(FIRST_SURVEY).await;
            loop {
                for project in self.all() {
                    if project.id != NO_PROJECT
                        && let Err(error) = project.measure().await
                    {
                        tracing::debug!(project = project.id, %error, "a project was not measured");
                    }
                }
                sleep(SURVEY_INTERVAL).await;
            }
        })
    }

    pub(crate) fn find(&self, id: &str) -> Option<Arc<Project>> {
        self.projects.read().get(id).cloned()
    }

    pub(crate) fn project(&self, id: &str) -> Arc<Project> {
        self.find(id).unwrap_or_else(|| {
            let new = || Project::new(id, self.shared.clone()).into();
            self.projects.write().entry(id.to_owned()).or_insert_with(new).clone()
        })
    }

    /// Returns all projects, or none while the cluster has no system rooms.
    pub(crate) fn all(&self) -> Vec<Arc<Project>> {
        if self.shared.shards.load(Relaxed) == 0 {
            Vec::new()
        } else {
            self.projects.read().values().cloned().collect()
        }
    }

    async fn keep_storing(&self) {
        let mut tasks = JoinSet::new();
        loop {
            sleep(TICK).await;
            while tasks.try_join_next().is_some() {}
            for project in self.all().into_iter().filter(|project| project.collect()) {
                tasks.spawn(project.store(Counts::Due));
            }
        }
    }

    async fn keep_exchanging(&self) {
        let Shared { edge, id, peers, report, .. } = &*self.shared;
        let (room, mut reported) = (edge.cluster_room("quotas"), Instant::now());
        while timeout(TICK, edge.closing().cancelled()).await.is_err() {
            let period = std::mem::replace(&mut reported, Instant::now()).elapsed();
            let (mut loads, mut need_peers) = (BTreeMap::new(), false);
            for project in self.all() {
                let state = &mut *project.state.lock();
                if state.quotas.need_peers() {
                    need_peers = true;
                    state.limiter.report(&state.quotas, period, &mut loads);
                }
            }
            // While the room is unavailable, each gateway applies the limits alone.
            let _ = report.lock().await.replace(&room, id, loads).await;
            let others = if need_peers { Peers::read(&room, id).await.ok() } else { None };
            *peers.write() = others.unwrap_or_default();
        }
        // The clients of a stopping gateway need their share of the quotas at another one.
        let _ = report.lock().await.replace(&room, id, BTreeMap::new()).await;
    }
}

impl Meter for Ledger {
    fn open(&self, user: User<'_>) -> Arc<dyn Account> {
        if user.claims.as_ref().is_some_and(|claims| claims.rooms == AccessibleRooms::System) {
            return Arc::new(Unmetered);
        }
        Arc::new(UserAccount::new(self, user))
    }

    fn unauthenticated(&self, path: &str, error: &ApiError) {
        use ErrorReason::{TokenExpired, TokenInvalid, TokenMissing, TokenRevoked};
        if matches!(error.reason, TokenMissing | TokenInvalid | TokenExpired | TokenRevoked) {
            // Only a credential with a valid signature has these.
            let owner = |key: &str| error.metadata.get(key).cloned();
            let event = AuditEvent {
                kind: REFUSAL.into(),
                resource: owner("project").map(|project| format!("projects/{project}")).unwrap_or_default(),
                participant: owner("participant").unwrap_or_default(),
                credential: owner("credential").unwrap_or_default(),
                method: Method::by_path(path).map_or("", |method| method.name).into(),
                reason: reason_name(error.reason),
                detail: error.message.clone(),
                ..audit::from_peer(conclave_edge::Peer::current())
            };
            // The names of an earlier tenant are not for the project that has its name now.
            let is_of_this_life = owner("revoked").is_some_and(|revoked| revoked != "project");
            if let Some(project) = owner("project").and_then(|id| self.find(&id)).filter(|_| is_of_this_life) {
                project.audit(event.clone());
            }
            self.project(NO_PROJECT).audit(event);
        }
    }

    fn close(&self) -> Pending<'_, ()> {
        Box::pin(async {
            let stores = join_all(self.all().into_iter().map(|project| project.store(Counts::All)));
            if timeout(CLOSE_TIMEOUT, join(stores, async { drop(self.shared.report.lock().await) })).await.is_err() {
                tracing::info!("the last usage and audit events were not stored");
            }
        })
    }
}
