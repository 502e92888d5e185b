//! The background work of the peer check: visits all peers regularly, raises the store's age, and saves the record.
//!
//! The visits at the start of Raft streams are not enough, because two followers exchange no calls until an election.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::time::Duration;

use conclave_raft::RaftNode;
use conclave_transport::PeerProcess;
use futures::stream::{FuturesUnordered, StreamExt};
use tokio::time::{Instant, sleep, timeout_at};

use super::{CopyError, PeerCheck};

/// Interval at which a store's age rises and each peer is visited. A snapshot of a running host is recognised once it
/// is three intervals old: one for the age to rise, one for the visit, and one for the peer to save its record.
const ROUND: Duration = Duration::from_secs(10);
/// Pause between visits of an address until both hosts have admitted each other.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

impl PeerCheck {
    /// Runs until this host's data folder turns out to be a copy.
    pub async fn run(&self, seeds: &[String], raft: &RaftNode) -> CopyError {
        tokio::select! {
            biased;
            failure = self.keep_saving(raft) => failure,
            never = self.keep_visiting(seeds) => match never {},
        }
    }

    async fn keep_saving(&self, raft: &RaftNode) -> CopyError {
        let mut next_round = Instant::now() + ROUND;
        loop {
            let is_round = timeout_at(next_round, self.changed.notified()).await.is_err();
            let (mut record, needs_saving, failure) = {
                let mut known = self.known.lock();
                (known.record.clone(), take(&mut known.needs_saving), known.failure.clone())
            };
            if is_round {
                next_round = Instant::now() + ROUND;
                record.current.age = record.current.age.saturating_add(1);
            }
            // A host without peers has no use for an age. The log writer reports a failed write itself.
            let is_due = needs_saving || is_round && !record.met.is_empty();
            if is_due && raft.write_durably(record.saving()).await.is_ok() {
                self.known.lock().record.current = record.current;
            }
            if let Some(failure) = failure {
                return failure;
            }
        }
    }

    async fn keep_visiting(&self, seeds: &[String]) -> ! {
        let mut visits = FuturesUnordered::new();
        let mut running = BTreeSet::new();
        let mut paused_until: BTreeMap<String, Instant> = BTreeMap::new();
        loop {
            paused_until.retain(|_, until| *until > Instant::now());
            let table = self.table();
            let regular = self.known.lock().addresses_to_visit(seeds, table.as_deref());
            for address in regular {
                if !paused_until.contains_key(&address) && running.insert(address.clone()) {
                    visits.push(self.visit_and_choose_pause(address, Some(&self.own)));
                }
            }
            // A return visit announces nothing, or two hosts that refuse each other would never stop visiting.
            let announced = take(&mut self.known.lock().announced);
            for address in announced {
                if running.insert(address.clone()) {
                    visits.push(self.visit_and_choose_pause(address, None));
                }
            }
            tokio::select! {
                biased;
                Some((address, pause)) = visits.next() => {
                    running.remove(&address);
                    paused_until.insert(address, Instant::now() + pause);
                }
                () = self.announced.notified() => {}
                () = sleep(RETRY_PAUSE) => {}
            }
        }
    }

    async fn visit_and_choose_pause(&self, address: String, announcement: Option<&PeerProcess>) -> (String, Duration) {
        let pause = match self.visit(&address, announcement).await {
            Ok(theirs) if theirs.met.values().any(|met| met.start.id == self.own.start_id) => ROUND,
            Ok(_) | Err(_) => RETRY_PAUSE,
        };
        (address, pause)
    }
}
