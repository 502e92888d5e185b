//! Checks the commits of a run, which all go to one separate room.
//!
//! Each commit posts one message, and each of its writes takes one revision. The messages that the room has at the end
//! therefore show which commits took effect and at which revisions, also if no reply arrived. The [`timeline`] replays
//! these commits. The checks compare replies, listings, events and deliveries with the result.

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
