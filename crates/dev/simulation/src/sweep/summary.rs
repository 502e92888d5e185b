//! Summarises many runs and checks that they covered enough faults and operations.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use crate::options::Options;
use conclave_workload::checks::Tally;
use conclave_workload::history::InfrequentCall;

use crate::nemesis::Kind;
use crate::outcome::{Expired, Finding, Outcome};
use crate::{growth, protocol, regrouping};

/// A batch of runs with at least this many seeds must cover every kind of fault. It must also cover every kind of event
/// that the checker counts for key-value state and for commits. A smaller batch may miss some by chance.
const SEEDS_FOR_ALL_KINDS: usize = 40;
/// Operations that must occur at least once in a sweep (a run of many seeds), in addition to those in
/// `InfrequentCall::KINDS`. They need not occur with every seed.
const OPERATIONS: [&str; 6] =
    ["get queue", "list queues", "list documents", "add to entry", "delete entry", "list entries"];

/// Returns the names of the operations that must each succeed at least once in the runs of all seeds together.
fn operations() -> impl Iterator<Item = &'static str> {
    OPERATIONS.into_iter().chain(InfrequentCall::KINDS)
}

pub struct Summary {
    pub seeds: usize,
    pub first: u64,
    pub last: u64,
    pub seconds: u64,
    pub violations: usize,
    pub without_evidence: usize,
    pub harness: usize,
    pub simulated: Duration,
    pub took: Duration,
    pub faults: BTreeMap<String, u64>,
    /// For each kind of operation, three counts: acknowledged, rejected, and ended with an unknown outcome.
    pub operations: BTreeMap<String, [u64; 3]>,
    pub state_events: BTreeMap<String, u64>,
    pub scenario_events: BTreeMap<String, u64>,
    /// Per cluster size: number of runs, simulated seconds and real seconds.
    pub speeds: BTreeMap<usize, (usize, f64, f64)>,
    /// Combined statistics of the simulation runs that test the expiry of queue leases.
    pub expired: Option<Expired>,
    /// Faults and operations that the simulation is required to cover, but that occurred in none of its runs.
    pub missing: Vec<String>,
}

impl Summary {
    pub fn of(outcomes: &[Outcome], took: Duration, options: &Options) -> Summary {
        let count = |wanted: fn(&Finding) -> bool| outcomes.iter().filter(|outcome| wanted(&outcome.finding)).count();
        let mut summary = Summary {
            seeds: outcomes.len(),
            first: outcomes.first().map_or(options.seeds.start, |outcome| outcome.seed),
            last: outcomes.last().map_or(options.seeds.start, |outcome| outcome.seed),
            seconds: options.seconds,
            violations: count(|finding| matches!(finding, Finding::Violations(_))),
            without_evidence: count(|finding| matches!(finding, Finding::NotEnoughEvidence(_))),
            harness: count(|finding| matches!(finding, Finding::Harness(_))),
            simulated: outcomes.iter().map(|outcome| outcome.simulated).sum(),
            took,
            faults: BTreeMap::new(),
            operations: BTreeMap::new(),
            state_events: BTreeMap::new(),
            scenario_events: BTreeMap::new(),
            speeds: BTreeMap::new(),
            expired: outcomes.iter().filter_map(|outcome| outcome.expired).reduce(Expired::and),
            missing: Vec::new(),
        };
        for outcome in outcomes {
            for (kind, faults) in &outcome.faults {
                *summary.faults.entry(kind.clone()).or_default() += faults;
            }
            for (event, count) in &outcome.state_events {
                *summary.state_events.entry(event.clone()).or_default() += count;
            }
            for (event, count) in &outcome.scenario_events {
                *summary.scenario_events.entry(event.clone()).or_default() += count;
            }
            for (kind, counts) in &outcome.operations {
                let sums = summary.operations.entry(kind.clone()).or_default();
                sums.iter_mut().zip(counts).for_each(|(sum, count)| *sum += count);
            }
            let speed = summary.speeds.entry(outcome.hosts).or_default();
            let runs = if options.twice { 2.0 } else { 1.0 };
            *speed =
                (speed.0 + 1, speed.1 + outcome.simulated.as_secs_f64(), speed.2 + outcome.took_us as f64 / 1e6 / runs);
        }
        summary.missing = summary.lacking(options);
        summary
    }

