//! Finds and starts the example clients in Python, Node, Go and Java, which `cargo xtask test` builds.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Result, ensure};
use tokio::process::Command;

use crate::checkout;
use crate::node::EXTRA_CA;

/// Environment variable, set by `cargo xtask test`, that names the folder of the built programs. Default:
/// `tests/clients`.
const FOLDER: &str = "CONCLAVE_CLIENTS";
/// Marker file that `cargo xtask test` creates after fetching a program's dependencies. If the marker exists but the
/// built program does not, the program failed to compile. The test then fails instead of being skipped.
const FETCHED: &str = ".fetched";
/// Marker file that `cargo xtask test` writes when `build.sh` has succeeded.
const BUILT: &str = ".built";
/// Turns off Java's optimising compiler, which costs a short program more time than it saves.
const QUICK_JIT: &str = "-XX:TieredStopAtLevel=1";

/// The example programs of one language.
pub struct Example {
    /// Name of the language's folder in `tests/clients`. The example program gives its room the same name.
    pub language: &'static str,
    /// The last file that the program's build creates. If the file exists, the program is built.
    built: &'static str,
    pub first_steps: &'static [&'static str],
    pub exactly_once: &'static [&'static str],
}

pub const PYTHON: Example = Example {
    language: "python",
    built: "conclave/v1/session_service_pb2_grpc.py",
    first_steps: &[".venv/bin/python", "first_steps.py"],
    exactly_once: &[".venv/bin/python", "exactly_once.py"],
};
pub const NODE: Example = Example {
    language: "node",
    built: "node_modules/.package-lock.json",
    first_steps: &["node", "first_steps.mjs"],
    exactly_once: &["node", "exactly_once.mjs"],
};
pub const GO: Example = Example {
    language: "go",
    built: "pool-worker",
    first_steps: &["./first-steps"],
    exactly_once: &["./exactly-once"],
};
pub const JAVA: Example = Example {
    language: "java",
    built: "target/first-steps.jar",
    first_steps: &["java", QUICK_JIT, "-XX:+UseSerialGC", "-jar", "target/first-steps.jar"],
    exactly_once: &["java", QUICK_JIT, "-XX:+UseSerialGC", "-cp", "target/first-steps.jar", "ExactlyOnce"],
};

impl Example {
    /// Returns the folder of the built example programs. Fails if they are not built, for example because the
    /// language's build tools are missing.
    pub fn folder(&self) -> Result<PathBuf> {
        let own = || checkout::root().join("tests/clients");
        let folder = std::env::var_os(FOLDER).map_or_else(own, PathBuf::from).join(self.language);
        // A build script creates the program first and runs the linters afterwards. So the program may exist although
        // the script has failed.
        let has_failed =
            ["build.sh", FETCHED].iter().all(|file| folder.join(file).is_file()) && !folder.join(BUILT).is_file();
        let is_built = folder.join(self.built).is_file() && !has_failed;
        assert!(
            is_built || !folder.join(FETCHED).is_file(),
            "the program does not compile or fails its linter: build.sh in {} says why",
            folder.display()
        );
        let how = "cargo xtask test does, where the language's tools are, or the scripts in tests/clients";
        ensure!(is_built, "the program is not built ({how}/{})", self.language);
        Ok(folder)
    }
}

/// Returns a command that runs an example program in `folder` against the gateway at `address`, with piped output.
pub fn example_command(command_line: &[&str], folder: &Path, address: &str, token: &str) -> Command {
    let mut command = Command::new(command_line[0]);
    command.args(&command_line[1..]).current_dir(folder);
    command.env("CONCLAVE_ADDRESS", address).env("CONCLAVE_TOKEN", token).env_remove(EXTRA_CA);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    command
}
