//! Lists the guests of a meshwork, and revokes their access.

use conclave_proto::v1::RevokeRoomKeyRequest;
use serde_json::json;

use crate::actor::end_lease;
use crate::caller::Caller;
use crate::error::{Code, Error, Result};
use crate::meshwork::Meshwork;
use crate::records::{Invite, InviteState, key};
use crate::room::{Room, format_time};
use crate::tools::{Answer, fields, status};

pub(super) async fn list(caller: &Caller, meshwork: &str) -> Result<Answer> {
    caller.require_account()?;
    let members: Vec<Answer> = caller.open(meshwork).await?.read(|board| {
        let members = board.members.iter().map(|(id, member)| {
            fields(json!({
                "id": id,
                "display_name": member.value.display_name,
                "agent": member.value.agent,
                "seen": status::last_seen(board, &member.value.agent),
                "expires": member.expires.map(format_time),
            }))
        });
        members.collect()
    });
    Ok(fields(json!({"members": members})))
}

pub(super) async fn revoke(caller: &Caller, meshwork: &str, id: &str) -> Result<Answer> {
    caller.require_account()?;
    remove(&caller.open(meshwork).await?, id).await
}

/// Removes a member. The same commit ends the lease that lets the member's window act as an agent, and releases that
/// agent's claims on tasks. The agent itself stays, with its notes and messages.
pub(crate) async fn remove(meshwork: &Meshwork, id: &str) -> Result<Answer> {
    let unknown = || Error::new(Code::NotFound, "there is no such member; `conclave mesh members` lists them");
    let number: u32 = id.parse().map_err(|_| unknown())?;
    let id = number.to_string();
    let invite = meshwork.room.get::<Invite>(&key::invite(number)).await?;
    let has_joined = invite.is_some_and(|invite| invite.value.state == InviteState::Used);
    let removed = meshwork.change_board(|board, transaction| {
        let Some(member) = board.members.get(&id) else { return if has_joined { Ok(()) } else { Err(unknown()) } };
        let agent = &member.value.agent;
        transaction.delete(&key::member(&id));
        match board.live.get(agent) {
            // The removed member is not the one whose editor now acts as this agent. Keep the agent's lease and its
            // claims on tasks.
            Some(lease) if lease.value.member.as_ref() != Some(&id) => {
                transaction.require(&key::live(agent), lease.revision);
                return Ok(());
            }
            Some(lease) => end_lease(agent, lease, transaction),
            None => transaction.require(&key::live(agent), 0),
        }
        transaction.delete(&key::claims(agent));
        Ok(())
    });
    removed.await?;
    revoke_room_key(&meshwork.room, number).await?;
    Ok(fields(json!({"id": id, "state": "revoked"})))
}

pub(super) async fn revoke_room_key(room: &Room, number: u32) -> Result<()> {
    room.call(RevokeRoomKeyRequest { name: format!("{}/keys/{number}", room.path()), ..Default::default() }).await?;
    Ok(())
}
