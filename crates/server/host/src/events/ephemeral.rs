//! Sends ephemeral messages, which pass through the leader's in-memory event hub and are never stored.
//!
//! A message is encoded once and buffered once, regardless of the number of subscribers. For each subscriber, the hub
//! checks a flag that says whether the subscriber's stream is idle, and if so wakes the stream. For example, sending
//! 4,000 messages of 100 bytes to 100 subscribers costs:
//!
//! - 400,000 flag checks of a few ns each, and at most as many wake-ups;
//! - 4,000 encodings, each of which copies the message twice.
//!
//! Each subscriber's own task copies the 100 bytes into its outgoing frame, without holding a lock. A subscriber that
//! does not read costs only its entry in the list of subscribers.
//!
//! A message with named recipients reaches only those recipients that were present in the room when it was sent. The
//! messages of one session arrive in order. Messages of different senders have no defined order.

use std::sync::Arc;

use conclave_auth::Claims;
use conclave_proto::events::EncodedEvent;
use conclave_proto::messages::encode_required_message;
use conclave_proto::v1;
use conclave_types::limits::MAX_RECEIVERS;
use conclave_types::{Revision, RoomUid, SessionId};

use crate::events::hub::{Audience, Channel, EventSubject, PublishedEvent};
use crate::faults::Fault;
use crate::scope;
use crate::shard::leadership::LeaderState;

/// Sends an ephemeral message to the participants that the request names, or to all current subscribers if it names
/// none. The sending session does not receive its own message.
pub fn send(
    leading: &LeaderState,
    claims: &Claims,
    room: RoomUid,
    from: Option<SessionId>,
    request: v1::SendEphemeralRequest,
) -> Result<v1::SendEphemeralResponse, Fault> {
    match request.to.len() {
        0 => scope::check_may_broadcast(claims)?,
        1..=MAX_RECEIVERS => scope::check_may_send_message(claims)?,
        named => return Err(Fault::too_large("to", MAX_RECEIVERS, named)),
    }
    let message = encode_required_message(request.message.as_ref())?;
    let (audience, to, missing) = audience(leading, room, request.to)?;
    let time = leading.time.stamp();
    let lane = v1::Lane::Ephemeral;
    let event = EncodedEvent::message(0, time, claims.participant.as_str(), &message, lane, &to);
    let published = PublishedEvent {
        revision: Revision(0),
        commit_revision: Revision(0),
        origin: from,
        audience,
        about: EventSubject::Ephemeral,
        ends_channel: false,
        event,
    };
    let receivers = leading.hub.publish(room, Channel::Ephemeral, [Arc::new(published)]);
    Ok(v1::SendEphemeralResponse { receiver_count: receivers as u32, lane: lane.into(), missing })
}

/// Looks up the recipients of a message by name. Returns the audience, the names that are present in the room, and the
/// names that are absent.
fn audience(
    leading: &LeaderState,
    room: RoomUid,
    mut names: Vec<String>,
) -> Result<(Audience, Vec<String>, Vec<String>), Fault> {
    let Some(first) = names.first().cloned() else { return Ok((Audience::All, Vec::new(), Vec::new())) };
    let (holders, missing) = leading.presence.resolve(room, &names);
    if holders.is_empty() {
        return Err(Fault::participant_not_found(&first));
    }
    names.sort_unstable();
    names.dedup();
    names.retain(|name| missing.binary_search(name).is_err());
    Ok((Audience::Only(holders.into()), names, missing))
}
