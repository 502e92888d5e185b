//! Remembers the slots in which each project has rooms, so that a listing reads no room of another project.
//!
//! The stored directory is ordered by slot first. This index is only in memory: the first listing builds it, and the
//! state machine adds to it. Invariant: a complete index has every occupied slot. It may also have emptied ones.

use std::collections::{BTreeMap, BTreeSet};

use conclave_room::read::directory_entries;
use conclave_types::{ProjectId, Slot};
use parking_lot::Mutex;

use super::{Shard, broken};
use crate::faults::Fault;

/// Number of rooms that are indexed before other tasks get to run.
const SCAN_STEP: usize = 512;

#[derive(Default)]
pub struct ProjectSlots {
    slots: Mutex<BTreeMap<ProjectId, BTreeSet<Slot>>>,
    /// The number of installed snapshots at which the index became complete. A further snapshot can bring any rooms.
    complete_at: tokio::sync::Mutex<Option<u64>>,
}

impl ProjectSlots {
    pub fn insert(&self, project: ProjectId, slot: Slot) {
        self.slots.lock().entry(project).or_default().insert(slot);
    }
}

impl Shard {
    /// Returns the slots in which `project` may have rooms, in ascending order.
    pub async fn slots_of(&self, project: &ProjectId) -> Result<Vec<Slot>, Fault> {
        let index = &self.signals.project_slots;
        let mut complete_at = index.complete_at.lock().await;
        let installed = Some(self.snapshots_installed());
        let mut after = None;
        while *complete_at != installed {
            let mut step = directory_entries(&self.tables(), self.id(), after, SCAN_STEP).map_err(broken)?;
            step.iter().for_each(|(slot, project, _)| index.insert(project.clone(), *slot));
            if step.len() < SCAN_STEP {
                *complete_at = installed;
            }
            after = step.pop();
            tokio::task::yield_now().await;
        }
        Ok(index.slots.lock().get(project).into_iter().flatten().copied().collect())
    }
}
