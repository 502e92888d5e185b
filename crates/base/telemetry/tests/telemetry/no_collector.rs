//! Tests tracing when no OTLP collector is configured, but other OpenTelemetry variables are set. No spans may be
//! created, and a caller's trace context must be forwarded unchanged.

use std::error::Error;

use conclave_telemetry::{Settings, trace};
use http::{HeaderMap, HeaderValue};

#[tokio::test]
async fn trace_context_is_forwarded_unchanged_without_a_collector() -> Result<(), Box<dyn Error + Send + Sync>> {
    let variables = [
        ("OTEL_TRACES_SAMPLER", "always_on"),
        ("OTEL_METRIC_EXPORT_INTERVAL", "often"),
        ("OTEL_RESOURCE_ATTRIBUTES", "team"),
        ("OTEL_EXPORTER_OTLP_HEADERS", "a key=secret"),
    ];
    let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));
    let settings = Settings { log: "trace".to_owned(), ..Settings::from_variables("conclave-gateway", &variables) };
    let telemetry = conclave_telemetry::start(&settings)?;
    let context = HeaderValue::from_static("00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01");
    let mut headers = HeaderMap::from_iter([(http::HeaderName::from_static("traceparent"), context.clone())]);
    let call = trace::gateway_call_span("/conclave.v1.RoomService/GetRoom", &headers);
    assert!(call.is_disabled(), "also where everything is logged");
    trace::inject(&call, &mut headers);
    assert_eq!(headers["traceparent"], context);
    assert!(conclave_telemetry::start(&settings).is_err(), "a process has one log");
    telemetry.finish().await;
    Ok(())
}
