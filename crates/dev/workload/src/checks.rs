//! Checks a history against the invariants. Each file has one pure check, tested with valid and invalid histories.
//!
//! ```text
//! History ── each invariant ──► violations? ──► Verdict::Violations
//!                                  │ none
//!                                  └─ enough happened? ──► Verdict::Ok or Verdict::NotEnoughEvidence
//! ```
//!
//! An operation with an unknown outcome may have taken effect at any time after its invocation, or never. Every check
//! allows for both possibilities.

mod acknowledged;
#[cfg(test)]
mod builder;
mod commits;
mod dead_letters;
mod delays;
mod deliveries;
mod denied;
mod documents;
mod evidence;
mod files;
mod followers;
mod groups;
mod jobs;
mod leases;
mod linearizable;
mod once;
mod order;
mod phantoms;
mod queues;
mod reads;
mod rooms;
mod sessions;
mod state;
mod waits;

use std::fmt;
use std::path::{Path, PathBuf};

use anyhow::{Result, bail};

use crate::history::{History, Value};
pub use evidence::{Demand, Tally};
pub use leases::{check as overlaps, soonest};

/// Maximum number of violations reported per invariant and room.
const MAX_REPORTED: usize = 20;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    pub invariant: &'static str,
    pub room: usize,
    pub what: String,
}

#[derive(Debug)]
pub enum Verdict {
    Ok(Tally),
    Violations(Tally, Vec<Violation>),
    /// No violation was found, but too little happened for the run to count as a pass.
    NotEnoughEvidence(Tally, Vec<String>),
}

/// Checks one invariant in one room, and returns its violations.
type Check = fn(&History, usize) -> Vec<String>;

/// All invariants, with their names and check functions.
pub const INVARIANTS: [(&str, Check); 40] = [
    ("revisions agree with real time", order::check_real_time_order),
    ("one revision for each change", order::unique),
    ("acknowledged messages are in the log", acknowledged::messages),
    ("nothing that nobody wrote", phantoms::check),
    ("one effect for each write", once::check),
    ("a session's writes keep their order", sessions::check),
    ("acknowledged history is not denied", denied::check),
    ("strong reads are complete", reads::check),
    ("acknowledged items are delivered, and never after their acknowledgement", queues::check),
    ("leases of an item do not overlap", leases::check),
    ("a group's items are delivered one after the other", groups::check),
    ("an item is not delivered before its time", delays::check),
    ("dead letters have their delivery history", dead_letters::check),
    ("followers are told the whole log", followers::check),
    ("documents converge", documents::check),
    ("documents are linearizable", linearizable::check),
    ("rooms are linearizable, with conditions", rooms::check),
    ("each change of an entry comes from one write", state::writes::check),
    ("reads of entries return the latest change", state::reads::check),
    ("a condition fails only if it does not hold", state::conditions::check),
    ("watchers get each change of an entry once", state::watchers::check),
    ("an expired entry is gone for all readers at once", state::expiry::check),
    ("a commit takes effect completely or leaves no trace", |history, room| {
        commits::run(history, room, commits::effects::check)
    }),
    ("each commit has its own consecutive revisions", |history, room| {
        commits::run(history, room, commits::replies::check_commit_revision_ranges)
    }),
    ("a repeated commit returns the same revisions", |history, room| {
        commits::run(history, room, commits::replies::check_retries_get_same_reply)
    }),
    ("readers see all or nothing of a commit", |history, room| commits::run(history, room, commits::readers::check)),
    ("watchers get each commit once, in one batch", |history, room| {
        commits::run(history, room, commits::watchers::check)
    }),
    ("a worker that lost its lease cannot commit", |history, room| {
        commits::run(history, room, commits::workers::check_leases)
    }),
    ("each acknowledged item has one result", |history, room| {
        commits::run(history, room, commits::workers::check_result_counters)
    }),
    ("each change of a file comes from one write", |history, room| files::run(history, room, files::check_writes)),
    ("listings show the latest files", |history, room| files::run(history, room, files::check_listings)),
    ("files keep their bytes", |history, room| files::run(history, room, |files| files.corruptions.clone())),
    ("each job of a pool ends once", |history, room| jobs::run(history, room, jobs::ends_once)),
    ("a stream has each acknowledged append once", |history, room| jobs::run(history, room, jobs::keeps_appends)),
    ("readers get the text of their stream", |history, room| jobs::run(history, room, jobs::readers_agree)),
    ("an acknowledged signal is consumed once", |history, room| {
        waits::run(history, room, waits::consumes_each_signal_once)
    }),
    ("a parked job wakes, and commits once", |history, room| waits::run(history, room, waits::wakes_and_commits_once)),
    ("a wait's value never changes", |history, room| waits::run(history, room, waits::waits_keep_their_values)),
    ("each spawn has one child, and gets its result", |history, room| {
        waits::run(history, room, waits::is_the_only_child_of_its_spawn)
    }),
    ("a cancelled parent leaves no child running", |history, room| {
        waits::run(history, room, waits::ends_with_a_cancelled_parent)
    }),
];

/// Checks a run's history. `demand` is the minimum activity required for the run to pass.
pub fn verify_history(history: &History, demand: &Demand) -> Verdict {
    let tally = Tally::of(history);
    let violations = violations(history);
    if !violations.is_empty() {
        return Verdict::Violations(tally, violations);
    }
    let missing = demand.missing(history, &tally);
    if missing.is_empty() { Verdict::Ok(tally) } else { Verdict::NotEnoughEvidence(tally, missing) }
}

/// Returns the invariant violations in a history. Does not check that the run had enough operations and faults to be
/// meaningful.
pub fn violations(history: &History) -> Vec<Violation> {
    let mut violations = Vec::new();
    for (invariant, check) in INVARIANTS {
        for room in 0..history.rooms.len() {
            let found = check(history, room).into_iter().take(MAX_REPORTED);
            violations.extend(found.map(|what| Violation { invariant, room, what }));
        }
    }
    violations
}

impl Verdict {
    pub fn tally(&self) -> &Tally {
        match self {
            Verdict::Ok(tally) | Verdict::Violations(tally, _) | Verdict::NotEnoughEvidence(tally, _) => tally,
        }
    }

    /// Returns the counts of operations and faults if the run passed. Otherwise saves the history in `folder`, and
    /// returns an error with the findings and the file's path.
    pub fn settle(self, name: &str, history: &History, folder: &Path) -> Result<Tally> {
        let what = match self {
            Verdict::Ok(tally) => return Ok(tally),
            Verdict::Violations(_, violations) => {
                let told: Vec<String> = violations.iter().map(Violation::to_string).collect();
                format!("{} violations:\n{}", violations.len(), told.join("\n"))
            }
            Verdict::NotEnoughEvidence(_, missing) => format!("not enough evidence:\n{}", missing.join("\n")),
        };
        let path: PathBuf = folder.join(format!("{name}-{}.json", history.seed));
        history.save(&path)?;
        bail!("{name}, seed {}: {what}\nhistory: {}", history.seed, path.display())
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "room {}: {}: {}", self.room, self.invariant, self.what)
    }
}

/// Formats a written value for the message that reports a violated invariant.
fn named(value: Option<Value>) -> String {
    value.map_or_else(|| "bytes that nobody wrote".to_owned(), |value| value.to_string())
}
