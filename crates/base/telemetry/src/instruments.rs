//! Counters and histograms that are updated on the hot path. An update costs one or two atomic additions and never
//! blocks.
//!
//! A value that a component already tracks, such as the number of replicas, needs no counter here. The component
//! reports it on request by implementing [`Source`].

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::RwLock;

use crate::figures::{Figure, Figures, HistogramData, Source};
use crate::metric::{Kind, LabelValue, Metric};
use crate::{metrics, trace};

/// A monotonic event counter.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    pub fn add(&self, more: u64) {
        self.0.fetch_add(more, Ordering::Relaxed);
    }

    pub fn count(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// A histogram with fixed bucket bounds.
#[derive(Debug)]
pub struct Histogram {
    bounds: &'static [u64],
    /// Bucket counts: one per bound, plus one for larger values.
    counts: Box<[AtomicU64]>,
    sum: AtomicU64,
}

impl Histogram {
    /// Creates a histogram with the bucket bounds that the registry defines for `metric`.
    ///
    /// # Panics
    ///
    /// If the metric is not a histogram.
    pub fn new(metric: &Metric) -> Histogram {
        let Kind::Histogram(bounds) = metric.kind else { panic!("{} is no histogram", metric.name) };
        let counts = (0..=bounds.len()).map(|_| AtomicU64::new(0)).collect();
        Histogram { bounds, counts, sum: AtomicU64::new(0) }
    }

    /// Records a value, in the metric's integer unit (nanoseconds for durations).
    pub fn record(&self, value: u64) {
        let range = self.bounds.partition_point(|bound| *bound < value);
        self.counts[range].fetch_add(1, Ordering::Relaxed);
        self.sum.fetch_add(value, Ordering::Relaxed);
    }

    pub fn record_duration(&self, time: Duration) {
        self.record(time.as_nanos().try_into().unwrap_or(u64::MAX));
    }

    pub fn spread(&self) -> HistogramData {
        let counts = self.counts.iter().map(|count| count.load(Ordering::Relaxed)).collect();
        HistogramData { counts, sum: self.sum.load(Ordering::Relaxed) }
    }
}

/// Metrics that the program adds to those of a host or a gateway, for parts that only the program knows, such as TLS.
#[derive(Default)]
pub struct ExtraSources(RwLock<Vec<Arc<dyn Source>>>);

impl ExtraSources {
    pub fn extend(&self, sources: impl IntoIterator<Item = Arc<dyn Source>>) {
        self.0.write().extend(sources);
    }

    fn read(&self, figures: &mut Figures) {
        self.0.read().iter().for_each(|source| source.read(figures));
    }
}

impl fmt::Debug for ExtraSources {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ExtraSources").finish_non_exhaustive()
    }
}

/// Counters and histograms of a host's write path, and of the calls that it forwards.
#[derive(Debug)]
pub struct HostInstruments {
    pub entry_duration: Histogram,
    pub entry_commands: Histogram,
    pub sync_duration: Histogram,
    pub writes_slowed: Histogram,
    pub writes_refused: Counter,
    pub file_part_wait: Histogram,
    pub files_written: Counter,
    pub files_read: Counter,
    pub tool_calls_opened: Counter,
    pub tool_calls_failed: Counter,
    pub tool_call_data: Counter,
    pub tool_call_frames_dropped: Counter,
    pub traced: trace::Entries,
    pub extra: ExtraSources,
}

impl Default for HostInstruments {
    fn default() -> Self {
        HostInstruments {
            entry_duration: Histogram::new(&metrics::ENTRY_DURATION),
            entry_commands: Histogram::new(&metrics::ENTRY_COMMANDS),
            sync_duration: Histogram::new(&metrics::SYNC_DURATION),
            writes_slowed: Histogram::new(&metrics::WRITES_SLOWED),
            writes_refused: Counter::default(),
            file_part_wait: Histogram::new(&metrics::FILE_PART_WAIT),
            files_written: Counter::default(),
            files_read: Counter::default(),
            tool_calls_opened: Counter::default(),
            tool_calls_failed: Counter::default(),
            tool_call_data: Counter::default(),
            tool_call_frames_dropped: Counter::default(),
            traced: trace::Entries::default(),
            extra: ExtraSources::default(),
        }
    }
}

