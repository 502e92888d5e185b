//! Finds out what this kernel lets an engine do, by running `conclave-tables probe`.

use std::io;
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::Value;
use tracing::{info, warn};

use crate::Options;

const LANDLOCK: &str =
    "use Linux 5.13 or later with landlock in its boot option lsm, and allow its calls to containers";
const SECCOMP: &str = "use Linux with seccomp filters, on x86-64, ARM64 or RISC-V";

/// The gap that each attempt of the probe shows if it succeeds.
const ATTEMPTS: [(&str, Gap); 4] = [
    ("files", Gap { power: "read the table server's files, such as the cluster token's", remedy: LANDLOCK }),
    ("memory", Gap { power: "read the table server's memory or environment", remedy: LANDLOCK }),
    ("sockets", Gap { power: "open sockets", remedy: SECCOMP }),
    ("signals", Gap { power: "send signals to the table server", remedy: SECCOMP }),
];

/// A gap in the confinement of engines.
#[derive(Debug)]
pub struct Gap {
    /// Completes "the kernel lets an engine".
    pub power: &'static str,
    pub remedy: &'static str,
}

/// Runs the probe in temporary files below `cache`, which must exist. Blocks.
pub fn find_gaps(program: &Path, cache: &Path) -> io::Result<Vec<Gap>> {
    let unusable = |error| io::Error::other(format!("tables.cache cannot be used: {error}"));
    let failure = |problem: String| io::Error::other(format!("{} {problem}", program.display()));
    let folder = tempfile::tempdir_in(cache).map_err(unusable)?;
    let foreign_file = tempfile::NamedTempFile::new_in(cache).map_err(unusable)?;
    let mut command = Command::new(program);
    command.arg("probe").args([folder.path(), foreign_file.path()]).env_clear().stdin(Stdio::null());
    let output = command.output().map_err(|error| failure(format!("cannot be started: {error}")))?;
    if !output.status.success() {
        let complaint = String::from_utf8_lossy(&output.stderr);
        return Err(failure(format!("has failed: {}", complaint.lines().next().unwrap_or("no message"))));
    }
    let successes = serde_json::from_slice(&output.stdout);
    Ok(gaps_of(&successes.map_err(|error| failure(format!("is no engine: {error}")))?))
}

/// Logs a warning for each gap.
pub(crate) async fn report(Options { program, cache, .. }: Options) {
    match tokio::task::spawn_blocking(move || find_gaps(&program, &cache)).await.map_err(io::Error::from).flatten() {
        Ok(gaps) => {
            for Gap { power, remedy } in gaps {
                warn!(can = power, remedy, "the kernel does not fully confine engines");
            }
        }
        // An engine fails in the same way, before it runs any SQL.
        Err(error) => info!(%error, "the confinement of engines was not checked"),
    }
}

fn gaps_of(successes: &Value) -> Vec<Gap> {
    ATTEMPTS.into_iter().filter(|(name, _)| successes[name] != false).map(|(_, gap)| gap).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_attempt_that_succeeds_is_a_gap_that_names_the_missing_means() {
        let remedies = |files, sockets| {
            let gaps = gaps_of(&json!({"files": files, "memory": false, "sockets": sockets, "signals": false}));
            Vec::from_iter(gaps.iter().map(|gap| gap.remedy))
        };
        assert!(remedies(false, false).is_empty());
        assert_eq!(remedies(true, true), [LANDLOCK, SECCOMP]);
    }
}
