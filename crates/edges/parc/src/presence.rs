//! An agent's status, heartbeat and read mark.
//!
//! Reads change these, so a gateway collects the changes as *marks* and writes them later. Merging is commutative and
//! idempotent, so marks may arrive late, twice, and from several gateways.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::draft::Draft;
use crate::records::{Agent, PRESENCE, key};
use crate::time::Time;

pub const ACTIVE: &str = "active";
/// The status of an agent whose requests no longer count as heartbeats.
pub const DONE: &str = "done";

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Presence {
    /// See [`Agent::key`]. Presence from before the agent's last join is void.
    pub key: u64,
    pub heartbeat: Time,
    /// The number of the last message that the agent has read.
    pub seen: u64,
    pub status: Option<Status>,
}

/// Of two statuses, the later one is the greater.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Status {
    since: Time,
    text: String,
    /// The condition of a wait, and the time by which the wait has ended even if its gateway died.
    wait: Option<(String, Time)>,
}

impl Presence {
    pub fn of(draft: &Draft, id: &str, agent: &Agent) -> Presence {
        let joined = Presence { key: agent.key, heartbeat: agent.joined_at, ..Presence::default() };
        [draft.get(&key(PRESENCE, id)), draft.mark(id)].into_iter().flatten().fold(joined, Presence::merge)
    }

    pub fn merge(self, other: Presence) -> Presence {
        if self.key != other.key {
            return if self.key > other.key { self } else { other };
        }
        Presence {
            key: self.key,
            heartbeat: self.heartbeat.max(other.heartbeat),
            seen: self.seen.max(other.seen),
            status: self.status.max(other.status),
        }
    }

    /// Replaces the status, even if that came from a gateway whose clock is ahead.
    pub fn set_status(&mut self, now: Time, text: &str, wait: Option<(String, Time)>) {
        let since = self.status.as_ref().map_or(now, |old| now.max(old.since.plus(Duration::from_millis(1))));
        self.status = Some(Status { since, text: text.into(), wait });
        self.heartbeat = self.heartbeat.max(now);
    }

    pub fn has_status(&self, text: &str) -> bool {
        self.status.as_ref().map_or(ACTIVE, |status| &status.text) == text
    }

    /// Returns the status, and the condition for which the agent waits.
    pub fn shown(&self, draft: &Draft) -> (&str, Option<&str>) {
        match &self.status {
            Some(Status { text, wait: None, .. }) => (text, None),
            Some(Status { text, wait: Some((condition, end)), .. }) if !draft.has_passed(*end) => {
                (text, Some(condition))
            }
            _ => (ACTIVE, None),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::snapshot::Snapshot;

    #[test]
    fn merging_keeps_the_later_status_and_read_mark_in_any_order() {
        let mut first = Presence { key: 3, seen: 9, ..Presence::default() };
        first.set_status(Time(500), "busy", None);
        let mut second = Presence { seen: 2, ..first.clone() };
        second.set_status(Time(100), DONE, None);
        let merged = first.clone().merge(second.clone());
        assert_eq!(merged, second.merge(first));
        assert!(merged.has_status(DONE) && merged.seen == 9);

        let rejoined = Presence { key: 4, ..Presence::default() };
        assert_eq!(rejoined.clone().merge(merged), rejoined);
    }

    #[test]
    fn wait_of_a_dead_gateway_ends_by_itself() {
        let mut presence = Presence::default();
        presence.set_status(Time(0), "waiting", Some(("false".into(), Time(100))));
        let shown = [99, 100].map(|now| presence.shown(&Draft::new(Snapshot::default(), Time(now), 0)));
        assert_eq!(shown, [("waiting", Some("false")), (ACTIVE, None)]);
    }
}
