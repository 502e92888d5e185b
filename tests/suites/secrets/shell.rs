//! Runs the `conclave` binary against a test cluster, with the variables that a user would export.

use std::io::{Seek, Write};
use std::process::{Command, Output};

use anyhow::{Context, Result, ensure};
use conclave_tests::cluster::{CLUSTER_TOKEN, Cluster, binary};
use conclave_workload::patience::eventually;
use serde_json::Value;

/// Runs `conclave` commands with a fixed set of environment variables. Each method takes the command's arguments as one
/// string, separated by spaces.
pub struct Shell {
    variables: Vec<(&'static str, String)>,
}

impl Shell {
    /// Waits until `conclave projects list` succeeds, and returns a shell that has the cluster token.
    pub async fn with_cluster_token(cluster: &Cluster) -> Result<Shell> {
        cluster.wait_for_latest_feature_level().await?;
        let shell = Shell::without_credential(cluster).with("CONCLAVE_CLUSTER_TOKEN", CLUSTER_TOKEN);
        shell.run_until_success("projects list").await?;
        Ok(shell)
    }

    /// Returns a shell whose environment variables give the cluster's addresses, but no credential.
    pub fn without_credential(cluster: &Cluster) -> Shell {
        let hosts: Vec<&str> = (0..cluster.hosts()).map(|host| cluster.host_address(host)).collect();
        Shell { variables: vec![("CONCLAVE_ADDRESS", cluster.address()), ("CONCLAVE_GATEWAY_HOSTS", hosts.join(","))] }
    }

    /// Returns a copy of this shell with one more variable.
    pub fn with(&self, name: &'static str, value: &str) -> Shell {
        Shell { variables: self.variables.iter().cloned().chain([(name, value.to_owned())]).collect() }
    }

    /// Runs a command with `input` as its standard input, and returns the result whatever the exit status.
    pub fn output(&self, arguments: &str, input: &[u8]) -> Result<Output> {
        let mut stdin = tempfile::tempfile()?;
        stdin.write_all(input)?;
        stdin.rewind()?;
        let mut command = Command::new(binary()?);
        command.args(arguments.split(' ')).env_clear().envs(self.variables.iter().cloned()).stdin(stdin);
        Ok(command.output()?)
    }

    /// Runs a command that must succeed, and returns its exact standard output.
    pub fn pipe(&self, arguments: &str, input: &[u8]) -> Result<Vec<u8>> {
        let output = self.output(arguments, input)?;
        ensure!(output.status.success(), "conclave {arguments}: {}", String::from_utf8_lossy(&output.stderr));
        Ok(output.stdout)
    }

    /// Runs a command that must succeed, and returns what `$(…)` would capture.
    pub fn run(&self, arguments: &str) -> Result<String> {
        Ok(String::from_utf8(self.pipe(arguments, b"")?)?.trim_end_matches('\n').to_owned())
    }

    pub async fn run_until_success(&self, arguments: &str) -> Result<String> {
        eventually(arguments, || async { self.run(arguments) }).await
    }

    pub fn json(&self, arguments: &str) -> Result<Value> {
        Ok(serde_json::from_str(&self.run(&format!("{arguments} --output json"))?)?)
    }

    /// Runs a command that the server must refuse, and returns the error's reason.
    pub fn refusal(&self, arguments: &str) -> Result<String> {
        let output = self.output(arguments, b"")?;
        let errors = String::from_utf8_lossy(&output.stderr);
        ensure!(!output.status.success() && output.stdout.is_empty(), "conclave {arguments} was not refused");
        let reason = errors.lines().find_map(|line| line.strip_prefix("reason: "));
        Ok(reason.with_context(|| format!("conclave {arguments}: {errors}"))?.to_owned())
    }
}
