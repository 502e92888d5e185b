//! Applies each durable frame (a session's request that goes through the Raft log) once and in order, and stores the
//! outcome for retries.
//!
//! If the command in the frame is refused, the refusal is stored like any other outcome, so a resent frame gets the
//! same refusal. The frame itself can also be refused, before its command runs, and then nothing is stored. This
//! happens in these cases:
//!
//! - A newer stream has taken over the session.
//! - The session belongs to another participant.
//! - The frame's sequence number is invalid (`NotApplied`).
//! - The session has already passed the frame's sequence number, and has no stored outcome for it (also `NotApplied`).
//! - The room was deleted.

use super::{SessionRecord, kept};
use crate::state::State;
use crate::{Operation, Outcome, Refusal, SessionFrame, TableError};

pub(crate) fn run(state: &mut State<'_>, frame: SessionFrame, operation: Operation) -> Result<Outcome, TableError> {
    if state.active_room(frame.room)?.is_none() {
        return Ok(Outcome::Refused(Refusal::RoomNotFound));
    }
    if operation.room().is_some_and(|room| room != frame.room) {
        return Ok(Outcome::Refused(Refusal::SessionForeign));
    }
    match state.session(frame.room, frame.session)? {
        Some(record) if record.owner != frame.owner => Ok(Outcome::Refused(Refusal::SessionForeign)),
        Some(record) if frame.attachment < record.attachment => Ok(Outcome::Refused(Refusal::Superseded)),
        Some(record) if frame.sequence <= record.last => repeat(state, frame, record),
        Some(_) => apply_new_frame(state, frame, operation),
        // The session has no record yet, so this is its first frame. Refuse the frame if its sequence number is 0, or
        // if it acknowledges its own reply or a later one.
        None if frame.sequence <= frame.acknowledged => Ok(Outcome::Refused(Refusal::NotApplied)),
        None => apply_new_frame(state, frame, operation),
    }
}

fn repeat(state: &mut State<'_>, frame: SessionFrame, mut record: SessionRecord) -> Result<Outcome, TableError> {
    let kept = if frame.sequence > record.acknowledged {
        kept::find(state, frame.room, frame.session, &record, frame.sequence)?
    } else {
        None
    };
    record.used = record.used.max(frame.attachment);
    record.active = state.clock();
    record.acknowledge(state, frame.room, frame.session, frame.acknowledged);
    state.set_session(frame.room, frame.session, Some(record));
    Ok(kept.unwrap_or(Outcome::Refused(Refusal::NotApplied)))
}

fn apply_new_frame(state: &mut State<'_>, frame: SessionFrame, operation: Operation) -> Result<Outcome, TableError> {
    let outcome = operation.transact(state)?;

    let (room, session) = (frame.room, frame.session);
    let mut record = match state.session(room, session)? {
        Some(record) => record,
        None => SessionRecord::begin(state, room, session, frame.owner.clone(), frame.attachment),
    };
    record.advance(state, &frame);
    state.session_outcomes_in_log_entry(room, session).push(frame.sequence, &outcome)?;
    state.set_session(room, session, Some(record));
    Ok(outcome)
}
