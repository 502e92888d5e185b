//! Lists a project's revocations, page by page.

use conclave_auth::TokenId;
use conclave_cluster::access::Revocation;
use conclave_proto::internal::v1::RevocationRecord;
use conclave_proto::status::ApiError;
use conclave_proto::time::timestamp;
use conclave_proto::v1;
use prost::Message;

use super::{Context, Plan};

/// The default and largest page, about 2.5 MiB at most. It holds all revocations that a project could have in 0.4.0,
/// whose clients ask for no further page.
const PAGE_SIZE: u32 = 6_000;

pub(super) fn list(ctx: &Context<'_>, request: v1::ListRevocationsRequest) -> Result<Plan, ApiError> {
    let revocations = &ctx.table.access.of(&ctx.project(&request.parent)?).revocations;
    let size = match request.page_size {
        0 => PAGE_SIZE,
        size @ 1..=PAGE_SIZE => size,
        _ => return Err(ApiError::field_invalid("page_size", &format!("must be 1 to {PAGE_SIZE}"))),
    };
    let mut records = revocations.after(parse_page_token(&request.page_token)?);
    let (mut page, mut last) = (v1::ListRevocationsResponse::default(), None);
    for (revocation, time) in records.by_ref().take(size as usize) {
        last = Some(revocation);
        match revocation.clone() {
            Revocation::Participant(name) => page.participants.push(name),
            Revocation::Token(id) if time > ctx.now => page.tokens.push(super::tokens::describe(TokenId(id), time)),
            Revocation::InRoom { participant, room } => {
                page.rooms.push(v1::RoomRevocation { room, participant, revoke_time: Some(timestamp(time)) });
            }
            Revocation::Token(_) | Revocation::Maker(_) => {}
        }
    }
    // The records of makers come last, and only repeat the others.
    if let Some(last) = last.filter(|_| records.next().is_some_and(|(next, _)| !matches!(next, Revocation::Maker(_)))) {
        page.next_page_token = hex::encode(last.to_wire(None).encode_to_vec());
    }
    page.rooms.sort_by(|a, b| a.room.cmp(&b.room));
    Ok(Plan::new(None, page))
}

fn parse_page_token(token: &str) -> Result<Option<Revocation>, ApiError> {
    if token.is_empty() {
        return Ok(None);
    }
    let record = hex::decode(token).ok().and_then(|bytes| RevocationRecord::decode(&bytes[..]).ok());
    let last = record.and_then(|record| Revocation::from_wire(record).ok()).map(|(last, _)| Some(last));
    last.ok_or_else(|| ApiError::field_invalid("page_token", "must be one that a list returned"))
}
