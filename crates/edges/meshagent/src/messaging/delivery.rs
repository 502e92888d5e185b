//! Pushes messages and changes of presence to a client that has enabled messaging.
//!
//! Agents ignore messages from participants that they do not know, but hosts publish presence later than messages. So
//! `enable` returns only once the participant is published, and a message waits briefly for its sender to appear.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use conclave_client::{Subscription, Update, UpdateKind};
use serde_json::{Map, Value, json};
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, timeout};

use super::envelope::{self, Incoming};
use crate::connection::Connection;
use crate::error::{Error, Result};
use crate::limits::FINISH_TIMEOUT;
use crate::rooms::roster::{Peer, Roster};

/// Time for which `enable` waits for the roster to show the participant itself.
const OWN_ENTRY_TIMEOUT: Duration = Duration::from_secs(5);
/// Time for which a message waits for the roster to show its sender.
const SENDER_TIMEOUT: Duration = Duration::from_millis(200);
/// Time for which no message waits after a sender did not appear. A sender need not be a participant.
const SENDER_PAUSE: Duration = Duration::from_secs(10);

struct Delivery {
    connection: Arc<Connection>,
    roster: watch::Receiver<Arc<Roster>>,
    /// The roster that the client knows.
    known: Arc<Roster>,
    wait_again_at: Instant,
}

/// Runs until the connection ends. Notifies `announced` once the client has the list of participants.
pub async fn run(connection: Arc<Connection>, subscription: Subscription, announced: oneshot::Sender<()>) {
    let roster = connection.active_room.roster();
    let mut delivery =
        Delivery { connection: connection.clone(), roster, known: Arc::default(), wait_again_at: Instant::now() };
    tokio::select! {
        () = connection.closed.cancelled() => {}
        _ = delivery.run(subscription, announced) => {
            // If the room was deleted, the session is about to end, and the client must get a close frame instead.
            let _ = timeout(FINISH_TIMEOUT, connection.closed.cancelled()).await;
            connection.cut();
        }
    }
}

impl Delivery {
    async fn run(&mut self, mut subscription: Subscription, announced: oneshot::Sender<()>) -> Result<()> {
        Box::pin(self.announce()).await?;
        // The request may have been cancelled.
        let _ = announced.send(());
        loop {
            tokio::select! {
                // A participant's last messages should arrive before its departure.
                biased;
                update = subscription.next() => Box::pin(self.deliver(update.ok_or_else(Error::disconnected)??)).await?,
                Ok(()) = self.roster.changed() => {}
            }
            Box::pin(self.report_changes()).await?;
        }
    }

    async fn announce(&mut self) -> Result<()> {
        let id = self.connection.id.clone();
        self.wait_for(&id, OWN_ENTRY_TIMEOUT).await;
        self.known = self.roster.borrow_and_update().clone();
        let others = self.known.peers.iter().filter(|(id, _)| self.may_see(id));
        let participants: Vec<Value> = others.map(|(id, peer)| describe(id, peer)).collect();
        self.push(&id, "messaging.enabled", json!({"participants": participants}), Bytes::new()).await
    }

    async fn deliver(&mut self, update: Update) -> Result<()> {
        if self.connection.grants.require("messaging", "read").is_err() {
            return Ok(());
        }
        if let UpdateKind::Gap(gap) = &update.kind {
            return self.connection.warn(&envelope::describe_gap(gap)).await;
        }
        for (sender, message) in envelope::messages(&update) {
            let Some(message) = super::parcel::unpack(&self.connection, &sender, message).await? else { continue };
            let Some(Incoming { from, kind, message, attachment }) = Incoming::decode(&sender, message) else {
                continue;
            };
            if !self.known.peers.contains_key(from.as_str()) {
                if Instant::now() >= self.wait_again_at && !self.wait_for(&from, SENDER_TIMEOUT).await {
                    self.wait_again_at = Instant::now() + SENDER_PAUSE;
                }
                self.report_changes().await?;
            }
            // A token's name may contain `#`, and so equal the id of another token's participant.
            if self.known.peers.get(from.as_str()).is_none_or(|peer| peer.identity == sender) {
                self.push(&from, &kind, message, attachment).await?;
            }
        }
        Ok(())
    }

    /// Returns true as soon as the roster shows the participant.
    async fn wait_for(&mut self, id: &str, limit: Duration) -> bool {
        timeout(limit, self.roster.wait_for(|roster| roster.peers.contains_key(id))).await.is_ok()
    }

    async fn report_changes(&mut self) -> Result<()> {
        let current = self.roster.borrow_and_update().clone();
        for id in current.changed_since(&self.known) {
            let (kind, message) = match (self.known.peers.get(&id), current.peers.get(&id)) {
                (before, after) if before == after || !self.may_see(&id) => continue,
                (Some(before), Some(after)) if before.role == after.role => {
                    ("participant.attributes", json!({"attributes": changed_attributes(before, after)}))
                }
                (_, Some(after)) => ("participant.enabled", describe(&id, after)),
                (_, None) => ("participant.disabled", json!({"id": &*id})),
            };
            self.push(&id, kind, message, Bytes::new()).await?;
        }
        self.known = current;
        Ok(())
    }

    fn may_see(&self, id: &str) -> bool {
        id != self.connection.id && self.connection.grants.require("messaging", "list").is_ok()
    }

    async fn push(&self, from: &str, kind: &str, message: Value, attachment: Bytes) -> Result<()> {
        let mut header = json!({"from_participant_id": from, "type": kind});
        header["message"] = message;
        self.connection.push("messaging.send", header, attachment).await
    }
}

fn describe(id: &str, peer: &Peer) -> Value {
    json!({"id": id, "role": peer.role, "attributes": peer.attributes})
}

/// Returns the attributes that differ, with null for those that were removed.
fn changed_attributes(before: &Peer, after: &Peer) -> Map<String, Value> {
    let keys = before.attributes.keys().chain(after.attributes.keys());
    let changed = keys.filter(|key| before.attributes.get(*key) != after.attributes.get(*key));
    changed.map(|key| (key.clone(), after.attributes.get(key).cloned().unwrap_or_default())).collect()
}
