//! Adds hosts to a running test cluster, wipes their data folders, and follows the moves of replicas that result.

use std::path::Path;
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use conclave_workload::patience::eventually;
use serde_json::Value;
use tokio::process::Command;

use super::{CLUSTER_TOKEN, Cluster, free_address};
use crate::process::{Launch, Process};
use crate::status::check_replication_on_answering_hosts;

impl Cluster {
    /// Starts one more host with `--join`, waits until the cluster lists the host, and returns the host's index.
    /// `flags` are more words for the command line, such as `["--zone", "b"]`.
    pub async fn add_host(&mut self, flags: &[&str]) -> Result<usize> {
        let hosts = self.running_host_addresses();
        let index = self.start_new_host(&[&["--join", &hosts], flags].concat())?;
        self.wait_until_host_is_listed(index).await?;
        Ok(index)
    }

    /// Starts one more host on loopback, with an empty data folder and the environment of host 0, and returns the
    /// host's index. `flags` must say how the host finds the cluster. Also adds the host to the gateway's `--hosts`
    /// flag, so that a restarted gateway finds the cluster even after all original hosts are gone.
    pub fn start_new_host(&mut self, flags: &[&str]) -> Result<usize> {
        let index = self.hosts.len();
        let name = format!("host-{index}");
        let address = free_address()?;
        let binary = self.binary.display().to_string();
        let data = self.folder.path().join(&name).display().to_string();
        let common = [&binary, "host", "--listen", &address, "--cluster-token", CLUSTER_TOKEN, "--data", &data];
        let command = common.iter().chain(flags).map(|word| (*word).to_owned()).collect();
        let environment = self.hosts.first().context("the cluster has no host")?.environment().to_vec();
        let log = self.folder.path().join(format!("{name}.log"));
        let mut host = Process::new(name, Launch { command, environment }, log);
        host.start()?;
        self.hosts.push(host);
        self.host_addresses.push(address);
        self.gateway.set_flag("--hosts", &self.host_addresses.join(","));
        Ok(index)
    }

    /// Sets the value of a flag in a host's command line. Takes effect at the host's next start.
    pub fn set_host_flag(&mut self, index: usize, flag: &str, value: &str) {
        self.hosts[index].set_flag(flag, value);
    }

    /// Sets the binary that a host runs from its next start.
    pub fn set_host_binary(&mut self, index: usize, binary: &Path) {
        self.hosts[index].set_binary_for_next_start("host", binary);
    }

    /// Empties the data folder of a stopped host, including the identity file, as if the host had a new disk.
    pub fn wipe_host(&self, index: usize) -> Result<()> {
        ensure!(!self.is_host_running(index), "host {index} must be stopped before its folder is wiped");
        let folder = self.data_folder(index);
        std::fs::remove_dir_all(&folder)?;
        Ok(std::fs::create_dir(&folder)?)
    }

    /// Returns the indexes of the hosts that were started and that, as far as the test has noticed, have not exited.
    pub fn running_hosts(&self) -> Vec<usize> {
        (0..self.hosts()).filter(|index| self.is_host_running(*index)).collect()
    }

    /// Returns the addresses of the running hosts, separated by commas.
    pub fn running_host_addresses(&self) -> String {
        self.running_hosts().into_iter().map(|index| self.host_address(index)).collect::<Vec<_>>().join(",")
    }

    /// Runs an operator command, such as `["node", "remove", address]`, against the running hosts, and returns its
    /// standard output. If the command fails, the error contains its standard error. Dropping the future kills the
    /// command.
    pub async fn run_as_operator(&self, arguments: &[&str]) -> Result<String> {
        let mut command = Command::new(&self.binary);
        command.args(arguments).args(["--hosts", &self.running_host_addresses(), "--cluster-token", CLUSTER_TOKEN]);
        command.envs(self.caller_tls.operator_environment.clone()).stdin(Stdio::null()).kill_on_drop(true);
        let output = command.output().await?;
        ensure!(
            output.status.success(),
            "conclave {}: {}",
            arguments.join(" "),
            String::from_utf8_lossy(&output.stderr)
        );
        Ok(String::from_utf8(output.stdout)?)
    }

    /// Returns the output of `conclave status --moves`: one record per running or waiting move.
    pub async fn moves(&self) -> Result<Vec<Value>> {
        Ok(serde_json::from_str(&self.run_as_operator(&["status", "--moves", "--output", "json"]).await?)?)
    }

    /// Returns the record of one host from `conclave status`. Fails if the cluster does not list the host.
    pub async fn fetch_host_status_record(&self, index: usize) -> Result<Value> {
        let records: Vec<Value> = serde_json::from_str(&self.run_as_operator(&["status", "--output", "json"]).await?)?;
        let record = records.into_iter().find(|record| record["host"] == self.host_address(index));
        record.with_context(|| format!("the cluster does not list host {index}"))
    }

    /// Waits until `conclave status` lists a host, and the host answers.
    pub async fn wait_until_host_is_listed(&self, index: usize) -> Result<()> {
        eventually("a host that the cluster lists", || async {
            let record = self.fetch_host_status_record(index).await?;
            ensure!(record["stopped"] == 0, "{record}");
            Ok(())
        })
        .await
    }

    /// Waits until nothing is left to move or regroup, and all replicas of every group are voters and have caught up. A
    /// host may be down if it holds no replicas.
    pub async fn wait_until_replica_moves_finish(&self) -> Result<()> {
        // The cluster does not move replicas until it has reached the latest feature level.
        self.wait_for_latest_feature_level().await?;
        eventually("a cluster with nothing left to move", || async {
            let revision = self.table().await?.revision;
            let moves = self.moves().await?;
            ensure!(moves.is_empty(), "these moves are left: {}", Value::from(moves));
            check_replication_on_answering_hosts(self).await?;
            self.check_groups_are_settled().await?;
            ensure!(self.table().await?.revision == revision, "the table has changed meanwhile");
            Ok(())
        })
        .await
    }
}
