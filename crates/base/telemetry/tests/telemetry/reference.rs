//! Tests that the table in `docs/telemetry.md` matches the metrics registry.

use std::fmt::Write;
use std::path::Path;

use conclave_telemetry::metric::{Kind, Metric, Values};
use conclave_telemetry::metrics::SECTIONS;

const BEGIN: &str = "<!-- made from the registry: `cargo xtask fix` writes it -->\n";
const END: &str = "<!-- end of what is made -->\n";

fn reference() -> String {
    let mut text = String::new();
    for section in SECTIONS {
        let head =
            "| Prometheus | OpenTelemetry | kind | unit | labels | meaning |\n| --- | --- | --- | --- | --- | --- |";
        write!(text, "\n### {}\n\n{head}\n", section.title).unwrap();
        for metric in section.metrics {
            writeln!(text, "{}", row(metric)).unwrap();
        }
    }
    text.push('\n');
    text
}

fn row(metric: &Metric) -> String {
    let labels: Vec<String> = metric.labels.iter().map(|label| format!("`{}`", label.name)).collect();
    let (name, unit) = (metric.prometheus_name(), metric.unit.code());
    let (kind, labels, meaning) = (metric.kind.name(), labels.join(", "), metric.meaning);
    format!("| `{name}` | `{}` | {kind} | `{unit}` | {labels} | {meaning} |", metric.name)
}

#[test]
fn documented_metrics_reference_matches_the_registry() {
    // Read the crate's path at run time instead of with `env!`. Several checkouts may share a target directory, and
    // then the compiled-in path may point to another checkout.
    let package = std::env::var("CARGO_MANIFEST_DIR").unwrap();
    let path = Path::new(&package).join("../../../docs/telemetry.md");
    let committed = std::fs::read_to_string(&path).unwrap();
    let (before, rest) = committed.split_once(BEGIN).expect("the mark before the reference is gone");
    let (_, after) = rest.split_once(END).expect("the mark behind the reference is gone");
    let expected = [before, BEGIN, &reference(), END, after].concat();
    if std::env::var_os("CONCLAVE_REWRITE").is_some() {
        std::fs::write(&path, &expected).unwrap();
        return;
    }
    assert!(committed == expected, "docs/telemetry.md is out of date: run `cargo xtask fix`");
}

#[test]
fn metric_label_names_match_the_documented_list() {
    let mut names: Vec<&str> = Vec::new();
    for metric in SECTIONS.iter().flat_map(|section| section.metrics) {
        assert!(!metric.meaning.contains('|'), "{} would break its row", metric.name);
        let bounded = |values: &Values| !matches!(values, Values::OneOf(names) if names.is_empty());
        assert!(metric.labels.iter().all(|label| bounded(&label.values)), "{}", metric.name);
        names.extend(metric.labels.iter().map(|label| label.name));
        assert!(!matches!(metric.kind, Kind::Histogram(bounds) if bounds.len() > 16), "{}", metric.name);
    }
    names.sort_unstable();
    names.dedup();
    assert_eq!(
        names,
        [
            "code",
            "direction",
            "edge",
            "family",
            "file",
            "limit",
            "membership",
            "method",
            "operation",
            "outcome",
            "port",
            "shard"
        ],
        "as docs/telemetry.md lists them"
    );
}
