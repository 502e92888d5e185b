//! Chooses the start time that an OTLP export reports for each persistent counter (a counter that keeps its value
//! across restarts).
//!
//! OTLP assumes that a counter is 0 at its start time. A persistent counter is not 0 when its process starts. If the
//! process's start time were used, monitoring systems would show the whole restored value as an increase after each
//! restart.
//!
//! This module therefore uses OpenTelemetry's convention for an unknown start time. The first data point uses its own
//! timestamp as the start time. All later data points repeat that start time.

use std::collections::BTreeMap;
use std::time::SystemTime;

use crate::figures::Figures;
use crate::metric::{Kind, LabelValue};

/// Start time of each series, keyed by metric name and label values.
pub type StartTimes = BTreeMap<(&'static str, Vec<LabelValue>), SystemTime>;

/// Returns the OTLP start time of each series in `figures` whose counter keeps its value across restarts. `taken` holds
/// the start times of the last successful export. A series that is in `taken` keeps its start time. Any other series
/// starts at `now`.
pub fn persistent_counter_start_times(figures: &Figures, taken: &StartTimes, now: SystemTime) -> StartTimes {
    let mut start_times = StartTimes::new();
    for family in figures.families().filter(|family| family.metric.kind == Kind::PersistentCounter) {
        for labels in family.figures.keys() {
            let series = (family.metric.name, labels.clone());
            let start = taken.get(&series).copied().unwrap_or(now);
            start_times.insert(series, start);
        }
    }
    start_times
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, UNIX_EPOCH};

    use super::*;
    use crate::metrics;

    /// Returns sample metric values for a host that has one replica of each of `shards`.
    fn figures(shards: &[u32]) -> Figures {
        let mut figures = Figures::default();
        figures.set(&metrics::REBUILDS, 1);
        for shard in shards {
            figures.set_with_label(&metrics::REPLICA_APPLIED, LabelValue::Number(*shard), 1_000);
        }
        figures
    }

    #[test]
    fn counter_gets_a_new_start_time_when_first_exported_and_when_it_reappears() {
        let at = |seconds| UNIX_EPOCH + Duration::from_secs(seconds);
        let series = |shard| (metrics::REPLICA_APPLIED.name, vec![LabelValue::Number(shard)]);
        let first = persistent_counter_start_times(&figures(&[1]), &StartTimes::new(), at(1));
        assert_eq!(first, StartTimes::from([(series(1), at(1))]));
        let second = persistent_counter_start_times(&figures(&[1, 2]), &first, at(2));
        assert_eq!(second, StartTimes::from([(series(1), at(1)), (series(2), at(2))]));
        let third = persistent_counter_start_times(&figures(&[2]), &second, at(3));
        let fourth = persistent_counter_start_times(&figures(&[1, 2]), &third, at(4));
        assert_eq!(fourth, StartTimes::from([(series(1), at(4)), (series(2), at(2))]));
    }
}
