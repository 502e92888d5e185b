//! The `/metrics` page: metric values in the Prometheus text format.

use std::fmt::{self, Write};

use http::header::CONTENT_TYPE;
use http::{HeaderValue, Response};

use crate::figures::{Family, Figure, Figures, HistogramData};
use crate::metric::{Kind, LabelValue, Metric};

/// HTTP path of the metrics page.
pub const PATH: &str = "/metrics";
const FORMAT: HeaderValue = HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8");

/// Returns the metrics page as an HTTP response.
pub fn response(figures: &Figures) -> Response<String> {
    let mut response = Response::new(text(figures));
    response.headers_mut().insert(CONTENT_TYPE, FORMAT);
    response
}

/// Renders metric values in the Prometheus text format.
pub fn text(figures: &Figures) -> String {
    let mut page = String::new();
    for family in figures.families() {
        write(&mut page, family).expect("a string takes everything");
    }
    page
}

fn write(page: &mut String, Family { metric, figures }: &Family) -> fmt::Result {
    let name = metric.prometheus_name();
    writeln!(page, "# HELP {name} {}", escaped(metric.meaning))?;
    writeln!(page, "# TYPE {name} {}", metric.kind.name())?;
    for (labels, figure) in figures {
        let labels = pairs(metric, labels);
        match figure {
            Figure::Whole(value) => writeln!(page, "{name}{} {value}", braced(&labels))?,
            Figure::Real(value) => writeln!(page, "{name}{} {value}", braced(&labels))?,
            Figure::HistogramData(spread) => write_histogram(page, &name, metric, &labels, spread)?,
        }
    }
    Ok(())
}

/// Writes a histogram's series. Buckets are cumulative, and `le` is the upper bound.
fn write_histogram(
    page: &mut String,
    name: &str,
    metric: &Metric,
    labels: &str,
    spread: &HistogramData,
) -> fmt::Result {
    let Kind::Histogram(bounds) = metric.kind else { return Ok(()) };
    let parts = metric.unit.parts() as f64;
    let bounds = bounds.iter().map(|bound| (*bound as f64 / parts).to_string()).chain(["+Inf".to_owned()]);
    let comma = if labels.is_empty() { "" } else { "," };
    let mut count = 0;
    for (bound, more) in bounds.zip(&spread.counts) {
        count += more;
        writeln!(page, "{name}_bucket{{{labels}{comma}le=\"{bound}\"}} {count}")?;
    }
    writeln!(page, "{name}_sum{} {}", braced(labels), spread.sum as f64 / parts)?;
    writeln!(page, "{name}_count{} {count}", braced(labels))
}

fn pairs(metric: &Metric, values: &[LabelValue]) -> String {
    let pair = |(label, value): (&crate::metric::Label, &LabelValue)| {
        format!("{}=\"{}\"", label.name, escaped(&value.to_string()).replace('"', "\\\""))
    };
    metric.labels.iter().zip(values).map(pair).collect::<Vec<_>>().join(",")
}

fn braced(labels: &str) -> String {
    if labels.is_empty() { String::new() } else { format!("{{{labels}}}") }
}

