//! Decides which watchers get the same events from a host.

use conclave_auth::{Claims, Role, claims_header_value};
use conclave_proto::methods::{Call, Method};
use conclave_proto::v1::{
    FollowMessagesRequest, OpenDocumentRequest, Topic, WatchEntriesRequest, WatchFilesRequest,
    WatchParticipantsRequest, WatchRoomRequest,
};
use conclave_types::Timestamp;
use prost::Message;
use prost::encoding::{DecodeContext, decode_key, skip_field};

/// Number of the field `after_revision` in every request for a stream.
const AFTER_REVISION: u32 = 2;
/// The topics of `WatchRoom` whose events are ordered by revision alone.
const ORDERED_TOPICS: [i32; 3] = [Topic::Messages as i32, Topic::State as i32, Topic::Files as i32];

/// The point at which a watcher changes from its own stream to the shared one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Joining {
    AtRevision,
    /// At a [mark](conclave_proto::envelope::MARKS_HEADER) that both streams have.
    AtMark,
}

/// Everything that a host's choice of events depends on.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct WatchKey {
    pub joining: Joining,
    method: &'static str,
    /// The request without its cursor, including fields that only a newer host knows.
    filter: Vec<u8>,
    /// The claims as a host gets them, without name, role and times.
    rights: String,
}

impl WatchKey {
    /// Returns `None` for a watch that cannot be shared.
    pub fn of(method: &Method, request: &[u8], claims: &Claims) -> Option<WatchKey> {
        // Deliveries, ephemeral messages and progress are left: a watcher that falls behind could not get them again.
        let marked =
            [WatchRoomRequest::METHOD.name, WatchParticipantsRequest::METHOD.name, OpenDocumentRequest::METHOD.name];
        let joining = match is_ordered_by_revision(method, request) {
            true => Joining::AtRevision,
            false => marked.contains(&method.name).then_some(Joining::AtMark)?,
        };
        let (participant, no_time) = ("any".parse().ok()?, Timestamp(0));
        let anonymous =
            Claims { participant, role: Role::default(), expires: no_time, issued_for: None, ..claims.clone() };
        let rights = claims_header_value(&[0; 32], &anonymous, no_time);
        Some(WatchKey { joining, method: method.name, filter: without_cursor(request)?, rights })
    }
}

/// True if a revision says exactly which events a watcher has. Presence, awareness and progress have none of their own,
/// and a document's content can arrive out of order.
fn is_ordered_by_revision(method: &Method, request: &[u8]) -> bool {
    if method.name == WatchEntriesRequest::METHOD.name {
        WatchEntriesRequest::decode(request).is_ok_and(|request| !request.progress)
    } else if method.name == WatchRoomRequest::METHOD.name {
        let topics = WatchRoomRequest::decode(request).unwrap_or_default().topics;
        !topics.is_empty() && topics.iter().all(|topic| ORDERED_TOPICS.contains(topic))
    } else {
        [FollowMessagesRequest::METHOD.name, WatchFilesRequest::METHOD.name].contains(&method.name)
    }
}

fn without_cursor(mut request: &[u8]) -> Option<Vec<u8>> {
    let mut kept = Vec::new();
    while !request.is_empty() {
        let field = request;
        let (number, kind) = decode_key(&mut request).ok()?;
        skip_field(kind, number, &mut request, DecodeContext::default()).ok()?;
        if number != AFTER_REVISION {
            kept.extend_from_slice(&field[..field.len() - request.len()]);
        }
    }
    Some(kept)
}
