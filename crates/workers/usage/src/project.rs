//! Holds what one gateway knows about one project, and stores its counts and audit events.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use conclave_client::ClientError;
use conclave_edge::Room;
use conclave_proto::v1::{AuditEvent, ErrorReason};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::audit::{self, Audit};
use crate::days::{Batch, Day, Stock, today};
use crate::key_uses::KeyUses;
use crate::ledger::Shared;
use crate::limiter::Limiter;
use crate::quotas::Quotas;
use crate::sizes::Sizes;
use crate::space::Space;

/// Time for which counts stay in memory. A gateway that is killed loses them.
const STORE_AFTER: Duration = Duration::from_secs(10);
/// The same time while the project's clients only hold their connections open.
const STORE_IDLE_AFTER: Duration = Duration::from_secs(300);

pub struct Project {
    pub id: String,
    pub shared: Arc<Shared>,
    /// Lets the calls of a project without quotas pass without a lock.
    pub has_quotas: AtomicBool,
    pub requests: AtomicU64,
    pub refused: AtomicU64,
    pub received_bytes: AtomicU64,
    pub sent_bytes: AtomicU64,
    pub state: Mutex<State>,
    pub key_uses: KeyUses,
    /// Held while a place for a new room is reserved.
    pub creating: tokio::sync::Mutex<()>,
    /// Held while storing. Has the batch whose outcome is not known yet.
    storing: tokio::sync::Mutex<Option<Batch>>,
}

#[derive(Default)]
pub struct State {
    pub quotas: Quotas,
    pub limiter: Limiter,
    pub space: Space,
    /// True if the last attempt to store has failed.
    pub is_behind: bool,
    audit: Audit,
    connections: u64,
    connection_time: Duration,
    connections_counted: Option<Instant>,
    /// Counts by day, with the time of the first one.
    unstored: BTreeMap<u64, (Instant, Day)>,
}

/// The counts that [`Project::store`] writes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Counts {
    Due,
    All,
}

impl State {
    /// Adds up the time of the open connections, and then changes their number.
    pub fn count_connections(&mut self, change: i64) {
        let now = Instant::now();
        let elapsed = self.connections_counted.replace(now).map_or(Duration::ZERO, |before| now - before);
        self.connection_time += elapsed * self.connections as u32;
        self.connections = self.connections.saturating_add_signed(change);
    }

    fn count(&mut self, day: u64, counts: Day) {
        if counts != Day::default() {
            self.unstored.entry(day).or_insert_with(|| (Instant::now(), Day::default())).1.add(counts);
        }
    }

    fn has_due_counts(&self) -> bool {
        self.unstored.values().any(|(since, day)| {
            let is_idle = day.requests + day.refused == 0 && day.last.is_none();
            since.elapsed() >= if is_idle { STORE_IDLE_AFTER } else { STORE_AFTER }
        })
    }
}

impl Project {
    pub fn new(id: &str, shared: Arc<Shared>) -> Project {
        Project {
            id: id.to_owned(),
            shared,
            has_quotas: false.into(),
            requests: 0.into(),
            refused: 0.into(),
            received_bytes: 0.into(),
            sent_bytes: 0.into(),
            state: Mutex::default(),
            key_uses: KeyUses::default(),
            creating: Default::default(),
            storing: Default::default(),
        }
    }

    pub fn usage_room(&self) -> Room {
        self.shared.edge.project_room(&self.id, "usage")
    }

    pub fn audit_room(&self) -> Room {
        let room = match self.id.as_str() {
            "" => self.shared.edge.cluster_room("audit"),
            id => self.shared.edge.project_room(id, "audit"),
        };
        room.with_history(&audit::HISTORY)
    }

    pub fn audit(&self, event: AuditEvent) {
        if !self.state.lock().audit.add(event, Instant::now(), self.shared.edge.now()) {
            self.shared.instruments.dropped.add(1);
        }
    }

    /// Measures all rooms, and counts the result as today's usage.
    pub fn measure(&self) -> BoxFuture<'_, Result<Sizes, ClientError>> {
        Box::pin(async {
            let sizes = Sizes::measure(self.usage_room().actor, self.shared.shards.load(Relaxed)).await?;
            self.state.lock().count(
                today(&self.shared.edge),
                Day::measured(Stock { rooms: sizes.room_count, bytes: sizes.stored_bytes }),
            );
            Ok(sizes)
        })
    }

    /// Assigns the latest counts to today. Returns true if there is something to store, and nobody does so yet.
    pub fn collect(&self) -> bool {
        let mut state = self.state.lock();
        state.count_connections(0);
        let connection_ms = state.connection_time.as_millis() as u64;
        state.connection_time -= Duration::from_millis(connection_ms);
        let [requests, refused, received_bytes, sent_bytes] =
            [&self.requests, &self.refused, &self.received_bytes, &self.sent_bytes].map(|count| count.swap(0, Relaxed));
        state.count(
            today(&self.shared.edge),
            Day { requests, refused, received_bytes, sent_bytes, connection_ms, ..Day::default() },
        );
        self.storing.try_lock().is_ok_and(|batch| {
            batch.is_some()
                || state.audit.batches() > 0
                || state.has_due_counts()
                || self.key_uses.are_due(&self.shared.edge, STORE_AFTER)
        })
    }

    /// Stores the audit events and the counts. Whatever fails stays in memory for the next attempt. Cancel-safe.
    pub fn store(self: Arc<Self>, counts: Counts) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            self.collect();
            let mut batch = self.storing.lock().await;
            let (events, days, keys) =
                tokio::join!(self.store_events(), self.store_days(&mut batch, counts), self.store_key_uses(counts));
            let mut state = self.state.lock();
            state.is_behind = match events.and(days).and(keys) {
                Ok(()) => false,
                Err(error) if error.reason == Some(ErrorReason::ProjectNotFound) => {
                    self.key_uses.clear();
                    (*batch, state.audit, state.unstored) = Default::default();
                    false
                }
                Err(error) => {
                    tracing::debug!(project = self.id, %error, "usage or audit events are not stored yet");
                    true
                }
            };
        })
    }

    async fn store_key_uses(&self, counts: Counts) -> Result<(), ClientError> {
        let delay = if counts == Counts::All { Duration::ZERO } else { STORE_AFTER };
        if self.key_uses.are_due(&self.shared.edge, delay) {
            self.key_uses.store(&self.usage_room()).await
        } else {
            Ok(())
        }
    }

    async fn store_events(&self) -> Result<(), ClientError> {
        let batches = self.state.lock().audit.batches();
        for _ in 0..batches {
            let events = self.state.lock().audit.oldest_batch();
            audit::store(&self.audit_room(), &events).await?;
            self.state.lock().audit.confirm(&events);
            self.shared.instruments.events.add(events.len() as u64);
        }
        Ok(())
    }

    async fn store_days(&self, batch: &mut Option<Batch>, counts: Counts) -> Result<(), ClientError> {
        let mut days = {
            let state = self.state.lock();
            0..if counts == Counts::All || state.has_due_counts() { state.unstored.len() } else { 0 }
        };
        loop {
            if let Some(batch) = batch {
                batch.store(&self.usage_room(), &self.shared.id).await?;
                self.shared.instruments.requests.add(batch.counts.requests);
            }
            let next = days.next().and_then(|_| self.state.lock().unstored.pop_first());
            *batch =
                next.map(|(day, (_, counts))| Batch { number: self.shared.batches.fetch_add(1, Relaxed), day, counts });
            if batch.is_none() {
                return Ok(());
            }
        }
    }
}
