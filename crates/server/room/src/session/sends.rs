//! Applies a series of consecutive sends from one session to one queue in a single step. A typical log entry consists
//! mostly of these series.
//!
//! The room, session and queue records are loaded and stored once for the whole series, which halves the cost of a
//! send. Each send still gets its own revision, item numbers and outcome. A send in the series may be a separate
//! command or part of an [`Operation::MergedSends`]. A series contains only sends that cannot be refused. The first
//! send that could be refused ends the series and is applied separately.

use bytes::Bytes;
use conclave_types::{ParticipantName, QueueName, Sequence};

use super::{SessionOutcomesInLogEntry, SessionRecord};
use crate::operation::{MergedSends, SendItems};
use crate::queue::{Queue, QueueState};
use crate::room::RoomHeader;
use crate::state::{Actor, State};
use crate::{Command, Operation, Origin, Outcome, SessionFrame, TableError};

pub(crate) struct Sends {
    /// The session frame that carried the first of these consecutive sends.
    frame: SessionFrame,
    room: RoomHeader,
    record: SessionRecord,
    queue: Queue,
    /// Outcomes of all of the session's commands in the current log entry, including the commands before this series of
    /// sends.
    outcomes: SessionOutcomesInLogEntry,
}

/// One or more sends from a session to a queue in the session's own room. None of the items has options such as a
/// priority or a delay.
struct SendWithoutOptions<'a> {
    frame: &'a SessionFrame,
    queue: &'a QueueName,
    sender: &'a ParticipantName,
    items: &'a [Bytes],
    frames: usize,
}

impl SendWithoutOptions<'_> {
    fn of(command: &Command) -> Option<SendWithoutOptions<'_>> {
        let Command { origin: Origin::Session(frame), operation } = command else { return None };
        let (room, queue, sender, items) = match operation {
            Operation::SendItems(SendItems { room, queue, sender, items, options, .. }) if options.is_empty() => {
                (room, queue, sender, items)
            }
            Operation::MergedSends(MergedSends { room, queue, sender, items, .. }) => (room, queue, sender, items),
            _ => return None,
        };
        let frames = command.outcomes();
        (*room == frame.room && !items.is_empty()).then_some(SendWithoutOptions { frame, queue, sender, items, frames })
    }
}

impl Sends {
    /// Starts a series of sends that are applied in one step. Returns `None` in any of these cases:
    ///
    /// - `command` is anything other than a send whose items have no options.
    /// - `command` could be refused.
    /// - `command` is a single send, and the `next` command cannot join the series.
    pub fn begin(
        state: &mut State<'_>,
        command: &Command,
        next: Option<&Command>,
    ) -> Result<Option<Sends>, TableError> {
        let Some(SendWithoutOptions { frame, queue: name, frames, .. }) = SendWithoutOptions::of(command) else {
            return Ok(None);
        };
        let is_run = frames > 1;
        if !is_run && next.and_then(SendWithoutOptions::of).is_none_or(|next| next.frame.session != frame.session) {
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
        let mut sends =
            Sends { frame: frame.clone(), room, record, queue, outcomes: SessionOutcomesInLogEntry::default() };
        if !sends.fits(command) || !(is_run || next.is_some_and(|next| sends.fits(next))) {
            return Ok(None);
        }
        state.begin_change_without_savepoint();
        sends.outcomes = std::mem::take(state.session_outcomes_in_log_entry(frame.room, frame.session));
        Ok(Some(sends))
    }

    /// True if the command can join this series of sends. The command must come from the same session, go to the same
    /// queue, and be certain to succeed.
    pub fn fits(&self, command: &Command) -> bool {
        let Some(SendWithoutOptions { frame, queue, sender, items, frames }) = SendWithoutOptions::of(command) else {
            return false;
        };
        frame.session == self.frame.session
            && frame.room == self.frame.room
            && frame.attachment == self.frame.attachment
            && frame.owner == self.frame.owner
            && frame.sequence > self.record.last
            && frame.sequence.0.checked_add(frames as u64).is_some()
            && *queue == self.queue.header.name
            // Watchers get one change event for the whole series of sends, and that event names only one participant.
            // Every send in the series must therefore come from the session's owner.
            && *sender == self.frame.owner
            && self.queue.has_space_for(items.len() as u64, items.iter().map(|item| item.len() as u64).sum())
    }

    /// Applies a command for which [`Self::fits`] returned true, and appends the outcome of each of its sends to
    /// `outcomes`.
    pub fn take(
        &mut self,
        state: &mut State<'_>,
        command: Command,
        outcomes: &mut Vec<Outcome>,
    ) -> Result<(), TableError> {
        let Some(SendWithoutOptions { frame, sender, items, frames, .. }) = SendWithoutOptions::of(&command) else {
            return Err(TableError("a run of sends took what is none".to_owned()));
        };
        let mut last = frame.sequence;
        for (step, sent) in (0..).zip(items.chunks(items.len() / frames)) {
            let revision = self.room.revision.next();
            self.room.revision = revision;
            let first_item = self.queue.header.last_item + 1;
            for item in sent {
                self.queue.append_item_with_default_options(state, sender, revision, item)?;
            }
            let outcome = Outcome::Sent { first_item, revision, duplicates: Vec::new() };
            last = Sequence(frame.sequence.0 + step);
            self.outcomes.push(last, &outcome)?;
            outcomes.push(outcome);
        }
        self.record.advance(state, &SessionFrame { sequence: last, ..frame.clone() });
        Ok(())
    }

    /// Ends the series of sends, and stores the records that it changed: those of the room, the session and the queue.
    pub fn end(self, state: &mut State<'_>) -> Result<(), TableError> {
        let Sends { frame, room, record, queue, outcomes, .. } = self;
        let revision = room.revision;
        state.set_actor(Actor { participant: Some(frame.owner), session: Some(frame.session) });
        state.set_room(frame.room, Some(room));
        *state.session_outcomes_in_log_entry(frame.room, frame.session) = outcomes;
        state.set_session(frame.room, frame.session, Some(record));
        queue.store_at_revision(state, revision)?;
        state.keep();
        Ok(())
    }
}
