//! Periodically exports the metrics of all sources to an OTLP collector.
//!
//! One background task does all exports, so an unresponsive collector delays nothing but the next export. The task
//! reads the current metric values just before each export, so unsent values never pile up.

use std::error::Error;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use opentelemetry_proto::tonic::collector::metrics::v1::ExportMetricsServiceRequest;
use opentelemetry_proto::tonic::collector::metrics::v1::metrics_service_client::MetricsServiceClient;
use parking_lot::Mutex;
use tokio::time::{MissedTickBehavior, interval_at, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tonic::metadata::MetadataMap;
use tonic::transport::Channel;
use tonic::{Request, Status};
use tracing::{info, warn};

use crate::figures::{Figures, Source};
use crate::otlp::{self, Times};
use crate::settings::Identity;
use crate::start_times::{StartTimes, persistent_counter_start_times};

pub type Sources = Arc<Mutex<Vec<(Identity, Arc<dyn Source>)>>>;

/// Handle of the task that exports metrics. Dropping the handle aborts the task.
pub struct Exporter {
    pub sources: Sources,
    stop: CancellationToken,
    task: AbortOnDropHandle<()>,
}

/// Destination and interval of the metrics export.
pub struct Route {
    pub channel: Channel,
    pub headers: MetadataMap,
    pub interval: Duration,
    /// Timeout of one export.
    pub timeout: Duration,
}

impl Exporter {
    pub fn start(route: Route) -> Exporter {
        let (sources, stop) = (Sources::default(), CancellationToken::new());
        let task = AbortOnDropHandle::new(tokio::spawn(run(route, sources.clone(), stop.clone())));
        Exporter { sources, stop, task }
    }

    /// Exports the metrics one last time and stops the task.
    pub async fn finish(self) {
        self.stop.cancel();
        if let Err(error) = self.task.await {
            warn!(%error, "the metrics export task failed");
        }
    }
}

async fn run(route: Route, sources: Sources, stop: CancellationToken) {
    let start = SystemTime::now();
    let mut ticks = interval_at(tokio::time::Instant::now() + route.interval, route.interval);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut client = MetricsServiceClient::new(route.channel);
    let mut reached = true;
    // Counters that survive a restart must repeat their OTLP start time in every export. For each metric source, this
    // list holds the start times of the last successful export.
    let mut taken = Vec::new();
    loop {
        let last = tokio::select! {
            _ = ticks.tick() => false,
            () = stop.cancelled() => true,
        };
        let (gathered, persistent) = gather(&sources, start, &taken);
        let mut request = Request::new(gathered);
        *request.metadata_mut() = route.headers.clone();
        let failure = match timeout(route.timeout, client.export(request)).await {
            Ok(Ok(_)) => None,
            Ok(Err(status)) => Some(reason(&status)),
            Err(_) => Some("it took too long".to_owned()),
        };
        // Log only the first failed export, and the first successful export after it. A collector may be down for days,
        // and logging every failure would flood the log.
        match &failure {
            Some(reason) if reached => {
                warn!(%reason, "metrics export failed; retrying without further warnings")
            }
            None if !reached => info!("metrics export works again"),
            _ => {}
        }
        reached = failure.is_none();
        if reached {
            taken = persistent;
        }
        if last {
            return;
        }
    }
}

/// Returns the status message with its root cause, since "transport error" alone says little.
fn reason(status: &Status) -> String {
    let mut cause = status.source();
    while let Some(deeper) = cause.and_then(Error::source) {
        cause = Some(deeper);
    }
    let said = status.message();
    cause.map_or_else(|| said.to_owned(), |cause| format!("{said}: {cause}"))
}

/// Builds the export request from the current metrics of all sources. Also returns the OTLP start times of those
/// counters that persist across restarts. `taken` is that result from the last successful export, so that the counters
/// keep their start times.
fn gather(
    sources: &Sources,
    start: SystemTime,
    taken: &[StartTimes],
) -> (ExportMetricsServiceRequest, Vec<StartTimes>) {
    // Clone the list of sources, so that its lock is not held while a slow source is read.
    let sources = sources.lock().clone();
    let none = StartTimes::new();
    let read = |(index, (identity, source)): (usize, &(Identity, Arc<dyn Source>))| {
        let figures = Figures::of(&**source);
        let now = SystemTime::now();
        // `taken[index]` holds the start times of this source's counters from the last successful export. The index is
        // stable, because new sources are only ever appended to the list.
        let persistent = persistent_counter_start_times(&figures, taken.get(index).unwrap_or(&none), now);
        (otlp::metrics(identity, &figures, Times { start, persistent: &persistent, now }), persistent)
    };
    let (resource_metrics, persistent) = sources.iter().enumerate().map(read).unzip();
    (ExportMetricsServiceRequest { resource_metrics }, persistent)
}
