//! Begins a stream: from Hello to Welcome.
//!
//! A new session needs no command; its record is made by its first durable frame. Taking up a session is a command that
//! is committed before Welcome, because it fences every older stream of the session.

use std::sync::Arc;

use conclave_auth::{Claims, ResumeToken};
use conclave_proto::limits::limits;
use conclave_proto::resource::{QueuePath, RoomPath};
use conclave_proto::v1;
use conclave_room::operation::AttachSession;
use conclave_room::{Command, Operation, Origin, Outcome, Refusal};
use conclave_room_wire::refusal::refused;
use conclave_types::{AttachmentNumber, QueueName, RoomName, RoomUid, Sequence, SessionId};

use crate::faults::{self, Fault};
use crate::rooms::InRoom;
use crate::secrets::Secrets;
use crate::shard::Shard;
use crate::shard::leadership::Leading;

/// Whose stream this is, and in which room.
#[derive(Debug, Clone)]
pub struct Attachment {
    pub room: RoomUid,
    pub room_name: RoomName,
    pub session: SessionId,
    pub attachment: AttachmentNumber,
    /// The highest sequence that earlier streams of the session had sent.
    pub sent: Sequence,
}

impl Attachment {
    /// A request on this stream may name only this room.
    pub fn same_room(&self, name: &str) -> Result<(), Fault> {
        let RoomPath { room } = name.parse::<RoomPath>()?;
        if room == self.room_name { Ok(()) } else { Err(Fault::other_room()) }
    }

    pub fn in_room(&self) -> InRoom {
        InRoom { uid: self.room, name: self.room_name.clone() }
    }

    pub fn queue(&self, name: &str) -> Result<QueueName, Fault> {
        let QueuePath { room, queue } = name.parse::<QueuePath>()?;
        if room == self.room_name { Ok(queue) } else { Err(Fault::other_room()) }
    }
}

/// Attaches the stream that began with `hello` and returns what to welcome it with.
pub async fn attach(
    shard: &Shard,
    leading: &Arc<Leading>,
    claims: &Claims,
    secrets: &Secrets,
    room_name: RoomName,
    room: RoomUid,
    hello: v1::Hello,
) -> Result<(Attachment, v1::Welcome), Fault> {
    let now = leading.time.stamp();
    let (session, attachment, resumed) = match hello.resume_token.is_empty() {
        true => (secrets.new_session()?, AttachmentNumber(1), false),
        false => {
            let token = secrets.open_resume_token(&hello.resume_token)?;
            if token.room != room || token.participant != claims.participant || token.project != claims.project {
                return Err(Fault::resume_token_invalid());
            }
            resume(leading, secrets, &token, hello.unanswered).await?
        }
    };
    let token = ResumeToken {
        session,
        attachment,
        room,
        project: claims.project.clone(),
        participant: claims.participant.clone(),
        issued: now,
    };
    let welcome = v1::Welcome {
        resume_token: secrets.seal_resume_token(&token).into(),
        room_uid: room.to_string(),
        revision: shard.room_revision(room)?.0,
        limits: Some(v1::Limits { max_update_bytes: shard.max_update_bytes() as u32, ..limits() }),
        resumed,
    };
    let sent = Sequence(if resumed { hello.sent_sequence } else { 0 });
    Ok((Attachment { room, room_name, session, attachment, sent }, welcome))
}

/// Takes up a session, or begins a new one when nothing of the old is at stake.
async fn resume(
    leading: &Leading,
    secrets: &Secrets,
    token: &ResumeToken,
    unanswered: bool,
) -> Result<(SessionId, AttachmentNumber, bool), Fault> {
    let operation = Operation::AttachSession(AttachSession {
        room: token.room,
        session: token.session,
        owner: token.participant.clone(),
        presented: token.attachment,
        issued: token.issued,
        unacknowledged: unanswered,
    });
    let origin = Origin::Call { participant: token.participant.clone() };
    match leading.proposer.propose_in_turn(Command { origin, operation }).await.map_err(faults::unproposed)? {
        Outcome::Attached { attachment } => Ok((token.session, attachment, true)),
        Outcome::SessionUnknown => Ok((secrets.next_session(token.session)?, AttachmentNumber(1), false)),
        Outcome::Refused(Refusal::SessionForeign) => Err(Fault::resume_token_invalid()),
        Outcome::Refused(refusal) => Err(refused(refusal)),
        other => Err(faults::other_outcome("attach", &other)),
    }
}
