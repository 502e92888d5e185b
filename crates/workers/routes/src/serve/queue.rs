//! Turns a request into a queue item. The status 202 follows the item's commit.

use std::collections::BTreeMap;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use conclave_edge::{Actor, Body, web};
use conclave_proto::v1::{NewItem, SendItemsRequest};
use conclave_records::rooms;
use conclave_types::limits::MAX_ITEM_BYTES;
use http::{Method, Response, StatusCode};
use serde_json::json;
use sha2::{Digest, Sha256};

use super::awake::CAUSE;
use super::failure::{Failure, Result, empty, wrong_method};
use super::visit::Visit;

/// Sends the body as it is. Refuses other methods than POST, so that crawlers do not fill the queue.
pub async fn send(visit: &Visit, queue: &str, body: Body) -> Result<Response<Body>> {
    if visit.head.method != Method::POST {
        return Ok(wrong_method("POST"));
    }
    let body = web::read_body(body, MAX_ITEM_BYTES).await?;
    // The gateway counts the bytes of a call with the visitor's credential.
    if visit.caller.is_none() {
        visit.account.received(body.len());
    }
    let item = NewItem { body, content_type: header(visit, "content-type"), ..Default::default() };
    commit(visit, &visit.actor(), queue, item).await
}

/// Sends `{"body": TEXT}`, as the annotation of a service's port asks.
pub async fn send_wrapped(visit: &Visit, queue: &str, body: Body, event_id: Option<String>) -> Result<Response<Body>> {
    let body = web::read_body(body, MAX_ITEM_BYTES).await?;
    visit.account.received(body.len());
    let text = str::from_utf8(&body).map_err(|_| Failure::new(StatusCode::BAD_REQUEST, "the body must be UTF-8"))?;
    let body = json!({"body": text}).to_string();
    if body.len() > MAX_ITEM_BYTES {
        return Err(web::Refusal::TooLarge { limit: MAX_ITEM_BYTES }.into());
    }
    let item = NewItem { body: body.into(), content_type: "application/json".into(), ..Default::default() };
    let message_id =
        event_id.map(|id| format!("event/{}", BASE64_STANDARD.encode(Sha256::digest(id)))).unwrap_or_default();
    commit(visit, &visit.owner, queue, NewItem { message_id, ..item }).await
}

async fn commit(visit: &Visit, sender: &Actor, queue: &str, item: NewItem) -> Result<Response<Body>> {
    let path = visit.head.uri.path_and_query().map(ToString::to_string).unwrap_or_default();
    let headers = BTreeMap::from([("route".to_owned(), visit.route.domain.clone()), ("path".to_owned(), path)]);
    // The prefix keeps a visitor from suppressing the items of other senders.
    let key = Some(header(visit, "idempotency-key")).filter(|key| !key.is_empty());
    let message_id = key.map(|key| format!("route/{key}")).unwrap_or(item.message_id);
    // Wait for the run, so that no crash leaves the item in a sleeping room.
    rooms::wake(&visit.owner, &visit.route.room, CAUSE).await?;
    let parent = format!("rooms/{}/queues/{queue}", visit.route.room);
    let items = vec![NewItem { headers, message_id, ..item }];
    sender.call(SendItemsRequest { parent, items, ..Default::default() }).await?;
    Ok(empty(StatusCode::ACCEPTED))
}

fn header(visit: &Visit, name: &str) -> String {
    visit.head.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default().to_owned()
}
