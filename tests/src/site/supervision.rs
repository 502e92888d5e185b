//! Restarts hosts that have exited by themselves, like a minimal orchestrator.
//!
//! A host exits when its disk fails, its disk is full or its store is damaged, and expects to be restarted. A delay
//! before each restart keeps a crash-looping host from monopolising the machine.

use std::process::ExitStatus;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

use crate::cluster::Cluster;

/// Delay between a host's exit and its restart.
const START_AGAIN_AFTER: Duration = Duration::from_millis(500);
/// Maximum total number of host exits. If hosts exit more often, the test fails. For comparison, a host whose disk is
/// full for ten seconds exits twenty times.
const MAX_ENDINGS: usize = 2_000;

/// A host exit that the test did not request.
#[derive(Debug, Clone)]
pub struct HostExit {
    pub host: usize,
    pub status: ExitStatus,
    /// Time at which the supervisor noticed the exit.
    pub at: Instant,
}

#[derive(Debug)]
pub struct Supervisor {
    endings: Vec<HostExit>,
    /// For each host that has exited, the earliest time of its restart.
    waiting: Vec<Option<Instant>>,
}

impl Supervisor {
    pub fn new(hosts: usize) -> Supervisor {
        Supervisor { endings: Vec::new(), waiting: vec![None; hosts] }
    }

    /// Records the hosts that have exited since the last call, and restarts each host whose restart delay has passed.
    /// Does not restart hosts that the test stopped on purpose.
    pub fn look(&mut self, cluster: &mut Cluster) -> Result<Vec<HostExit>> {
        let now = Instant::now();
        let mut noticed = Vec::new();
        for host in 0..self.waiting.len() {
            if let Some(status) = cluster.poll_host_exit_status(host)? {
                noticed.push(HostExit { host, status, at: now });
                self.waiting[host] = Some(now + START_AGAIN_AFTER);
            }
            if self.waiting[host].is_some_and(|from| from <= now) {
                self.waiting[host] = None;
                // The test itself may have restarted the host during the restart delay.
                if !cluster.is_host_running(host) {
                    cluster.start_host(host)?;
                }
            }
        }
        self.endings.extend_from_slice(&noticed);
        ensure!(self.endings.len() <= MAX_ENDINGS, "hosts have ended by themselves {} times", self.endings.len());
        Ok(noticed)
    }

    /// Cancels a host's pending automatic restart. Called when the test starts or kills the host on purpose. If the
    /// host later exits by itself, the supervisor restarts it as usual.
    pub fn leave(&mut self, host: usize) {
        self.waiting[host] = None;
    }

    pub fn endings(&self) -> &[HostExit] {
        &self.endings
    }
}
