//! Removes agents, links and meshworks. Each removal is harmless to repeat, and a repetition completes it.

use std::time::Duration;

use conclave_proto::v1::DeleteRoomRequest;
use serde_json::json;

use super::{Answer, fields};
use crate::api::{invites, members};
use crate::error::Result;
use crate::etags;
use crate::limits::MAX_NOTES;
use crate::meshwork::Meshwork;
use crate::names;
use crate::records::key;
use crate::transaction::Transaction;

/// Time for which a removal that was interrupted keeps its agent from being edited.
const REMOVAL_TTL: Duration = Duration::from_mins(1);

/// Removes an agent with its invites, guests, notes and inbox. The upkeep then offers its tasks to the others.
pub(super) async fn agent(meshwork: &Meshwork, name: &str, etag: Option<&str>) -> Result<Answer> {
    names::check("name", name)?;
    if etag.is_some() {
        meshwork.change(|| plan_mark(meshwork, name, etag)).await?;
    }
    // The keys end first. Otherwise they would open a later agent of the same name.
    invites::revoke_open_invites_of(meshwork, name).await?;
    let guests: Vec<String> = meshwork.read(|board| {
        board.members.iter().filter(|(_, member)| member.value.agent == name).map(|(id, _)| id.clone()).collect()
    });
    for id in &guests {
        members::remove(meshwork, id).await?;
    }
    let (found, _) = meshwork.change(|| plan_removal(meshwork, name, etag)).await?;
    Ok(fields(json!({"agent": name, "found": found})))
}

/// Returns the revision of the agent, if it exists. Every change of its launch prompt raises that revision too.
async fn checked_revision(meshwork: &Meshwork, name: &str, etag: Option<&str>) -> Result<Option<u64>> {
    let Some(agent) = meshwork.read(|board| board.agents.get(name).cloned()) else { return Ok(None) };
    if etag.is_some() {
        let prompt = meshwork.room.get::<String>(&key::prompt(name)).await?.map(|prompt| prompt.value);
        etags::check(etag, || Some(etags::of_agent(&agent.value.role, prompt.as_deref())))?;
    }
    Ok(Some(agent.revision))
}

/// Keeps the agent from being edited. An edit would otherwise make the removal fail after it has revoked the guests.
async fn plan_mark(meshwork: &Meshwork, name: &str, etag: Option<&str>) -> Result<(Transaction, ())> {
    let mut transaction = Transaction::default();
    if let Some(revision) = checked_revision(meshwork, name, etag).await? {
        transaction.require(&key::agent(name), revision);
        transaction.put_with_ttl(&key::removal(name), &true, REMOVAL_TTL);
    }
    Ok((transaction, ()))
}

async fn plan_removal(meshwork: &Meshwork, name: &str, etag: Option<&str>) -> Result<(Transaction, bool)> {
    let mut transaction = Transaction::default();
    let Some(revision) = checked_revision(meshwork, name, etag).await? else {
        return Ok((transaction, false));
    };
    transaction.require(&key::agent(name), revision);
    // The condition on the counter fails if a note is added after the listing.
    let counter = format!("notes/{name}");
    meshwork.read(|board| board.delete_counter(&counter, &mut transaction));
    let notes = key::note(format!("{name}/"));
    for note in meshwork.room.list(&notes, true, MAX_NOTES as usize).await? {
        transaction.delete(&format!("{notes}{}", note.key));
    }
    for key in [
        key::removal(name),
        key::prompt(name),
        key::receipt(format!("{name}/last")),
        key::live(name),
        key::dismissed(name),
        key::claims(name),
        key::activity(name),
        key::report(name),
        key::wait(name),
        key::inbox(name),
        key::replies(name),
        key::agent(name),
    ] {
        transaction.delete(&key);
    }
    Ok((transaction, true))
}

/// Withdraws this meshwork's consent to a link, which ends messages in both directions.
pub(super) async fn link(meshwork: &Meshwork, target: &str) -> Result<Answer> {
    let removed = meshwork.change_board(|board, transaction| {
        let found = board.links.contains_key(target);
        if found {
            transaction.delete(&key::link(target));
        }
        Ok(fields(json!({"target": names::shorten(target, 64), "state": "removed", "found": found})))
    });
    removed.await
}

/// Moves a meshwork's room to the trash, and with it all data and the guests' keys.
pub(crate) async fn meshwork(meshwork: &Meshwork) -> Result<Answer> {
    let deleted = meshwork.room.call(DeleteRoomRequest { name: meshwork.room.path(), ..Default::default() }).await?;
    let trash_id = Some(deleted.trash_id).filter(|id| !id.is_empty());
    Ok(fields(json!({"meshwork": meshwork.name(), "found": true, "trash_id": trash_id})))
}
