//! Checks that a run had enough activity. A run proves nothing about a fault or operation that never occurred in it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use super::commits::counts;
use crate::history::{
    Answer, Call, ChangeKind, Conclusion, DeadLetterReason, History, JobRecord, Operation, Outcome, RareOutcome,
    WaitEnd, WaitHistory, WaitingJob,
};

/// Outcome counts for one kind of operation.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Outcomes {
    pub ok: u64,
    pub refused: u64,
    pub unknown: u64,
}

/// Counts of what happened in a run.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tally {
    pub operations: BTreeMap<&'static str, Outcomes>,
    /// Counts of observed events that are not operations, such as dead letters.
    pub sights: BTreeMap<&'static str, u64>,
    pub faults: BTreeMap<String, u64>,
}

/// Minimum numbers of operations, events and faults that a test run must contain in order to pass.
#[derive(Debug, Clone)]
pub struct Demand {
    /// Minimum number of acknowledged operations for each of the [`Demand::KINDS`].
    pub operations: u64,
    /// Number of acknowledged queue items of 1 KiB or more that the run must reach.
    pub large_items: u64,
    /// Minimum number of faults of each kind.
    pub faults: Vec<(String, u64)>,
    /// Minimum total number of faults.
    pub faults_in_all: u64,
}

const MANY_FILE_WRITES: usize = 100;
/// Name of the activity counter for large queue items whose send was acknowledged.
const LARGE: &str = "large item";
/// Names of the activity counters for the events of key-value state.
const WATCHED_CHANGE: &str = "change of an entry received by a watcher";
const EXPIRED_ENTRY: &str = "expired entry";
const SNAPSHOT_AFTER_GAP: &str = "snapshot after a gap";
const ENTRY_FOUND_GONE: &str = "conditional write that found its entry gone";

impl Demand {
    /// Operations that every workload performs.
    pub const KINDS: [&str; 7] = ["post", "send", "receive", "ack", "push", "get room", "describe document"];

    /// Kinds of operations that the workload performs less often. A test run passes only if each kind has at least
    /// `Demand::operations / 20` acknowledged operations.
    pub const RARE: [&str; 7] = ["post again", "nack", "reject", "extend", "put entry", "get entry", counts::COMMIT];

    /// Queue events that a run must observe. To pass, a run needs at least `Demand::operations / 20` of each event.
    pub const OBSERVED_EVENTS: [&str; 3] = ["delivery by a stream", "item left out as a duplicate", "dead letter"];

    /// Names of the key-value events that must occur in a run for it to pass. Each must occur at least as often as is
    /// required of the queue events in `OBSERVED_EVENTS`.
    pub const OBSERVED_STATE_EVENTS: [&str; 2] = [WATCHED_CHANGE, EXPIRED_ENTRY];

    pub fn new(operations: u64) -> Demand {
        Demand { operations, large_items: 0, faults: Vec::new(), faults_in_all: 0 }
    }

    pub fn large_items(mut self, at_least: u64) -> Demand {
        self.large_items = at_least;
        self
    }

    pub fn and(mut self, kind: &str, at_least: u64) -> Demand {
        self.faults.push((kind.to_owned(), at_least));
        self
    }

    pub fn require_minimum_fault_count(mut self, at_least: u64) -> Demand {
        self.faults_in_all = at_least;
        self
    }

    /// Returns a message for each kind of operation that was acknowledged less often than required. Can be called while
    /// the run is in progress.
    pub fn describe_operation_count_shortfalls(&self, tally: &Tally) -> Vec<String> {
        let usual = Demand::KINDS.map(|kind| (kind, self.operations));
        let rare = Demand::RARE.map(|kind| (kind, self.operations.div_ceil(20)));
        let mut missing = Vec::new();
        for (kind, wanted) in usual.into_iter().chain(rare) {
            let ok = tally.operations.get(kind).map_or(0, |outcomes| outcomes.ok);
            if ok < wanted {
                missing.push(format!("{kind}: {ok} acknowledged, wanted are {wanted}"));
            }
        }
        missing
    }

