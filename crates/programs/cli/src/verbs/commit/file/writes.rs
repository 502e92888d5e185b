//! Parses the writes in a file that describes a commit.

use anyhow::Result;
use conclave_proto::v1;
use conclave_proto::v1::commit_write::Kind;
use conclave_types::limits::MAX_PRIORITY;
use serde_json::Value;

use super::conditions::entry_condition;
use super::field::Field;
use super::{files, streams};
use crate::verbs::payload::{self, Content};

pub fn write(write: &Field<'_>) -> Result<v1::CommitWrite> {
    let kind = write.one_of([
        ("putEntry", put_entry),
        ("addToEntry", parse_add_to_entry),
        ("deleteEntry", parse_delete_entry_write),
        ("sendItems", send_items),
        ("ackDeliveries", parse_ack_deliveries),
        ("nackDeliveries", parse_nack_deliveries_write),
        ("postMessage", parse_post_message_write),
        ("pushUpdate", parse_push_update),
        ("putFile", files::put),
        ("finishUpload", files::finish_upload),
        ("moveFile", files::move_file),
        ("deleteFile", files::delete),
        ("appendToStream", streams::append),
        ("closeStream", streams::close),
        ("updateJob", streams::update_job),
    ])?;
    Ok(v1::CommitWrite { kind: Some(kind) })
}

fn put_entry(put: &Field<'_>) -> Result<Kind> {
    let [name, text, json, value, headers, ttl, condition] =
        put.fields(["name", "text", "json", "value", "headers", "ttl", "condition"])?;
    Ok(Kind::PutEntry(v1::PutEntryRequest {
        name: name.required()?,
        value: content(&text, &json, &value)?.body,
        headers: headers.or_default()?,
        ttl: ttl.parse_if_set(Field::duration)?,
        condition: condition.parse_if_set(entry_condition)?,
        ..Default::default()
    }))
}

fn parse_add_to_entry(add: &Field<'_>) -> Result<Kind> {
    let [name, delta, ttl, condition] = add.fields(["name", "delta", "ttl", "condition"])?;
    Ok(Kind::AddToEntry(v1::AddToEntryRequest {
        name: name.required()?,
        delta: delta.integer(i64::MIN..=i64::MAX)?,
        ttl: ttl.parse_if_set(Field::duration)?,
        condition: condition.parse_if_set(entry_condition)?,
        ..Default::default()
    }))
}

fn parse_delete_entry_write(delete: &Field<'_>) -> Result<Kind> {
    let [name, condition] = delete.fields(["name", "condition"])?;
    Ok(Kind::DeleteEntry(v1::DeleteEntryRequest {
        name: name.required()?,
        condition: condition.parse_if_set(entry_condition)?,
        ..Default::default()
    }))
}

fn send_items(send: &Field<'_>) -> Result<Kind> {
    let [parent, items, create] = send.fields(["parent", "items", "create"])?;
    Ok(Kind::SendItems(v1::SendItemsRequest {
        parent: parent.required()?,
        items: items.list(parse_new_item)?,
        create: create.or_default()?,
        ..Default::default()
    }))
}

fn parse_new_item(item: &Field<'_>) -> Result<v1::NewItem> {
    let [text, json, body, content_type, headers, priority, delay, deliver_time, time_to_live, group, message_id, keep] =
        item.fields([
            "text",
            "json",
            "body",
            "contentType",
            "headers",
            "priority",
            "delay",
            "deliverTime",
            "timeToLive",
            "group",
            "messageId",
            "keepResult",
        ])?;
    let content = content(&text, &json, &body)?;
    Ok(v1::NewItem {
        body: content.body,
        content_type: content_type.parse_if_set(Field::required)?.unwrap_or_else(|| content.content_type.to_owned()),
        headers: headers.or_default()?,
        priority: priority.integer(0..=MAX_PRIORITY)?,
        delay: delay.parse_if_set(Field::duration)?,
        deliver_time: deliver_time.parse_if_set(Field::timestamp)?,
        time_to_live: time_to_live.parse_if_set(Field::duration)?,
        group: group.or_default()?,
        message_id: message_id.or_default()?,
        keep_result: keep.parse_if_set(Field::duration)?,
    })
}

fn parse_ack_deliveries(ack: &Field<'_>) -> Result<Kind> {
    let [parent, deliveries] = ack.fields(["parent", "deliveries"])?;
    Ok(Kind::AckDeliveries(v1::AckDeliveriesRequest {
        parent: parent.required()?,
        deliveries: deliveries.list(|id| id.delivery_id())?,
        ..Default::default()
    }))
}

fn parse_nack_deliveries_write(nack: &Field<'_>) -> Result<Kind> {
    let [parent, deliveries, delay, reject, reason, release] =
        nack.fields(["parent", "deliveries", "delay", "reject", "reason", "release"])?;
    Ok(Kind::NackDeliveries(v1::NackDeliveriesRequest {
        parent: parent.required()?,
        deliveries: deliveries.list(|id| id.delivery_id())?,
        delay: delay.parse_if_set(Field::duration)?,
        reject: reject.or_default()?,
        reason: reason.or_default()?,
        release: release.or_default()?,
        ..Default::default()
    }))
}

fn parse_post_message_write(post: &Field<'_>) -> Result<Kind> {
    let [message, parent] = post.fields(["message", "parent"])?;
    let [message_type, text, json, body, content_type, headers] =
        message.fields(["type", "text", "json", "body", "contentType", "headers"])?;
    let content = content(&text, &json, &body)?;
    let message = v1::NewMessage {
        r#type: message_type.or_default()?,
        body: content.body,
        content_type: content_type.parse_if_set(Field::required)?.unwrap_or_else(|| content.content_type.to_owned()),
        headers: headers.or_default()?,
    };
    Ok(Kind::PostMessage(v1::PostMessageRequest {
        parent: parent.or_default()?,
        message: Some(message),
        ..Default::default()
    }))
}

fn parse_push_update(push: &Field<'_>) -> Result<Kind> {
    let [name, update, create] = push.fields(["name", "update", "create"])?;
    Ok(Kind::PushUpdate(v1::PushUpdateRequest {
        name: name.required()?,
        update: update.base64("its bytes are a Yjs update")?,
        create: create.or_default()?,
        ..Default::default()
    }))
}

/// Reads the content of an entry, item or message from whichever of `text`, `json` and `base64` is set. If none is set,
/// the content is empty. The three fields get the same media types as the flags `--text`, `--json` and `--file`.
pub fn content(text: &Field<'_>, json: &Field<'_>, base64: &Field<'_>) -> Result<Content> {
    const ADVICE: &str = r#"for plain text, use the field "text" instead"#;
    const CONFLICT: &str = "the content is given twice; use only one of text, JSON and base64";
    match (text.is_set(), json.json(), base64.is_set()) {
        (true, None, false) => Ok(payload::text(text.required()?)),
        (false, Some(value), false) => Ok(Content { body: value.to_string().into(), content_type: "application/json" }),
        (false, None, _) => {
            let body = base64.parse_if_set(|field| field.base64(ADVICE))?.unwrap_or_default();
            if base64.json().and_then(Value::as_str).is_some_and(is_lowercase_word) {
                eprintln!("notice: {}", base64.error(format!("was decoded as base64; {ADVICE}")));
            }
            Ok(Content { body, content_type: "application/octet-stream" })
        }
        (_, _, true) => Err(base64.error(CONFLICT)),
        (true, Some(_), false) => Err(json.error(CONFLICT)),
    }
}

/// True for words such as `done`, which can be valid base64 but are more likely meant as text.
fn is_lowercase_word(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_lowercase())
}
