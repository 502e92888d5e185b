//! Follows the participants of a room. Connections share each version of the list, so none holds a copy.
//!
//! A new leader starts without participants, until their gateways attach them again. Clients must not see that as
//! departures, so a participant that is missing from a snapshot stays for [`GRACE`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use conclave_client::{ClientError, UpdateKind};
use conclave_edge::{Room, last_path_segment};
use conclave_proto::v1::event::Kind;
use conclave_proto::v1::participant_change::Kind as Change;
use conclave_proto::v1::{Participant, WatchParticipantsRequest};
use serde_json::{Map, Value};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

use crate::developer::WATCHER;
use crate::messaging::profile::Profile;

const GRACE: Duration = Duration::from_secs(5);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// One version of the list of participants that take part in messaging.
#[derive(Clone, Default)]
pub struct Roster {
    /// The participants, by id.
    pub peers: BTreeMap<Arc<str>, Arc<Peer>>,
    /// The ids of the participants that receive developer logs.
    pub log_watchers: BTreeSet<Arc<str>>,
    version: u64,
    /// The ids that differ from the previous version.
    changed: BTreeSet<Arc<str>>,
}

#[derive(PartialEq, Eq)]
pub struct Peer {
    /// The name from the participant's token.
    pub identity: String,
    pub role: String,
    pub attributes: Map<String, Value>,
}

impl Roster {
    /// False until the first list has arrived.
    pub fn is_loaded(&self) -> bool {
        self.version > 0
    }

    /// Returns the ids that may differ from an earlier version.
    pub fn changed_since(&self, earlier: &Roster) -> BTreeSet<Arc<str>> {
        match self.version - earlier.version {
            0 => BTreeSet::new(),
            1 => self.changed.clone(),
            _ => self.peers.keys().chain(earlier.peers.keys()).cloned().collect(),
        }
    }
}

struct Follower {
    published: watch::Sender<Arc<Roster>>,
    next: Roster,
    /// The participants that have not appeared since the last snapshot.
    missing: BTreeSet<Arc<str>>,
    grace_ends: Instant,
}

/// Publishes the room's roster until the task is aborted.
pub async fn follow(room: Room, published: watch::Sender<Arc<Roster>>) {
    let mut follower = Follower::new(published);
    loop {
        if let Err(error) = follower.watch(&room).await {
            tracing::debug!(%error, "watch of participants ended");
        }
        sleep(RETRY_INTERVAL).await;
    }
}

impl Follower {
    fn new(published: watch::Sender<Arc<Roster>>) -> Follower {
        Follower { published, next: Roster::default(), missing: BTreeSet::new(), grace_ends: Instant::now() }
    }

    async fn watch(&mut self, room: &Room) -> Result<(), ClientError> {
        let request = WatchParticipantsRequest { parent: room.path() };
        let mut updates = Box::pin(room.actor.client()?.watch_participants(request)).await?;
        loop {
            tokio::select! {
                biased;
                update = updates.next() => {
                    let Some(update) = update else { return Ok(()) };
                    let UpdateKind::Events(batch) = update?.kind else { continue };
                    let events = batch.events().unwrap_or_default();
                    events.into_iter().filter_map(|event| event.kind).for_each(|event| self.apply(event));
                }
                () = sleep_until(self.grace_ends), if !self.missing.is_empty() => self.remove_missing(),
            }
            self.publish();
        }
    }

    fn apply(&mut self, event: Kind) {
        match event {
            Kind::ParticipantSnapshot(snapshot) => {
                self.missing = self.next.peers.keys().chain(&self.next.log_watchers).cloned().collect();
                self.grace_ends = Instant::now() + GRACE;
                snapshot.participants.into_iter().for_each(|participant| self.update(participant));
            }
            Kind::ParticipantChange(change) => match (change.kind(), change.participant) {
                (Change::Attached | Change::Updated, Some(participant)) => self.update(participant),
                (Change::Detached | Change::LeaseEnded, Some(left)) => {
                    self.set(last_path_segment(&left.name).into(), None)
                }
                _ => {}
            },
            _ => {}
        }
    }

    fn update(&mut self, participant: Participant) {
        let Profile { enabled, attributes } = Profile::of(&participant);
        let Participant { name, identity, role, .. } = participant;
        let id: Arc<str> = last_path_segment(&name).into();
        if identity == WATCHER {
            self.missing.remove(&id);
            self.next.log_watchers.insert(id.clone());
            self.next.changed.insert(id);
        } else {
            self.set(id, enabled.then(|| Arc::new(Peer { identity, role, attributes })));
        }
    }

    fn remove_missing(&mut self) {
        std::mem::take(&mut self.missing).into_iter().for_each(|id| self.set(id, None));
    }

    fn set(&mut self, id: Arc<str>, peer: Option<Arc<Peer>>) {
        self.missing.remove(&id);
        if self.next.log_watchers.remove(&id) || self.next.peers.get(&id) != peer.as_ref() {
            self.next.peers.remove(&id);
            self.next.peers.extend(peer.map(|peer| (id.clone(), peer)));
            self.next.changed.insert(id);
        }
    }

    fn publish(&mut self) {
        if !self.next.changed.is_empty() || !self.next.is_loaded() {
            self.next.version += 1;
            self.published.send_replace(Arc::new(self.next.clone()));
            self.next.changed.clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use conclave_proto::v1::ParticipantSnapshot;

    use super::*;

    fn participant(name: &str) -> Participant {
        Participant { name: format!("rooms/r/participants/{name}"), ..Default::default() }
    }

    #[test]
    fn failover_removes_only_the_participants_that_do_not_return() {
        let (tx, roster) = watch::channel(Arc::default());
        let mut follower = Follower::new(tx);
        let snapshot = |participants| Kind::ParticipantSnapshot(ParticipantSnapshot { participants });
        follower.apply(snapshot(vec![participant("ann"), participant("bob")]));
        follower.publish();
        let before = roster.borrow().clone();

        follower.apply(snapshot(Vec::new()));
        follower.publish();
        follower.update(participant("ann"));
        follower.publish();
        assert!(roster.borrow().changed_since(&before).is_empty());

        follower.remove_missing();
        follower.publish();
        assert_eq!(roster.borrow().changed_since(&before), BTreeSet::from(["bob".into()]));
        assert_eq!(roster.borrow().changed_since(&Roster::default()), BTreeSet::from(["ann".into()]));
    }
}
