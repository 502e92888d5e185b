//! Sends ephemeral messages, which go through the leader's in-memory event hub and are never stored.
//!
//! A message costs one encoding and one slot in the hub's ring buffer, regardless of the number of listeners. Each
//! listener adds one flag check and, if its stream is idle, one wake-up. For example, 4,000 messages of 100 bytes per
//! second to 100 listeners cost, per second:
//!
//! - 400,000 flag checks of a few ns each, and at most as many wake-ups;
//! - 4,000 encodings, each of which copies the message twice.
//!
//! Each listener's own task copies the 100 bytes into its frame. No lock is held while a listener works. A listener
//! that does not read costs only its entry in the list of listeners.
//!
//! An addressed message reaches only participants that were attached when it was sent. Messages are ordered only per
//! sender, by the sender's session.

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

/// Sends a message to the current listeners: the participants that it names, or all. The sending session is excluded.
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
        origin: from,
        audience,
        about: EventSubject::Ephemeral,
        ends_channel: false,
        event,
    };
    let receivers = leading.hub.publish(room, Channel::Ephemeral, [Arc::new(published)]);
    Ok(v1::SendEphemeralResponse { receiver_count: receivers as u32, lane: lane.into(), missing })
}

/// Resolves recipient names. Returns the audience, the names that are attached, and the names that are not.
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
