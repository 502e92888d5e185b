//! Creates, lists, revokes and redeems invites.
//!
//! A guest redeems an invite for a key. Invite and key are stored together as one room key that grants no permissions.
//! The room key only proves who the guest is. The guest's `Member` record decides what the guest may do.

use std::sync::Arc;
use std::time::Duration;

use conclave_client::ClientError;
use conclave_proto::v1::{self, CreateRoomKeyRequest, CredentialKind, ErrorReason, RedeemInviteRequest};
use prost_types::Timestamp;
use serde_json::json;

use super::body::Fields;
use super::join_page;
use super::members::revoke_room_key;
use crate::caller::{Caller, last_path_segment};
use crate::error::{Code, Error, Result};
use crate::limits::MAX_ROLE_BYTES;
use crate::meshwork::Meshwork;
use crate::names::{self, random_id};
use crate::records::{Invite, InviteState, Member, key};
use crate::room::{Room, Stored, format_time};
use crate::shared::Shared;
use crate::tools::{Answer, fields, manage};
use crate::transaction::Transaction;

const DEFAULT_DAYS: u64 = 7;
/// Maximum lifetime in days of an invite, and of a guest's key that expires. The limit equals the longest time to live
/// that a key-value entry can have.
pub(super) const MAX_DAYS: u64 = 366;
const MAX_DISPLAY_NAME_BYTES: usize = 128;
const MAX_INVITE_BYTES: usize = 256;
/// Maximum number of invites in a listing.
const MAX_LISTED: usize = 10_000;

pub(super) fn days(count: u64) -> Duration {
    Duration::from_secs(count * 24 * 60 * 60)
}

fn save(number: u32, invite: &Invite, transaction: &mut Transaction) {
    transaction.put_with_ttl(&key::invite(number), invite, days(MAX_DAYS));
}

pub(super) fn expiry_of(invite: &Invite) -> String {
    format_time(Timestamp { seconds: invite.expires, nanos: 0 })
}

pub(super) async fn create(caller: &Caller, meshwork: &str, mut body: Fields, base_url: &str) -> Result<Answer> {
    caller.require_account()?;
    let (agent, role) = (body.required_text("agent", 63)?, body.text("role", MAX_ROLE_BYTES)?);
    let lifetime = days(body.count("days", MAX_DAYS)?.unwrap_or(DEFAULT_DAYS));
    let key_days = body.count("key_days", MAX_DAYS)?;
    body.finish("agent, role, days and key_days")?;
    names::check("agent", &agent)?;
    let meshwork = caller.open(meshwork).await?;
    let role = role.as_deref().unwrap_or("guest");
    let added = meshwork.change_board(|board, transaction| {
        manage::add_agent_if_missing(board, &agent, role, transaction)?;
        Ok(board.agents.get(&agent).map_or(role, |existing| &existing.value.role).to_owned())
    });
    let role = added.await?;
    let request = CreateRoomKeyRequest {
        parent: meshwork.room.path(),
        participant: format!("guest-{}", &random_id()[..12]),
        role: "agent".into(),
        prefix: "mc_".into(),
        ttl: key_days.and_then(|count| days(count).try_into().ok()),
        invite: Some(v1::Invite { prefix: "mc_inv_".into(), ttl: lifetime.try_into().ok() }),
        ..Default::default()
    };
    let created = caller.create_room_key(request).await?;
    let number = parse_room_key_number(&created.name)?;
    let expires = caller.shared.edge.now_seconds() as i64 + lifetime.as_secs() as i64;
    let invite = Invite { agent, role, state: InviteState::Open, expires, key_days };
    let mut transaction = Transaction::default();
    save(number, &invite, &mut transaction);
    transaction.commit(&meshwork.room).await?;
    Ok(fields(json!({
        "id": format!("{}.{number}", meshwork.name()),
        "invite": created.key,
        "url": format!("{base_url}{}{}", join_page::PREFIX, created.key),
        "agent": invite.agent,
        "expires": expiry_of(&invite),
    })))
}

pub(super) async fn list(caller: &Caller, meshwork: &str) -> Result<Answer> {
    caller.require_account()?;
    let mut entries = caller.open(meshwork).await?.room.list(&key::invite(""), false, MAX_LISTED).await?;
    entries.sort_by_key(|entry| entry.create_revision);
    let describe = |entry: &v1::Entry| {
        let invite = Stored::<Invite>::decode(entry)?.value;
        let has_expired =
            invite.state == InviteState::Open && invite.expires <= caller.shared.edge.now_seconds() as i64;
        Some(json!({
            "id": format!("{meshwork}.{}", entry.key),
            "agent": invite.agent,
            "role": invite.role,
            "state": if has_expired { json!("expired") } else { json!(invite.state) },
            "expires": expiry_of(&invite),
        }))
    };
    Ok(fields(json!({"invites": entries.iter().filter_map(describe).collect::<Vec<_>>()})))
}

pub(super) async fn revoke(caller: &Caller, id: &str) -> Result<Answer> {
    caller.require_account()?;
    let (meshwork, number) = id.split_once('.').ok_or_else(unknown)?;
    let number: u32 = number.parse().map_err(|_| unknown())?;
    revoke_number(&caller.open(meshwork).await?, number).await?;
    Ok(fields(json!({"id": id, "state": "revoked"})))
}

