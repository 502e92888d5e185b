//! Checks the commits (atomic groups of writes) of a workload run. All commits go to one room that is reserved for
//! them.
//!
//! Each commit posts one message, and each write of a commit advances the room's revision by one. The room's final
//! message log therefore shows which commits took effect and at which revisions, even for commits that got no reply.
//! The [`timeline`] replays these commits. The checks compare replies, listings, events and deliveries with the result
//! of that replay.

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

/// Runs `check` on the history of the commits. The checker calls this function once for every room of the general
/// workload. All commits go to one separate room, so `check` needs to run only once. It runs in the call for room 0.
pub fn run(history: &History, room: usize, check: fn(&Timeline<'_>) -> Vec<String>) -> Vec<String> {
    let timeline = if room == 0 { Timeline::of(&history.commits) } else { None };
    timeline.iter().flat_map(check).map(|what| format!("in the room of the commits: {what}")).collect()
}