fn escaped(text: &str) -> String {
    text.replace('\\', "\\\\").replace('\n', "\\n")
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::instruments::{GatewayInstruments, Histogram};
    use crate::metric::{Label, Unit, Values};
    use crate::metrics;

    #[test]
    fn metrics_page_matches_the_prometheus_text_format() {
        let duration = Histogram::new(&metrics::ENTRY_DURATION);
        for ms in [1, 3, 40_000] {
            duration.record_duration(Duration::from_millis(ms));
        }
        let mut figures = Figures::default();
        figures.put(&metrics::ENTRY_DURATION, &[], Figure::HistogramData(duration.spread()));
        figures.set_with_label(&metrics::ITEMS_SENT, LabelValue::Number(10), 7);
        figures.set_with_label(&metrics::ITEMS_SENT, LabelValue::Number(2), 5);
        figures.put(&metrics::PROCESS_CPU, &[], Figure::Real(0.25));
        let expected = "\
# HELP conclave_entry_duration_seconds From handing a log entry to Raft until it is committed and applied, on the leader.
# TYPE conclave_entry_duration_seconds histogram
conclave_entry_duration_seconds_bucket{le=\"0.00025\"} 0
conclave_entry_duration_seconds_bucket{le=\"0.0005\"} 0
conclave_entry_duration_seconds_bucket{le=\"0.001\"} 1
conclave_entry_duration_seconds_bucket{le=\"0.0025\"} 1
conclave_entry_duration_seconds_bucket{le=\"0.005\"} 2
conclave_entry_duration_seconds_bucket{le=\"0.01\"} 2
conclave_entry_duration_seconds_bucket{le=\"0.025\"} 2
conclave_entry_duration_seconds_bucket{le=\"0.05\"} 2
conclave_entry_duration_seconds_bucket{le=\"0.1\"} 2
conclave_entry_duration_seconds_bucket{le=\"0.25\"} 2
conclave_entry_duration_seconds_bucket{le=\"0.5\"} 2
conclave_entry_duration_seconds_bucket{le=\"1\"} 2
conclave_entry_duration_seconds_bucket{le=\"2.5\"} 2
conclave_entry_duration_seconds_bucket{le=\"10\"} 2
conclave_entry_duration_seconds_bucket{le=\"+Inf\"} 3
conclave_entry_duration_seconds_sum 40.004
conclave_entry_duration_seconds_count 3
# HELP conclave_queue_items_sent_total Items sent to queues of the shard while it was led here; duplicates left out.
# TYPE conclave_queue_items_sent_total counter
conclave_queue_items_sent_total{shard=\"2\"} 5
conclave_queue_items_sent_total{shard=\"10\"} 7
# HELP process_cpu_seconds_total Processor time used, by the program and for it.
# TYPE process_cpu_seconds_total counter
process_cpu_seconds_total 0.25
";
        assert_eq!(text(&figures), expected);
        let response = response(&figures);
        assert_eq!(response.headers()[CONTENT_TYPE], "text/plain; version=0.0.4; charset=utf-8");
        assert_eq!(response.body(), expected);
    }

    #[test]
    fn histogram_labels_appear_on_every_line_of_the_metrics_page() {
        let instruments = GatewayInstruments::default();
        instruments.record_finished_call("/conclave.v1.RoomService/GetRoom", 0, Duration::from_secs(1));
        let page = text(&Figures::of(&|figures: &mut Figures| instruments.read(figures)));
        let labels = "method=\"RoomService/GetRoom\",code=\"OK\"";
        for line in [
            format!("conclave_call_duration_seconds_bucket{{{labels},le=\"+Inf\"}} 1"),
            format!("conclave_call_duration_seconds_sum{{{labels}}} 1"),
            format!("conclave_call_duration_seconds_count{{{labels}}} 1"),
        ] {
            assert!(page.lines().any(|found| found == line), "{line} is missing in\n{page}");
        }
    }

    #[test]
    fn special_characters_in_help_and_labels_are_escaped() {
        static ODD: Metric = Metric {
            name: "odd",
            known_as: None,
            kind: Kind::Gauge,
            unit: Unit::Count("thing"),
            labels: &[Label { name: "path", values: Values::OneOf(&["a\\b\n\"c\""]) }],
            meaning: "Of a\\b\nand \"c\".",
        };
        let mut figures = Figures::default();
        figures.set_with_label(&ODD, LabelValue::Name("a\\b\n\"c\""), 1);
        let expected = r#"# HELP odd Of a\\b\nand "c".
# TYPE odd gauge
odd{path="a\\b\n\"c\""} 1
"#;
        assert_eq!(text(&figures), expected);
    }
}
