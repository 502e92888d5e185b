//! Starts and stops logging, tracing and metrics export for one process.

use std::sync::Arc;
use std::time::Duration;

use opentelemetry::KeyValue;
use opentelemetry::trace::TracerProvider;
use opentelemetry_otlp::{ExporterBuildError, SpanExporter, WithExportConfig, WithTonicConfig};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::trace::{Sampler, SdkTracerProvider};
use tonic::metadata::MetadataMap;
use tracing::level_filters::LevelFilter;
use tracing::subscriber::Interest;
use tracing::{Level, Metadata, Subscriber, warn};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::{FilterExt, FilterFn, ParseError, dynamic_filter_fn};
use tracing_subscriber::layer::{Filter, Layer, SubscriberExt};
use tracing_subscriber::util::{SubscriberInitExt, TryInitError};

use crate::channel::{self, ChannelError};
use crate::export::{Exporter, Route};
use crate::figures::Source;
use crate::logs::Lines;
use crate::settings::{Collector, Identity, Settings};
use crate::trace::{self, NewTraceSampler};

/// Maximum time by which the final export may delay process exit.
const FLUSH_WITHIN: Duration = Duration::from_secs(3);
/// Log target of the WebSocket library. Its trace-level output must never be logged: it prints every frame, and some
/// frames contain the access tokens of Yjs editors.
const FRAMES: &str = "tungstenite";

/// Log target of openraft, which is too verbose by default: at `info` level it logs every heartbeat and every purged
/// entry.
const TALKATIVE: &str = "openraft";

#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error("the log filter is not understood: {0}")]
    Filter(#[from] ParseError),
    #[error("logging was started before: {0}")]
    Started(#[from] TryInitError),
}

/// Handle of the running trace and metrics exports. Dropping the handle without calling [`Telemetry::finish`] discards
/// unsent data and does not block.
#[must_use = "what was not sent yet is lost unless it is finished"]
pub struct Telemetry {
    traces: Option<SdkTracerProvider>,
    metrics: Option<Exporter>,
}

/// Starts logging to standard error, and exporting to the collectors in [`Settings`]. Call this function once per
/// process, inside a tokio runtime. Libraries should not call it, because it makes the OpenTelemetry SDK spawn a thread
/// that sends traces.
pub fn start(settings: &Settings) -> Result<Telemetry, StartError> {
    start_with_output(settings, std::io::stderr)
}

/// Like [`start`], but passes each log line in one call to a writer that `output` returns.
pub fn start_with_output<W: std::io::Write + 'static>(
    settings: &Settings,
    output: impl Fn() -> W + Send + Sync + 'static,
) -> Result<Telemetry, StartError> {
    let built = settings.traces.as_ref().map(|collector| traces(&settings.identity, collector)).transpose();
    let (traces, failure) = match built {
        Ok(traces) => (traces, None),
        Err(error) => (None, Some(error)),
    };
    let spans = traces.as_ref().map(|provider| {
        tracing_opentelemetry::layer()
            .with_tracer(provider.tracer("conclave"))
            .with_location(false)
            .with_threads(false)
            .with_target(false)
            .with_tracked_inactivity(false)
            .with_filter(span_export_filter(settings.sampled))
            .boxed()
    });
    let logs = tracing_subscriber::fmt::layer()
        .event_format(Lines::from(settings.log_format))
        .with_writer(output)
        .with_ansi(false)
        // If writing a log line to stderr fails, stay silent. `tracing_subscriber` would print the failure to the same
        // broken stderr, and that would panic.
        .log_internal_errors(false)
        .with_filter(wanted(&settings.log)?.and(log_output_filter()));
    // Use a `Vec` of layers, which simply lacks the span export layer when export is off. An `Option` layer would not
    // work: `tracing_subscriber` treats a `None` layer as enabling every span.
    let layers: Vec<_> = spans.into_iter().chain([logs.boxed()]).collect();
    tracing_subscriber::registry().with(layers).try_init()?;
    for ignored in &settings.ignored {
        warn!("{ignored}");
    }
    if let Some(error) = failure {
        warn!(%error, "traces cannot be exported");
    }
    let metrics = settings.metrics.as_ref().and_then(|collector| {
        Some(Exporter::start(Route {
            channel: channel::open(collector).inspect_err(|error| warn!(%error, "metrics cannot be exported")).ok()?,
            headers: metadata(collector),
            interval: settings.metric_interval,
            timeout: collector.timeout,
        }))
    });
    Ok(Telemetry { traces, metrics })
}

impl Telemetry {
    /// Adds a source whose metrics are exported under `identity`. A process may have several sources.
    pub fn export(&self, identity: Identity, source: Arc<dyn Source>) {
        if let Some(metrics) = &self.metrics {
            metrics.sources.lock().push((identity, source));
        }
    }

