//! Sends of one session to one queue that follow one another in an entry: the most there is of most entries.
//!
//! Each has its own revision, item numbers and outcome, whether it is a command or one of [`Operation::SendRun`]. What
//! they have in common (the room, the session's record, the queue) is found once and stored once for all, which is half of
//! what a send costs. Only sends that cannot be refused are taken; the first that could be ends the run and goes its own
//! way.

use bytes::Bytes;
use conclave_types::{ParticipantName, QueueName, Sequence};

use super::{OpenOutcomes, SessionRecord};
use crate::operation::{SendItems, SendRun};
use crate::queue::{Queue, QueueState};
use crate::room::RoomHeader;
use crate::state::{Actor, State};
use crate::{Command, Operation, Origin, Outcome, SessionFrame, TableError};

pub(crate) struct Sends {
    /// Who sends; the sequences are those of the first.
    frame: SessionFrame,
    room: RoomHeader,
    record: SessionRecord,
    queue: Queue,
    /// Of the session in this entry, also from before the run.
    outcomes: OpenOutcomes,
}

/// A send by a session, in its room, of items that ask for nothing; or a run of them.
struct PlainSend<'a> {
    frame: &'a SessionFrame,
    queue: &'a QueueName,
    sender: &'a ParticipantName,
    items: &'a [Bytes],
    frames: usize,
}

impl PlainSend<'_> {
    fn of(command: &Command) -> Option<PlainSend<'_>> {
        let Command { origin: Origin::Session(frame), operation } = command else { return None };
        let (room, queue, sender, items) = match operation {
            Operation::SendItems(SendItems { room, queue, sender, items, options, .. }) if options.is_empty() => {
                (room, queue, sender, items)
            }
            Operation::SendRun(SendRun { room, queue, sender, items, .. }) => (room, queue, sender, items),
            _ => return None,
        };
        let frames = command.outcomes();
        (*room == frame.room && !items.is_empty()).then_some(PlainSend { frame, queue, sender, items, frames })
    }
}

impl Sends {
    /// Begins a run if `command` can be in it, and `next` too or there are several in the first.
    pub fn begin(
        state: &mut State<'_>,
        command: &Command,
        next: Option<&Command>,
    ) -> Result<Option<Sends>, TableError> {
        let Some(PlainSend { frame, queue: name, frames, .. }) = PlainSend::of(command) else { return Ok(None) };
        let is_run = frames > 1;
        if !is_run && next.and_then(PlainSend::of).is_none_or(|next| next.frame.session != frame.session) {
            return Ok(None);
        }
        let Some(room) = state.active_room(frame.room)? else { return Ok(None) };
        let Some(record) = state.session(frame.room, frame.session)? else { return Ok(None) };
        let Some(number) = state.queue_number(frame.room, name)? else { return Ok(None) };
        let queue = Queue::open(state, frame.room, number)?;
        let is_closed = queue.header.settings.state == QueueState::Closed;
        if is_closed || record.owner != frame.owner || frame.attachment < record.attachment {
            return Ok(None);
        }
        let mut sends = Sends { frame: frame.clone(), room, record, queue, outcomes: OpenOutcomes::default() };
        if !sends.fits(command) || !(is_run || next.is_some_and(|next| sends.fits(next))) {
            return Ok(None);
        }
        state.begin_kept();
        sends.outcomes = std::mem::take(state.open_outcomes(frame.room, frame.session));
        Ok(Some(sends))
    }

    /// Whether a command that follows belongs to the run and is sure to take effect.
    pub fn fits(&self, command: &Command) -> bool {
        let Some(PlainSend { frame, queue, sender, items, frames }) = PlainSend::of(command) else { return false };
        frame.session == self.frame.session
            && frame.room == self.frame.room
            && frame.attachment == self.frame.attachment
            && frame.owner == self.frame.owner
            && frame.sequence > self.record.last
            && frame.sequence.0.checked_add(frames as u64).is_some()
            && *queue == self.queue.header.name
            // One actor is told to watchers for all.
            && *sender == self.frame.owner
            && self.queue.has_room(items.len() as u64, items.iter().map(|item| item.len() as u64).sum())
    }

    /// Runs a command that fits, and adds its outcomes.
    pub fn take(
        &mut self,
        state: &mut State<'_>,
        command: Command,
        outcomes: &mut Vec<Outcome>,
    ) -> Result<(), TableError> {
        let Some(PlainSend { frame, sender, items, frames, .. }) = PlainSend::of(&command) else {
            return Err(TableError("a run of sends took what is none".to_owned()));
        };
        let mut last = frame.sequence;
        for (step, sent) in (0..).zip(items.chunks(items.len() / frames)) {
            let revision = self.room.revision.next();
            self.room.revision = revision;
            let first_item = self.queue.header.last_item + 1;
            for item in sent {
                self.queue.append_plain(state, sender, revision, item)?;
            }
            let outcome = Outcome::Sent { first_item, revision, duplicates: Vec::new() };
            last = Sequence(frame.sequence.0 + step);
            self.outcomes.push(last, &outcome)?;
            outcomes.push(outcome);
        }
        self.record.advance(state, &SessionFrame { sequence: last, ..frame.clone() });
        Ok(())
    }

    /// Stores what the run changed.
    pub fn end(self, state: &mut State<'_>) -> Result<(), TableError> {
        let Sends { frame, room, record, queue, outcomes, .. } = self;
        let revision = room.revision;
        state.set_room(frame.room, Some(room));
        *state.open_outcomes(frame.room, frame.session) = outcomes;
        state.set_session(frame.room, frame.session, Some(record));
        state.set_actor(Actor { participant: Some(frame.owner), session: Some(frame.session) });
        queue.store_at(state, revision)?;
        state.keep();
        Ok(())
    }
}
