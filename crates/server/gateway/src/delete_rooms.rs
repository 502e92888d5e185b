//! Serves `DeleteRooms`: lists the rooms with a prefix, and calls `DeleteRoom` for each with the caller's credential.
//!
//! Rights, locks, the trash and the audit therefore apply to each room as if the client had deleted it.

use conclave_auth::{AccessibleRooms, Claims};
use conclave_proto::methods::Call as _;
use conclave_proto::status::{ApiError, reason_of};
use conclave_proto::v1::{DeleteRoomRequest, DeleteRoomsRequest, DeleteRoomsResponse, ErrorReason, ListRoomsRequest};
use conclave_types::RoomName;
use futures::future::join_all;
use prost::Message;
use tonic::Status;

use crate::answer;
use crate::auth::Authority;
use crate::frames::Run;
use crate::list_rooms::ordered;
use crate::unary::{Call, malformed};

/// Number of rooms that are listed, and then deleted at once.
const STEP: usize = 64;
/// Maximum number of names in each list of the response.
const MAX_NAMED: usize = 1_000;

pub async fn delete_rooms(authority: &Authority, call: &Call<'_>, request: Run) -> Result<DeleteRoomsResponse, Status> {
    let request = DeleteRoomsRequest::decode(request.single()).map_err(|_| malformed("not a DeleteRoomsRequest"))?;
    check(&call.caller.claims, &request.name_prefix)?;
    let DeleteRoomsRequest { parent, name_prefix } = request;
    let listing = ListRoomsRequest { parent, name_prefix, page_size: STEP as u32, ..Default::default() };
    // The call may take minutes, and its deadline must not prolong the search for a leader.
    let call = &Call { deadline: None, onward: call.onward.clone(), ..*call };
    tokio::select! {
        biased;
        error = call.caller.wait_for_end_of_access() => Err(error.into()),
        response = delete_listed(authority, call, listing) => response,
    }
}

fn check(claims: &Claims, prefix: &str) -> Result<(), ApiError> {
    for (is_granted, scope) in [(claims.may_list_rooms(), "rooms.list"), (claims.may_write_rooms(), "rooms.write")] {
        if !is_granted {
            return Err(ApiError::scope_missing(scope));
        }
    }
    // An unset field must not delete all rooms of a project.
    let rule = "must be the start of rooms' names: 1 to 63 characters of a-z, 0-9 and hyphen, without rooms/";
    let shortest = prefix.strip_suffix('-').map_or_else(|| prefix.to_owned(), |start| format!("{start}-0"));
    if shortest.parse::<RoomName>().map_or(true, |name| name.is_system()) {
        return Err(ApiError::field_invalid("name_prefix", rule));
    }
    let wanted = AccessibleRooms::Matching { prefix: prefix.to_owned(), excluded: Default::default() };
    claims.rooms.narrow(wanted).map(drop).ok_or_else(|| {
        let message = format!("name_prefix is {prefix}: choose one within {}, which the token covers", claims.rooms);
        ApiError { message, ..ApiError::scope_missing("a grant for these rooms") }.with("field", "name_prefix")
    })
}

async fn delete_listed(
    authority: &Authority,
    call: &Call<'_>,
    mut listing: ListRoomsRequest,
) -> Result<DeleteRoomsResponse, Status> {
    let mut response = DeleteRoomsResponse::default();
    loop {
        let page = ordered::list(call, &listing, STEP).await?;
        // All deletions run to their end, so that each gets its audit event.
        let results = join_all(page.rooms.iter().map(|room| delete_room(authority, call, &room.name))).await;
        for (room, result) in page.rooms.into_iter().zip(results) {
            let (count, names) = match result {
                Ok(()) => (&mut response.deleted_count, &mut response.deleted),
                Err(status) => match reason_of(&status) {
                    Some(ErrorReason::RoomNotFound) => continue,
                    Some(ErrorReason::DeletionLocked) => (&mut response.locked_count, &mut response.locked),
                    _ => return Err(status),
                },
            };
            *count += 1;
            if names.len() < MAX_NAMED {
                names.push(room.name);
            }
        }
        if page.next_page_token.is_empty() {
            return Ok(response);
        }
        listing.page_token = page.next_page_token;
    }
}

async fn delete_room(authority: &Authority, call: &Call<'_>, name: &str) -> Result<(), Status> {
    let request_id = format!("{:016x}{:016x}", call.core.clock.wall().0, call.core.jitter.number());
    let request = DeleteRoomRequest { name: name.to_owned(), request_id, ..Default::default() };
    let method = &DeleteRoomRequest::METHOD;
    let call = Call { path: method.path, onward: call.onward.clone(), ..*call };
    answer::answer_step(authority, &call, method, Run::of_message(&request.encode_to_vec())).await.map(drop)
}
