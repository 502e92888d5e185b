//! Replays the commits that took effect. Each commit of the workload posts a message, so the room's messages at the end
//! of a run show which commits took effect.

use std::collections::BTreeMap;

use crate::history::{
    Commit, CommitEvent, CommitEventKind, CommitHistory, CommitWatcherRecord, CommitWrite, FinalCommitRoomState,
};

pub struct Timeline<'a> {
    pub history: &'a CommitHistory,
    pub ending: &'a FinalCommitRoomState,
    /// The commits that took effect, in revision order.
    pub applied: Vec<AppliedCommit<'a>>,
    /// The events that the writes of `applied` must have caused.
    pub expected_events: Vec<CommitEvent>,
    /// For each key, the revision and the value of each write to it, oldest first.
    writes: BTreeMap<&'a str, Vec<(u64, i64)>>,
}

#[derive(Clone, Copy)]
pub struct AppliedCommit<'a> {
    pub number: usize,
    pub commit: &'a Commit,
    pub first: u64,
    pub last: u64,
    /// Time of the commit on the room's clock.
    pub time_ms: u64,
}

impl<'a> Timeline<'a> {
    /// Replays the commits that the room applied. Returns `None` if the room's final state was not read at the end of
    /// the run.
    pub fn of(history: &'a CommitHistory) -> Option<Timeline<'a>> {
        let ending = history.ending.as_ref()?;
        let events = ending.all_events.batches.iter().flat_map(|batch| batch.events.iter().zip(&batch.times_ms));
        let applied = events.filter_map(|(event, time_ms)| AppliedCommit::from_message_event(history, event, *time_ms));
        let mut timeline =
            Timeline { history, ending, applied: Vec::new(), expected_events: Vec::new(), writes: BTreeMap::new() };
        applied.for_each(|applied| timeline.replay(applied));
        Some(timeline)
    }

    /// Returns the revision and the value that an entry has at `revision`; `None` if the entry is absent.
    pub fn entry_at(&self, key: &str, revision: u64) -> Option<(u64, i64)> {
        let writes = self.writes.get(key)?;
        writes[..writes.partition_point(|(written, _)| *written <= revision)].last().copied()
    }

    /// Returns the keys under a prefix that any commit wrote, sorted bytewise.
    pub fn keys_under(&self, prefix: &'a str) -> impl Iterator<Item = &'a str> {
        self.writes.range(prefix..).map(|(key, _)| *key).take_while(move |key| key.starts_with(prefix))
    }

    /// Returns the first commit whose last revision is above `revision`.
    pub fn first_commit_ending_after(&self, revision: u64) -> Option<&AppliedCommit<'a>> {
        self.applied.get(self.applied.partition_point(|applied| applied.last <= revision))
    }

    fn replay(&mut self, applied: AppliedCommit<'a>) {
        for (revision, write) in applied.writes() {
            let kind = match write {
                CommitWrite::Put { key, value, .. } => self.write_entry(key, revision, *value),
                CommitWrite::AddOne { key } => {
                    let before = self.entry_at(key, revision).map_or(0, |(_, value)| value);
                    self.write_entry(key, revision, before + 1)
                }
                CommitWrite::PostMessage => CommitEventKind::Posted { commit: Some(applied.number) },
                CommitWrite::SendItem | CommitWrite::Ack(_) => continue,
            };
            // An event names its commit's last revision only if the commit took several revisions. Every commit of this
            // workload has several writes, so every event names that revision.
            self.expected_events.push(CommitEvent { revision, commit_revision: applied.last, kind });
        }
        self.applied.push(applied);
    }

    fn write_entry(&mut self, key: &'a str, revision: u64, value: i64) -> CommitEventKind {
        self.writes.entry(key).or_default().push((revision, value));
        CommitEventKind::Written { key: key.to_owned(), value: Some(value) }
    }
}

impl<'a> AppliedCommit<'a> {
    /// Returns the commit's writes, each with its revision.
    pub fn writes(&self) -> impl Iterator<Item = (u64, &'a CommitWrite)> + use<'a> {
        (self.first..).zip(&self.commit.writes)
    }

    /// Derives the revisions of a commit from the event of the message that the commit posted. Returns `None` if
    /// `event` is not the message of a commit in `history`.
    fn from_message_event(history: &'a CommitHistory, event: &CommitEvent, time_ms: u64) -> Option<AppliedCommit<'a>> {
        let CommitEventKind::Posted { commit: Some(number) } = event.kind else { return None };
        let commit = history.commits.get(number)?;
        let writes_before = commit.writes.iter().position(|write| *write == CommitWrite::PostMessage)?;
        let first = event.revision.checked_sub(writes_before as u64)?;
        Some(AppliedCommit { number, commit, first, last: first + commit.writes.len() as u64 - 1, time_ms })
    }
}

/// Describes the first difference between the events that a watcher received and the expected ones, if there is any.
pub fn first_difference<'a>(
    watch: &CommitWatcherRecord,
    mut expected: impl Iterator<Item = &'a CommitEvent>,
) -> Option<String> {
    let mut received = watch.events();
    loop {
        match (received.next(), expected.next()) {
            (None, None) => return None,
            (received, expected) if received == expected => {}
            (received, expected) => return Some(format!("got {received:?} in place of {expected:?}")),
        }
    }
}
