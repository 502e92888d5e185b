//! Defines the entries of a project's system room `runs`. They are JSON, and must survive upgrades.
//!
//! ```text
//! latest/{room}        Latest    every change of the room's runs is conditional on this entry
//! runs/{id}            Run       ids sort from the newest to the oldest
//! rooms/{room}/{id}    Run
//! active/{id}          Run       until it ends
//! events/{id}/{order}  RunEvent
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use conclave_proto::time::timestamp;
use conclave_proto::v1;
use conclave_types::Timestamp;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// Name of the system room's purpose, and of the service in scopes.
pub const RUNS: &str = "runs";
pub const ALL_PREFIX: &str = "runs/";
pub const ACTIVE_PREFIX: &str = "active/";
/// Time for which events and ended runs are kept.
pub const RETENTION: Duration = Duration::from_secs(30 * 24 * 60 * 60);

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Run {
    pub id: String,
    pub room: String,
    pub room_uid: String,
    pub cause: String,
    pub start_ms: u64,
    pub end_ms: Option<u64>,
}

/// The present state of one room.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Latest {
    pub active: Option<Run>,
    /// Time of the last activity.
    pub activity_ms: u64,
    /// Events up to this time belong to runs that have ended.
    pub closed_ms: u64,
    /// Number of participants' events that the active run has recorded.
    pub events: u32,
    pub passive_identities: Vec<String>,
    /// Token names of the room's services, which are passive too.
    pub service_identities: BTreeSet<String>,
    /// The containers that users have started in the active run, each with the time until which it keeps the run active.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub containers: BTreeMap<String, u64>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct RunEvent {
    pub kind: String,
    pub time_ms: u64,
    pub data: BTreeMap<String, String>,
}

pub fn latest_key(room: &str) -> String {
    format!("latest/{room}")
}

pub fn room_prefix(room: &str) -> String {
    format!("rooms/{room}/")
}

pub fn events_prefix(id: &str) -> String {
    format!("events/{id}/")
}

/// Returns a UUID whose first 48 bits fall as the time rises.
pub fn new_id(start_ms: u64) -> String {
    const RANDOM_BITS: u32 = 80;
    let random = Uuid::new_v4().as_u128() % (1 << RANDOM_BITS);
    Uuid::from_u128((u128::from(!start_ms) << RANDOM_BITS) | random).to_string()
}

impl Run {
    /// Returns the keys under which the project's and the room's lists hold the run.
    pub fn list_keys(&self) -> [String; 2] {
        [format!("{ALL_PREFIX}{}", self.id), format!("{}{}", room_prefix(&self.room), self.id)]
    }

    pub fn into_message(self) -> v1::Run {
        let Run { id, room, room_uid, cause, start_ms, end_ms } = self;
        let start_time = Some(timestamp(Timestamp(start_ms)));
        let end_time = end_ms.map(Timestamp).map(timestamp);
        v1::Run { name: format!("rooms/{room}/runs/{id}"), id, room, room_uid, cause, start_time, end_time }
    }
}

impl Latest {
    pub fn is_active(&self, id: &str) -> bool {
        self.active.as_ref().is_some_and(|run| run.id == id)
    }

    /// True if a participant with this token name starts a run and keeps it active.
    pub fn counts(&self, identity: &str) -> bool {
        self.passive_identities.iter().all(|passive| passive != identity) && !self.service_identities.contains(identity)
    }
}

impl RunEvent {
    pub fn into_message(self) -> v1::RunEvent {
        v1::RunEvent { r#type: self.kind, time: Some(timestamp(Timestamp(self.time_ms))), data: self.data }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_of_later_runs_sort_first() {
        assert!([1_800_000_000_001, 1_800_000_000_000, 256, 255, 0].map(new_id).is_sorted());
    }
}
