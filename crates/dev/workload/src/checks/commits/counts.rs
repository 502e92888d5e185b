//! Counts the commits of a run. Also counts how often the run hit each case that the commit checks cover, such as a
//! failed condition or a lost lease.

use crate::checks::evidence::Outcomes;
use crate::history::{Commit, CommitHistory, CommitReply};

/// Name under which commits are counted among the operations.
pub const COMMIT: &str = "commit";
/// Labels under which the checker counts noteworthy events that involve commits.
pub const EVENTS: [&str; 7] = [
    "commit acknowledged in a session",
    "commit that completed an item",
    "commit refused for a failed condition",
    "commit refused for a lost lease",
    "repeated commit acknowledged twice",
    WATCHED_BATCH,
    "resumed watcher of commits",
];
pub const WATCHED_BATCH: &str = "batch of commits received by a watcher";

pub fn outcomes(history: &CommitHistory) -> Outcomes {
    let mut outcomes = Outcomes::default();
    for commit in &history.commits {
        match commit.acknowledged_revisions() {
            Some(_) => outcomes.ok += 1,
            None if commit.is_refused() => outcomes.refused += 1,
            None => outcomes.unknown += 1,
        }
    }
    outcomes
}

/// Returns the number of each of the [`EVENTS`], in the same order.
pub fn events(history: &CommitHistory) -> [u64; EVENTS.len()] {
    let count = |is_counted: fn(&Commit) -> bool| history.commits.iter().filter(|commit| is_counted(commit)).count();
    let counts = [
        count(|commit| commit.session.is_some() && commit.acknowledged_revisions().is_some()),
        count(|commit| commit.delivery().is_some() && commit.acknowledged_revisions().is_some()),
        count(|commit| commit.replies.contains(&CommitReply::ConditionFailed)),
        count(|commit| commit.replies.contains(&CommitReply::LeaseLost)),
        count(|commit| commit.decisions().count() > 1 && commit.acknowledged_revisions().is_some()),
        history.watches.iter().map(|watch| watch.batches.len()).sum(),
        history.watches.iter().map(|watch| watch.resumes as usize).sum(),
    ];
    counts.map(|count| count as u64)
}

#[cfg(test)]
mod tests {
    use super::super::builder::*;
    use super::*;

    #[test]
    fn repeated_commit_is_counted_as_one_commit_and_one_repeat() {
        let mut history = valid_history();
        history.commits[FIRST_TRANSFER].replies.push(committed(3, 5));
        history.commits[SECOND_TRANSFER].replies = vec![unknown(), overloaded()];
        history.watches[0].resumes = 2;
        assert_eq!(outcomes(&history), Outcomes { ok: 3, refused: 1, unknown: 1 });
        assert_eq!(events(&history), [0, 1, 0, 1, 1, 6, 2]);
    }
}
