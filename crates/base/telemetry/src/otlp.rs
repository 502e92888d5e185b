//! Converts metric values to OTLP messages.

use std::time::{SystemTime, UNIX_EPOCH};

use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::common::v1::{AnyValue, InstrumentationScope, KeyValue};
use opentelemetry_proto::tonic::metrics::v1::metric::Data;
use opentelemetry_proto::tonic::metrics::v1::number_data_point::Value as Number;
use opentelemetry_proto::tonic::metrics::v1::{
    AggregationTemporality, Gauge, Histogram, HistogramDataPoint, Metric, NumberDataPoint, ResourceMetrics,
    ScopeMetrics, Sum,
};
use opentelemetry_proto::tonic::resource::v1::Resource;

use crate::figures::{Family, Figure, Figures, HistogramData};
use crate::metric::{self, Kind, LabelValue};
use crate::settings::Identity;
use crate::start_times::StartTimes;

/// Timestamps for OTLP data points: when each counter started, and when the values were read.
#[derive(Debug, Clone, Copy)]
pub struct Times<'a> {
    /// OTLP start time of all series, except for counters that keep their value across restarts.
    pub start: SystemTime,
    pub persistent: &'a StartTimes,
    pub now: SystemTime,
}

impl Times<'_> {
    fn series_start_time(&self, metric: &metric::Metric, labels: &[LabelValue]) -> SystemTime {
        self.persistent.get(&(metric.name, labels.to_vec())).copied().unwrap_or(self.start)
    }
}

/// Converts the metric values of one source to an OTLP `ResourceMetrics` message.
pub fn metrics(identity: &Identity, figures: &Figures, times: Times<'_>) -> ResourceMetrics {
    let scope = InstrumentationScope {
        name: "conclave".to_owned(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        ..Default::default()
    };
    let metrics = figures.families().map(|family| metric(family, times)).collect();
    let attributes = identity.pairs().map(|(key, value)| text(key, value)).collect();
    ResourceMetrics {
        resource: Some(Resource { attributes, ..Default::default() }),
        scope_metrics: vec![ScopeMetrics { scope: Some(scope), metrics, ..Default::default() }],
        ..Default::default()
    }
}

fn metric(Family { metric, figures }: &Family, times: Times<'_>) -> Metric {
    let numbers = || figures.iter().filter_map(|(labels, figure)| number(metric, labels, figure, times)).collect();
    let aggregation_temporality = AggregationTemporality::Cumulative.into();
    let data = match metric.kind {
        Kind::Gauge => Data::Gauge(Gauge { data_points: numbers() }),
        Kind::Counter | Kind::PersistentCounter => {
            Data::Sum(Sum { data_points: numbers(), aggregation_temporality, is_monotonic: true })
        }
        Kind::Histogram(bounds) => {
            let point = |(labels, figure): (&Vec<LabelValue>, &Figure)| match figure {
                Figure::HistogramData(spread) => Some(histogram_data_point(metric, labels, bounds, spread, times)),
                Figure::Whole(_) | Figure::Real(_) => None,
            };
            Data::Histogram(Histogram {
                data_points: figures.iter().filter_map(point).collect(),
                aggregation_temporality,
            })
        }
    };
    Metric {
        name: metric.name.to_owned(),
        description: metric.meaning.to_owned(),
        unit: metric.unit.code(),
        data: Some(data),
        ..Default::default()
    }
}

fn number(
    metric: &metric::Metric,
    labels: &[LabelValue],
    figure: &Figure,
    times: Times<'_>,
) -> Option<NumberDataPoint> {
    let value = match figure {
        Figure::Whole(value) => Number::AsInt(i64::try_from(*value).unwrap_or(i64::MAX)),
        Figure::Real(value) => Number::AsDouble(*value),
        Figure::HistogramData(_) => return None,
    };
    Some(NumberDataPoint {
        attributes: attributes(metric, labels),
        start_time_unix_nano: nanos(times.series_start_time(metric, labels)),
        time_unix_nano: nanos(times.now),
        value: Some(value),
        ..Default::default()
    })
}

fn histogram_data_point(
    metric: &metric::Metric,
    labels: &[LabelValue],
    bounds: &[u64],
    spread: &HistogramData,
    times: Times<'_>,
) -> HistogramDataPoint {
    let parts = metric.unit.parts() as f64;
    HistogramDataPoint {
        attributes: attributes(metric, labels),
        start_time_unix_nano: nanos(times.start),
        time_unix_nano: nanos(times.now),
        count: spread.count(),
        sum: Some(spread.sum as f64 / parts),
        bucket_counts: spread.counts.clone(),
        explicit_bounds: bounds.iter().map(|bound| *bound as f64 / parts).collect(),
        ..Default::default()
    }
}

fn attributes(metric: &metric::Metric, labels: &[LabelValue]) -> Vec<KeyValue> {
    let attribute = |(label, value): (&metric::Label, &LabelValue)| match value {
        LabelValue::Number(number) => pair(label.name, Value::IntValue((*number).into())),
        LabelValue::Name(name) => text(label.name, name),
    };
    metric.labels.iter().zip(labels).map(attribute).collect()
}

fn text(key: &str, value: &str) -> KeyValue {
    pair(key, Value::StringValue(value.to_owned()))
}

fn pair(key: &str, value: Value) -> KeyValue {
    KeyValue { key: key.to_owned(), value: Some(AnyValue { value: Some(value) }), ..Default::default() }
}

fn nanos(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).map_or(0, |since| since.as_nanos().try_into().unwrap_or(u64::MAX))
}
