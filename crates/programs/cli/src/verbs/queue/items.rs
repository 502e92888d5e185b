//! Formats queue items and deliveries as table rows or JSON objects.

use anyhow::Result;
use conclave_proto::time::ms_of_duration;
use conclave_proto::v1;
use prost_types::Timestamp;
use serde_json::{Map, Value, json};

use crate::flags::Output;
use crate::verbs::{body, print};

const DELIVERY_COLUMNS: [&str; 7] = ["delivery", "send_time", "sender", "priority", "group", "headers", "body"];
const ITEM_COLUMNS: [&str; 8] = ["item", "attempts", "send_time", "sender", "priority", "group", "standing", "body"];

/// Formats received deliveries. Prints each body in full, because acknowledging an item deletes it and the user may not
/// see the body again.
pub fn deliveries(output: Output, deliveries: &[v1::Delivery]) -> Result<String> {
    match output {
        Output::Json => print::document(&Value::Array(deliveries.iter().map(delivery_to_json).collect())),
        Output::Table => {
            let row = |delivery: &v1::Delivery| {
                vec![
                    json!(delivery_id(delivery)),
                    time(delivery.send_time.as_ref()),
                    json!(delivery.sender),
                    json!(delivery.priority),
                    given(&delivery.group),
                    json!(Some(&delivery.headers).filter(|headers| !headers.is_empty())),
                    json!(body::line(&delivery.body)),
                ]
            };
            Ok(print::table(&DELIVERY_COLUMNS, &deliveries.iter().map(row).collect::<Vec<_>>()))
        }
    }
}

/// Renders peeked items.
pub fn items(output: Output, items: &[v1::QueueItem]) -> Result<String> {
    match output {
        Output::Json => print::document(&Value::Array(items.iter().map(queue_item_to_json).collect())),
        Output::Table => {
            let row = |item: &v1::QueueItem| {
                let content = item.content.clone().unwrap_or_default();
                vec![
                    json!(item.item),
                    json!(item.attempts),
                    time(item.send_time.as_ref()),
                    json!(item.sender),
                    json!(content.priority),
                    given(&content.group),
                    given(&standing(item)),
                    json!(body::excerpt(&content.body)),
                ]
            };
            Ok(print::table(&ITEM_COLUMNS, &items.iter().map(row).collect::<Vec<_>>()))
        }
    }
}

/// Formats one queue item. As a table, the output includes the item's state and its whole body. A listing of several
/// items omits both.
pub fn item(output: Output, item: &v1::QueueItem) -> Result<String> {
    match output {
        Output::Json => print::document(&queue_item_to_json(item)),
        Output::Table => {
            let content = item.content.clone().unwrap_or_default();
            let (columns, row): (Vec<_>, Vec<_>) = [
                ("item", json!(item.item)),
                ("state", json!(state(item.state()))),
                ("attempts", json!(item.attempts)),
                ("send_time", time(item.send_time.as_ref())),
                ("sender", json!(item.sender)),
                ("priority", json!(content.priority)),
                ("group", given(&content.group)),
                ("standing", given(&standing(item))),
                ("body", json!(body::line(&content.body))),
            ]
            .into_iter()
            .unzip();
            Ok(print::table(&columns, &[row]))
        }
    }
}

/// Returns the column headings that `queue tail --ack` prints.
pub fn column_headings_for_tail_ack() -> String {
    format_tail_row("DELIVERY", "SEND TIME", "SENDER", "BODY")
}

/// Formats one delivery as a line of `tail --ack`.
pub fn format_tail_delivery(output: Output, delivery: &v1::Delivery) -> String {
    match output {
        Output::Json => delivery_to_json(delivery).to_string(),
        Output::Table => {
            let time = delivery.send_time.map_or_else(|| "-".to_owned(), |time| time.to_string());
            format_tail_row(&delivery_id(delivery), &time, &delivery.sender, &body::line(&delivery.body))
        }
    }
}

/// Returns the column headings that `queue tail` prints when run without `--ack`.
pub fn tail_command_headings_without_ack() -> String {
    format_tail_row("ITEM", "SEND TIME", "SENDER", "BODY")
}

/// Formats one item as the line that `queue tail` prints when run without `--ack`.
pub fn format_item_for_tail_command(output: Output, item: &v1::QueueItem) -> String {
    match output {
        Output::Json => queue_item_to_json(item).to_string(),
        Output::Table => {
            let time = item.send_time.map_or_else(|| "-".to_owned(), |time| time.to_string());
            let body = item.content.as_ref().map(|content| body::line(&content.body)).unwrap_or_default();
            format_tail_row(&item.item.to_string(), &time, &item.sender, &body)
        }
    }
}

/// Formats a table row with fixed column widths that fit typical values. Rows are printed as items arrive, so the
/// widths cannot be computed from all rows.
fn format_tail_row(delivery: &str, time: &str, sender: &str, body: &str) -> String {
    format!("{delivery:<10}  {time:<24}  {sender:<12}  {body}").trim_end().to_owned()
}