    /// Describes each kind of operation, event or fault that occurred too rarely for the test run to pass, and each
    /// room that was not read back or had no subscriber that resumed.
    pub fn missing(&self, history: &History, tally: &Tally) -> Vec<String> {
        let mut missing = self.describe_operation_count_shortfalls(tally);
        let rare = self.operations.div_ceil(20);
        let events =
            Demand::OBSERVED_EVENTS.into_iter().chain(Demand::OBSERVED_STATE_EVENTS).chain([counts::WATCHED_BATCH]);
        for (sight, wanted) in events.map(|sight| (sight, rare)).chain([(LARGE, self.large_items)]) {
            let seen = tally.sights.get(sight).copied().unwrap_or_default();
            if seen < wanted {
                missing.push(format!("{sight}: seen {seen} times, wanted are {wanted}"));
            }
        }
        for (kind, wanted) in &self.faults {
            let happened = tally.faults.get(kind).copied().unwrap_or_default();
            if happened < *wanted {
                missing.push(format!("{kind}: happened {happened} times, wanted are {wanted}"));
            }
        }
        if tally.total_fault_count() < self.faults_in_all {
            missing.push(format!("{} faults happened, wanted are {}", tally.total_fault_count(), self.faults_in_all));
        }
        if history.commits.ending.is_none() && !history.commits.commits.is_empty() {
            missing.push("the room of the commits was not read back".to_owned());
        }
        // A cluster with old hosts serves no files, so only a run that tried many writes must have succeeded.
        if history.files.writes.len() >= MANY_FILE_WRITES && history.files.acknowledged().next().is_none() {
            missing.push("no change of a file was acknowledged".to_owned());
        }
        let without = |what: &str, room: usize| format!("room {room} was not read back: {what}");
        for room in 0..history.rooms.len() {
            match history.endings.get(room) {
                None => missing.push(without("it has no ending", room)),
                Some(ending) if ending.copies.is_empty() => missing.push(without("none of its documents", room)),
                Some(_) => {}
            }
            if !history.transcripts.iter().any(|transcript| transcript.room == room && transcript.resumes > 0) {
                missing.push(format!("no follower of room {room} came back"));
            }
        }
        missing
    }
}

impl Tally {
    /// Names of the key-value state events that the checker counts. In a short run, some of these events may never
    /// occur.
    pub const STATE_EVENTS: [&str; 4] = [WATCHED_CHANGE, EXPIRED_ENTRY, SNAPSHOT_AFTER_GAP, ENTRY_FOUND_GONE];

    /// Names of the commit-related events that the checker counts. In a short run, some of these events may never
    /// occur.
    pub const COMMIT_EVENTS: [&str; 7] = counts::EVENTS;

    pub const JOB_EVENTS: [&str; 9] = [
        "job committed in a pool",
        "cancelled job",
        "restarted stream",
        "stream read to its end",
        "job that parked and committed",
        "job that consumed a signal",
        "job whose wait timed out",
        "job whose child failed",
        "child cancelled with its parent",
    ];

    /// Names of the events with files that the checker counts.
    pub const FILE_EVENTS: [&str; 2] = ["acknowledged change of a file", "verified download"];

