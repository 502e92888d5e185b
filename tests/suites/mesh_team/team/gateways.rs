//! Runs the two gateways that the agents use. A killed gateway restarts at the same address.

use std::os::unix::process::ExitStatusExt;

use anyhow::{Result, ensure};
use conclave_tests::cluster::{CLUSTER_TOKEN, Cluster, binary, free_address};
use conclave_tests::mesh::wait_until_gateway_lists_meshworks;
use conclave_tests::process::{Launch, Process};
use rustix::process::Signal;

use super::CLAIM_TTL;

const GATEWAYS: usize = 2;
/// Number of lines of each log in the message of a failed test.
const SHOWN_LINES: usize = 20;

pub struct Gateways {
    processes: Vec<Process>,
    addresses: Vec<String>,
    /// An account's key, with which the test checks that a gateway serves requests.
    key: String,
}

impl Gateways {
    pub async fn start(cluster: &Cluster, key: &str) -> Result<Gateways> {
        let program = binary()?.display().to_string();
        let hosts = (0..cluster.hosts()).map(|host| cluster.host_address(host)).collect::<Vec<_>>().join(",");
        let claim_ttl = format!("{}s", CLAIM_TTL.as_secs());
        let mut gateways = Gateways { processes: Vec::new(), addresses: Vec::new(), key: key.to_owned() };
        for index in 0..GATEWAYS {
            let address = free_address()?;
            let role = [program.as_str(), "gateway", "--listen", &address, "--mesh-claim-ttl", &claim_ttl];
            let words = role.into_iter().chain(["--hosts", &hosts, "--cluster-token", CLUSTER_TOKEN]);
            let launch = Launch { command: words.map(str::to_owned).collect(), environment: Vec::new() };
            let name = format!("gateway-{index}");
            let log = cluster.folder().join(format!("{name}.log"));
            gateways.processes.push(Process::new(name, launch, log));
            gateways.addresses.push(format!("http://{address}"));
            gateways.restart(index).await?;
        }
        Ok(gateways)
    }

    pub fn addresses(&self) -> &[String] {
        &self.addresses
    }

    /// Kills a gateway with SIGKILL. Fails if the gateway had already ended by itself.
    pub fn kill(&mut self, index: usize) -> Result<()> {
        self.processes[index].kill()?;
        let status = self.processes[index].reap()?;
        ensure!(status.signal() == Some(Signal::KILL.as_raw()), "gateway {index} ended with {status}");
        Ok(())
    }

    /// Starts a gateway that is not running, and waits until it serves requests.
    pub async fn restart(&mut self, index: usize) -> Result<()> {
        self.processes[index].start()?;
        wait_until_gateway_lists_meshworks(&self.addresses[index], &self.key).await
    }

    /// Fails if a gateway has ended by itself or has logged a panic.
    pub fn check_none_crashed(&mut self) -> Result<()> {
        for process in &mut self.processes {
            ensure!(process.ended()?.is_none() && !process.log().contains("panicked"), "{} crashed", process.name());
        }
        Ok(())
    }

    /// Formats the ends of the logs, for the message of a failed test.
    pub fn last_lines(&self) -> String {
        let tail = |process: &Process| {
            let log = process.log();
            let lines: Vec<&str> = log.lines().collect();
            format!("--- {}\n{}\n", process.name(), lines[lines.len().saturating_sub(SHOWN_LINES)..].join("\n"))
        };
        self.processes.iter().map(tail).collect()
    }
}
