//! Implements an agent's private notes: `remember`, `recall` and `forget`.

use serde_json::{Map, json};

use super::{Answer, Arguments, fields};
use crate::actor::Actor;
use crate::error::{Code, Error, Result};
use crate::etags;
use crate::limits::{MAX_NOTE_BYTES, MAX_NOTES};
use crate::records::key;
use crate::room::Stored;
use crate::transaction::Transaction;

/// Returns the agent whose notes a call concerns. Only `edit_memory` and the management API can name another agent.
fn keeper<'a>(actor: &'a Actor, arguments: &'a Arguments) -> &'a str {
    arguments.text("agent_name").unwrap_or(&actor.agent)
}

/// Adds a write to `transaction` that stores a private note.
pub(super) async fn remember(actor: &Actor, arguments: &Arguments, transaction: &mut Transaction) -> Result<Answer> {
    let agent = keeper(actor, arguments);
    let revision = actor.meshwork.read(|board| board.agent(agent).map(|agent| agent.revision))?;
    transaction.require(&key::agent(agent), revision);
    let value = arguments.bounded("value", MAX_NOTE_BYTES)?.unwrap_or_default();
    let (key, replaced) = add_note_revision_condition(actor, agent, arguments, transaction).await?;
    if !replaced {
        actor.meshwork.read(|board| {
            let counter = format!("notes/{agent}");
            if board.counter(&counter) >= MAX_NOTES {
                let message = format!("there are {MAX_NOTES} notes already; delete one with meshcode_forget");
                return Err(Error::new(Code::MemoryFull, message).with("limit", MAX_NOTES));
            }
            board.set_counter(&counter, board.counter(&counter) + 1, transaction);
            Ok(())
        })?;
    }
    transaction.put(&key, &value);
    Ok(fields(json!({"replaced": replaced})))
}

pub(super) async fn forget(actor: &Actor, arguments: &Arguments, transaction: &mut Transaction) -> Result<Answer> {
    let agent = keeper(actor, arguments);
    let (key, found) = add_note_revision_condition(actor, agent, arguments, transaction).await?;
    if found {
        let counter = format!("notes/{agent}");
        actor
            .meshwork
            .read(|board| board.set_counter(&counter, board.counter(&counter).saturating_sub(1), transaction));
        transaction.delete(&key);
    }
    Ok(fields(json!({"found": found})))
}

/// Makes the transaction conditional on an agent's note being unchanged since this function read it. Returns the note's
/// key, and whether the note exists.
async fn add_note_revision_condition(
    actor: &Actor,
    agent: &str,
    arguments: &Arguments,
    transaction: &mut Transaction,
) -> Result<(String, bool)> {
    let key = key::note(format!("{agent}/{}", arguments.entry_key()?));
    let entry = actor.meshwork.room.entry(&key).await?;
    let note = || entry.as_ref().and_then(Stored::<String>::decode);
    etags::check(arguments.if_etag(), || note().map(|note| etags::of_text(&note.value)))?;
    transaction.require(&key, entry.as_ref().map_or(0, |entry| entry.revision));
    Ok((key, entry.is_some()))
}

pub(super) async fn recall(actor: &Actor, arguments: &Arguments) -> Result<Answer> {
    let (room, prefix) = (&actor.meshwork.room, key::note(format!("{}/", keeper(actor, arguments))));
    if arguments.text("key").is_some() {
        let note = room.get::<String>(&format!("{prefix}{}", arguments.entry_key()?)).await?;
        let etag = etags::shown(actor, || note.as_ref().map(|note| etags::of_text(&note.value)));
        return Ok(fields(json!({"found": note.is_some(), "value": note.map(|note| note.value), "etag": etag})));
    }
    let entries = room.list(&prefix, false, MAX_NOTES as usize).await?;
    let (mut memories, mut omitted) = (Map::new(), Vec::new());
    // Count the bytes of all keys first. The answer lists every key, even one whose value is omitted because of the
    // answer's size limit.
    let mut bytes: usize = entries.iter().map(|entry| entry.key.len()).sum();
    for entry in &entries {
        match Stored::<String>::decode(entry).filter(|_| bytes + entry.value.len() <= actor.size.bytes) {
            Some(note) => {
                bytes += entry.value.len();
                memories.insert(entry.key.clone(), note.value.into());
            }
            None => omitted.push(&entry.key),
        }
    }
    let omitted = (!omitted.is_empty()).then_some(omitted);
    Ok(fields(json!({"memories": memories, "count": entries.len(), "omitted": omitted})))
}