    /// Exports the remaining traces and metrics. Gives up after three seconds.
    pub async fn finish(self) {
        let traces = async {
            if let Some(provider) = self.traces {
                // The SDK's shutdown blocks until the last spans are sent, and sending them needs the async runtime. So
                // run the shutdown on a separate thread, where it cannot block the runtime.
                let ended = tokio::task::spawn_blocking(move || provider.shutdown_with_timeout(FLUSH_WITHIN)).await;
                if !matches!(ended, Ok(Ok(()))) {
                    warn!("the last traces could not be sent");
                }
            }
        };
        let metrics = async {
            if let Some(exporter) = self.metrics
                && tokio::time::timeout(FLUSH_WITHIN, exporter.finish()).await.is_err()
            {
                warn!("the last metrics could not be sent");
            }
        };
        tokio::join!(traces, metrics);
    }
}

#[derive(Debug, thiserror::Error)]
enum TraceExportError {
    #[error(transparent)]
    Channel(#[from] ChannelError),
    #[error(transparent)]
    Exporter(#[from] ExporterBuildError),
}

fn traces(identity: &Identity, to: &Collector) -> Result<SdkTracerProvider, TraceExportError> {
    let exporter = SpanExporter::builder()
        .with_tonic()
        .with_channel(channel::open(to)?)
        .with_metadata(metadata(to))
        .with_timeout(to.timeout)
        .build()?;
    let attributes = identity.pairs().map(|(key, value)| KeyValue::new(key.to_owned(), value.to_owned()));
    let provider = SdkTracerProvider::builder()
        .with_resource(Resource::builder_empty().with_attributes(attributes).build())
        // Do not sample again in the SDK. The `span_export_filter` filter has already decided which spans are created.
        .with_sampler(Sampler::ParentBased(Box::new(Sampler::AlwaysOn)))
        .with_batch_exporter(exporter);
    Ok(provider.build())
}

/// Builds the log filter from the directives in `filter`. Unless `filter` mentions openraft, openraft logs only
/// warnings and errors.
fn wanted(filter: &str) -> Result<EnvFilter, ParseError> {
    let wanted = EnvFilter::try_new(filter)?;
    let only_warns = wanted.max_level_hint().is_some_and(|level| level <= LevelFilter::WARN);
    if only_warns || filter.contains(TALKATIVE) {
        return Ok(wanted);
    }
    Ok(wanted.add_directive(format!("{TALKATIVE}=warn").parse()?))
}

/// Returns the filter that selects spans for export. The filter passes only Conclave's own spans. Of the spans that
/// would start a new trace, it passes only the fraction `part`.
///
/// This filter and the log filter must both declare the most verbose level that they pass. If either did not, `tracing`
/// would evaluate every log statement of every level.
fn span_export_filter<S: Subscriber>(part: f64) -> impl Filter<S> {
    let chooser = NewTraceSampler::new(part);
    dynamic_filter_fn(move |metadata, _| match metadata.target() {
        trace::TARGET => true,
        trace::BEGINNING => chooser.should_sample_next_call(),
        _ => false,
    })
    .with_callsite_filter(|metadata| match metadata.target() {
        trace::TARGET => Interest::always(),
        trace::BEGINNING => Interest::sometimes(),
        _ => Interest::never(),
    })
    .with_max_level_hint(LevelFilter::INFO)
}

/// Returns a filter that keeps two things out of the log. One is the spans that are meant for trace export. The other
/// is the WebSocket frames that the log target [`FRAMES`] prints at trace level.
fn log_output_filter() -> FilterFn {
    let is_logged = |metadata: &Metadata<'_>| {
        let prints_frames = metadata.target().starts_with(FRAMES) && *metadata.level() == Level::TRACE;
        // Any stranger can make rustls warn, and `conclave-tls` reports failed handshakes itself.
        !prints_frames
            && !metadata.target().starts_with("rustls::")
            && !trace::is_conclave_span_target(metadata.target())
    };
    FilterFn::new(is_logged as fn(&Metadata<'_>) -> bool).with_max_level_hint(LevelFilter::TRACE)
}

fn metadata(collector: &Collector) -> MetadataMap {
    MetadataMap::from_headers(collector.headers.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn openraft_logs_only_warnings_unless_the_filter_names_it() {
        let says = |filter: &str| wanted(filter).unwrap().to_string();
        assert!(says("info").contains("openraft=warn"));
        assert!(says("debug,conclave_host=trace").contains("openraft=warn"));
        assert!(says("info,openraft=debug").contains("openraft=debug"));
        assert!(!says("error").contains("openraft"), "less was asked for than it would say");
        assert!(wanted("conclave=loud").is_err());
    }
}
