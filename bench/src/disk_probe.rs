//! Measures how long the disk takes to sync a small file that has nothing to do with the cluster.
//!
//! All hosts of a benchmark share one disk. If that disk stalls, no host can acknowledge a write. The probe shows
//! whether a long pause of writes coincides with such a stall.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::MissedTickBehavior;

/// Time between two syncs of the probe's file. The hosts sync about 20 times as often, so the probe adds little load.
const INTERVAL: Duration = Duration::from_millis(20);
const BLOCK: [u8; 512] = [1; 512];

/// Measures the disk's latency by syncing a file at regular intervals, until the probe is stopped or dropped.
pub struct DiskProbe {
    stop: oneshot::Sender<()>,
    task: JoinHandle<Result<Duration>>,
}

impl DiskProbe {
    /// Starts timing the syncs of a small file in `folder`.
    pub fn start(folder: &Path) -> Result<DiskProbe> {
        let file = File::create(folder.join("disk-probe")).context("cannot create the file of the disk probe")?;
        // Sync once without recording the time. The first write changes the file's size, which makes its sync slower
        // than the later ones.
        timed_sync(&file)?;
        let (stop, stopped) = oneshot::channel();
        Ok(DiskProbe { stop, task: tokio::spawn(time_syncs_until_stopped(Arc::new(file), stopped)) })
    }

    /// Stops the probe and returns the duration of its longest sync.
    pub async fn longest_sync(self) -> Result<Duration> {
        drop(self.stop);
        self.task.await?
    }
}

async fn time_syncs_until_stopped(file: Arc<File>, mut stopped: oneshot::Receiver<()>) -> Result<Duration> {
    let mut ticks = tokio::time::interval(INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut longest = Duration::ZERO;
    loop {
        let file = file.clone();
        longest = longest.max(tokio::task::spawn_blocking(move || timed_sync(&file)).await??);
        tokio::select! {
            biased;
            _ = &mut stopped => return Ok(longest),
            _ = ticks.tick() => {}
        }
    }
}

fn timed_sync(file: &File) -> Result<Duration> {
    let begun = Instant::now();
    file.write_all_at(&BLOCK, 0).and_then(|()| file.sync_data()).context("the disk probe cannot write its file")?;
    Ok(begun.elapsed())
}
