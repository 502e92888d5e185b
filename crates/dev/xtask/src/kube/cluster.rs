//! Starts a Kubernetes cluster and runs shell commands in it. A folder supplies these scripts for controlling the
//! cluster:
//!
//! | script | job |
//! | --- | --- |
//! | `up.sh` | starts a cluster of three nodes with zone labels, or restarts a stopped node |
//! | `down.sh [NODE]` | stops the cluster, or cuts the power of one node |
//! | `image.sh CHECKOUT BINARY TAG...` | loads the image `localhost/conclave:TAG` on every node |
//! | `image.sh --program FILE TAG` | does the same for an image with one program |
//! | `disk.sh NAMESPACE CLAIM MIB` | makes a claim with a file system of its own; `--delete` removes them |
//! | `enter.sh COMMAND...` | runs a command where `kubectl` and `helm` reach the cluster |
//!
//! `image.sh` finds `conclave-tables` beside BINARY, and the licences in `$CONCLAVE_KUBERNETES/image/build`.

use std::ffi::OsStr;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::cargo::{Cargo, cache_folder};
use crate::shipped::Programs;
use crate::{bounded, engine};

const SCRIPTS: [&str; 5] = ["up.sh", "down.sh", "image.sh", "disk.sh", "enter.sh"];
/// Time limit for each of the `SCRIPTS`. The limit is long because the first run of `up.sh` downloads and builds
/// programs.
const SCRIPT_LIMIT: Duration = Duration::from_secs(30 * 60);
/// Time limit for one block of shell commands.
const COMMAND_LIMIT: Duration = Duration::from_secs(10 * 60);

/// Puts the files of an image where `image.sh` finds them, and returns the path that stands for `conclave`.
fn stage_image(cargo: &Cargo, built: &Programs) -> Result<PathBuf> {
    let folder = cache_folder("CONCLAVE_KUBERNETES", "kubernetes")?.join("image");
    let (programs, others) = (folder.join("programs"), folder.join("build"));
    for (file, copy) in [
        (built.conclave.clone(), programs.join("conclave")),
        (built.tables.clone(), programs.join(engine::BINARY)),
        (cargo.root().join("LICENSE"), others.join("LICENSE")),
    ] {
        let copied = std::fs::create_dir_all(copy.with_file_name("")).and_then(|()| std::fs::copy(&file, &copy));
        copied.with_context(|| format!("cannot copy {} to {}", file.display(), copy.display()))?;
    }
    cargo.write_shipped_licences(&others)?;
    Ok(programs.join("conclave"))
}

/// A running Kubernetes cluster. It stops when this value is dropped or when this process ends, unless the user passed
/// `--keep`.
pub struct Cluster {
    scripts: PathBuf,
    root: PathBuf,
    /// A helper process that stops the cluster with `down.sh` when the helper's stdin closes.
    stopper: Option<Child>,
}

impl Cluster {
    /// Starts the cluster. Commands will run in the workspace `root`.
    pub fn start(scripts: &Path, root: &Path, keep: bool) -> Result<Cluster> {
        for script in SCRIPTS {
            let folder = scripts.display();
            ensure!(scripts.join(script).is_file(), "--cluster: {folder} has no {script}; it needs {SCRIPTS:?}");
        }
        let mut cluster = Cluster { scripts: scripts.canonicalize()?, root: root.to_owned(), stopper: None };
        if !keep {
            // Start the shell that runs `down.sh` in its own process group, so that Ctrl-C does not kill the shell
            // before it has stopped the cluster.
            let mut stopper = Command::new("sh");
            stopper.args(["-c", "read -r line; exec \"$0\""]).arg(cluster.scripts.join("down.sh"));
            stopper.process_group(0).stdin(Stdio::piped());
            cluster.stopper = Some(stopper.spawn().context("cannot start sh")?);
        }
        cluster.start_nodes()?;
        Ok(cluster)
    }

