//! Checks the jobs that sleep, wait for signals and start children.
//!
//! By the end of a run, each wait has had a reason to end, and a reliable worker has taken what was ready. A job that
//! has not ended by then has therefore missed a wake-up or a cancellation.

use crate::history::{Conclusion, EndedWait, History, WaitEnd, WaitHistory, WaitingJob};

type Invariant = fn(&WaitingJob, &WaitHistory) -> bool;

/// Runs a check in the call for room 0, because these jobs have rooms of their own.
pub fn run(history: &History, room: usize, holds: Invariant) -> Vec<String> {
    let broken = history.waits.iter().filter(|(_, job)| room == 0 && !holds(job, &history.waits));
    broken.map(|(name, job)| format!("{name}: {job:?}")).collect()
}

/// A signal without an answer may have been consumed or not. A cancelled job may leave signals behind.
pub fn consumes_each_signal_once(job: &WaitingJob, _: &WaitHistory) -> bool {
    let is_consumed = |signal: &u32| job.consumed_signals().any(|consumed| consumed == *signal);
    let mut consumed: Vec<u32> = job.consumed_signals().collect();
    consumed.sort_unstable();
    consumed.is_sorted_by(|one, next| one < next)
        && job.consumed_signals().filter(|consumed| job.signals.contains(consumed)).is_sorted()
        && (job.final_state() != Some(Conclusion::Complete) || job.signals.iter().all(is_consumed))
}

pub fn wakes_and_commits_once(job: &WaitingJob, jobs: &WaitHistory) -> bool {
    let Some(ending) = &job.ending else { return false };
    let is_complete = ending.state == Some(Conclusion::Complete);
    (ending.state.is_some() || job.is_orphan(jobs))
        && (ending.commits, ending.result.is_some()) == (is_complete.into(), is_complete)
        && (!job.was_cancelled || ending.state == Some(Conclusion::Cancelled))
}

pub fn waits_keep_their_values(job: &WaitingJob, _: &WaitHistory) -> bool {
    let conflicts = |one: &EndedWait, other: &EndedWait| one.name == other.name || one.number == other.number;
    job.waits.iter().all(|one| job.waits.iter().all(|other| one == other || !conflicts(one, other)))
}

pub fn is_the_only_child_of_its_spawn(job: &WaitingJob, jobs: &WaitHistory) -> bool {
    let Some(spawn) = &job.spawn else { return true };
    let end = job.ending.as_ref().and_then(|ending| Some(WaitEnd::Child(ending.state?, ending.result)));
    let mut waits_of_parent = jobs.get(&spawn.parent).into_iter().flat_map(|parent| &parent.waits);
    jobs.values().filter(|other| other.spawn == job.spawn).count() == 1
        && waits_of_parent.all(|wait| wait.name != spawn.wait || Some(wait.end) == end)
}

pub fn ends_with_a_cancelled_parent(job: &WaitingJob, jobs: &WaitHistory) -> bool {
    job.final_state().is_some() || !job.is_orphan(jobs)
}

#[cfg(test)]
mod tests {
    use super::super::builder::HistoryBuilder;
    use super::super::violations;
    use super::*;
    use crate::history::{JobEnding, Spawn};

    const SIGNALS: &str = "an acknowledged signal is consumed once";
    const WAKING: &str = "a parked job wakes, and commits once";
    const VALUES: &str = "a wait's value never changes";
    const SPAWNS: &str = "each spawn has one child, and gets its result";
    const ORPHANS: &str = "a cancelled parent leaves no child running";
    const VALID: [&str; 0] = [];

    fn wait(number: u32, name: &str, end: WaitEnd) -> EndedWait {
        EndedWait { number, name: name.into(), end }
    }

    fn ending(state: Option<Conclusion>, result: Option<u32>) -> JobEnding {
        JobEnding { state, result, commits: result.is_some().into(), stream: None }
    }

