//! Renders the chart against a mock Kubernetes API server that holds the objects of an earlier release.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, ensure};
use conclave_tests::checkout::root;
use serde_json::Value;
use tempfile::NamedTempFile;

use crate::chart::kit::{Kit, NAMESPACE};

/// A mock Kubernetes API server that answers the chart's lookups from a file of manifests.
pub struct Installed {
    process: Child,
    address: String,
}

impl Installed {
    pub fn start(kit: &Kit, manifest: &Path) -> Result<Installed> {
        let mut command = Command::new(&kit.python);
        command.arg(root().join("helm/tools/kubernetes.py")).arg(manifest).arg(NAMESPACE);
        let process = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn()?;
        let mut installed = Installed { process, address: String::new() };
        let printed = installed.process.stdout.take().context("no standard output")?;
        BufReader::new(printed).read_line(&mut installed.address)?;
        ensure!(installed.address.starts_with("http://"), "it did not start");
        Ok(installed)
    }

    /// Starts a fake Kubernetes API server that serves these manifests. The server gets them in a temporary file, which
    /// is deleted on return. That is safe, because this function waits for the server to print its address, and the
    /// server reads the file first.
    pub fn holding(kit: &Kit, manifests: &[Value]) -> Result<Installed> {
        let file = NamedTempFile::new()?;
        fs::write(file.path(), manifests.iter().map(Value::to_string).collect::<Vec<_>>().join("\n---\n"))?;
        Installed::start(kit, file.path())
    }

    /// Renders the manifests of a Helm installation, using the mock Kubernetes API server as the cluster.
    pub fn install(&self, kit: &Kit, arguments: &[&str]) -> Result<String> {
        let server = ["--dry-run=server", "--disable-openapi-validation", "--kube-apiserver", self.address.trim()];
        kit.render(&[&server[..], arguments].concat())
    }

    /// Renders the manifests of a Helm upgrade. Helm reads the installed objects from the mock Kubernetes API server.
    pub fn upgrade(&self, kit: &Kit, arguments: &[&str]) -> Result<String> {
        self.install(kit, &[&["--is-upgrade"], arguments].concat())
    }
}

impl Drop for Installed {
    fn drop(&mut self) {
        // The mock server runs until it is killed.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
