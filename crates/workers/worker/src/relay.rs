//! Moves the events of every shard's outbox into the job queues.
//!
//! A batch is confirmed only after its jobs are stored, so a crash repeats it. The queues drop the repeated jobs.

use std::sync::Arc;
use std::time::Duration;

use conclave_client::ClientError;
use conclave_edge::jobs::Submission;
use conclave_edge::{Edge, Outcome};
use conclave_proto::time::{duration_of_ms, timestamp_from_protobuf};
use conclave_proto::v1::{OutboxEvent, ReceiveOutboxEventsRequest};
use conclave_types::limits::MAX_RECEIVE_WAIT_MS;
use conclave_types::system::{MAX_OUTBOX_BATCH, SUBMITTED};
use futures::future::join_all;
use tokio::sync::Semaphore;
use tokio::time::sleep;
use tracing::Instrument;

use crate::distant::Checks;
use crate::retry::Retry;
use crate::turns::Turns;
use crate::worker::Listener;
use crate::{Dispatch, Event, queues};

/// Pause after a batch that was not full, so that a busy shard pays for one confirmation per many events.
const LINGER: Duration = Duration::from_millis(50);

pub(crate) struct Relay {
    pub edge: Edge,
    pub lease: Duration,
    pub listeners: Vec<Listener>,
    pub turns: Arc<Turns>,
    pub checks: Arc<Checks>,
}

impl Relay {
    /// Follows all shards until the worker stops. Calls `ready` once each shard has answered.
    pub async fn run(self, shards: u16, ready: Box<dyn FnOnce() + Send>) {
        let answered = Semaphore::new(0);
        let following = join_all((0..shards).map(|shard| self.follow(shard, &answered)));
        let reporting = async {
            if answered.acquire_many(shards.into()).await.is_ok() {
                ready();
            }
        };
        self.edge.closing().run_until_cancelled(futures::future::join(following, reporting)).await;
    }

    async fn follow(&self, shard: u16, answered: &Semaphore) {
        let mut retry = Retry::new("outbox");
        let lease = self.lease.try_into().ok();
        let mut request = ReceiveOutboxEventsRequest { parent: format!("shards/{shard}"), lease, ..Default::default() };
        loop {
            match Box::pin(self.relay_next_batch(&mut request, answered)).await {
                Ok(()) => retry.succeeded(),
                Err(error) => retry.failed(&error).await,
            }
        }
    }

    /// Relays one batch, and changes `request` so that it confirms the batch.
    async fn relay_next_batch(
        &self,
        request: &mut ReceiveOutboxEventsRequest,
        answered: &Semaphore,
    ) -> Result<(), ClientError> {
        let client = queues::room(&self.edge, 0).actor.client()?;
        let events = client.call(request.clone()).await?.events;
        // Only the first request does not wait.
        if request.wait.replace(duration_of_ms(MAX_RECEIVE_WAIT_MS)).is_none() {
            answered.add_permits(1);
        }
        let Some(last) = events.last().map(|event| event.id.clone()) else { return Ok(()) };
        let is_full = events.len() >= MAX_OUTBOX_BATCH;
        let operation = self.edge.operation("outbox", &Default::default());
        let relayed = self.relay(events).instrument(operation.span()).await;
        operation.finish(if relayed.is_ok() { Outcome::Ok } else { Outcome::Failed });
        relayed?;
        request.handled_through = last;
        if !is_full {
            sleep(LINGER).await;
        }
        Ok(())
    }

    async fn relay(&self, batch: Vec<OutboxEvent>) -> Result<(), ClientError> {
        let (events, mut dispatches) = unpack(batch);
        for listener in &self.listeners {
            dispatches.extend(listener(self.edge.clone(), events.clone()).await?);
        }
        queues::send(&self.edge, dispatches, &self.turns, &self.checks).await
    }
}

/// Separates the events for the listeners from the jobs that system rooms have submitted.
fn unpack(batch: Vec<OutboxEvent>) -> (Arc<[Event]>, Vec<Dispatch>) {
    let mut events = Vec::new();
    let mut dispatches = Vec::new();
    for OutboxEvent { id, r#type: kind, time, project, room, room_uid, participant, data } in batch {
        let time_ms = time.as_ref().and_then(timestamp_from_protobuf).map_or(0, |time| time.0);
        if kind != SUBMITTED {
            events.push(Event { id, kind, time_ms, project, room, room_uid, participant, data });
            continue;
        }
        match data.get("value").and_then(|value| serde_json::from_str(value).ok()) {
            Some(Submission::Job(job)) => dispatches.push(Dispatch { cause: id, job }),
            Some(Submission::Event(event)) => events.push(Event { id, time_ms, ..event }),
            None => tracing::error!(id, "skipping a submission that cannot be read"),
        }
    }
    (events.into(), dispatches)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Job;

    fn submitted(id: &str, value: &str) -> OutboxEvent {
        let data = [("value".to_owned(), value.to_owned())].into();
        OutboxEvent { id: id.into(), r#type: SUBMITTED.into(), data, ..Default::default() }
    }

    #[test]
    fn stored_submissions_become_jobs_and_events_and_a_bad_one_blocks_nothing() {
        let (events, dispatches) = unpack(vec![
            submitted("1", "nonsense"),
            submitted("2", r#"{"job":{"kind":"k","project":"p","key":"a","due_ms":5,"payload":7}}"#),
            submitted("3", r#"{"event":{"kind":"run.started"}}"#),
            OutboxEvent { id: "4".into(), r#type: "room.created".into(), ..Default::default() },
        ]);
        assert_eq!(dispatches, [Dispatch { cause: "2".into(), job: Job::new("k", "p", "a", &7).due_at(5) }]);
        let events: Vec<_> = events.iter().map(|event| format!("{} {}", event.id, event.kind)).collect();
        assert_eq!(events, ["3 run.started", "4 room.created"]);
    }
}
