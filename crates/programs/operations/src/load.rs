//! Turns the counters of hosts and gateways into bounded series of rates.

use std::collections::BTreeMap;

use conclave_proto::v1::cluster_shard::State;
use conclave_proto::v1::{ClusterGateway, ClusterStatus, LoadSample};
use conclave_telemetry::figures::{Figure, Figures};
use conclave_telemetry::metric::{Kind, LabelValue, Metric};
use conclave_telemetry::metrics::{CALL_DURATION, ENTRY_DURATION, SESSION_FRAMES, SESSIONS, STREAMS};
use conclave_types::NodeUuid;

use crate::survey::Survey;
use crate::time;

/// Bounds of a series. The surveys of an idle gateway just fill it.
const MAX_SAMPLES: usize = 120;
const KEEP_MS: u64 = 30 * 60_000;

#[derive(Default)]
pub struct Load {
    pub hosts: BTreeMap<NodeUuid, Series>,
    cluster: Series,
    previous: Survey,
    /// Time and value of the last reading of the gateway's requests.
    requests: Option<(u64, u64)>,
}

/// Samples with their times, oldest first.
#[derive(Default)]
pub struct Series(Vec<(u64, LoadSample)>);

impl Load {
    pub fn measure_gateway(&mut self, gateway: ClusterGateway, figures: &Figures, now_ms: u64) -> ClusterGateway {
        let requests = total(figures, &CALL_DURATION) + total(figures, &SESSION_FRAMES);
        let (then_ms, before) = self.requests.replace((now_ms, requests)).unwrap_or((now_ms, requests));
        ClusterGateway {
            report_time: time(now_ms),
            sessions: total(figures, &SESSIONS),
            streams: total(figures, &STREAMS),
            requests_per_second: rate(requests.saturating_sub(before), then_ms, now_ms),
            ..gateway
        }
    }

    /// Adds a sample to each series, and the rates to `status`. A counter that a restart has reset adds nothing.
    pub fn record(&mut self, survey: Survey, status: &mut ClusterStatus) {
        self.hosts.retain(|node, _| survey.reports.contains_key(node) || survey.failures.contains_key(node));
        let mut all_entries: Vec<u64> = Vec::new();
        for (node, load) in &survey.loads {
            let before = self.previous.loads.get(node).unwrap_or(load);
            let pairs = load.entry_durations.iter().zip(&before.entry_durations);
            let entries: Vec<u64> = pairs.map(|(now, before)| now.saturating_sub(*before)).collect();
            all_entries.resize(all_entries.len().max(entries.len()), 0);
            all_entries.iter_mut().zip(&entries).for_each(|(sum, more)| *sum += more);
            let mut sample = LoadSample { write_p99_ms: p99_ms(&entries), ..Default::default() };
            for (number, writes) in &load.shard_writes {
                let Some(shard) = status.shards.get_mut(*number as usize) else { continue };
                let added = writes.saturating_sub(before.shard_writes.get(number).copied().unwrap_or(0));
                let per_second = rate(added, self.previous.time_ms, survey.time_ms);
                shard.writes_per_second += per_second;
                sample.writes_per_second += per_second;
            }
            self.hosts.entry(*node).or_default().push(survey.time_ms, sample);
        }
        let gateways = status.gateways.iter().filter(|gateway| !gateway.silent);
        let sample = LoadSample {
            time: None,
            writes_per_second: status.shards.iter().map(|shard| shard.writes_per_second).sum(),
            write_p99_ms: p99_ms(&all_entries),
            healthy_shards: status.shards.iter().filter(|shard| shard.state() == State::Healthy).count() as u32,
            connections: gateways.map(|gateway| gateway.sessions + gateway.streams).sum(),
        };
        self.cluster.push(survey.time_ms, sample);
        status.samples = self.cluster.samples();
        self.previous = survey;
    }
}

impl Series {
    pub fn samples(&self) -> Vec<LoadSample> {
        self.0.iter().map(|(ms, sample)| LoadSample { time: time(*ms), ..*sample }).collect()
    }

    /// A full series merges its two shortest neighbours, and keeps their worst values.
    fn push(&mut self, now_ms: u64, sample: LoadSample) {
        let all = &mut self.0;
        all.retain(|(ms, _)| (now_ms.saturating_sub(KEEP_MS)..now_ms).contains(ms));
        if all.len() >= MAX_SAMPLES
            && let Some(index) = (1..all.len() - 1).min_by_key(|index| all[index + 1].0 - all[index - 1].0)
        {
            let start_ms = all[index - 1].0;
            let (middle_ms, first) = all.remove(index);
            let (end_ms, merged) = &mut all[index];
            let share = (middle_ms - start_ms) as f64 / (*end_ms - start_ms) as f64;
            merged.writes_per_second += share * (first.writes_per_second - merged.writes_per_second);
            merged.write_p99_ms = merged.write_p99_ms.max(first.write_p99_ms);
            merged.healthy_shards = merged.healthy_shards.min(first.healthy_shards);
        }
        all.push((now_ms, sample));
    }
}

fn rate(added: u64, from_ms: u64, to_ms: u64) -> f64 {
    if to_ms > from_ms { added as f64 * 1_000.0 / (to_ms - from_ms) as f64 } else { 0.0 }
}

/// Sums a metric over its labels, without outgoing frames.
fn total(figures: &Figures, metric: &Metric) -> u64 {
    let all = figures.families().filter(|family| family.metric.name == metric.name).flat_map(|family| &family.figures);
    let values = all.filter(|(labels, _)| !labels.contains(&LabelValue::Name("out"))).map(|(_, figure)| match figure {
        Figure::Whole(value) => *value,
        Figure::HistogramData(histogram) => histogram.count(),
        Figure::Real(_) => 0,
    });
    values.sum()
}

/// Interpolates within the bucket, as Prometheus does.
fn p99_ms(counts: &[u64]) -> f64 {
    let Kind::Histogram(bounds_ns) = ENTRY_DURATION.kind else { return 0.0 };
    let mut rank = counts.iter().sum::<u64>() as f64 * 0.99;
    let mut lower = 0.0;
    for (count, upper) in counts.iter().zip(bounds_ns).map(|(count, ns)| (*count as f64, *ns as f64 / 1e6)) {
        if rank <= count {
            return lower + (upper - lower) * rank / count.max(1.0);
        }
        rank -= count;
        lower = upper;
    }
    lower
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn series_stays_bounded_and_keeps_a_spike_for_half_an_hour() {
        let mut series = Series::default();
        for second in 1..4_000 {
            let write_p99_ms = if second == 1_000 { 90.0 } else { 1.0 };
            series.push(second * 1_000, LoadSample { write_p99_ms, writes_per_second: 5.0, ..Default::default() });
            assert!(series.0.len() <= MAX_SAMPLES);
            if second == 2_700 || second == 2_900 {
                assert_eq!(series.samples().iter().any(|sample| sample.write_p99_ms == 90.0), second == 2_700);
            }
        }
        assert!(series.samples().iter().all(|sample| sample.writes_per_second == 5.0));
    }

    #[test]
    fn percentile_is_zero_without_writes_and_ignores_the_slowest_hundredth() {
        assert_eq!([p99_ms(&[]), p99_ms(&[0, 0]), p99_ms(&[0, 99, 0, 1])], [0.0, 0.0, 0.5]);
    }
}
