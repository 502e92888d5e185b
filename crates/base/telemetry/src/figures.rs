//! Current metric values, collected from the components that report them. Both the Prometheus `/metrics` page and the
//! OTLP export use these values.

use std::collections::BTreeMap;

use crate::metric::{Kind, LabelValue, Metric};

/// A component that reports metric values on request.
pub trait Source: Send + Sync {
    /// Adds this source's metric values. Called on a runtime thread for each scrape or export, so it must not block for
    /// long.
    fn read(&self, figures: &mut Figures);
}

impl<F: Fn(&mut Figures) + Send + Sync> Source for F {
    fn read(&self, figures: &mut Figures) {
        self(figures);
    }
}

/// The current metric values of one process, or of one host or gateway within a process.
#[derive(Debug, Default)]
pub struct Figures(BTreeMap<&'static str, Family>);

/// All values of one metric, keyed by their labels.
#[derive(Debug)]
pub struct Family {
    pub metric: &'static Metric,
    pub figures: BTreeMap<Vec<LabelValue>, Figure>,
}

#[derive(Debug, Clone, PartialEq)]
pub enum Figure {
    Whole(u64),
    /// A floating-point value, used for seconds.
    Real(f64),
    HistogramData(HistogramData),
}

/// A snapshot of a histogram's bucket counts and sum.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HistogramData {
    /// Number of values in each bucket. The last bucket counts values above the highest bound.
    pub counts: Vec<u64>,
    /// Sum of all values, in the metric's integer unit (nanoseconds for durations).
    pub sum: u64,
}

impl Figures {
    /// Reads the metric values of one source.
    pub fn of(source: &dyn Source) -> Figures {
        let mut figures = Figures::default();
        source.read(&mut figures);
        figures
    }

    /// Sets the value of a metric without labels.
    pub fn set(&mut self, metric: &'static Metric, value: u64) {
        self.put(metric, &[], Figure::Whole(value));
    }

    /// Sets a metric without labels whose unit is seconds.
    pub fn set_milliseconds(&mut self, metric: &'static Metric, ms: i64) {
        self.put(metric, &[], Figure::Real(ms as f64 / 1_000.0));
    }

    /// Sets the value of a metric that has one label.
    pub fn set_with_label(&mut self, metric: &'static Metric, label: LabelValue, value: u64) {
        self.put(metric, &[label], Figure::Whole(value));
    }

    /// Sets a metric's value, replacing any earlier value with the same labels.
    ///
    /// # Panics
    ///
    /// If the labels or the kind of value do not match the metric's definition in the registry.
    pub fn put(&mut self, metric: &'static Metric, labels: &[LabelValue], figure: Figure) {
        let known = metric.labels.iter();
        let fits = known.len() == labels.len() && known.zip(labels).all(|(label, value)| label.values.allow(*value));
        assert!(fits, "{} has other labels than {labels:?}", metric.name);
        let is_spread = matches!(figure, Figure::HistogramData(_));
        assert_eq!(is_spread, matches!(metric.kind, Kind::Histogram(_)), "{} is of another kind", metric.name);
        let family = self.0.entry(metric.name).or_insert_with(|| Family { metric, figures: BTreeMap::new() });
        family.figures.insert(labels.to_vec(), figure);
    }

    /// Returns the metrics with their values, ordered by name.
    pub fn families(&self) -> impl Iterator<Item = &Family> {
        self.0.values()
    }
}

impl HistogramData {
    pub fn count(&self) -> u64 {
        self.counts.iter().sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics;

    #[test]
    fn setting_a_metric_twice_keeps_the_last_value() {
        let mut figures = Figures::default();
        figures.set(&metrics::REPLICAS, 1);
        figures.set(&metrics::REPLICAS, 2);
        let families: Vec<_> = figures.families().collect();
        assert_eq!(families.len(), 1);
        assert_eq!(families[0].figures, BTreeMap::from([(Vec::new(), Figure::Whole(2))]));
    }

    #[test]
    #[should_panic(expected = "has other labels")]
    fn label_value_out_of_bounds_panics() {
        Figures::default().set_with_label(&metrics::ITEMS_SENT, LabelValue::Number(4_096), 1);
    }

    #[test]
    #[should_panic(expected = "is of another kind")]
    fn setting_a_single_value_for_a_histogram_metric_panics() {
        Figures::default().set(&metrics::ENTRY_DURATION, 1);
    }
}
