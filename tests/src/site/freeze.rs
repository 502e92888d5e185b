//! Freezes a host's filesystem with `fsfreeze`, so that every write to it blocks.
//!
//! A process that waits for a frozen filesystem cannot be killed, and would outlive the test. So [`Frozen`] thaws when it
//! is dropped, and a [`ThawGuard`] outside the test's namespaces thaws if the test is killed.

use std::io::Write;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result};
use tempfile::NamedTempFile;

use super::tools::tool;

/// Environment variable with the file that lists the images which the test has frozen.
const LIST: &str = "CONCLAVE_FROZEN_IMAGES";
/// Waits for the end of its input. Then reaches each listed image that is still mounted through a second mount.
const THAW: &str = r#"
    read -r _
    while read -r image; do
        for device in $(losetup --noheadings --output NAME --associated "$image"); do
            unshare --mount sh -c 'mount "$0" "$1" && fsfreeze --unfreeze "$1"' "$device" "${image%/*}"
        done
    done < "$0"
    rm -f "$0"
"#;

/// A frozen filesystem.
pub struct Frozen(PathBuf);

impl Frozen {
    /// Freezes the filesystem in `image`, which is mounted at `mounted_at`.
    pub(super) fn new(image: &Path, mounted_at: &Path) -> Result<Frozen> {
        let list = std::env::var_os(LIST).context("nothing would thaw the disk if the test were killed")?;
        writeln!(std::fs::OpenOptions::new().append(true).open(list)?, "{}", image.display())?;
        // Otherwise the filesystem of the parent folder would freeze.
        tool("mountpoint", &[mounted_at])?;
        let frozen = Frozen(mounted_at.to_owned());
        tool("fsfreeze", &["--freeze".as_ref(), mounted_at.as_os_str()])?;
        Ok(frozen)
    }
}

impl Drop for Frozen {
    fn drop(&mut self) {
        if let Err(error) = tool("fsfreeze", &["--unfreeze".as_ref(), self.0.as_os_str()]) {
            eprintln!("{error:#}");
        }
    }
}

/// A process that thaws the images of one test as soon as this process drops the guard or dies.
pub(super) struct ThawGuard {
    process: Child,
    _list: NamedTempFile,
}

impl ThawGuard {
    /// Guards the test that `command` will run.
    pub(super) fn start(command: &mut Command) -> Result<ThawGuard> {
        let list = NamedTempFile::new()?;
        command.env(LIST, list.path());
        let mut shell = Command::new("sh");
        shell.args(["-c", THAW]).arg(list.path()).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        // A group of its own, because test runners and terminals signal the whole group of the test.
        Ok(ThawGuard { process: shell.process_group(0).spawn()?, _list: list })
    }
}

impl Drop for ThawGuard {
    fn drop(&mut self) {
        // Waiting closes the input first.
        let _ = self.process.wait();
    }
}