    /// Returns the names of the [`Tally::STATE_EVENTS`] and the [`Tally::COMMIT_EVENTS`].
    pub fn state_and_commit_event_names() -> impl Iterator<Item = &'static str> {
        Tally::STATE_EVENTS.into_iter().chain(Tally::COMMIT_EVENTS)
    }

    pub fn of(history: &History) -> Tally {
        let mut tally = Tally::default();
        for operation in &history.operations {
            let outcomes = tally.operations.entry(operation.call.kind()).or_default();
            match operation.outcome {
                Outcome::Ok { .. } => outcomes.ok += 1,
                Outcome::Refused { .. } | Outcome::ConditionFailed { .. } => outcomes.refused += 1,
                Outcome::Unknown { .. } => outcomes.unknown += 1,
            }
        }
        for rare_call in &history.rare_operations {
            let outcomes = tally.operations.entry(rare_call.call.kind()).or_default();
            match rare_call.told {
                RareOutcome::Unknown(_) => outcomes.unknown += 1,
                RareOutcome::Done | RareOutcome::Label(_) => outcomes.ok += 1,
                _ => outcomes.refused += 1,
            }
        }
        tally.see(history);
        tally.count_state_events(history);
        tally.operations.insert(counts::COMMIT, counts::outcomes(&history.commits));
        tally.sights.extend(counts::EVENTS.into_iter().zip(counts::events(&history.commits)));
        let file_events = [history.files.acknowledged().count() as u64, history.files.downloads];
        tally.sights.extend(Tally::FILE_EVENTS.into_iter().zip(file_events));
        let job_events: [fn(&&JobRecord) -> bool; 4] = [
            |job| !job.commits.is_empty(),
            |job| job.was_cancelled,
            |job| job.appends.iter().any(|append| append.start > 0),
            |job| job.readings.iter().any(|read| read.state.is_some()),
        ];
        let job_events = job_events.map(|has_happened| history.jobs.values().filter(has_happened).count() as u64);
        tally
            .sights
            .extend(Tally::JOB_EVENTS.into_iter().zip(job_events.into_iter().chain(wait_events(&history.waits))));
        for fault in &history.faults {
            *tally.faults.entry(fault.kind.clone()).or_default() += 1;
        }
        tally
    }

    fn see(&mut self, history: &History) {
        let mut see = |what, times: usize| *self.sights.entry(what).or_default() += times as u64;
        for operation in &history.operations {
            if let Some(Answer::Sent { duplicates, .. }) = operation.answer() {
                see("item left out as a duplicate", duplicates.len());
                let large = large_items(operation);
                see(LARGE, large);
                see("send of several large items", usize::from(large > 1));
            }
        }
        for consumption in &history.consumptions {
            see("delivery by a stream", consumption.handed.len());
            see("delivery held before", consumption.handed.iter().filter(|handed| handed.revision.is_none()).count());
        }
        for letter in history.endings.iter().flat_map(|ending| &ending.dead_letters) {
            see("dead letter", 1);
            see("dead letter, rejected", usize::from(letter.reason == DeadLetterReason::Rejected));
        }
    }

    fn count_state_events(&mut self, history: &History) {
        let spans = || history.watches.iter().flat_map(|watch| watch.spans.iter().map(|span| (watch.room, span)));
        let watched = spans().map(|(room, span)| (room, &span.changes));
        let kept = history.endings.iter().map(|ending| &ending.entry_changes.changes).enumerate();
        let mut expiries = BTreeSet::new();
        for (room, changes) in watched.chain(kept) {
            let expired = changes.iter().filter(|change| change.kind == ChangeKind::Expired);
            expiries.extend(expired.map(|change| (room, change.revision)));
        }
        let found_entry_gone =
            |operation: &&Operation| matches!(operation.outcome, Outcome::ConditionFailed { entry_revision: 0 });
        let counts = [
            (WATCHED_CHANGE, spans().map(|(_, span)| span.changes.len()).sum::<usize>()),
            (EXPIRED_ENTRY, expiries.len()),
            (SNAPSHOT_AFTER_GAP, spans().filter(|(_, span)| span.gap_after.is_some()).count()),
            (ENTRY_FOUND_GONE, history.operations.iter().filter(found_entry_gone).count()),
        ];
        self.sights.extend(counts.map(|(event, count)| (event, count as u64)));
    }

    pub fn all(&self) -> u64 {
        self.operations.values().map(|outcomes| outcomes.ok + outcomes.refused + outcomes.unknown).sum()
    }

    /// Returns the number of acknowledged items of 1 KiB or more.
    pub fn large_items(&self) -> u64 {
        self.sights.get(LARGE).copied().unwrap_or_default()
    }

    pub fn total_fault_count(&self) -> u64 {
        self.faults.values().sum()
    }
}

/// Returns the counts of the last five [`Tally::JOB_EVENTS`].
fn wait_events(jobs: &WaitHistory) -> [u64; 5] {
    let count =
        |has_happened: &dyn Fn(&WaitingJob) -> bool| jobs.values().filter(|job| has_happened(job)).count() as u64;
    let count_waits = |end| count(&|job| job.waits.iter().any(|wait| wait.end == end));
    [
        count(&|job| job.parkings > 0 && job.final_state() == Some(Conclusion::Complete)),
        count(&|job| job.consumed_signals().next().is_some()),
        count_waits(WaitEnd::TimedOut),
        count_waits(WaitEnd::Child(Conclusion::Failed, None)),
        count(&|job| job.is_orphan(jobs) && job.final_state() == Some(Conclusion::Cancelled)),
    ]
}

fn large_items(operation: &Operation) -> usize {
    match &operation.call {
        Call::Send { options, .. } => options.iter().filter(|options| options.large_bytes.is_some()).count(),
        _ => 0,
    }
}

