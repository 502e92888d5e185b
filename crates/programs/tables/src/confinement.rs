//! Has the kernel confine this process, so that a flaw in SQLite or a parser gives a tenant no more than its own room.
//!
//! A kernel that lacks a means leaves that part out, and [`probe`] shows it to `conclave doctor tables`.

#[cfg(target_os = "linux")]
mod files;
pub mod probe;
#[cfg(target_os = "linux")]
mod system_calls;

use std::io;
use std::num::NonZero;
use std::path::Path;
use std::sync::LazyLock;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Maximum size of a local file. The largest holds a database's snapshot and log.
const MAX_FILE_BYTES: u64 = 8 << 30;
/// Lets the table server renew its lease while engines use all cores.
const NICENESS: i32 = 5;

/// Number of cores that the process may use. A confined process can no longer read its container's quota.
pub static CORES: LazyLock<usize> = LazyLock::new(|| std::thread::available_parallelism().map_or(1, NonZero::get));

/// Leaves the process its standard streams, and the files in `folder`.
///
/// Call it before opening a file or starting a thread: it closes all other descriptors, and Landlock binds only the
/// calling thread and the threads that it starts later.
pub fn enter(folder: &Path, memory_bytes: u64) -> io::Result<()> {
    limit_resources(memory_bytes)?;
    LazyLock::force(&CORES);
    restrict(folder)
}

#[cfg(target_os = "linux")]
fn restrict(folder: &Path) -> io::Result<()> {
    files::close_inherited();
    files::load_time_zone();
    files::restrict(folder).map_err(io::Error::other)?;
    system_calls::restrict().map_err(io::Error::other)
}

#[cfg(not(target_os = "linux"))]
fn restrict(_: &Path) -> io::Result<()> {
    Ok(())
}

fn limit_resources(memory_bytes: u64) -> io::Result<()> {
    for (resource, limit) in [(Resource::Data, memory_bytes), (Resource::Fsize, MAX_FILE_BYTES), (Resource::Core, 0)] {
        let limit = Some(limit.min(getrlimit(resource).maximum.unwrap_or(u64::MAX)));
        let result = setrlimit(resource, Rlimit { current: limit, maximum: limit });
        // Other systems refuse or ignore a limit on memory.
        if cfg!(target_os = "linux") {
            result?;
        }
    }
    // Both only express a preference: a machine that runs short should take from engines first.
    let _ = rustix::process::nice(NICENESS);
    let _ = std::fs::write("/proc/self/oom_score_adj", "1000");
    Ok(())
}
