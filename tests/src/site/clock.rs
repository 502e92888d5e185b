//! Controls the wall clock of one host through libfaketime, a preloaded library that intercepts clock calls.
//!
//! The library reads the clock's offset from a file at every clock call, so a test can make the clock jump while the
//! host runs. Monotonic clocks are not faked, because on a real machine only the wall clock can jump.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

/// Path of the multi-threaded libfaketime, as Debian's package `faketime` installs it.
const LIBRARY: &str = "faketime/libfaketimeMT.so.1";

#[derive(Debug)]
pub struct Clock {
    offset: PathBuf,
}

impl Clock {
    /// Creates a clock with offset zero.
    pub fn new(folder: &Path, name: &str) -> Result<Clock> {
        let clock = Clock { offset: folder.join(format!("{name}.clock")) };
        clock.set(0)?;
        Ok(clock)
    }

    /// Returns the environment variables that make a process use this clock.
    pub fn environment(&self) -> Result<Vec<(String, String)>> {
        let own = [
            ("LD_PRELOAD", library()?.display().to_string()),
            ("FAKETIME_TIMESTAMP_FILE", self.offset.display().to_string()),
            ("FAKETIME_NO_CACHE", "1".to_owned()),
            ("DONT_FAKE_MONOTONIC", "1".to_owned()),
        ];
        Ok(own.into_iter().map(|(key, value)| (key.to_owned(), value)).collect())
    }

    /// Sets the offset from the real time, in seconds.
    pub fn set(&self, seconds: i64) -> Result<()> {
        // Replace the offset file atomically with a rename. If the file were overwritten in place, a host could read it
        // while it is empty and briefly see the real time.
        let next = self.offset.with_extension("next");
        std::fs::write(&next, format!("{seconds:+}\n"))?;
        std::fs::rename(next, &self.offset)?;
        Ok(())
    }
}

/// Returns the path of the installed libfaketime.
pub fn library() -> Result<PathBuf> {
    let by_architecture = std::fs::read_dir("/usr/lib")?.flatten().map(|entry| entry.path().join(LIBRARY));
    let found = by_architecture.into_iter().find(|path| path.is_file());
    found.context("not installed: faketime (cargo xtask setup installs it)")
}
