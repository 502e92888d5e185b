//! Tests a running cluster's telemetry with a trace collector and with Prometheus, and tests the alerts.

mod drawing;
mod faults;
mod machine_faults;
mod monitored;
mod prometheus;
mod rules;
mod store_faults;

use std::collections::BTreeMap;
use std::io::Write;
use std::process::{Command, Stdio};
use std::sync::Arc;

use anyhow::{Context, Result, bail, ensure};
use conclave_client::Client;
use conclave_proto::v1::queue_service_client::QueueServiceClient;
use conclave_proto::v1::{
    AckDeliveriesRequest, GetQueueRequest, NackDeliveriesRequest, NewItem, ReceiveItemsRequest, SendItemsRequest,
    StartRunRequest,
};
use conclave_tests::checkout::root;
use conclave_tests::claims::within;
use conclave_tests::cluster::Cluster;
use conclave_tests::worker::Worker;
use conclave_workload::patience::eventually;
use opentelemetry_proto::tonic::collector::trace::v1::trace_service_server::{TraceService, TraceServiceServer};
use opentelemetry_proto::tonic::collector::trace::v1::{ExportTraceServiceRequest, ExportTraceServiceResponse};
use parking_lot::Mutex;
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio_stream::wrappers::TcpListenerStream;
use tonic::transport::Endpoint;
use tonic::{Request, Response, Status};

use crate::telemetry::prometheus::Prometheus;

const QUEUE: &str = "rooms/lab/queues/jobs";
const TRACE: &str = "0af7651916cd43dd8448eb211c80319c";
const CALLER: &str = "b7ad6b7169203331";
/// Name of the Prometheus scrape job that covers the test cluster.
const JOB: &str = "conclave";

/// A span as the collector received it.
#[derive(Debug, Clone, PartialEq, Eq)]
struct CollectedSpan {
    service: String,
    name: String,
    id: String,
    parent: String,
}

/// An OpenTelemetry collector that keeps the spans whose trace id is [`TRACE`].
#[derive(Debug, Clone, Default)]
struct Collector(Arc<Mutex<Vec<CollectedSpan>>>);

#[tonic::async_trait]
impl TraceService for Collector {
    async fn export(
        &self,
        request: Request<ExportTraceServiceRequest>,
    ) -> Result<Response<ExportTraceServiceResponse>, Status> {
        let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
        for from in request.into_inner().resource_spans {
            let attributes = from.resource.unwrap_or_default().attributes;
            let service = attributes.iter().find(|pair| pair.key == "service.name");
            let service = format!("{:?}", service.and_then(|pair| pair.value.clone()));
            let service = if service.contains("conclave-gateway") { "gateway" } else { "host" };
            let spans = from.scope_spans.into_iter().flat_map(|scope| scope.spans);
            self.0.lock().extend(spans.filter(|span| hex(&span.trace_id) == TRACE).map(|span| CollectedSpan {
                service: service.to_owned(),
                name: span.name.clone(),
                id: hex(&span.span_id),
                parent: hex(&span.parent_span_id),
            }));
        }
        Ok(Response::new(ExportTraceServiceResponse::default()))
    }
}

