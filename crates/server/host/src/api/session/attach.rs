//! Performs the session handshake, from the Hello frame to the Welcome frame.
//!
//! Starting a new session writes nothing to the Raft log: the session's record is stored only with its first write. To
//! resume a session, the host commits a command before it sends Welcome. That command fences the session's older
//! streams, so that their frames are refused.

use conclave_auth::ResumeToken;
use conclave_proto::limits::limits;
use conclave_proto::v1;
use conclave_room::operation::AttachSession;
use conclave_room::{Command, Operation, Origin, Outcome, Refusal};
use conclave_room_wire::refusal::refused;
use conclave_types::{AttachmentNumber, RoomUid, Sequence, SessionId};

use crate::api::context::Context;
use crate::faults::{self, Fault};
use crate::secrets::Secrets;
use crate::shard::leadership::LeaderState;
use crate::shard::streams::ResumeGuard;

/// Identifies one stream of a session: the room, the session, and the stream's number within the session.
#[derive(Debug, Clone)]
pub struct Attachment {
    pub room: RoomUid,
    pub session: SessionId,
    pub attachment: AttachmentNumber,
    /// The highest frame sequence number that the client sent on earlier streams of the session.
    pub sent: Sequence,
}

/// A stream that has completed the handshake.
pub struct Handshake<'a> {
    pub attachment: Attachment,
    pub welcome: v1::Welcome,
    /// Present if the client asked to resume a session. Must live until the stream has been registered.
    pub resuming: Option<ResumeGuard<'a>>,
}

/// Starts or resumes the session that `hello` asks for.
pub async fn attach<'a>(ctx: &'a Context, secrets: &Secrets, hello: v1::Hello) -> Result<Handshake<'a>, Fault> {
    let Context { ref shard, ref leading, ref claims, room, .. } = *ctx;
    let now = leading.time.stamp();
    let mut resuming = None;
    let (session, attachment, resumed) = match hello.resume_token.is_empty() {
        true => (secrets.new_session_id()?, AttachmentNumber(1), false),
        false => {
            let token = secrets.verify_resume_token(&hello.resume_token)?;
            if token.room != room || token.participant != claims.participant || token.project != claims.project {
                return Err(Fault::resume_token_invalid());
            }
            resuming = Some(leading.streams.begin_resume(token.session));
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
        resume_token: secrets.sign_resume_token(&token).into(),
        room_uid: room.to_string(),
        revision: shard.room_revision(room)?.0,
        limits: Some(v1::Limits { max_update_bytes: shard.max_update_bytes() as u32, ..limits() }),
        resumed,
    };
    let sent = Sequence(if resumed { hello.sent_sequence } else { 0 });
    Ok(Handshake { attachment: Attachment { room, session, attachment, sent }, welcome, resuming })
}

/// Resumes a session. If the session has expired, starts a new session instead. But if the client still waits for
/// replies to writes of the expired session (`unanswered`), fails, because those replies are lost.
async fn resume(
    leading: &LeaderState,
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
    match leading.proposer.propose_when_queue_has_space(Command { origin, operation }).await? {
        Outcome::Attached { attachment } => Ok((token.session, attachment, true)),
        Outcome::SessionUnknown => Ok((secrets.new_replacement_session_id(token.session)?, AttachmentNumber(1), false)),
        Outcome::Refused(Refusal::SessionForeign) => Err(Fault::resume_token_invalid()),
        Outcome::Refused(refusal) => Err(refused(refusal)),
        other => Err(faults::unexpected_outcome("attach", &other)),
    }
}
