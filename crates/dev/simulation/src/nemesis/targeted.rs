//! Injects faults into a host that the caller chooses, instead of a random host. The scenario that adds and removes
//! hosts uses these faults.

use std::time::Duration;

use conclave_workload::load::Faults;
use turmoil::Sim;

use super::{Active, DOWN_FOR, FaultState, Kind, Nemesis};

/// Minimum time that a host stays down after a targeted crash.
const SHORTEST_DOWNTIME: Duration = Duration::from_millis(10);

impl Nemesis {
    /// Crashes `host` and restarts it soon. Returns false if the host is out of service or has another fault.
    pub fn crash_host_briefly(&mut self, sim: &mut Sim<'_>, host: usize, faults: &Faults) -> bool {
        if !self.machines[host].has_started_and_not_retired() || self.has_active_fault(host) {
            return false;
        }
        self.crash_host(sim, host);
        let (kind, lasts) = (Kind::Crash, SHORTEST_DOWNTIME + self.dice.time(DOWN_FOR));
        let harm = FaultState::Down { hosts: vec![host], again: 0 };
        let detail = self.describe(&harm);
        tracing::info!(target: "conclave_simulation", ?kind, %detail, ?lasts, "fault");
        let begun = Some(faults.begin(kind.name(), detail, Vec::new()));
        *self.counts.entry(kind).or_default() += 1;
        self.active.push(Active { kind, ends: sim.elapsed() + lasts, harm, begun });
        true
    }

    /// Ends the process of `host` permanently. No active or later fault restarts the host.
    pub fn retire_host(&mut self, sim: &mut Sim<'_>, host: usize) {
        self.crash_host(sim, host);
        self.machines[host].take_out_of_service();
        for active in &mut self.active {
            match &mut active.harm {
                FaultState::Down { hosts, .. } | FaultState::Up { hosts, .. } => hosts.retain(|other| *other != host),
                FaultState::Draining { host: harmed, .. } | FaultState::FullDisk { host: harmed, .. }
                    if *harmed == host =>
                {
                    active.harm = FaultState::Passed;
                }
                _ => {}
            }
        }
    }
}