    /// Returns the required faults and operations that occurred in no run.
    fn lacking(&self, options: &Options) -> Vec<String> {
        let mut missing = Vec::new();
        if self.seeds == 0 {
            missing.push("no seed was played".to_owned());
        }
        if options.expiries.is_some() {
            // For runs that test lease expiry, do not check which events occurred across all seeds. Each of these runs
            // already checks that it had enough expired leases and leader changes.
            return missing;
        }
        let never = |event: &&str| self.scenario_events.get(*event).is_none_or(|count| *count == 0);
        if options.repair {
            // Each run checks that its scenario took place.
            return missing;
        }
        if options.protocol {
            let events = protocol::events_that_a_test_must_cover().filter(|_| self.seeds > 1);
            missing.extend(events.filter(never).map(|event| format!("never: {event}")));
            return missing;
        }
        if options.regroup && !options.grow && self.seeds >= SEEDS_FOR_ALL_KINDS {
            missing.extend(regrouping::CRASHES.into_iter().filter(never).map(|event| format!("no {event}")));
        }
        if options.grow {
            // The scenario that grows the cluster has a light workload and fewer kinds of faults, so the usual coverage
            // checks do not apply. Require only that each of the scenario's events occurred in some run.
            if self.seeds >= SEEDS_FOR_ALL_KINDS {
                missing
                    .extend(growth::events_that_a_test_must_cover().filter(never).map(|event| format!("no {event}")));
            }
            return missing;
        }
        if options.full_disk
            || options.slow
            || ((options.copies || options.regroup) && self.seeds < SEEDS_FOR_ALL_KINDS)
        {
            // A few short runs may lack a rare operation. Each run checks that its scenario took place.
            return missing;
        }
        if self.seeds >= SEEDS_FOR_ALL_KINDS && !options.copies {
            let kinds = Kind::ALL.iter().filter(|kind| !self.faults.contains_key(kind.name()));
            missing.extend(kinds.map(|kind| format!("no fault of kind {:?}", kind.name())));
            let file_events = Tally::FILE_EVENTS.into_iter().filter(|_| options.has_files);
            for event in Tally::state_and_commit_event_names().chain(file_events).chain(Tally::JOB_EVENTS) {
                if self.state_events.get(event).copied().unwrap_or_default() == 0 {
                    missing.push(format!("no {event}"));
                }
            }
        }
        let never = operations().filter(|kind| self.operations.get(*kind).is_none_or(|counts| counts[0] == 0));
        missing.extend(never.map(|kind| format!("no acknowledged operation {kind:?}")));
        missing
    }

    pub fn passed(&self) -> usize {
        self.seeds - self.violations - self.without_evidence - self.harness
    }

    /// Returns the number of failed seeds, plus one if some required fault or operation never occurred in any seed.
    pub fn failed(&self) -> usize {
        self.violations + self.without_evidence + self.harness + usize::from(!self.missing.is_empty())
    }

    pub fn verdict(&self) -> String {
        let mut words = vec![format!("{} violations", self.violations)];
        if self.without_evidence > 0 {
            words.push(format!("{} without enough evidence", self.without_evidence));
        }
        if self.harness > 0 {
            words.push(format!("{} failed in the harness", self.harness));
        }
        words.extend(self.missing.iter().cloned());
        words.join(", ")
    }

