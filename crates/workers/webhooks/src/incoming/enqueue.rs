//! Turns a verified request into an item. A body that does not fit an item becomes a file.
//!
//! The item's `message_id` drops the repeats that come within the queue's deduplication window. A mark in the system
//! room, which is written after the item, drops the later ones.

use std::time::Duration;

use bytes::Bytes;
use conclave_edge::{Transaction, last_path_segment, to_json};
use conclave_proto::v1::{IncomingWebhook, NewItem, WebhookArrival};
use conclave_records::intake::{Intake, NewFile};
use conclave_records::{Result, Store, put};
use conclave_types::limits::MAX_ITEM_BYTES;
use ring::digest::{SHA256, digest};
use serde_json::json;
use uuid::Uuid;

use super::{INCOMING, headers};
use crate::standard;

/// Time for which an event's id is remembered. Stripe retries for three days.
const MARK_LIFETIME: Duration = Duration::from_hours(4 * 24);

/// Returns false for a repeat, which sends nothing. An arrival with a `replay_time` is never one.
pub async fn enqueue(
    store: &Store<IncomingWebhook>,
    webhook: &IncomingWebhook,
    arrival: &WebhookArrival,
    body: Bytes,
) -> Result<bool> {
    let (mut item, file) = item(webhook, arrival, body);
    let mut marking = Transaction::default();
    if !arrival.event_id.is_empty() {
        let hash = hex::encode(digest(&SHA256, format!("{}/{}", webhook.uid, arrival.event_id).as_bytes()));
        let mark = format!("seen/{hash}");
        put(&mut marking, &mark, &(), Some(MARK_LIFETIME));
        if arrival.replay_time.is_none() {
            if store.read::<()>(&mark).await?.is_some() {
                return Ok(false);
            }
            item.message_id = hash;
        }
    }
    let intake = Intake {
        room: store.room.actor.edge.own_actor(&store.room.actor.project).room(INCOMING.parse(&webhook.name)?.room),
        room_uid: &webhook.room_uid,
        queue: webhook.settings.as_ref().map_or("", |settings| &settings.queue),
        cause: "webhook",
        item,
        files: Vec::from_iter(file),
    };
    let is_new = Box::pin(intake.store()).await?;
    // The item is safe, and an error would only make the sender repeat it.
    let _ = store.commit(marking).await;
    Ok(is_new)
}

fn item(webhook: &IncomingWebhook, arrival: &WebhookArrival, body: Bytes) -> (NewItem, Option<NewFile>) {
    let WebhookArrival { mut headers, content_type, event_id, .. } = arrival.clone();
    headers.insert("webhook".into(), last_path_segment(&webhook.name));
    headers.extend((!event_id.is_empty()).then(|| (standard::ID.to_owned(), headers::shortened(&event_id))));
    // A queue takes no JSON with a byte order mark, which .NET writes.
    let json = body.strip_prefix("\u{feff}".as_bytes()).filter(|_| content_type.contains("json"));
    let body = json.map_or_else(|| body.clone(), |json| body.slice_ref(json));
    if body.len() <= MAX_ITEM_BYTES {
        // Some senders test a URL with an empty body and their usual type.
        let content_type = if body.is_empty() { String::new() } else { content_type };
        return (NewItem { body, content_type, headers, ..Default::default() }, None);
    }
    let path = format!(".webhooks/{}", Uuid::new_v4());
    let reference = to_json(&json!({"file": path, "size": body.len(), "content_type": content_type}));
    headers.insert("webhook-file".into(), path.clone());
    let item =
        NewItem { body: reference.into(), content_type: "application/json".into(), headers, ..Default::default() };
    (item, Some(NewFile { path, content_type, content: vec![body] }))
}