impl Collector {
    /// Serves the collector for the rest of the test, and returns its URL.
    async fn serve(&self) -> Result<String> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?;
        let server = tonic::transport::Server::builder().add_service(TraceServiceServer::new(self.clone()));
        tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
        Ok(format!("http://{address}"))
    }

    /// Returns each span with its ancestors, outermost first, such as `gateway SendItems > host SendItems > host
    /// queue`.
    fn paths(&self) -> Vec<String> {
        let seen = self.0.lock().clone();
        let path = |span: &CollectedSpan| {
            let (mut names, mut next) = (Vec::new(), Some(span));
            while let Some(span) = next {
                let name = span.name.rsplit('/').next().unwrap_or_default();
                names.insert(0, format!("{} {name}", span.service));
                next = seen.iter().find(|other| other.id == span.parent);
                if next.is_none() && span.parent != CALLER {
                    names.insert(0, "?".to_owned());
                }
            }
            names.join(" > ")
        };
        let mut paths: Vec<String> = seen.iter().map(path).collect();
        paths.sort();
        paths
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_trace_follows_an_item_from_its_sender_to_its_receiver() -> Result<()> {
    let collector = Collector::default();
    let address = collector.serve().await?;
    let environment = [("OTEL_EXPORTER_OTLP_ENDPOINT", address.as_str()), ("OTEL_METRICS_EXPORTER", "none")];
    within(async {
        let cluster = Cluster::start_with(3, 4, &environment).await?;
        let client = cluster.client_with_room("sender", "lab").await?;
        let context = format!("00-{TRACE}-{CALLER}-01");
        let headers = BTreeMap::from([("traceparent".to_owned(), context.clone())]);
        let items = vec![NewItem { body: "draw the cover".into(), headers, ..Default::default() }];
        let mut request = Request::new(SendItemsRequest { parent: QUEUE.to_owned(), items, ..Default::default() });
        let token = format!("Bearer {}", cluster.token("sender").await?);
        request.metadata_mut().insert("authorization", token.parse()?);
        request.metadata_mut().insert("traceparent", context.parse()?);
        let channel = Endpoint::from_shared(cluster.address())?.connect().await?;
        QueueServiceClient::new(channel).send_items(request).await?;
        let received = client.receive_items(receive(1)).await?.deliveries;
        let headers = &received.first().context("an item")?.headers;
        ensure!(headers.get("traceparent") == Some(&context), "the receiver cannot go on with the trace: {headers:?}");

        let expected = [
            "gateway SendItems",
            "gateway SendItems > host SendItems",
            "gateway SendItems > host SendItems > host apply",
            "gateway SendItems > host SendItems > host commit",
            "gateway SendItems > host SendItems > host queue",
            "host deliver",
        ];
        eventually("the spans", || async {
            let paths = collector.paths();
            ensure!(paths == expected, "the trace is {paths:#?}");
            Ok(())
        })
        .await
    })
    .await
}

fn receive(max_items: u32) -> ReceiveItemsRequest {
    ReceiveItemsRequest { parent: QUEUE.to_owned(), max_items, ..Default::default() }
}

/// Sends an HTTP GET request and returns the response body.
async fn get(address: &str, path: &str) -> Result<String> {
    let mut stream = TcpStream::connect(address).await?;
    stream.write_all(format!("GET {path} HTTP/1.0\r\nhost: {address}\r\n\r\n").as_bytes()).await?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await?;
    let (head, body) = answer.split_once("\r\n\r\n").context("no answer")?;
    ensure!(head.contains(" 200 "), "{path}: {head}");
    Ok(body.to_owned())
}

/// Returns the output of `promtool check metrics` for a metrics page, which is empty if the page is valid.
fn faults(page: &str) -> Result<String> {
    let mut promtool = Command::new("promtool");
    promtool.args(["check", "metrics"]).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut promtool = promtool.spawn()?;
    promtool.stdin.take().context("standard input")?.write_all(page.as_bytes())?;
    let output = promtool.wait_with_output()?;
    Ok([output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).concat())
}

/// Performs each kind of operation that a dashboard panel shows, once.
async fn work(client: &Client) -> Result<()> {
    let item = || NewItem { body: "a".into(), ..Default::default() };
    let items = vec![item(), item(), item()];
    client.send_items(SendItemsRequest { parent: QUEUE.to_owned(), items, ..Default::default() }).await?;
    let deliveries = client.receive_items(receive(2)).await?.deliveries;
    let mut ids = deliveries.into_iter().map(|delivery| vec![delivery.id.unwrap_or_default()]);
    let (done, nacking) = (ids.next().context("an item")?, ids.next().context("another")?);
    let parent = QUEUE.to_owned();
    let request = AckDeliveriesRequest { parent: parent.clone(), deliveries: done, ..Default::default() };
    client.ack_deliveries(request).await?;
    client.nack_deliveries(NackDeliveriesRequest { parent, deliveries: nacking, ..Default::default() }).await?;
    // Make one call that fails, because the dashboards also show failed calls.
    let unknown = GetQueueRequest { name: "rooms/lab/queues/unknown".to_owned(), ..Default::default() };
    ensure!(client.get_queue(unknown).await.is_err(), "there is an unknown queue");
    Ok(())
}

/// The queries of the dashboards, each with the title of its panel.
fn queries() -> Result<Vec<(String, String)>> {
    let folder = root().join("deploy/dashboards");
    let mut queries = Vec::new();
    for file in std::fs::read_dir(folder)? {
        let dashboard: Value = serde_json::from_slice(&std::fs::read(file?.path())?)?;
        for panel in dashboard["panels"].as_array().context("panels")? {
            for target in panel["targets"].as_array().into_iter().flatten() {
                let query = target["expr"].as_str().context("a query")?;
                let query = query.replace("$__rate_interval", "5s").replace("$job", JOB);
                queries.push((panel["title"].to_string(), query));
            }
        }
    }
    Ok(queries)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metrics_pass_promtool_and_every_dashboard_panel_has_data() -> Result<()> {
    if !prometheus::is_installed("metrics_pass_promtool_and_every_dashboard_panel_has_data") {
        return Ok(());
    }
    within(async {
        let cluster = Cluster::start_with(3, 4, &[("CONCLAVE_GATEWAY_METRICS", "true")]).await?;
        let worker = Worker::start_and_wait(&cluster, &[]).await?;
        let client = cluster.client_with_room("worker", "lab").await?;
        client.start_run(StartRunRequest { parent: "rooms/lab".to_owned(), ..Default::default() }).await?;
        work(&client).await?;
        let mut targets: Vec<String> = (0..3).map(|host| cluster.host_address(host).to_owned()).collect();
        targets.extend([cluster.address().replace("http://", ""), worker.probe_address.clone()]);
        for target in &targets {
            let found = faults(&get(target, "/metrics").await?)?;
            ensure!(found.is_empty(), "promtool says of {target}: {found}");
        }
        let prometheus = Prometheus::start(cluster.folder(), &targets, &[])?;
        let queries = queries()?;
        eventually("data for every panel", || async {
            // Generate load on every retry: the dashboard panels show rates, which need counters that keep rising.
            work(&client).await?;
            for (title, query) in &queries {
                if prometheus.series(query).await?.is_empty() {
                    bail!("{title} has no data: {query}");
                }
            }
            Ok(())
        })
        .await
    })
    .await
}
