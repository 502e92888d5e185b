//! Keeps one gateway's view of the cluster, and its recent past, in memory.

use std::sync::Arc;
use std::time::Duration;

use conclave_cluster::{ClusterTable, MetaClient, TableClient, TableWatch};
use conclave_edge::refusal;
use conclave_proto::methods::Call;
use conclave_proto::status::ApiError;
use conclave_proto::v1::{ClusterGateway, ClusterStatus, GetClusterRequest};
use conclave_telemetry::{Figures, Source};
use conclave_types::Clock;
use futures::future::BoxFuture;
use tokio::sync::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep};

use crate::load::Load;
use crate::status::Tracker;
use crate::survey::Survey;
use crate::{Answer, events, time, verdict};

/// Time for which all callers share one survey. It is just below the pause of `WatchCluster`.
const FRESH_FOR: Duration = Duration::from_millis(900);
/// Time between two surveys while no operator looks and nothing changes.
const IDLE_PAUSE: Duration = Duration::from_secs(15);
/// Time from a change of the table or of a leader to the survey, so that one survey covers a whole failover.
const SETTLE_PAUSE: Duration = Duration::from_secs(2);

pub struct Observer {
    pub(crate) client: MetaClient,
    pub(crate) tables: TableWatch,
    gateway: ClusterGateway,
    figures: Arc<dyn Source>,
    clock: Arc<dyn Clock>,
    /// Locked during a survey, so that concurrent callers wait for the same one.
    view: Mutex<View>,
}

#[derive(Default)]
pub(crate) struct View {
    pub status: ClusterStatus,
    pub load: Load,
    tracker: Tracker,
    fresh_until: Option<Instant>,
}

impl Observer {
    /// `name`, `figures` and `clock` are those of the gateway.
    pub fn new(table: &TableClient, name: String, figures: Arc<dyn Source>, clock: Arc<dyn Clock>) -> Observer {
        let version = env!("CARGO_PKG_VERSION").into();
        let gateway = ClusterGateway { name, version, start_time: time(clock.wall().0), ..Default::default() };
        Observer { client: table.meta_client(), tables: table.table(), gateway, figures, clock, view: Mutex::default() }
    }

    /// Records load and events while no operator looks. Never returns.
    pub fn run(&self, table: &TableClient) -> BoxFuture<'_, ()> {
        let mut tables = table.table();
        let mut leaders = table.leaders();
        Box::pin(async move {
            loop {
                tables.mark_unchanged();
                leaders.mark_unchanged();
                if self.table().is_ok_and(|table| table.feature_level >= GetClusterRequest::METHOD.feature_level) {
                    drop(self.view().await);
                }
                tokio::select! {
                    () = sleep(IDLE_PAUSE - SETTLE_PAUSE) => {}
                    Ok(()) = tables.changed() => {}
                    Ok(()) = leaders.changed() => {}
                }
                sleep(SETTLE_PAUSE).await;
            }
        })
    }

    pub(crate) fn table(&self) -> Answer<Arc<ClusterTable>> {
        self.tables.borrow().clone().ok_or_else(|| refusal(ApiError::no_leader()))
    }

    /// Returns a fresh view. Cancel-safe.
    pub(crate) async fn view(&self) -> Answer<MutexGuard<'_, View>> {
        let mut view = self.view.lock().await;
        if view.fresh_until.is_none_or(|until| until <= Instant::now()) {
            let table = self.table()?;
            let now_ms = self.clock.wall().0;
            let own = view.load.measure_gateway(self.gateway.clone(), &Figures::of(&*self.figures), now_ms);
            let survey = Box::pin(Survey::take(&self.client, &table, &own, now_ms)).await;
            view.update(&table, survey, own);
            view.fresh_until = Some(Instant::now() + FRESH_FOR);
        }
        Ok(view)
    }

    /// Makes the next caller ask the hosts again.
    pub(crate) async fn invalidate(&self) {
        self.view.lock().await.fresh_until = None;
    }
}

impl View {
    pub fn update(&mut self, table: &ClusterTable, survey: Survey, own: ClusterGateway) {
        if self.status.id != table.cluster.to_string() {
            *self = View::default();
        }
        let mut status = self.tracker.describe(table, &survey);
        status.gateways = survey.gateways(own);
        let minutes = self.tracker.minutes_of_moves(&status, survey.time_ms);
        status.verdict = Some(verdict::judge(&status, &crate::status::shortages(table, &survey), minutes));
        status.events = events::extend(&self.status, &status);
        self.load.record(survey, &mut status);
        self.status = status;
    }
}