    pub fn hours(&self) -> f64 {
        self.simulated.as_secs_f64() / 3_600.0
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{} seeds ({} to {}): {}", self.seeds, self.first, self.last, self.verdict())?;
        writeln!(f, "{:.2} simulated hours in {:.1} minutes", self.hours(), self.took.as_secs_f64() / 60.0)?;
        for (hosts, (runs, simulated, real)) in &self.speeds {
            let speed = simulated / real.max(1e-9);
            writeln!(f, "  {hosts} hosts: {runs} runs, {speed:.1} simulated seconds a second")?;
        }
        if let Some(expired) = self.expired {
            writeln!(f, "{expired}, {:.1} simulated seconds", self.simulated.as_secs_f64())?;
        }
        if !self.scenario_events.is_empty() {
            let events: Vec<_> = self.scenario_events.iter().map(|(event, count)| format!("{event} {count}")).collect();
            writeln!(f, "events: {}", events.join(", "))?;
        }
        let faults: Vec<String> = self.faults.iter().map(|(kind, count)| format!("{kind} {count}")).collect();
        writeln!(f, "faults: {}", faults.join(", "))?;
        let events: Vec<String> = self.state_events.iter().map(|(event, count)| format!("{event} {count}")).collect();
        writeln!(f, "state, commits and files: {}", events.join(", "))?;
        let operations = self
            .operations
            .iter()
            .map(|(kind, [ok, refused, unknown])| format!("{kind} {ok} (refused {refused}, unknown {unknown})"));
        write!(f, "operations: {}", operations.collect::<Vec<_>>().join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::Plan;

    fn options() -> Options {
        Options::parse(std::iter::empty()).expect("defaults")
    }

    fn outcome(seed: u64, finding: Finding) -> Outcome {
        let plan = Plan::new(seed, Duration::from_secs(60), None);
        let operations = operations().map(|kind| (kind.to_owned(), [1, 0, 0])).collect();
        let state_events = Tally::state_and_commit_event_names()
            .chain(Tally::FILE_EVENTS)
            .chain(Tally::JOB_EVENTS)
            .map(|event| (event.to_owned(), 1))
            .collect();
        Outcome { finding, operations, state_events, ..Outcome::new(&plan) }
    }

    #[test]
    fn harness_failure_counts_as_a_failed_seed() {
        let outcomes =
            [outcome(0, Finding::Nothing), outcome(1, Finding::Harness("?".into())), outcome(2, Finding::Nothing)];
        let summary = Summary::of(&outcomes, Duration::ZERO, &options());
        assert_eq!((summary.passed(), summary.failed()), (2, 1));
    }

    #[test]
    fn sweep_of_40_seeds_fails_if_a_fault_kind_was_never_injected() {
        let outcomes: Vec<Outcome> = (0..40).map(|seed| outcome(seed, Finding::Nothing)).collect();
        let summary = Summary::of(&outcomes, Duration::ZERO, &options());
        assert_eq!(summary.missing.len(), Kind::ALL.len());
        assert_eq!(summary.failed(), 1);
        assert!(Summary::of(&outcomes[..39], Duration::ZERO, &options()).missing.is_empty());
    }

    #[test]
    fn summary_of_lease_expiry_runs_adds_them_up_and_does_not_require_every_operation_kind() {
        let options = Options { expiries: Some(10), ..options() };
        let run = |leases, soonest_ms| Outcome {
            expired: Some(Expired { leases, counted: leases, soonest_ms, ..Expired::default() }),
            operations: BTreeMap::new(),
            ..outcome(0, Finding::Nothing)
        };
        let summary = Summary::of(&[run(10, 7), run(12, -3)], Duration::ZERO, &options);
        assert_eq!(summary.failed(), 0, "{:?}", summary.missing);
        assert_eq!(summary.expired.map(|expired| (expired.leases, expired.soonest_ms)), Some((22, -3)));
        assert_eq!(Summary::of(&[], Duration::ZERO, &options).failed(), 1);
    }

    #[test]
    fn growth_test_with_40_seeds_fails_unless_every_step_of_a_replica_move_had_a_crash() {
        let options = Options { grow: true, ..options() };
        let events = growth::events_that_a_test_must_cover().filter(|event| *event != "crashes while voting");
        let scenario_events = events.map(|event| (event.to_owned(), 1)).collect();
        let outcomes = vec![Outcome { scenario_events, ..outcome(0, Finding::Nothing) }; 40];
        assert_eq!(Summary::of(&outcomes, Duration::ZERO, &options).missing, ["no crashes while voting"]);
        assert!(Summary::of(&outcomes[..39], Duration::ZERO, &options).missing.is_empty());
    }

    #[test]
    fn sweep_without_seeds_fails() {
        assert_eq!(Summary::of(&[], Duration::ZERO, &options()).failed(), 1);
    }
}
