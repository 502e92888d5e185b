//! Measures how many jobs run, and how late they start.

use std::sync::atomic::{AtomicU64, Ordering};

use conclave_telemetry::figures::Figure;
use conclave_telemetry::instruments::Histogram;
use conclave_telemetry::metrics::{JOB_DELAY, JOBS_RUNNING};
use conclave_telemetry::{Figures, Source};

pub(crate) struct Instruments {
    pub delay: Histogram,
    running: AtomicU64,
}

/// Counts one job as running until it is dropped.
pub(crate) struct RunningJob<'a>(&'a AtomicU64);

impl Instruments {
    pub fn count_running(&self) -> RunningJob<'_> {
        self.running.fetch_add(1, Ordering::Relaxed);
        RunningJob(&self.running)
    }
}

impl Default for Instruments {
    fn default() -> Self {
        Instruments { delay: Histogram::new(&JOB_DELAY), running: AtomicU64::new(0) }
    }
}

impl Drop for RunningJob<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Source for Instruments {
    fn read(&self, figures: &mut Figures) {
        figures.put(&JOB_DELAY, &[], Figure::HistogramData(self.delay.spread()));
        figures.set(&JOBS_RUNNING, self.running.load(Ordering::Relaxed));
    }
}
