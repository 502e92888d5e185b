//! Shows the progress of transfers, and runs the transfers of many files.

use anyhow::{Result, ensure};
use conclave_client::ClientError;
use futures::StreamExt;
use indicatif::{ProgressBar, ProgressStyle};
use tonic::Code;

/// Number of files that are transferred at once. A small file mostly waits for its round trip.
pub const CONCURRENT_FILES: usize = 8;

/// Returns a bar on standard error, which is hidden unless that is a terminal. Dropping the bar clears it.
pub fn bar(total_bytes: Option<u64>) -> ProgressBar {
    let (bar, template) = match total_bytes {
        Some(total) => (ProgressBar::new(total), "{wide_bar} {bytes}/{total_bytes} {bytes_per_sec} {eta}"),
        None => (ProgressBar::no_length(), "{spinner} {bytes} {bytes_per_sec}"),
    };
    bar.with_style(ProgressStyle::with_template(template).unwrap_or_else(|_| ProgressStyle::default_bar()))
}

/// The results of work on many files.
pub struct Batch<T> {
    pub done: Vec<T>,
    failed: usize,
    /// An error that every further file would get too.
    fatal: Option<anyhow::Error>,
}

impl<T> Batch<T> {
    /// Runs `work` for each path. Reports a failure on standard error, and continues with the other paths.
    pub async fn run(paths: &[String], bar: &ProgressBar, work: impl AsyncFn(&str) -> Result<T>) -> Batch<T> {
        let work = &work;
        let results = futures::stream::iter(paths).map(|path| async move { (path, Box::pin(work(path)).await) });
        let mut results = results.buffer_unordered(CONCURRENT_FILES);
        let mut batch = Batch { done: Vec::new(), failed: 0, fatal: None };
        while let Some((path, result)) = results.next().await {
            match result {
                Ok(done) => batch.done.push(done),
                Err(error) if is_fatal(&error) => {
                    return Batch { fatal: Some(error), ..batch };
                }
                Err(error) => {
                    bar.suspend(|| eprintln!("error: {path:?}: {error:#}"));
                    batch.failed += 1;
                }
            }
        }
        batch
    }

    /// Fails if the work failed for any path.
    pub fn check(self) -> Result<()> {
        self.fatal.map_or(Ok(()), Err)?;
        ensure!(self.failed == 0, "{} of {} files failed", self.failed, self.failed + self.done.len());
        Ok(())
    }
}

/// True for an error that every further file would get too.
pub fn is_fatal(error: &anyhow::Error) -> bool {
    matches!(code(error), Some(Code::Unavailable | Code::Unauthenticated))
}

/// Returns the status code of an error that comes from the cluster.
pub fn code(error: &anyhow::Error) -> Option<Code> {
    error.downcast_ref::<ClientError>().map(|error| error.code)
}
