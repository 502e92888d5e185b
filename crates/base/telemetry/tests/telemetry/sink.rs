//! Tests that an OTLP collector receives the exported traces and metrics. Also tests that a single trace follows a
//! queue item from its sender to its receiver.

mod tls;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use conclave_telemetry::figures::{Figure, Figures};
use conclave_telemetry::instruments::Histogram;
use conclave_telemetry::metric::LabelValue;
use conclave_telemetry::trace::{self, Entries, Passage};
use conclave_telemetry::{Identity, Settings, metrics};
use http::HeaderMap;
use opentelemetry_proto::tonic::collector::metrics::v1::metrics_service_server::{
    MetricsService, MetricsServiceServer,
};
use opentelemetry_proto::tonic::collector::metrics::v1::{ExportMetricsServiceRequest, ExportMetricsServiceResponse};
use opentelemetry_proto::tonic::collector::trace::v1::trace_service_server::{TraceService, TraceServiceServer};
use opentelemetry_proto::tonic::collector::trace::v1::{ExportTraceServiceRequest, ExportTraceServiceResponse};
use opentelemetry_proto::tonic::common::v1::KeyValue;
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::metrics::v1::metric::Data;
use opentelemetry_proto::tonic::metrics::v1::number_data_point::Value as Number;
use opentelemetry_proto::tonic::metrics::v1::{Metric, ResourceMetrics};
use opentelemetry_proto::tonic::trace::v1::Span;
use parking_lot::Mutex;
use tokio::net::TcpListener;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{Request, Response, Status};
use tracing::Instrument;
use tracing::level_filters::LevelFilter;

const SEND: &str = "/conclave.v1.QueueService/SendItems";
const TRACE: &str = "0af7651916cd43dd8448eb211c80319c";
const CLIENT: &str = "b7ad6b7169203331";

/// A fake OTLP collector that stores the traces and metrics it receives.
#[derive(Clone, Default)]
struct Sink {
    traces: Arc<Mutex<Vec<ExportTraceServiceRequest>>>,
    metrics: Arc<Mutex<Vec<ResourceMetrics>>>,
}

#[tonic::async_trait]
impl TraceService for Sink {
    async fn export(
        &self,
        request: Request<ExportTraceServiceRequest>,
    ) -> Result<Response<ExportTraceServiceResponse>, Status> {
        assert_eq!(request.metadata().get("x-key").unwrap(), "of-traces");
        self.traces.lock().push(request.into_inner());
        Ok(Response::new(ExportTraceServiceResponse::default()))
    }
}

#[tonic::async_trait]
impl MetricsService for Sink {
    async fn export(
        &self,
        request: Request<ExportMetricsServiceRequest>,
    ) -> Result<Response<ExportMetricsServiceResponse>, Status> {
        assert_eq!(request.metadata().get("x-key").unwrap(), "secret");
        self.metrics.lock().extend(request.into_inner().resource_metrics);
        Ok(Response::new(ExportMetricsServiceResponse::default()))
    }
}

impl Sink {
    /// Starts the fake collector on a free local port and returns its URL. The collector runs until the test ends.
    async fn serve(&self) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(self.router().serve_with_incoming(TcpListenerStream::new(listener)));
        format!("http://{address}")
    }

    fn router(&self) -> tonic::transport::server::Router {
        tonic::transport::Server::builder()
            .add_service(TraceServiceServer::new(self.clone()))
            .add_service(MetricsServiceServer::new(self.clone()))
    }

    fn spans(&self) -> Vec<Span> {
        let traces = self.traces.lock();
        let resources = traces.iter().flat_map(|request| &request.resource_spans);
        resources.flat_map(|resource| &resource.scope_spans).flat_map(|scope| scope.spans.clone()).collect()
    }
}

fn settings(collector: String) -> Settings {
    let variables = [
        ("OTEL_EXPORTER_OTLP_ENDPOINT", collector.as_str()),
        ("OTEL_EXPORTER_OTLP_HEADERS", "x-key=secret,no header=x"),
        ("OTEL_EXPORTER_OTLP_TRACES_HEADERS", "x-key=of-traces"),
        ("OTEL_TRACES_SAMPLER", "always_on"),
        ("OTEL_RESOURCE_ATTRIBUTES", "service.instance.id=one,team,zone=north"),
    ];
    let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));
    Settings::from_variables("conclave-dev", &variables)
}