impl HostInstruments {
    pub fn read(&self, figures: &mut Figures) {
        let spreads = [
            (&metrics::ENTRY_DURATION, &self.entry_duration),
            (&metrics::ENTRY_COMMANDS, &self.entry_commands),
            (&metrics::SYNC_DURATION, &self.sync_duration),
            (&metrics::WRITES_SLOWED, &self.writes_slowed),
            (&metrics::FILE_PART_WAIT, &self.file_part_wait),
        ];
        for (metric, histogram) in spreads {
            figures.put(metric, &[], Figure::HistogramData(histogram.spread()));
        }
        figures.set(&metrics::WRITES_REFUSED, self.writes_refused.count());
        figures.set(&metrics::FILES_WRITTEN, self.files_written.count());
        figures.set(&metrics::FILES_READ, self.files_read.count());
        figures.set(&metrics::TOOL_CALLS_OPENED, self.tool_calls_opened.count());
        figures.set(&metrics::TOOL_CALLS_FAILED, self.tool_calls_failed.count());
        figures.set(&metrics::TOOL_CALL_DATA, self.tool_call_data.count());
        figures.set(&metrics::TOOL_CALL_FRAMES_DROPPED, self.tool_call_frames_dropped.count());
        self.extra.read(figures);
    }
}

/// Counters and histograms of the calls and frames that a gateway forwards.
#[derive(Debug, Default)]
pub struct GatewayInstruments {
    calls: RwLock<BTreeMap<Call, Arc<Histogram>>>,
    pub attempts_failed: Counter,
    pub frames_in: Counter,
    pub frames_out: Counter,
    pub extra: ExtraSources,
}

/// A gRPC method and the status code that the call ended with.
type Call = (&'static str, usize);

impl GatewayInstruments {
    /// Records a finished unary call. `path` is a known method, such as `/conclave.v1.QueueService/SendItems`, and
    /// `code` is its numeric gRPC status.
    pub fn record_finished_call(&self, path: &'static str, code: i32, took: Duration) {
        let call = (path, usize::try_from(code).ok().filter(|code| *code < metrics::CODES.len()).unwrap_or(UNKNOWN));
        let known = self.calls.read().get(&call).cloned();
        let histogram = known.unwrap_or_else(|| {
            let new = || Arc::new(Histogram::new(&metrics::CALL_DURATION));
            self.calls.write().entry(call).or_insert_with(new).clone()
        });
        histogram.record_duration(took);
    }

    pub fn read(&self, figures: &mut Figures) {
        for ((path, code), histogram) in &*self.calls.read() {
            // Strip the package name, which is the same for all methods.
            let method = path.rsplit_once('.').map_or(*path, |(_, method)| method);
            let labels = [LabelValue::Name(method), LabelValue::Name(metrics::CODES[*code])];
            figures.put(&metrics::CALL_DURATION, &labels, Figure::HistogramData(histogram.spread()));
        }
        figures.set(&metrics::ATTEMPTS_FAILED, self.attempts_failed.count());
        figures.set_with_label(&metrics::SESSION_FRAMES, LabelValue::Name("in"), self.frames_in.count());
        figures.set_with_label(&metrics::SESSION_FRAMES, LabelValue::Name("out"), self.frames_out.count());
        self.extra.read(figures);
    }
}

/// The gRPC status `UNKNOWN`, used for codes that are out of range.
const UNKNOWN: usize = 2;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn histogram_bucket_bounds_are_inclusive() {
        let histogram = Histogram::new(&metrics::ENTRY_COMMANDS);
        for commands in [0, 1, 2, 3, 1_024, 1_025] {
            histogram.record(commands);
        }
        let HistogramData { counts, sum } = histogram.spread();
        assert_eq!(counts, [2, 1, 1, 0, 0, 0, 0, 0, 0, 0, 1, 1]);
        assert_eq!(sum, 2_055);
    }

    #[test]
    fn call_durations_are_labelled_by_method_and_code() {
        let instruments = GatewayInstruments::default();
        for (path, code) in [("/conclave.v1.RoomService/GetRoom", 0), ("/conclave.v1.RoomService/GetRoom", 14)] {
            instruments.record_finished_call(path, code, Duration::from_millis(3));
        }
        instruments.record_finished_call("/conclave.v1.RoomService/GetRoom", 99, Duration::from_millis(3));
        instruments.record_finished_call("/conclave.v1.RoomService/GetRoom", 0, Duration::from_millis(3));
        let figures = Figures::of(&|figures: &mut Figures| instruments.read(figures));
        let calls = figures.families().find(|family| family.metric.name == "conclave.call.duration").unwrap();
        let seen: Vec<_> = calls
            .figures
            .iter()
            .map(|(labels, figure)| {
                let Figure::HistogramData(spread) = figure else { panic!("not a histogram") };
                (labels.iter().map(ToString::to_string).collect::<Vec<_>>().join(" "), spread.count())
            })
            .collect();
        let expected = ["RoomService/GetRoom OK", "RoomService/GetRoom UNAVAILABLE", "RoomService/GetRoom UNKNOWN"];
        assert_eq!(seen, expected.map(str::to_owned).into_iter().zip([2, 1, 1]).collect::<Vec<_>>());
    }
}