    /// Returns the invariants that a valid family violates after `change`, which gets the parent and its children.
    fn violated(change: impl FnOnce(&mut WaitingJob, &mut Vec<WaitingJob>)) -> Vec<&'static str> {
        let waits = [
            wait(1, "signal-0", WaitEnd::TimedOut),
            wait(2, "signal-1", WaitEnd::Signal(Some(1))),
            wait(3, "signal-2", WaitEnd::Signal(Some(3))),
            wait(4, "signal-3", WaitEnd::Signal(None)),
            wait(5, "child", WaitEnd::Child(Conclusion::Complete, Some(2))),
        ];
        let complete = |result| Some(ending(Some(Conclusion::Complete), Some(result)));
        let mut parent =
            WaitingJob { signals: vec![1, 3], waits: waits.into(), ending: complete(6), ..Default::default() };
        let spawn = Some(Spawn { parent: "parent".into(), wait: "child".into() });
        let mut children = vec![WaitingJob { spawn, ending: complete(2), ..Default::default() }];
        change(&mut parent, &mut children);
        let children = children.into_iter().enumerate().map(|(index, child)| (format!("child-{index}"), child));
        let waits = children.chain([("parent".to_owned(), parent)]).collect();
        let found = violations(&History { waits, ..HistoryBuilder::begin().end() });
        let mut names: Vec<_> = found.iter().map(|violation| violation.invariant).collect();
        names.dedup();
        names
    }

    fn also_read(wait: EndedWait) -> Vec<&'static str> {
        violated(|parent, _| parent.waits.extend([wait]))
    }

    fn cancel(parent: &mut WaitingJob) {
        parent.was_cancelled = true;
        parent.waits.clear();
        parent.ending = Some(ending(Some(Conclusion::Cancelled), None));
    }

    #[test]
    fn signal_without_an_answer_may_be_consumed_late() {
        assert_eq!(violated(|_, _| ()), VALID);
        assert_eq!(also_read(wait(6, "signal-4", WaitEnd::Signal(Some(2)))), VALID);
    }

    #[test]
    fn lost_repeated_or_overtaken_signal_is_a_violation() {
        assert_eq!(violated(|parent, _| parent.signals.push(4)), [SIGNALS]);
        assert_eq!(also_read(wait(6, "signal-4", WaitEnd::Signal(Some(3)))), [SIGNALS]);
        let overtaken = violated(|parent, _| {
            parent.signals.insert(1, 2);
            parent.waits.insert(wait(6, "signal-4", WaitEnd::Signal(Some(2))));
        });
        assert_eq!(overtaken, [SIGNALS]);
    }

    #[test]
    fn job_that_stays_parked_vanishes_or_commits_twice_is_a_violation() {
        assert_eq!(violated(|parent, _| parent.ending = Some(ending(None, None))), [WAKING]);
        assert_eq!(violated(|parent, _| parent.ending = None), [WAKING]);
        assert_eq!(violated(|parent, _| parent.ending.as_mut().unwrap().commits = 2), [WAKING]);
        assert_eq!(violated(|parent, _| parent.was_cancelled = true), [WAKING]);
    }

    #[test]
    fn wait_with_another_value_or_position_is_a_violation() {
        assert_eq!(also_read(wait(1, "signal-0", WaitEnd::Signal(Some(2)))), [VALUES]);
        assert_eq!(also_read(wait(6, "signal-0", WaitEnd::TimedOut)), [VALUES]);
        assert_eq!(also_read(wait(1, "nap", WaitEnd::Slept)), [VALUES]);
    }

    #[test]
    fn second_child_or_wrong_result_of_a_spawn_is_a_violation() {
        assert_eq!(violated(|_, children| children.push(children[0].clone())), [SPAWNS]);
        assert_eq!(violated(|_, children| children[0].ending = Some(ending(Some(Conclusion::Failed), None))), [SPAWNS]);
    }

    #[test]
    fn child_that_outlives_its_cancelled_parent_is_a_violation() {
        let with_child_in = |state| {
            violated(|parent, children| {
                cancel(parent);
                children[0].ending = Some(ending(state, None));
            })
        };
        assert_eq!(with_child_in(Some(Conclusion::Cancelled)), VALID);
        assert_eq!(with_child_in(None), [ORPHANS]);
    }
}
