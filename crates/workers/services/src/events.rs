//! Sends an event of a room to the queues that its agents name in the annotations `meshagent.events.*`.

use std::collections::BTreeSet;
use std::time::Duration;

use conclave_edge::Transaction;
use conclave_edge::jobs::AGENT_EVENT;
use conclave_proto::v1::{NewItem, SendItemsRequest, Service};
use conclave_records::{Result, rooms};
use conclave_types::QueueName;
use conclave_worker::{Attempt, Event, Job, JobKind, Next};
use serde_json::json;

use crate::records::{RoomServices, id_of, serves};
use crate::spec::{EVENT_PREFIX, Spec};

pub const KIND: JobKind = JobKind { name: AGENT_EVENT, concurrency: 64, timeout: Duration::from_secs(120) };

/// Adds the event of a room's own service to the transaction that causes it.
pub fn announce(transaction: &mut Transaction, room: &RoomServices, kind: &str, service: &Service) {
    if !service.room_uid.is_empty() {
        let data = [("service_id".into(), id_of(service)), ("service_name".into(), service.title.clone())].into();
        let event = Event {
            id: service.etag.clone(),
            kind: kind.into(),
            room_uid: service.room_uid.clone(),
            data,
            ..Event::default()
        };
        transaction.send_job(Job::new(KIND.name, &room.actor.project, &room.room, &event));
    }
}

pub async fn deliver(Attempt { edge, job, .. }: Attempt) -> Result<Next> {
    let event: Event = job.input()?;
    let room = RoomServices::open(&edge, &job.project, &job.key);
    let mut queues = BTreeSet::new();
    for service in room.all().await?.iter().filter(|service| !service.paused && serves(service, &event.room_uid)) {
        let spec = Spec::of(service)?;
        queues.extend(
            spec.subscriptions()
                .filter(|(kind, _)| *kind == event.kind)
                .filter_map(|(_, queue)| queue.parse::<QueueName>().ok()),
        );
    }
    if queues.is_empty() || rooms::find(&room.actor, &room.room, &event.room_uid).await?.is_none() {
        return Ok(Next::Done);
    }
    rooms::wake(&room.actor, &room.room, "event").await?;
    let body = json!({"event": format!("{EVENT_PREFIX}{}", event.kind), "data": event.data}).to_string();
    let item = NewItem {
        body: body.into(),
        content_type: "application/json".into(),
        message_id: event.id,
        ..Default::default()
    };
    for queue in queues {
        let request = SendItemsRequest {
            parent: format!("{}/queues/{queue}", room.path()),
            items: vec![item.clone()],
            ..Default::default()
        };
        match Box::pin(room.actor.call(request)).await {
            // A retry would repeat the event in the other queues for as long as this one stays closed.
            Err(error) if error.reason == Some(conclave_proto::v1::ErrorReason::QueueClosed) => {}
            sent => drop(sent?),
        }
    }
    Ok(Next::Done)
}
