//! Adds, lists and removes the people of a meshwork. A person is an account of the project.

use http::Uri;
use serde_json::json;

use super::body::Fields;
use crate::caller::Caller;
use crate::error::{Error, Result, check_below_limit};
use crate::etags;
use crate::limits::{MAX_PEOPLE, MAX_ROLE_BYTES};
use crate::meshwork::Meshwork;
use crate::records::{OWNER, PERSON, Person, key};
use crate::room::revision_of;
use crate::tools::{Answer, fields};
use crate::web;

/// Longest name of a participant.
const MAX_NAME_BYTES: usize = 128;

pub(super) async fn list(caller: &Caller, meshwork: &str) -> Result<Answer> {
    let (meshwork, _) = caller.open_as_member(meshwork).await?;
    let people: Vec<_> = meshwork
        .read(|board| board.people_and_roles().map(|(name, role)| json!({"name": name, "role": role})).collect());
    Ok(fields(json!({"people": people})))
}

/// Adds a person, or changes the person's role.
pub(super) async fn add(caller: &Caller, meshwork: &str, mut body: Fields) -> Result<Answer> {
    caller.require_account()?;
    let name = body.required_text("name", MAX_NAME_BYTES + 1)?;
    let role = body.text("role", MAX_ROLE_BYTES)?;
    let etag = body.text("if_etag", etags::MAX_BYTES)?;
    body.finish("name, role and if_etag")?;
    let meshwork = open_to_change(caller, meshwork, &name).await?;
    let account = account_of(&meshwork, &name)?;
    let added = meshwork.change_board(|board, transaction| {
        let known = board.people.get(account);
        if known.is_none() {
            check_below_limit("people", board.people.len(), MAX_PEOPLE, "remove one")?;
            // The counter's condition keeps concurrent additions within the limit.
            board.set_counter("people", board.people.len() as u64 + 1, transaction);
        }
        let role = role.as_ref().or(known.map(|person| &person.value.role)).cloned().unwrap_or_default();
        // A retry finds the role that it has set.
        if known.is_none_or(|person| person.value.role != role) {
            etags::check(etag.as_deref(), || known.map(|person| etags::of_text(&person.value.role)))?;
        }
        transaction.require(&key::person(account), revision_of(known));
        transaction.put(&key::person(account), &Person { role });
        Ok(fields(json!({"name": format!("{PERSON}{account}"), "created": known.is_none()})))
    });
    let resource = format!("{}/people/{account}", meshwork.room.path());
    added.await.inspect(|_| caller.usage.changed("mesh.add_person", &resource))
}

pub(super) async fn remove(caller: &Caller, meshwork: &str, uri: &Uri) -> Result<Answer> {
    caller.require_account()?;
    let name = web::query(uri, "name").ok_or_else(|| Error::invalid("name", "is missing"))?;
    let meshwork = open_to_change(caller, meshwork, &name).await?;
    let account = account_of(&meshwork, &name)?;
    let removed = meshwork.change_board(|board, transaction| {
        let name = format!("{PERSON}{account}");
        transaction.delete(&key::inbox(&name));
        transaction.delete(&key::person(account));
        Ok(fields(json!({"name": name, "found": board.people.contains_key(account)})))
    });
    let resource = format!("{}/people/{account}", meshwork.room.path());
    removed.await.inspect(|_| caller.usage.changed("mesh.remove_person", &resource))
}

/// Opens the meshwork for its owner, or for an administrator of the project who joins or leaves.
async fn open_to_change(caller: &Caller, meshwork: &str, person: &str) -> Result<Meshwork> {
    if caller.is_admin() && caller.covers(meshwork) && person.strip_prefix(PERSON).unwrap_or(person) == caller.name {
        return Ok(Meshwork::open(caller.room(meshwork)).await?.0);
    }
    caller.open(meshwork).await
}

/// Returns the account that `NAME` or `@NAME` stands for.
fn account_of<'a>(meshwork: &Meshwork, name: &'a str) -> Result<&'a str> {
    let account = name.strip_prefix(PERSON).unwrap_or(name);
    if !(1..=MAX_NAME_BYTES).contains(&account.len()) || account.contains(|c: char| c == '/' || c.is_control()) {
        let rule = format!("must have 1 to {MAX_NAME_BYTES} bytes, without `/` and control characters");
        return Err(Error::invalid("name", rule));
    }
    if OWNER.strip_prefix(PERSON) == Some(account) || account == meshwork.identity()?.owner {
        return Err(Error::invalid(
            "name",
            "stands for the owner, who always belongs to the team; name another account",
        ));
    }
    Ok(account)
}