/// Formats the counts as Markdown tables, for logs and reports.
impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "| operation | acknowledged | refused | unknown |\n| --- | ---: | ---: | ---: |")?;
        for (kind, Outcomes { ok, refused, unknown }) in &self.operations {
            writeln!(f, "| {kind} | {ok} | {refused} | {unknown} |")?;
        }
        writeln!(f, "\n| what came of them | times |\n| --- | ---: |")?;
        for (what, times) in &self.sights {
            writeln!(f, "| {what} | {times} |")?;
        }
        writeln!(f, "\n| fault | times |\n| --- | ---: |")?;
        for (kind, times) in &self.faults {
            writeln!(f, "| {kind} | {times} |")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::builder::{HistoryBuilder, delivery, done, post, unknown, value};
    use super::super::{Verdict, verify_history};
    use super::*;
    use crate::history::{EntryChange, Fault, ItemOptions, SnapshotWithLaterChanges, Watch};

    #[test]
    fn run_without_operations_is_reported_as_too_little_activity() {
        let verdict = verify_history(&HistoryBuilder::begin().end(), &Demand::new(1));
        let Verdict::NotEnoughEvidence(_, missing) = verdict else { panic!("{verdict:?}") };
        assert!(missing.iter().any(|what| what.contains("push: 0 acknowledged")), "{missing:?}");
    }

    #[test]
    fn run_fails_the_activity_check_if_it_lacks_dead_letters_duplicates_or_stream_deliveries() {
        let missing = |history: &History| Demand::new(1).missing(history, &Tally::of(history));
        let sights = |history: &History, what: &str| missing(history).iter().any(|lacks| lacks.starts_with(what));
        let bare = HistoryBuilder::begin().end();
        let named = ItemOptions { named: true, ..ItemOptions::default() };
        let builder = HistoryBuilder::begin().duplicate(named, value(1, 1), 1, 1);
        let builder = builder.handed(7, value(1, 1), delivery(1, 1), 1, Some(2));
        let full = builder.dead(value(1, 1), delivery(1, 2), DeadLetterReason::TooManyAttempts, 3).end();
        for what in Demand::OBSERVED_EVENTS {
            assert!(sights(&bare, what), "{what}");
            assert!(!sights(&full, what), "{what}");
        }
    }

    #[test]
    fn run_without_key_value_operations_fails_the_check_for_enough_activity() {
        let history = HistoryBuilder::begin().end();
        let missing = Demand::new(1).missing(&history, &Tally::of(&history));
        for what in ["put entry", "get entry", WATCHED_CHANGE, EXPIRED_ENTRY] {
            assert!(missing.iter().any(|lacks| lacks.starts_with(what)), "{what}: {missing:?}");
        }
    }

    #[test]
    fn run_without_commits_is_reported_as_having_tested_too_little() {
        let history = HistoryBuilder::begin().end();
        let missing = Demand::new(1).missing(&history, &Tally::of(&history));
        for what in [counts::COMMIT, counts::WATCHED_BATCH] {
            assert!(missing.iter().any(|lacks| lacks.starts_with(what)), "{what}: {missing:?}");
        }
    }

    #[test]
    fn expiry_that_two_watchers_received_is_counted_once() {
        let expiry = EntryChange { revision: 3, time_ms: 0, key: "lock".to_owned(), kind: ChangeKind::Expired };
        let watch = |gap_after| Watch {
            spans: vec![SnapshotWithLaterChanges {
                gap_after,
                changes: vec![expiry.clone()],
                ..SnapshotWithLaterChanges::default()
            }],
            ..Watch::default()
        };
        let tally = Tally::of(&History { watches: vec![watch(None), watch(Some(1))], ..HistoryBuilder::begin().end() });
        assert_eq!([WATCHED_CHANGE, EXPIRED_ENTRY, SNAPSHOT_AFTER_GAP].map(|event| tally.sights[event]), [2, 1, 1]);
    }

    #[test]
    fn run_with_fewer_large_items_than_required_is_reported() {
        let missing = |options| {
            let history = HistoryBuilder::begin().send_with_options(options, 1, 1, 1, 1).end();
            let missing = Demand::new(0).large_items(1).missing(&history, &Tally::of(&history));
            missing.iter().any(|lacks| lacks.starts_with("large item"))
        };
        assert!(missing(ItemOptions::default()));
        assert!(!missing(ItemOptions { large_bytes: Some(1_024), ..ItemOptions::default() }));
    }

    #[test]
    fn run_without_a_required_kind_of_fault_is_reported() {
        let mut history = HistoryBuilder::begin().end();
        let demand = Demand::new(0).and("power cut", 1);
        assert!(demand.missing(&history, &Tally::of(&history)).iter().any(|what| what.starts_with("power cut")));
        let (kind, detail) = ("power cut".to_owned(), String::new());
        history.faults.push(Fault { kind, detail, began: 1, ended: Some(2), rooms: vec![0] });
        assert!(!demand.missing(&history, &Tally::of(&history)).iter().any(|what| what.starts_with("power cut")));
    }

    #[test]
    fn violation_is_reported_even_if_the_run_had_too_little_activity() {
        let lost = HistoryBuilder::begin().then(post(1, 1), done(1)).end();
        assert!(matches!(verify_history(&lost, &Demand::new(1_000)), Verdict::Violations(..)));
    }

    #[test]
    fn operations_with_unknown_outcome_are_counted_separately() {
        let history = HistoryBuilder::begin()
            .then(post(1, 1), done(1))
            .then(post(1, 2), unknown())
            .log(&[(1, value(1, 1))])
            .end();
        let tally = Tally::of(&history);
        assert_eq!(tally.operations["post"], Outcomes { ok: 1, refused: 0, unknown: 1 });
        assert_eq!(tally.all(), 2);
    }
}
