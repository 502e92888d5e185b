//! Checks the commits (atomic groups of writes) of a workload run. All commits go to one room that is reserved for
//! them.
//!
//! Each commit posts one message, and each of its writes takes one revision. The messages that the room has at the end
//! therefore show which commits took effect and at which revisions, even for commits that got no reply. The
//! [`timeline`] replays these commits. The checks compare replies, listings, events and deliveries with the result of
//! that replay.

#[cfg(test)]
mod builder;
pub mod counts;
pub mod effects;
pub mod readers;
pub mod replies;
mod timeline;
pub mod watchers;
pub mod workers;

use crate::history::History;
use timeline::Timeline;

/// Runs one check of commits. The checker calls each check once for every room of the general workload. Commits have a
/// room of their own, so their checks run only in the call for room 0.
pub fn run(history: &History, room: usize, check: fn(&Timeline<'_>) -> Vec<String>) -> Vec<String> {
    let timeline = if room == 0 { Timeline::of(&history.commits) } else { None };
    timeline.iter().flat_map(check).map(|what| format!("in the room of the commits: {what}")).collect()
}
