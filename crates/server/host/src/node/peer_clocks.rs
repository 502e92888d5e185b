//! Estimates the wall clocks of other hosts from the readings that the transport has received.

use std::sync::{Arc, Weak};
use std::time::Duration;

use conclave_raft::Group;
use conclave_transport::{ClockReading, PeerClocks};
use conclave_types::{Clock, NodeUuid, Timestamp};

use crate::cluster_time::{MajorityTime, RECENT};
use crate::serving::Serving;
use crate::shard::VoterClocksOf;
use crate::shard::time::VoterClocks;

pub fn of_voters(
    own: NodeUuid,
    serving: Weak<Serving>,
    clocks: Arc<PeerClocks>,
    clock: Arc<dyn Clock>,
) -> VoterClocksOf {
    Arc::new(move |group: &Group| {
        let voters = group.status().voters;
        let voters = voters.values().filter_map(|peer| peer.node).filter(|node| *node != own).collect();
        Box::new(ReportedVoterClocks { voters, clocks: clocks.clone(), clock: clock.clone(), serving: serving.clone() })
    })
}

/// Estimates the wall clocks of a group's other voters: each voter's last reported time, plus the time elapsed since
/// the report.
struct ReportedVoterClocks {
    voters: Vec<NodeUuid>,
    serving: Weak<Serving>,
    clocks: Arc<PeerClocks>,
    clock: Arc<dyn Clock>,
}

impl VoterClocks for ReportedVoterClocks {
    fn majority(&self) -> Option<MajorityTime> {
        self.serving.upgrade()?.majority_time()
    }

    fn recent(&self) -> Vec<Timestamp> {
        extrapolate_recent(self.voters.iter().filter_map(|node| self.clocks.reading(*node)), self.clock.monotonic())
    }

    fn others(&self) -> Vec<Timestamp> {
        let now = self.clock.monotonic();
        let heard = self.voters.iter().filter_map(|node| self.clocks.reading(*node));
        heard.map(|reading| extrapolate(reading, now)).collect()
    }
}

/// Estimates the wall clocks of all connected hosts: each host's last reported time, plus the time elapsed since the
/// report.
pub struct ReportedHostClocks {
    clocks: Arc<PeerClocks>,
    clock: Arc<dyn Clock>,
}

impl ReportedHostClocks {
    pub fn new(clocks: Arc<PeerClocks>, clock: Arc<dyn Clock>) -> Self {
        ReportedHostClocks { clocks, clock }
    }
}

impl VoterClocks for ReportedHostClocks {
    fn recent(&self) -> Vec<Timestamp> {
        extrapolate_recent(self.clocks.readings().into_iter().map(|(_, reading)| reading), self.clock.monotonic())
    }

    fn others(&self) -> Vec<Timestamp> {
        let now = self.clock.monotonic();
        self.clocks.readings().into_iter().map(|(_, reading)| extrapolate(reading, now)).collect()
    }
}

fn extrapolate_recent(readings: impl Iterator<Item = ClockReading>, now: Duration) -> Vec<Timestamp> {
    let recent = readings.filter(|reading| now.saturating_sub(reading.heard) <= RECENT);
    recent.map(|reading| extrapolate(reading, now)).collect()
}

/// Estimates a remote clock's current time from its last reading.
fn extrapolate(reading: ClockReading, now: Duration) -> Timestamp {
    reading.wall.plus_ms(now.saturating_sub(reading.heard).as_millis() as u64)
}
