//! Runs a real Prometheus on loopback, and queries it.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, anyhow};
use conclave_tests::cluster::free_address;
use conclave_tests::node::report_skipped;
use conclave_tests::process::{Launch, Process};
use serde_json::{Value, json};

use crate::telemetry::{JOB, get};

/// Returns whether Prometheus is installed. If it is not, reports the test as skipped.
pub fn is_installed(test: &str) -> bool {
    let found = Command::new("promtool").arg("--version").output().is_ok();
    if !found {
        report_skipped(test, &anyhow!("there is no promtool (Debian: prometheus)"));
    }
    found
}

/// A Prometheus process, which is killed when this value is dropped.
pub struct Prometheus {
    address: String,
    _process: Process,
}

impl Prometheus {
    /// Starts a Prometheus that scrapes `targets` and evaluates `rule_files` every second. Its files go to `folder`.
    pub fn start(folder: &Path, targets: &[String], rule_files: &[&Path]) -> Result<Prometheus> {
        let configuration = json!({
            "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
            "rule_files": rule_files,
            "scrape_configs": [{"job_name": JOB, "static_configs": [{"targets": targets}]}],
        });
        let file = folder.join("prometheus.yml");
        std::fs::write(&file, configuration.to_string())?;
        let address = free_address()?;
        let command = vec![
            "prometheus".to_owned(),
            format!("--config.file={}", file.display()),
            format!("--storage.tsdb.path={}", folder.join("prometheus").display()),
            format!("--web.listen-address={address}"),
        ];
        let launch = Launch { command, environment: Vec::new() };
        let mut process = Process::new("prometheus".to_owned(), launch, folder.join("prometheus.log"));
        process.start()?;
        Ok(Prometheus { address, _process: process })
    }

    /// Returns the series that a query yields now.
    pub async fn series(&self, query: &str) -> Result<Vec<Value>> {
        let encoded: String = query.bytes().map(|byte| format!("%{byte:02X}")).collect();
        let answer = get(&self.address, &format!("/api/v1/query?query={encoded}")).await?;
        serde_json::from_str::<Value>(&answer)?["data"]["result"].as_array().cloned().context("a result")
    }
}
