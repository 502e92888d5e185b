//! The checks at the end of a simulation run.

use std::time::Duration;

use anyhow::Result;
use conclave_workload::checks::{Demand, Verdict, overlaps, soonest, verify_history, violations};
use conclave_workload::history::History;

use super::{LOOK_EVERY, World, copies, disks, slow};
use crate::invariants::{applied, placement};
use crate::outcome::{Expired, Finding};
use crate::plan::{HEAL, Plan};

/// Time limit for the last moves to end, and for the hosts to erase their old replicas, after the workload has ended.
const PLACEMENT_TIMEOUT: Duration = Duration::from_secs(30);
/// Time limit for all replicas to apply the last write.
const SETTLES_WITHIN: Duration = Duration::from_secs(15);
/// Minimum number of leader changes in a run that tests lease expiry. With fewer, the run does not count as a pass.
const FEWEST_LEADER_CHANGES: u64 = 5;

impl World {
    /// Checks the replicas and the workload's history. `healed` is the time at which the last fault ended, on the clock
    /// that the history uses.
    pub(super) fn check(&mut self, plan: &Plan, history: History, healed: u64) -> Result<Finding> {
        let mut found = if plan.grows() || plan.has_full_disk || plan.copies || plan.regroups {
            self.wait_until_replicas_match_table()?
        } else {
            Vec::new()
        };
        found.extend(self.invariants.compare_logs(&self.machines)?);
        found.extend(self.compare_replica_states()?);
        found.extend(stalled(&history, healed));
        found.extend([slow::STEADY, disks::BAD_DISK].into_iter().flat_map(|kind| slow::stalled(&history, kind)));
        Ok(self.check_history(plan, history, found))
    }

    /// Waits until the hosts hold exactly the replicas that the cluster table lists, or until a timeout. Returns the
    /// differences that remain after a timeout.
    pub(super) fn wait_until_replicas_match_table(&mut self) -> Result<Vec<String>> {
        self.until(PLACEMENT_TIMEOUT, |world| placement::differences(&world.machines).is_empty().then_some(()))?;
        let differences = placement::differences(&self.machines).into_iter();
        Ok(differences.map(|what| format!("{PLACEMENT_TIMEOUT:?} after the end: {what}")).collect())
    }

    /// Waits until the replicas of each group reach the same applied index, then compares their states.
    pub(super) fn compare_replica_states(&mut self) -> Result<Vec<String>> {
        let mut states = applied::states(&self.machines)?;
        let end = self.sim.elapsed() + SETTLES_WITHIN;
        while !applied::behind(&states).is_empty() && self.sim.elapsed() < end {
            for _ in 0..LOOK_EVERY {
                self.tick()?;
            }
            states = applied::states(&self.machines)?;
        }
        let behind =
            applied::behind(&states).into_iter().map(|what| format!("{what} {SETTLES_WITHIN:?} after the end"));
        Ok(behind.chain(applied::differing(&states)).collect())
    }

    fn check_history(&mut self, plan: &Plan, history: History, found: Vec<String>) -> Finding {
        match plan.expiries {
            Some(wanted) => self.check_lease_expiry_run(wanted, history, found),
            None => self.check_general_workload_run(plan, history, found),
        }
    }

    /// Checks a run that tests lease expiry. The run must violate no invariant, and must have at least `wanted` expired
    /// leases and `FEWEST_LEADER_CHANGES` leader changes.
    fn check_lease_expiry_run(&mut self, wanted: u64, history: History, mut found: Vec<String>) -> Finding {
        let (leases, counted) = self.stage.expired.lock().unwrap_or_default();
        let rooms = 0..history.rooms.len();
        let soonest = rooms.clone().filter_map(|room| soonest(&history, room)).min();
        let expired = Expired {
            leases,
            counted,
            overlaps: rooms.map(|room| overlaps(&history, room).len() as u64).sum(),
            leader_changes: self.invariants.leader_change_count(),
            soonest_ms: soonest.unwrap_or_default() / 1_000,
        };
        found.extend(violations(&history).iter().map(ToString::to_string));
        if counted < leases {
            found.push(format!("{leases} leases ended, and queues count {counted} failed deliveries"));
        }
        let mut missing = Vec::new();
        if leases < wanted {
            missing.push(format!("{leases} leases ended, wanted are {wanted}"));
        }
        if expired.leader_changes < FEWEST_LEADER_CHANGES {
            missing.push(format!("{} changes of leaders", expired.leader_changes));
        }
        self.expired = Some(expired);
        self.history = Some(history);
        finding(found, missing)
    }

    fn check_general_workload_run(&mut self, plan: &Plan, history: History, mut found: Vec<String>) -> Finding {
        // A run passes only if it had a minimum number of operations and faults. A normal run has far more, so the
        // minimums fail only a run that barely made progress.
        let demand = if plan.copies {
            // Such a run is too short for every rare operation. Its steps wait for writes, and the sweep checks that
            // each kind of operation occurs in some run.
            Demand::new(0).and(copies::CLONE, 1).and(copies::RESET, 1)
        } else if plan.has_bad_disks {
            Demand::new(0).and(disks::BAD_DISK, 1)
        } else if plan.has_full_disk {
            Demand::new(0).and(super::full_disk::RETURN, 1)
        } else if plan.slowness.is_some() {
            Demand::new(0).and(slow::STEADY, 2)
        } else {
            Demand::new(plan.harm.as_secs() / 4).require_minimum_fault_count(plan.harm.as_secs() / 10)
        };
        let verdict = verify_history(&history, &demand);
        let mut missing = match &verdict {
            Verdict::Ok(_) => Vec::new(),
            Verdict::Violations(_, violations) => {
                found.extend(violations.iter().map(ToString::to_string));
                Vec::new()
            }
            Verdict::NotEnoughEvidence(_, missing) => missing.clone(),
        };
        if self.regrouping.as_ref().is_some_and(|regrouping| !regrouping.has_passed_shards()) {
            missing.push("no shard has changed its group".to_owned());
        }
        self.history = Some(history);
        finding(found, missing)
    }
}

fn finding(found: Vec<String>, missing: Vec<String>) -> Finding {
    match (found.is_empty(), missing.is_empty()) {
        (false, _) => Finding::Violations(found),
        (true, false) => Finding::NotEnoughEvidence(missing),
        (true, true) => Finding::Nothing,
    }
}

/// Returns a violation for each room that acknowledged no write in the period `HEAL` after the last fault ended.
fn stalled(history: &History, healed: u64) -> Vec<String> {
    let serves = |room: usize| {
        let mut writes =
            history.of_room(room).filter(|operation| operation.is_write() && operation.revision().is_some());
        writes.any(|write| {
            write.answered.is_some_and(|answered| (healed..healed + HEAL.as_micros() as u64).contains(&answered))
        })
    };
    let rooms = (0..history.rooms.len()).filter(|room| !serves(*room));
    rooms.map(|room| format!("room {room}: no write was acknowledged within {HEAL:?} after all was healed")).collect()
}
