//! Builds the result rows of the workloads that run alternately on etcd and on Conclave.

use conclave_bench::probe::{Budget, Round, median};
use conclave_bench::ratio::{self, Ratios};
use conclave_bench::report::{Row, Target};
use conclave_bench::summary::shown;

use super::Measurement;
use super::work::{Form, RatioTargets, System, Work};

/// Durability label of the result rows. Both Conclave and etcd acknowledge a write once a majority of their servers has
/// synced it.
const FSYNC: &str = "majority";
const OUR_VERSION: &str = env!("CARGO_PKG_VERSION");

/// Labels rows with the names and versions of the systems.
pub struct Labels {
    pub etcd_version: String,
}

impl Labels {
    pub fn label_row_with_system(&self, row: Row, system: System) -> Row {
        row.of(system.name(), if system == System::Etcd { &self.etcd_version } else { OUR_VERSION }, FSYNC)
    }

    /// Completes a result row that holds the ratio of Conclave's result to etcd's. The row's target is
    /// `targets.required`. The row's detail text also says whether the ratio reached the more ambitious `targets.aim`.
    pub fn ratio_row(&self, row: Row, ours: System, targets: RatioTargets) -> Row {
        let verdict = if row.value >= targets.aim { "reached" } else { "not reached" };
        let detail = format!("aim {} {verdict}; {}", targets.aim, row.detail);
        let systems = format!("{} to {}", ours.name(), System::Etcd.name());
        let versions = format!("{OUR_VERSION} to {}", self.etcd_version);
        let row = row.of(&systems, &versions, &format!("{FSYNC} to {FSYNC}"));
        row.detail(detail).target(Target::AtLeast(targets.required))
    }
}

/// Builds the report rows with the throughput and the resource use of every system and workload. Each measurement is
/// repeated several times, and the rows come from the repetition with the median throughput.
pub fn costs(works: &[Work], measurements: &[Measurement], labels: &Labels) -> Vec<Row> {
    let mut rows = Vec::new();
    for work in works {
        for system in all_systems() {
            let series = Series::of(measurements, system, *work);
            rows.extend(series.cost_rows().into_iter().map(|row| labels.label_row_with_system(row, system)));
        }
    }
    rows
}

/// Builds the rows with the ratios of Conclave's rates to etcd's. For the watch workload, also builds rows that count
/// the watchers that did not get every change in order.
pub fn ratios(works: &[Work], measurements: &[Measurement], labels: &Labels) -> Vec<Row> {
    let mut rows = Vec::new();
    for work in works {
        let etcd = Series::of(measurements, System::Etcd, *work);
        for system in Form::COMPARED_IN_TURNS.map(System::Ours) {
            let row = Series::of(measurements, system, *work).throughput_ratio_row(&etcd);
            rows.push(labels.ratio_row(row, system, work.targets()));
        }
    }
    if works.contains(&Work::Watch) {
        for system in all_systems() {
            rows.push(
                labels.label_row_with_system(Series::of(measurements, system, Work::Watch).watch_check_row(), system),
            );
        }
    }
    rows
}

fn all_systems() -> impl Iterator<Item = System> {
    Form::COMPARED_IN_TURNS.map(System::Ours).into_iter().chain([System::Etcd])
}

/// The measurements of one workload on one system, in the order of the rounds.
struct Series<'a> {
    work: Work,
    measurements: Vec<&'a Measurement>,
}

impl<'a> Series<'a> {
    fn of(all: &'a [Measurement], system: System, work: Work) -> Series<'a> {
        Series { work, measurements: all.iter().filter(|one| one.system == system && one.work == work).collect() }
    }

    fn rounds(&self) -> impl Iterator<Item = &Round> {
        self.measurements.iter().map(|measurement| &measurement.round)
    }

    fn rates(&self) -> impl Iterator<Item = f64> {
        self.rounds().map(Round::rate)
    }

    /// Returns the largest share of the machine's CPU that unrelated processes used in any round, in percent.
    fn disturbance(&self) -> f64 {
        self.rounds().map(|round| round.used.others * 100.0).fold(0.0, f64::max)
    }

    fn throughput_ratio_row(&self, etcd: &Series<'_>) -> Row {
        let ratios = Ratios::of(self.rates(), etcd.rates());
        let detail = format!(
            "ours {}, theirs {} {}; {}; others took up to {:.0}% of the machine",
            shown(ratio::median(self.rates())),
            shown(ratio::median(etcd.rates())),
            self.work.unit(),
            ratios.each(),
            self.disturbance().max(etcd.disturbance())
        );
        let title = format!("{}: rate, ours to theirs", self.work.title());
        Row::new(&title, &self.work.config(), ratios.median(), "x").detail(detail)
    }

    fn cost_rows(&self) -> Vec<Row> {
        let title = self.work.title();
        let config = self.work.config();
        let round = median(self.rounds().cloned().collect());
        let rates: Vec<_> = self.rates().map(|rate| format!("{rate:.0}")).collect();
        let detail = format!(
            "{}{} operations; rounds {}; others took up to {:.0}% of the machine",
            if self.work == Work::Watch { "latency of the writer's put; " } else { "" },
            round.used.operations,
            rates.join(" "),
            self.disturbance()
        );
        let rate = Row::new(title, &config, round.rate(), self.work.unit()).latency(&round.latency_us);
        let mut rows = vec![rate.detail(detail)];
        rows.extend(round.cpu_cost_rows(title, &config, &Budget::default()));
        if matches!(self.work, Work::Put { .. } | Work::CompareAndSet { .. }) {
            rows.extend(round.disk_cost_rows(title, &config));
        }
        rows
    }

    /// Builds the row with the number of watchers, summed over all rounds, that did not get every change in order.
    fn watch_check_row(&self) -> Row {
        let checks = || self.measurements.iter().filter_map(|measurement| measurement.watch_check);
        let incomplete: usize = checks().map(|check| check.incomplete_watchers).sum();
        let gaps: usize = checks().map(|check| check.gaps).sum();
        let catch_up = checks().map(|check| check.catch_up).max().unwrap_or_default();
        let detail =
            format!("all rounds; {gaps} gaps; caught up at most {} ms after the last put", catch_up.as_millis());
        let row = Row::new("watchers without every change in order", &self.work.config(), incomplete as f64, "");
        row.detail(detail).target(Target::AtMost(0.0))
    }
}
