//! Implements the tools for the scratchpad: the key-value entries that a meshwork shares.

use conclave_proto::v1::{Entry, PutEntryRequest};
use serde_json::json;

use super::{Answer, Arguments, fields, truncate_to_answer_size_limit};
use crate::actor::Actor;
use crate::error::{Code, Error, Result, check_below_limit};
use crate::etags;
use crate::limits::{MAX_PAD_BYTES, MAX_PAD_ENTRIES};
use crate::records::key;
use crate::room::format_time;
use crate::transaction::Transaction;

/// Name of the counter that holds the number of scratchpad entries.
const COUNTER: &str = "pad";

pub(super) async fn get(actor: &Actor, arguments: &Arguments) -> Result<Answer> {
    let room = &actor.meshwork.room;
    let time = |entry: &Entry| entry.update_time.map(format_time);
    if arguments.text("key").is_none() {
        let mut entries = room.list(&key::pad(""), true, MAX_PAD_ENTRIES).await?;
        entries.retain(|entry| entry.key.as_str() >= arguments.text("page").unwrap_or_default());
        let describe = |entry: &Entry| json!({"key": entry.key, "version": entry.version, "time": time(entry)});
        let mut keys: Vec<_> = entries.iter().map(describe).collect();
        truncate_to_answer_size_limit(&mut keys, actor.size.bytes);
        let next_page = entries.get(keys.len()).map(|entry| &entry.key);
        let more = Some(entries.len() - keys.len()).filter(|more| *more > 0);
        return Ok(fields(json!({"keys": keys, "more": more, "next_page": next_page})));
    }
    Ok(fields(match room.entry(&key::pad(arguments.entry_key()?)).await? {
        Some(entry) => json!({
            "found": true,
            "value": String::from_utf8_lossy(&entry.value),
            "version": entry.version,
            "etag": etags::shown(actor, || Some(etag_of(&entry))),
            "by": entry.headers.get("by"),
            "time": time(&entry),
        }),
        None => json!({"found": false}),
    }))
}

pub(super) async fn set(actor: &Actor, arguments: &Arguments, transaction: &mut Transaction) -> Result<Answer> {
    let value = arguments.bounded("value", MAX_PAD_BYTES)?.unwrap_or_default();
    let key = key::pad(arguments.entry_key()?);
    let entry = actor.meshwork.room.entry(&key).await?;
    etags::check(arguments.if_etag(), || entry.as_ref().map(etag_of))?;
    let Entry { version, revision, .. } = entry.unwrap_or_default();
    if arguments.number("if_version").is_some_and(|expected| expected != version) {
        let message = format!("the entry has version {version}; read it again and merge your change");
        return Err(Error::new(Code::VersionConflict, message).with("version", version));
    }
    if version == 0 {
        actor.meshwork.read(|board| {
            let count = board.counter(COUNTER);
            check_below_limit("scratchpad entries", count as usize, MAX_PAD_ENTRIES, "delete one")
                .map(|()| board.set_counter(COUNTER, count + 1, transaction))
        })?;
    }
    transaction.require(&key, revision);
    let headers = [("by".to_owned(), actor.agent.clone())].into();
    transaction.put_entry(&key, PutEntryRequest { value: value.to_owned().into(), headers, ..Default::default() });
    Ok(fields(json!({"version": version + 1})))
}

pub(super) async fn delete(actor: &Actor, arguments: &Arguments, transaction: &mut Transaction) -> Result<Answer> {
    let key = key::pad(arguments.entry_key()?);
    let entry = actor.meshwork.room.entry(&key).await?;
    etags::check(arguments.if_etag(), || entry.as_ref().map(etag_of))?;
    if let Some(entry) = &entry {
        transaction.require(&key, entry.revision);
        transaction.delete(&key);
        actor.meshwork.read(|board| board.set_counter(COUNTER, board.counter(COUNTER).saturating_sub(1), transaction));
    }
    Ok(fields(json!({"found": entry.is_some()})))
}

fn etag_of(entry: &Entry) -> String {
    etags::of_text(&String::from_utf8_lossy(&entry.value))
}