pub fn delivery_id(delivery: &v1::Delivery) -> String {
    delivery.id.as_ref().map(|id| format!("{}.{}", id.item, id.attempt)).unwrap_or_default()
}

pub fn delivery_to_json(delivery: &v1::Delivery) -> Value {
    let id = delivery.id.unwrap_or_default();
    let (body, encoding) = body::value(&delivery.body, &delivery.content_type);
    json!({
        "delivery": delivery_id(delivery), "item": id.item, "attempt": id.attempt,
        "body": body, "encoding": encoding, "content_type": delivery.content_type, "headers": delivery.headers,
        "send_time": time(delivery.send_time.as_ref()), "sender": delivery.sender, "send_revision": delivery.revision,
        "lease_remaining_ms": delivery.lease_remaining.as_ref().and_then(ms_of_duration),
        "priority": delivery.priority, "group": delivery.group, "message_id": delivery.message_id,
        "dead_letter": delivery.dead_letter.as_ref().map(dead_letter),
    })
}

fn queue_item_to_json(item: &v1::QueueItem) -> Value {
    let content = item.content.clone().unwrap_or_default();
    let (body, encoding) = body::value(&content.body, &content.content_type);
    let mut fields = Map::new();
    let mut put = |name: &str, value: Value| fields.insert(name.to_owned(), value);
    put("item", json!(item.item));
    put("state", json!(state(item.state())));
    put("attempts", json!(item.attempts));
    put("body", body);
    put("encoding", json!(encoding));
    put("content_type", json!(content.content_type));
    put("headers", json!(content.headers));
    put("send_time", time(item.send_time.as_ref()));
    put("sender", json!(item.sender));
    put("send_revision", json!(item.revision));
    put("priority", json!(content.priority));
    put("group", json!(content.group));
    put("message_id", json!(content.message_id));
    put("ready_time", time(item.ready_time.as_ref()));
    put("expire_time", time(item.expire_time.as_ref()));
    put("consumer", given(&item.consumer));
    put("lease_end_time", time(item.lease_end_time.as_ref()));
    put("dead_letter", json!(item.dead_letter.as_ref().map(dead_letter)));
    Value::Object(fields)
}

/// Describes an item's lease, ready time, expiry and dead-letter reason for table output.
fn standing(item: &v1::QueueItem) -> String {
    let mut said = Vec::new();
    if let Some(end) = item.lease_end_time {
        said.push(format!("held by {} until {end}", item.consumer));
    }
    if let Some(ready) = item.ready_time {
        said.push(format!("ready at {ready}"));
    }
    if let Some(expires) = item.expire_time {
        said.push(format!("gone at {expires}"));
    }
    if let Some(dead) = &item.dead_letter {
        let because = dead.failures.last().map(|last| last.reason.as_str()).filter(|reason| !reason.is_empty());
        let because = because.map(|reason| format!(": {}", body::line(reason.as_bytes()))).unwrap_or_default();
        said.push(format!("died in {}, {}{because}", dead.queue, dead_letter_reason(dead.reason())));
    }
    said.join("; ")
}

fn dead_letter(dead: &v1::DeadLetter) -> Value {
    let failure = |failed: &v1::FailedDelivery| {
        json!({
            "attempt": failed.attempt, "consumer": failed.consumer, "time": time(failed.time.as_ref()),
            "kind": failure(failed.kind()), "reason": failed.reason,
        })
    };
    json!({
        "queue": dead.queue, "item": dead.item, "time": time(dead.time.as_ref()), "reason": dead_letter_reason(dead.reason()),
        "attempts": dead.attempts, "group": dead.group,
        "failures": dead.failures.iter().map(failure).collect::<Vec<_>>(),
    })
}

fn state(state: v1::ItemState) -> &'static str {
    match state {
        v1::ItemState::Unspecified => "unknown",
        v1::ItemState::Ready => "ready",
        v1::ItemState::Leased => "leased",
        v1::ItemState::Delayed => "delayed",
        v1::ItemState::Grouped => "grouped",
    }
}

fn dead_letter_reason(reason: v1::dead_letter::Reason) -> &'static str {
    use v1::dead_letter::Reason;
    match reason {
        Reason::Unspecified => "unknown",
        Reason::TooManyAttempts => "too many attempts",
        Reason::Rejected => "rejected",
    }
}

fn failure(kind: v1::failed_delivery::Kind) -> &'static str {
    use v1::failed_delivery::Kind;
    match kind {
        Kind::Unspecified => "unknown",
        Kind::LeaseEnded => "lease ended",
        Kind::Nacked => "nacked",
        Kind::Rejected => "rejected",
    }
}

fn time(time: Option<&Timestamp>) -> Value {
    json!(time.map(Timestamp::to_string))
}

fn given(text: &str) -> Value {
    json!(Some(text).filter(|text| !text.is_empty()))
}

#[cfg(test)]
mod tests;
