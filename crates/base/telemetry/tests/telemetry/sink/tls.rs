//! Tests the export to a collector that serves TLS and asks for a client certificate.

use std::fs;

use conclave_tls::{Authority, PlainTextPolicy, ServerTls};

use super::*;

/// Exports one trace and one metric. The two arguments name the CA file that each signal trusts: `ca`, `other-ca` or a
/// missing file. Returns whether traces and metrics arrived.
async fn export(traces_ca: &str, metrics_ca: &str) -> (bool, bool) {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    let [ca, other_ca] = ["ca", "other-ca"].map(|name| Authority::new(name).unwrap());
    let issued = ca.issue(&["127.0.0.1"]).unwrap();
    for (name, pem) in [
        ("ca", ca.certificate_pem()),
        ("other-ca", other_ca.certificate_pem()),
        ("cert", issued.certificate_pem),
        ("key", issued.key_pem),
    ] {
        fs::write(path(name), pem).unwrap();
    }
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let variables = [
        ("ENDPOINT", format!("https://{}", listener.local_addr().unwrap())),
        ("HEADERS", "x-key=secret".to_owned()),
        ("TRACES_HEADERS", "x-key=of-traces".to_owned()),
        ("CERTIFICATE", path(metrics_ca).display().to_string()),
        ("TRACES_CERTIFICATE", path(traces_ca).display().to_string()),
        ("CLIENT_CERTIFICATE", path("cert").display().to_string()),
        ("CLIENT_KEY", path("key").display().to_string()),
    ];
    let sink = Sink::default();
    let tls = ServerTls::from_files(&path("cert"), &path("key"), Some(&path("ca"))).unwrap();
    // The collector takes plain text too, so that an export that fell back to it would arrive.
    tokio::spawn(sink.router().serve_with_incoming(tls.incoming(vec![listener], PlainTextPolicy::Accept)));

    let variables = variables.map(|(name, value)| (format!("OTEL_EXPORTER_OTLP_{name}"), value));
    let settings = Settings::from_variables("conclave-host", &variables);
    let telemetry = conclave_telemetry::start(&settings).unwrap();
    write(&caller("01")).await;
    telemetry.export(settings.identity, Arc::new(|figures: &mut Figures| figures.set(&metrics::REPLICAS, 3)));
    telemetry.finish().await;
    (!sink.spans().is_empty(), !sink.metrics.lock().is_empty())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn traces_and_metrics_arrive_over_tls() {
    assert_eq!(export("ca", "ca").await, (true, true));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_exported_with_a_missing_or_wrong_ca() {
    assert_eq!(export("missing", "other-ca").await, (false, false));
}
