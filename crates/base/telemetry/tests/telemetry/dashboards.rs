//! Tests that dashboards query only metrics and labels that the registry defines.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use conclave_telemetry::metric::Kind;
use conclave_telemetry::metrics;
use serde_json::Value;

/// Labels that queries may use although no metric defines them. Prometheus adds `instance` and `job`, and histogram
/// buckets have `le`.
const ADDED: [&str; 3] = ["instance", "job", "le"];
/// PromQL keywords that are followed by a list of labels in parentheses.
const GROUPINGS: [&str; 6] = ["by", "without", "on", "ignoring", "group_left", "group_right"];
const OPERATORS: [&str; 4] = ["and", "or", "unless", "bool"];

fn dashboards() -> Vec<(PathBuf, Value)> {
    let package = std::env::var("CARGO_MANIFEST_DIR").unwrap();
    let folder = Path::new(&package).join("../../../deploy/dashboards");
    let files = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let read = |path: PathBuf| {
        let text = std::fs::read_to_string(&path).unwrap();
        let dashboard = serde_json::from_str(&text).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        (path, dashboard)
    };
    files.map(read).collect()
}

/// Returns the Prometheus series names of all registered metrics, each with its label names.
fn series() -> BTreeMap<String, BTreeSet<&'static str>> {
    let mut series = BTreeMap::new();
    for metric in metrics::all() {
        let labels: BTreeSet<_> = metric.labels.iter().map(|label| label.name).collect();
        let name = metric.prometheus_name();
        match metric.kind {
            Kind::Histogram(_) => {
                series.extend(["bucket", "sum", "count"].map(|part| (format!("{name}_{part}"), labels.clone())));
            }
            Kind::Counter | Kind::PersistentCounter | Kind::Gauge => _ = series.insert(name, labels),
        }
    }
    series
}

/// The metric names and label names that a PromQL query uses.
#[derive(Debug, Default, PartialEq, Eq)]
struct Named {
    metrics: BTreeSet<String>,
    labels: BTreeSet<String>,
}

impl Named {
    fn of(query: &str) -> Named {
        let mut named = Named::default();
        let mut rest = query;
        let mut last_word = "";
        // True while the parser is in a list of labels, where every word is a label name. Such a list is either in
        // `{…}`, or in the parentheses after a keyword such as `by`.
        let mut in_labels = false;
        while let Some(first) = rest.chars().next() {
            let length = match first {
                '"' => rest[1..].find('"').expect("a text ends") + 2,
                '[' => rest.find(']').expect("a range ends") + 1,
                letter if letter.is_ascii_alphabetic() || letter == '_' => {
                    rest.find(|c: char| !c.is_ascii_alphanumeric() && c != '_' && c != ':').unwrap_or(rest.len())
                }
                digit if digit.is_ascii_digit() => {
                    rest.find(|c: char| !c.is_ascii_alphanumeric() && c != '.').unwrap_or(rest.len())
                }
                _ => first.len_utf8(),
            };
            let (token, after) = rest.split_at(length);
            rest = after;
            match first {
                '{' => in_labels = true,
                '(' if GROUPINGS.contains(&last_word) => in_labels = true,
                '}' | ')' => in_labels = false,
                letter if letter.is_ascii_alphabetic() || letter == '_' => {
                    // Tell function names from metric names. A function name is followed by `(`, or by a grouping
                    // clause as in `sum by (…) (…)`.
                    let next = after.trim_start();
                    let groups =
                        |word: &&str| next.strip_prefix(word).is_some_and(|rest| rest.trim_start().starts_with('('));
                    let is_function = next.starts_with('(') || GROUPINGS.iter().any(groups);
                    if in_labels {
                        named.labels.insert(token.to_owned());
                    } else if !is_function && !GROUPINGS.contains(&token) && !OPERATORS.contains(&token) {
                        named.metrics.insert(token.to_owned());
                    }
                }
                _ => {}
            }
            if !token.trim().is_empty() {
                last_word = token;
            }
        }
        named
    }
}

#[test]
fn promql_parser_extracts_metric_and_label_names() {
    let named = |metrics: &[&str], labels: &[&str]| Named {
        metrics: metrics.iter().map(|name| (*name).to_owned()).collect(),
        labels: labels.iter().map(|name| (*name).to_owned()).collect(),
    };
    let query = "histogram_quantile(0.99, sum by (le, shard) (rate(a_bucket{code!=\"b_c\"}[5m]))) or vector(0)";
    assert_eq!(Named::of(query), named(&["a_bucket"], &["le", "shard", "code"]));
    assert_eq!(
        Named::of("a_b / c_d and on (instance) (up or e_f)"),
        named(&["a_b", "c_d", "up", "e_f"], &["instance"])
    );
}

#[test]
fn dashboard_queries_use_only_registered_metrics_and_labels() {
    let series = series();
    let dashboards = dashboards();
    assert!(dashboards.len() >= 2);
    for (path, dashboard) in dashboards {
        let mut queries = 0;
        for panel in dashboard["panels"].as_array().unwrap() {
            let title = format!("{}: {}", path.display(), panel["title"]);
            for target in panel["targets"].as_array().into_iter().flatten() {
                queries += 1;
                let query = target["expr"].as_str().unwrap();
                let Named { metrics, labels } = Named::of(query);
                assert!(!metrics.is_empty(), "{title} asks for nothing");
                let mut known: BTreeSet<&str> = ADDED.into();
                for metric in &metrics {
                    known.extend(series.get(metric).unwrap_or_else(|| panic!("{title} asks for {metric}")));
                    // Every query must select one cluster with the `job` label. Without that selector, a query would
                    // add up, for example, shard 1 of one cluster and shard 1 of another.
                    let of_one_cluster = |rest: &str| rest.starts_with(r#"{job=~"$job""#);
                    assert!(query.split(metric).skip(1).all(of_one_cluster), "{title} adds up clusters: {query}");
                }
                let unknown: Vec<_> = labels.iter().filter(|label| !known.contains(label.as_str())).collect();
                assert!(unknown.is_empty(), "{title} has labels that its metrics lack: {unknown:?}");
            }
        }
        assert!(queries >= 10, "{}", path.display());
    }
}

#[test]
fn dashboard_panels_have_unique_ids_and_do_not_overlap() {
    for (path, dashboard) in dashboards() {
        let (mut numbers, mut cells) = (BTreeSet::new(), BTreeSet::new());
        for panel in dashboard["panels"].as_array().unwrap() {
            assert!(numbers.insert(panel["id"].as_u64().unwrap()), "{}: {}", path.display(), panel["title"]);
            let place = |name: &str| panel["gridPos"][name].as_u64().unwrap();
            for x in place("x")..place("x") + place("w") {
                for y in place("y")..place("y") + place("h") {
                    assert!(x < 24 && cells.insert((x, y)), "{}: {} lies over another", path.display(), panel["title"]);
                }
            }
        }
    }
}
