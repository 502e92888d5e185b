//! The result of one simulation run: the violations found, and statistics.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;
use conclave_workload::checks::Tally;
use conclave_workload::history::History;
use serde::{Deserialize, Serialize};

use crate::plan::Plan;

/// An invariant violation detected during the run.
#[derive(Debug)]
pub struct Violated(pub String);

impl std::fmt::Display for Violated {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

impl Expired {
    /// Combines the lease statistics of two simulation runs.
    pub fn and(self, other: Expired) -> Expired {
        Expired {
            leases: self.leases + other.leases,
            counted: self.counted + other.counted,
            overlaps: self.overlaps + other.overlaps,
            leader_changes: self.leader_changes + other.leader_changes,
            soonest_ms: self.soonest_ms.min(other.soonest_ms),
        }
    }
}

impl std::fmt::Display for Expired {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Expired { leases, counted, overlaps, leader_changes, soonest_ms } = self;
        write!(f, "{leases} leases ended (queues count {counted}), {overlaps} overlaps, ")?;
        write!(
            f,
            "{leader_changes} changes of leaders, next delivery {soonest_ms:+} ms from a lease's end at the soonest"
        )
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Finding {
    Nothing,
    Violations(Vec<String>),
    /// No invariant was violated, but the run had too few operations or faults to count as a pass.
    NotEnoughEvidence(Vec<String>),
    /// The simulation harness itself failed. The run shows no bug in Conclave, but does not count as a pass.
    Harness(String),
}

/// Statistics of a simulation run that tests how the leases of queue items expire.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Expired {
    /// Number of expired leases, which the clients infer from the rising attempt numbers of redelivered items. The next
    /// field, `counted`, is the number of failed deliveries that the queues themselves report.
    pub leases: u64,
    pub counted: u64,
    /// Number of times that a queue item was leased for a new delivery while its previous lease was still valid.
    pub overlaps: u64,
    pub leader_changes: u64,
    /// Shortest time from a lease's expiry to the next delivery of its item, in milliseconds. A negative value means
    /// that an item was delivered again before its lease should have ended. A small negative value is allowed when the
    /// leader changes.
    pub soonest_ms: i64,
}

/// Result of simulating one seed; one line in a sweep's output.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Outcome {
    pub seed: u64,
    pub hosts: usize,
    pub finding: Finding,
    pub simulated: Duration,
    pub faults: BTreeMap<String, u64>,
    /// For each kind of operation, three counts: acknowledged, rejected, and ended with an unknown outcome.
    pub operations: BTreeMap<String, [u64; 3]>,
    /// Number of observed events of each kind that concerns key-value state or commits, such as expired entries and
    /// lost leases.
    #[serde(default)]
    pub state_events: BTreeMap<String, u64>,
    /// Counts of the events in a run that changes hosts or groups, such as replica moves that ended.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub scenario_events: BTreeMap<String, u64>,
    /// Digest of everything that was sent between nodes.
    pub digest: u64,
    pub writes: u64,
    pub bytes: u64,
    /// Statistics of expired leases. Set only if the run tests lease expiry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expired: Option<Expired>,
    /// Real (not simulated) duration of the run in microseconds. The parent process that runs the seeds measures it.
    #[serde(default)]
    pub took_us: u64,
    #[serde(skip)]
    pub history: Option<History>,
}

impl Outcome {
    pub fn new(plan: &Plan) -> Outcome {
        Outcome {
            seed: plan.seed,
            hosts: plan.hosts,
            finding: Finding::Nothing,
            simulated: Duration::ZERO,
            faults: BTreeMap::new(),
            operations: BTreeMap::new(),
            state_events: BTreeMap::new(),
            scenario_events: BTreeMap::new(),
            digest: 0,
            writes: 0,
            bytes: 0,
            expired: None,
            took_us: 0,
            history: None,
        }
    }

    pub fn settle(&mut self, found: Result<Finding>) {
        self.finding = match found {
            Ok(finding) => finding,
            Err(error) => match error.downcast::<Violated>() {
                Ok(Violated(what)) => Finding::Violations(vec![what]),
                Err(error) => Finding::Harness(format!("{error:#}")),
            },
        };
    }

    pub fn record_history(&mut self, history: History) {
        let tally = Tally::of(&history);
        for (kind, outcomes) in &tally.operations {
            self.operations.insert((*kind).to_owned(), [outcomes.ok, outcomes.refused, outcomes.unknown]);
        }
        for event in Tally::state_and_commit_event_names().chain(Tally::FILE_EVENTS).chain(Tally::JOB_EVENTS) {
            self.state_events.insert(event.to_owned(), tally.sights.get(event).copied().unwrap_or_default());
        }
        self.history = Some(history);
    }
}