    /// Starts every node that is not running.
    pub fn start_nodes(&self) -> Result<()> {
        self.run_script("up.sh", &[])
    }

    /// Stops a Kubernetes node abruptly, as a power cut would.
    pub fn stop_node(&self, node: &str) -> Result<()> {
        self.run_script("down.sh", &[node.as_ref()])
    }

    /// Builds a container image from `binary` and the Dockerfile in `checkout`, and loads the image into the Kubernetes
    /// cluster.
    pub fn load_image(&self, cargo: &Cargo, checkout: &Path, programs: &Programs, tag: &str) -> Result<()> {
        let binary = stage_image(cargo, programs)?;
        self.run_script("image.sh", &[checkout.as_os_str(), binary.as_os_str(), tag.as_ref()])
    }

    /// Loads the image `localhost/NAME:TAG`, which has the program with the file name NAME.
    pub fn load_program(&self, program: &Path, tag: &str) -> Result<()> {
        self.run_script("image.sh", &["--program".as_ref(), program.as_os_str(), tag.as_ref()])
    }

    pub fn scripts(&self) -> &Path {
        &self.scripts
    }

    fn run_script(&self, name: &str, arguments: &[&OsStr]) -> Result<()> {
        let mut command = Command::new(self.scripts.join(name));
        command.args(arguments);
        let end = bounded::run(command, SCRIPT_LIMIT, |line| println!("  {line}"))?;
        ensure!(end.is_success(), "{name} failed: {end:?}");
        Ok(())
    }

    /// Runs shell commands until one fails, and prints their output.
    pub fn run(&self, commands: &str) -> Result<()> {
        self.run_within(COMMAND_LIMIT, commands)
    }

    /// Like [`Cluster::run`], with another time limit.
    pub fn run_within(&self, limit: Duration, commands: &str) -> Result<()> {
        self.shell(limit, commands, |line| println!("  {line}"))
    }

    /// Runs shell commands until one fails, and returns their stdout and stderr. An error contains that output too.
    pub fn output(&self, commands: &str) -> Result<String> {
        let mut lines = Vec::new();
        let result = self.shell(COMMAND_LIMIT, commands, |line| lines.push(line.to_owned()));
        let output = lines.join("\n");
        result.with_context(|| output.clone())?;
        Ok(output)
    }

    fn shell(&self, limit: Duration, commands: &str, on_line: impl FnMut(&str)) -> Result<()> {
        let mut command = Command::new(self.scripts.join("enter.sh"));
        command.args(["bash", "-euo", "pipefail", "-c", commands]).current_dir(&self.root);
        let end = bounded::run_with_watchdog(&command, limit, on_line)?;
        ensure!(end.is_success(), "a command failed: {end:?}");
        Ok(())
    }

    /// Prints the pods and their latest log lines, to help diagnose a failure. Neither can be read once the cluster has
    /// stopped.
    pub fn print_pods_and_logs(&self) {
        let commands = "kubectl --namespace rooms get pods --output wide
            kubectl --namespace rooms logs --selector app.kubernetes.io/instance=conclave --prefix --tail 20 --ignore-errors";
        if let Err(error) = self.run(commands) {
            eprintln!("cannot print the logs: {error:#}");
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        // `wait` first closes the stdin of the `stopper` process, which makes that process run `down.sh`.
        match self.stopper.as_mut().map(Child::wait) {
            None => println!("the cluster stays up; {} stops it", self.scripts.join("down.sh").display()),
            Some(Ok(status)) if status.success() => println!("the cluster is down"),
            Some(failure) => eprintln!("down.sh failed: {failure:?}"),
        }
    }
}

/// Quotes `text` as one word of a shell command.
pub fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quoted_text_reaches_a_command_unchanged() {
        let text = "it's $HOME \\\n\"a  b\" `id` # *";
        let printed = Command::new("bash").args(["-c", &format!("printf %s {}", quoted(text))]).output().unwrap();
        assert_eq!(String::from_utf8_lossy(&printed.stdout), text);
    }
}
