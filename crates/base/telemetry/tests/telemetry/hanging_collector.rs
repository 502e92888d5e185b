//! Tests that traced calls and shutdown do not hang when the OTLP collector accepts connections but never answers.

use std::sync::Arc;
use std::time::Duration;

use conclave_telemetry::{Figures, Settings, metrics, trace};
use http::HeaderMap;
use tokio::net::TcpListener;
use tokio::time::{Instant, timeout};

/// Number of traced calls: enough to overflow any queue of trace spans that wait for export.
const CALLS: usize = 20_000;
/// Time limit of the test. It is shorter than the timeout of one export, so the test fails if anything waits for the
/// collector.
const SOON: Duration = Duration::from_secs(9);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unresponsive_collector_does_not_block_traced_calls() {
    // Simulate an unresponsive collector. The kernel completes connections to this listener, but the test never accepts
    // them or answers.
    let hanging = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let collector = format!("http://{}", hanging.local_addr().unwrap());
    let variables = [
        ("OTEL_EXPORTER_OTLP_ENDPOINT", collector.as_str()),
        ("OTEL_TRACES_SAMPLER", "parentbased_always_on"),
        ("OTEL_METRIC_EXPORT_INTERVAL", "1"),
    ];
    let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));
    let settings = Settings::from_variables("conclave-host", &variables);
    assert!(settings.traces.as_ref().unwrap().timeout > SOON);
    let telemetry = conclave_telemetry::start(&settings).unwrap();
    telemetry.export(settings.identity, Arc::new(|figures: &mut Figures| figures.set(&metrics::REPLICAS, 1)));
    let began = Instant::now();
    let calls = tokio::spawn(async {
        for _ in 0..CALLS {
            drop(trace::gateway_call_span("/conclave.v1.RoomService/GetRoom", &HeaderMap::new()));
            tokio::task::consume_budget().await;
        }
    });
    timeout(SOON, calls).await.expect("calls wait for the collector").unwrap();
    timeout(SOON, telemetry.finish()).await.expect("the end waits for the collector");
    eprintln!("{CALLS} calls and the end took {:?}", began.elapsed());
}