pub(crate) async fn revoke_open_invites_of(meshwork: &Meshwork, agent: &str) -> Result<()> {
    for entry in meshwork.room.list(&key::invite(""), false, MAX_LISTED).await? {
        let invite = Stored::<Invite>::decode(&entry).map(|invite| invite.value);
        if invite.is_some_and(|invite| invite.agent == agent && invite.state == InviteState::Open) {
            revoke_number(meshwork, parse_room_key_number(&entry.key)?).await?;
        }
    }
    Ok(())
}

fn unknown() -> Error {
    Error::new(Code::NotFound, "there is no such invite; `conclave mesh invites` lists them")
}

async fn revoke_number(meshwork: &Meshwork, number: u32) -> Result<()> {
    let attempt = || async {
        let Stored { value: invite, revision, .. } =
            meshwork.room.get::<Invite>(&key::invite(number)).await?.ok_or_else(unknown)?;
        if invite.state == InviteState::Used {
            let remedy = format!("the invite was used; run `conclave mesh revoke-member {} {number}`", meshwork.name());
            return Err(Error::new(Code::InviteUsed, remedy).with("member", number.to_string()));
        }
        let mut transaction = Transaction::default();
        transaction.require(&key::invite(number), revision);
        save(number, &Invite { state: InviteState::Revoked, ..invite }, &mut transaction);
        Ok((transaction, ()))
    };
    meshwork.change(attempt).await?;
    revoke_room_key(&meshwork.room, number).await
}

/// Exchanges the invite for a room key, and then adds the guest as a member of the meshwork. If the gateway dies
/// between the two steps, a repeated request completes the work.
pub(super) async fn join(shared: &Arc<Shared>, mut body: Fields, base_url: &str) -> Result<Answer> {
    let text = body.required_text("invite", MAX_INVITE_BYTES)?;
    let display_name = body.text("display_name", MAX_DISPLAY_NAME_BYTES)?.unwrap_or_else(|| "guest".into());
    let request_id = body.text("request_id", 64)?.unwrap_or_default();
    body.finish("invite, display_name and request_id")?;
    let (room, number, _) = find(shared, text.trim()).await?;
    let request = RedeemInviteRequest { parent: room.path(), invite: text.trim().to_owned(), request_id };
    let redeemed = shared.edge.call(text.trim(), request).await.map_err(refusal)?;
    let (meshwork, _) = Meshwork::open(room).await?;
    let attempt = || async {
        let Stored { value: invite, revision, .. } =
            meshwork.room.get::<Invite>(&key::invite(number)).await?.ok_or_else(gone)?;
        let (agent, mut transaction) = (invite.agent.clone(), Transaction::default());
        match invite.state {
            InviteState::Revoked => return Err(gone()),
            // Only a retry of the request that used the invite gets here. Any other request with a used invite has
            // already failed above.
            InviteState::Used => {}
            InviteState::Open => {
                let member = Member { display_name: display_name.clone(), agent: agent.clone() };
                transaction.require(&key::invite(number), revision);
                transaction.put_with_ttl(&key::member(number), &member, invite.key_days.map(days));
                save(number, &Invite { state: InviteState::Used, ..invite }, &mut transaction);
            }
        }
        Ok((transaction, agent))
    };
    let (agent, _) = meshwork.change(attempt).await?;
    Ok(fields(json!({
        "key": redeemed.key,
        "member": number.to_string(),
        "meshwork": meshwork.name(),
        "agent": agent,
        "mcp_url": format!("{base_url}/mcp"),
    })))
}

/// Looks up the invite whose secret is `text`. Returns the invite's room, number and record. Fails if the invite was
/// revoked.
pub(super) async fn find(shared: &Arc<Shared>, text: &str) -> Result<(Room, u32, Invite)> {
    let caller = shared.edge.authenticate(text).await.map_err(refusal)?;
    if caller.kind != CredentialKind::Invite {
        return Err(unknown_invite_error());
    }
    let name = caller.room.as_deref().ok_or_else(unknown_invite_error)?;
    let room = Room::new(shared, shared.edge.actor(&caller.project, &caller.name).room(name));
    let number = parse_room_key_number(&caller.source)?;
    match room.get::<Invite>(&key::invite(number)).await?.ok_or_else(unknown_invite_error)?.value {
        Invite { state: InviteState::Revoked, .. } => Err(gone()),
        invite => Ok((room, number, invite)),
    }
}

pub(super) fn parse_room_key_number(room_key: &str) -> Result<u32> {
    last_path_segment(room_key).parse().map_err(|_| Error::unavailable("the cluster named a room key without a number"))
}

pub(super) fn gone() -> Error {
    Error::new(Code::InviteGone, "this invite was used, has expired or was revoked; ask for a new one")
}

fn unknown_invite_error() -> Error {
    Error::new(Code::NotFound, "this is not an invite of this cluster; check that you copied all of it")
}

fn refusal(error: ClientError) -> Error {
    use ErrorReason::*;
    match (error.reason, error.code) {
        (Some(TokenRevoked | TokenExpired | InviteUsed | KeyNotFound), _) => gone(),
        (Some(TokenInvalid | TokenMissing), _) | (None, tonic::Code::InvalidArgument) => unknown_invite_error(),
        _ => error.into(),
    }
}
