//! Samples the hosts' resident memory, their file counts and free disk space every second, on a separate thread.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result};
use parking_lot::Mutex;

use crate::bench::{Bench, HOSTS};
use crate::usage::{free_disk_bytes, resident_mib};

const EVERY: Duration = Duration::from_secs(1);

/// One sample of resource usage.
#[derive(Debug, Clone, Copy, Default)]
pub struct Sample {
    /// Largest resident memory of any host.
    pub memory_mib: f64,
    /// Largest number of SST files on any host.
    pub sst_files: usize,
    /// Largest number of blob files, which hold large values, on any host.
    pub blob_files: usize,
    pub free_disk_bytes: u64,
}

/// The last sample, and the peak values since [`Watcher::reset`].
#[derive(Debug, Clone, Default)]
pub struct Readings {
    pub last: Sample,
    pub memory_peak_mib: f64,
    pub sst_files_peak: usize,
    pub blob_files_peak: usize,
    /// The error that stopped the sampling, for example because a host exited.
    pub failure: Option<String>,
}

impl Readings {
    fn add(&mut self, sample: Sample) {
        self.last = sample;
        self.memory_peak_mib = self.memory_peak_mib.max(sample.memory_mib);
        self.sst_files_peak = self.sst_files_peak.max(sample.sst_files);
        self.blob_files_peak = self.blob_files_peak.max(sample.blob_files);
    }
}

/// Samples the hosts' memory, their SST file counts and the free disk space until this value is dropped.
pub struct Watcher {
    readings: Arc<Mutex<Readings>>,
    _stop: mpsc::Sender<()>,
}

struct Host {
    pid: u32,
    data: PathBuf,
}

impl Watcher {
    pub fn start(bench: &Bench) -> Result<Watcher> {
        let host = |index| {
            let pid = bench.cluster.host_pid(index).context("a host does not run")?;
            Ok(Host { pid, data: bench.cluster.data_folder(index) })
        };
        let hosts = (0..HOSTS).map(host).collect::<Result<Vec<_>>>()?;
        let disk = bench.cluster.folder().to_owned();
        let mut readings = Readings::default();
        readings.add(sample(&hosts, &disk)?);
        let readings = Arc::new(Mutex::new(readings));
        let (_stop, stopped) = mpsc::channel();
        let shared = readings.clone();
        let watch = move || {
            while stopped.recv_timeout(EVERY) == Err(RecvTimeoutError::Timeout) {
                match sample(&hosts, &disk) {
                    Ok(sample) => shared.lock().add(sample),
                    Err(error) => {
                        shared.lock().failure = Some(format!("{error:#}"));
                        return;
                    }
                }
            }
        };
        #[expect(clippy::disallowed_methods, reason = "looking through folders would hold up the clients")]
        thread::Builder::new().name("watcher".into()).spawn(watch)?;
        Ok(Watcher { readings, _stop })
    }

    pub fn readings(&self) -> Readings {
        self.readings.lock().clone()
    }

    /// Resets the peak values.
    pub fn reset(&self) {
        let mut readings = self.readings.lock();
        let last = readings.last;
        *readings = Readings { failure: readings.failure.take(), ..Readings::default() };
        readings.add(last);
    }
}

fn sample(hosts: &[Host], disk: &Path) -> Result<Sample> {
    let mut sample = Sample { free_disk_bytes: free_disk_bytes(disk)?, ..Sample::default() };
    for host in hosts {
        let memory_mib = resident_mib(host.pid).context("a host has ended")?;
        sample.memory_mib = sample.memory_mib.max(memory_mib);
        sample.sst_files = sample.sst_files.max(count_files(&host.data, "sst"));
        sample.blob_files = sample.blob_files.max(count_files(&host.data, "blob"));
    }
    Ok(sample)
}

/// Counts the files with this extension under a folder. Files and folders deleted during the scan are skipped.
fn count_files(folder: &Path, extension: &str) -> usize {
    let mut files = 0;
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        let path = entry.path();
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            files += count_files(&path, extension);
        } else if path.extension().is_some_and(|own| own == extension) {
            files += 1;
        }
    }
    files
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readings_keep_the_last_sample_and_the_peak_values() {
        let sample =
            |memory_mib, sst_files| Sample { memory_mib, sst_files, blob_files: 2 * sst_files, free_disk_bytes: 1 };
        let mut readings = Readings::default();
        for sample in [sample(300.0, 20), sample(200.0, 40), sample(250.0, 30)] {
            readings.add(sample);
        }
        assert_eq!((readings.memory_peak_mib, readings.sst_files_peak, readings.last.sst_files), (300.0, 40, 30));
        assert_eq!(readings.blob_files_peak, 80);
    }
}