/// Returns the `traceparent` header that a client would send. `flags` is `01` for a sampled trace and `00` for an
/// unsampled one.
fn caller(flags: &str) -> BTreeMap<String, String> {
    BTreeMap::from([("traceparent".to_owned(), format!("00-{TRACE}-{CLIENT}-{flags}"))])
}

/// Creates the tracing spans of a write that passes through a gateway and a host, and is then delivered to a receiving
/// client.
async fn write(client: &BTreeMap<String, String>) {
    let edge = trace::gateway_call_span(SEND, client);
    let mut onward = HeaderMap::new();
    trace::inject(&edge, &mut onward);
    let host = trace::host_call_span(SEND, &onward);
    trace::record_room_on_span(&host, "lab");
    let passage = async { Passage::for_current_span() }.instrument(host.clone()).await;
    let writes: Passage = [Passage::for_current_span(), passage].into_iter().collect();
    let (entries, payload) = (Entries::default(), Bytes::from_static(b"entry"));
    entries.committing(&payload, &writes);
    entries.applying(&payload);
    drop(writes);
    trace::ended(&host, 0);
    trace::ended(&edge, 14);
    trace::delivered(client);
}

fn pairs(attributes: &[KeyValue]) -> Vec<(String, String)> {
    let text = |pair: &KeyValue| match pair.value.clone().unwrap().value.unwrap() {
        Value::StringValue(text) => text,
        Value::IntValue(number) => number.to_string(),
        other => format!("{other:?}"),
    };
    attributes.iter().map(|pair| (pair.key.clone(), text(pair))).collect()
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn collector_receives_one_trace_per_write_and_the_metrics_of_every_source() {
    let sink = Sink::default();
    let telemetry = conclave_telemetry::start(&settings(sink.serve().await)).unwrap();
    assert_eq!(LevelFilter::current(), LevelFilter::INFO, "what is not logged costs nothing");
    write(&caller("01")).await;
    write(&caller("00")).await;
    let alone = trace::gateway_call_span(SEND, &HeaderMap::new());
    let mut onward = HeaderMap::new();
    trace::inject(&alone, &mut onward);
    drop(alone);
    let identity = |instance: &str| Identity {
        service: "conclave-host".to_owned(),
        instance: instance.to_owned(),
        attributes: Vec::new(),
    };
    telemetry.export(identity("a"), Arc::new(|figures: &mut Figures| figures.set(&metrics::REPLICAS, 3)));
    telemetry.export(identity("b"), Arc::new(report_second_source_metrics));
    telemetry.finish().await;

    assert_span_names_and_parents(&sink.spans());
    let begun = onward["traceparent"].to_str().unwrap();
    let is_begun = |span: &&Span| format!("00-{}-{}-01", hex(&span.trace_id), hex(&span.span_id)) == begun;
    let spans = sink.spans();
    assert!(spans.iter().find(is_begun).unwrap().parent_span_id.is_empty(), "the edge begins traces");
    assert_eq!(spans.len(), 7, "a caller that keeps no trace gets none");
    let of_process = pairs(&sink.traces.lock()[0].resource_spans[0].resource.as_ref().unwrap().attributes);
    for (key, value) in [("service.name", "conclave-dev"), ("service.instance.id", "one"), ("zone", "north")] {
        assert!(of_process.contains(&(key.to_owned(), value.to_owned())), "{key} in {of_process:?}");
    }
    assert_exported_metrics(&sink.metrics.lock());
}

/// Checks the trace's spans and the parent of each.
fn assert_span_names_and_parents(spans: &[Span]) {
    let ours: Vec<&Span> = spans.iter().filter(|span| hex(&span.trace_id) == TRACE).collect();
    // Tell host spans from gateway spans by the room attribute, which only the host sets.
    let role = |span: &Span| match span.attributes.iter().any(|attribute| attribute.key == "conclave.room") {
        true => "host",
        false => "edge",
    };
    let parent = |span: &Span| match ours.iter().find(|other| other.span_id == span.parent_span_id) {
        Some(other) => format!("{} {}", role(other), other.name),
        None => hex(&span.parent_span_id),
    };
    let mut seen: Vec<_> = ours.iter().map(|span| (span.name.as_str(), parent(span))).collect();
    seen.sort();
    let call = "conclave.v1.QueueService/SendItems";
    let (edge, host) = (format!("edge {call}"), format!("host {call}"));
    let expected = [
        ("apply", host.as_str()),
        ("commit", &host),
        (call, CLIENT),
        (call, &edge),
        ("deliver", CLIENT),
        ("queue", &host),
    ];
    assert_eq!(seen, expected.map(|(name, parent)| (name, parent.to_owned())));
    let stage = |name: &str| ours.iter().find(|span| span.name == name).unwrap();
    assert!(stage("queue").end_time_unix_nano <= stage("commit").start_time_unix_nano);
    assert!(stage("commit").end_time_unix_nano <= stage("apply").start_time_unix_nano);
    let edge = ours.iter().find(|span| span.name == call && hex(&span.parent_span_id) == CLIENT).unwrap();
    assert_eq!((edge.kind, edge.status.as_ref().unwrap().code), (2, 2), "a server's span, with an error");
    let attributes = pairs(&edge.attributes);
    for (key, value) in [
        ("rpc.system.name", "grpc"),
        ("rpc.method", call),
        ("rpc.status_code", "UNAVAILABLE"),
        ("error.type", "UNAVAILABLE"),
        ("rpc.system", "grpc"),
        ("rpc.service", "conclave.v1.QueueService"),
        ("rpc.grpc.status_code", "14"),
    ] {
        assert!(attributes.contains(&(key.to_owned(), value.to_owned())), "{key} in {attributes:?}");
    }
}

fn report_second_source_metrics(figures: &mut Figures) {
    figures.set_with_label(&metrics::ITEMS_SENT, LabelValue::Number(7), 11);
    figures.set_with_label(&metrics::REPLICA_APPLIED, LabelValue::Number(7), 1_000_000);
    let duration = Histogram::new(&metrics::ENTRY_DURATION);
    duration.record_duration(Duration::from_millis(2));
    figures.put(&metrics::ENTRY_DURATION, &[], Figure::HistogramData(duration.spread()));
}

fn assert_exported_metrics(sent: &[ResourceMetrics]) {
    let of = |instance: &str| -> Vec<Metric> {
        let is_its = |from: &&ResourceMetrics| {
            let attributes = pairs(&from.resource.as_ref().unwrap().attributes);
            attributes.contains(&("service.instance.id".to_owned(), instance.to_owned()))
        };
        sent.iter().find(is_its).unwrap().scope_metrics[0].metrics.clone()
    };
    let [replicas] = &of("a")[..] else { panic!("one metric") };
    assert_eq!((replicas.name.as_str(), replicas.unit.as_str()), ("conclave.replicas", "{replica}"));
    let Some(Data::Gauge(gauge)) = &replicas.data else { panic!("a gauge") };
    assert_eq!(gauge.data_points[0].value, Some(Number::AsInt(3)));

    let [duration, items, applied] = &of("b")[..] else { panic!("three metrics") };
    let Some(Data::Sum(sum)) = &items.data else { panic!("a sum") };
    let point = &sum.data_points[0];
    assert!(sum.is_monotonic && sum.aggregation_temporality == 2, "cumulative");
    assert_eq!(
        (&point.value, pairs(&point.attributes)),
        (&Some(Number::AsInt(11)), vec![("shard".into(), "7".into())])
    );
    assert!(0 < point.start_time_unix_nano && point.start_time_unix_nano < point.time_unix_nano);
    let Some(Data::Sum(sum)) = &applied.data else { panic!("a sum") };
    let point = &sum.data_points[0];
    assert_eq!((&point.value, sum.is_monotonic), (&Some(Number::AsInt(1_000_000)), true));
    assert_eq!(point.start_time_unix_nano, point.time_unix_nano, "a first point says nothing of what was before");
    let Some(Data::Histogram(histogram)) = &duration.data else { panic!("a histogram") };
    let point = &histogram.data_points[0];
    assert_eq!((point.count, point.sum, duration.unit.as_str()), (1, Some(0.002), "s"));
    assert_eq!(point.bucket_counts.len(), point.explicit_bounds.len() + 1);
    let bucket = point.bucket_counts.iter().position(|count| *count == 1).unwrap();
    assert_eq!(point.explicit_bounds[bucket - 1..=bucket], [0.001, 0.0025]);
}
