//! Shows the results of a mailbox's outgoing mail, which MeshAgent calls deliveries.

use conclave_proto::v1::{ListSentMailRequest, SentMail};
use conclave_types::limits::MAX_PAGE_SIZE;
use futures::FutureExt;
use serde_json::{Value, json};

use super::mailboxes::{resource, window};
use super::{Failure, GET, Request, Result, Route};

pub const ROUTES: &[Route] = &[
    (GET, "mailboxes/{address}/deliveries", "mailboxes.deliveries", |request| list(request).boxed()),
    (GET, "mailboxes/{address}/deliveries/{id}", "mailboxes.deliveries", |request| get(request).boxed()),
    (GET, "mailboxes/{address}/deliveries/{id}/events", "mailboxes.deliveries", |request| events(request).boxed()),
];

/// Number of pages that a list searches. Its offset and its total need all results at once.
const MAX_PAGES: usize = 10;

async fn list(request: &Request) -> Result<Value> {
    let mut listing = ListSentMailRequest { parent: resource(request), page_size: MAX_PAGE_SIZE, ..Default::default() };
    let mut all: Vec<SentMail> = Vec::new();
    for _ in 0..MAX_PAGES {
        let page = request.actor().call(listing.clone()).await?;
        all.extend(page.sent);
        if page.next_page_token.is_empty() {
            break;
        }
        listing.page_token = page.next_page_token;
    }
    let [status, recipient, message_id] = ["status", "recipient", "message_id"].map(|name| request.query(name));
    all.retain(|sent| {
        status.as_ref().is_none_or(|status| status == status_and_event(sent).0)
            && recipient.as_ref().is_none_or(|part| sent.recipient.to_lowercase().contains(&part.to_lowercase()))
            && message_id.as_ref().is_none_or(|id| id.trim_matches(['<', '>']) == sent.message_id)
    });
    let deliveries: Vec<Value> = window(request, &all)?.iter().map(describe).collect();
    Ok(json!({"deliveries": deliveries, "total": all.len()}))
}

async fn get(request: &Request) -> Result<Value> {
    let sent = find(request).await?;
    Ok(json!({"delivery": describe(&sent)}))
}

/// Lists the only event, because the relay does not report what happens after the hand-over.
async fn events(request: &Request) -> Result<Value> {
    let sent = find(request).await?;
    let ((status, kind), time) = (status_and_event(&sent), sent.send_time.unwrap_or_default().to_string());
    let all = [json!({
        "id": sent.id, "delivery_id": sent.id, "provider": "conclave", "provider_event_id": sent.id,
        "event_type": kind, "status": status, "occurred_at": time, "received_at": time,
        "attempt_no": 1, "smtp_code": sent.code, "description": sent.reason,
    })];
    let events = window(request, &all)?;
    Ok(json!({"events": events, "total": all.len()}))
}

async fn find(request: &Request) -> Result<SentMail> {
    let id = request.parameter("id");
    let listing = ListSentMailRequest { parent: resource(request), id: id.into(), ..Default::default() };
    let page = request.actor().call(listing).await?;
    page.sent.into_iter().find(|sent| sent.id == id).ok_or_else(|| Failure::not_found("delivery", id))
}

fn describe(sent: &SentMail) -> Value {
    let ((status, _), time) = (status_and_event(sent), sent.send_time.unwrap_or_default().to_string());
    json!({
        "id": sent.id, "submission_id": sent.mail_id, "recipient": sent.recipient, "message_id": sent.message_id,
        "status": status, "submitted_at": time, "status_at": time,
        "attempt_count": 1, "smtp_code": sent.code, "description": sent.reason,
    })
}

fn status_and_event(sent: &SentMail) -> (&'static str, &'static str) {
    match sent.code {
        500.. => ("failed", "permanent_failed"),
        400.. => ("deferred", "temporary_failed"),
        _ if sent.relayed => ("accepted", "accepted"),
        _ => ("delivered", "delivered"),
    }
}
