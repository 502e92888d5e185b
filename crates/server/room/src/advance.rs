//! Fires a shard's timers once the shard's clock has reached their deadlines.
//!
//! The state changes only when a command is applied, never just because time passes. An index lists all timers by
//! deadline. The leader proposes an `Advance` command at the time that [`crate::next_advance()`] returns. Two
//! limits keep an `Advance` quick to apply. One is carried in the command and caps the number of records changed,
//! however many timers that covers. The other is a constant and caps the total size of the queue items read or written.
//! If the command's outcome reports that due timers remain, the leader proposes another `Advance`, or
//! lets projects and rooms take turns ([`in_turns`]).

pub(crate) mod in_turns;
pub(crate) mod planner;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use conclave_types::{Revision, RoomUid, Timestamp};

use crate::document::delete::delete_batch_of_clocks_and_versions;
use crate::document::former;
use crate::entry::expire::remove_expired_entries;
use crate::file::attached::{Attached, delete_abandoned};
use crate::file::expire::expire_content;
use crate::keys::Due;
use crate::message::trim::trim;
use crate::queue::expire as queue;
use crate::room::purge::purge;
use crate::room::withdraw::note_documents;
use crate::session::expire as session;
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Outcome, TableError, job, request, stream, trash};

/// Maximum total size of the queue items that one command reads or writes. One write batch must hold all changes of a
/// log entry, and this limit keeps that batch small.
pub(crate) const MAX_TOUCHED_BYTES: usize = 4 << 20;
/// Smallest part of a budget that a project or a room gets. With less, opening a queue would cost more than its items.
const MIN_PART_RECORDS: usize = 16;

/// Remaining number of records, and of bytes of queue items, that one command may process. The last item that the
/// command processes may take it over the byte limit.
pub(crate) struct Budget {
    records: usize,
    /// Negative once an item has exceeded the limit.
    bytes: isize,
}

impl Budget {
    pub fn new(records: usize) -> Self {
        Budget { records, bytes: MAX_TOUCHED_BYTES as isize }
    }

    /// Returns the number of records that the command may still change, or 0 once the byte budget is spent.
    pub fn left(&self) -> usize {
        if self.bytes <= 0 { 0 } else { self.records }
    }

    pub fn spend(&mut self, records: usize) {
        self.records = self.records.saturating_sub(records);
    }

    /// Charges one record and the given item size to the budget.
    pub fn charge_item_to_budget(&mut self, bytes: usize) {
        self.spend(1);
        self.bytes = self.bytes.saturating_sub_unsigned(bytes);
    }

    /// Runs `work` with one of `parts` equal parts of this budget, and charges what it spends. Skips it if the budget
    /// is used up.
    fn spend_part(
        &mut self,
        parts: usize,
        work: impl FnOnce(&mut Budget) -> Result<(), TableError>,
    ) -> Result<(), TableError> {
        if self.left() == 0 {
            return Ok(());
        }
        let records = self.records.div_ceil(parts).max(MIN_PART_RECORDS).min(self.records);
        let bytes = (self.bytes / parts as isize).max(1);
        let mut part = Budget { records, bytes };
        work(&mut part)?;
        self.spend(records - part.records);
        self.bytes -= bytes - part.bytes;
        Ok(())
    }
}

/// Operation that runs the timers whose deadlines have passed on the shard's clock. The timers expire leases, sessions,
/// request ids and records of acknowledged items, and remove the data of deleted rooms.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Advance {
    /// Maximum number of records that the command may change. As an exception, the command always handles one expired
    /// timer, even if the limit is 0.
    pub limit: u32,
}

impl Apply for Advance {
    fn target(&self) -> Target<'_> {
        Target::Shard
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        Ok(fire_earliest(state, &mut Budget::new(self.limit.max(1) as usize), &mut Revisions::default())?)
    }
}

/// Spends the budget on the timers with the earliest deadlines, and reports whether due timers remain.
fn fire_earliest(state: &mut State<'_>, budget: &mut Budget, revisions: &mut Revisions) -> Result<Outcome, TableError> {
    let timers = state.timers_due_now(budget.left())?;
    fire(state, timers, budget, revisions)?;
    let next = state.timers_due_now(1)?.first().map(|(deadline, _)| *deadline);
    state.set_timer_deadline_lower_bound(next.unwrap_or(state.clock().plus_ms(1)));
    Ok(Outcome::Advanced { more: next.is_some() })
}

/// Runs due timers in order, until the budget is used up.
fn fire(
    state: &mut State<'_>,
    timers: Vec<(Timestamp, Due)>,
    budget: &mut Budget,
    revisions: &mut Revisions,
) -> Result<(), TableError> {
    state.settle();
    state.is_firing_timers = true;
    for (deadline, due) in timers {
        if budget.left() == 0 {
            break;
        }
        handle(state, deadline, due, budget, revisions)?;
    }
    Ok(())
}

/// The revision that the running `Advance` command, which fires the due timers, has allocated in each room. All changes
/// that the command makes to one room's queues share that revision.
#[derive(Default)]
struct Revisions(BTreeMap<RoomUid, Revision>);

impl Revisions {
    /// Returns the revision that this `Advance` command gives to its changes in the room. Does not increase the room's
    /// revision: after making a change, call [`Self::allocate_revision_once_per_room`] for that.
    fn of(&self, state: &mut State<'_>, room: RoomUid) -> Result<Revision, TableError> {
        match self.0.get(&room) {
            Some(revision) => Ok(*revision),
            None => Ok(state.room(room)?.map(|header| header.revision.next()).unwrap_or_default()),
        }
    }

    fn allocate_revision_once_per_room(&mut self, state: &mut State<'_>, room: RoomUid) -> Result<(), TableError> {
        if let Entry::Vacant(unused) = self.0.entry(room) {
            unused.insert(state.next_revision(room)?);
        }
        Ok(())
    }
}

/// Runs the work of one timer that is due.
fn handle(
    state: &mut State<'_>,
    deadline: Timestamp,
    due: Due,
    budget: &mut Budget,
    revisions: &mut Revisions,
) -> Result<(), TableError> {
    match due {
        Due::Purge(room) => purge(state, deadline, room, budget),
        Due::Trash(room, revision) => trash::timers::expire(state, deadline, room, revision, budget),
        Due::TrimTrash(project) => trash::timers::trim(state, deadline, project, budget),
        Due::NoteDocuments(room, from) => note_documents(state, deadline, room, from, budget),
        Due::Request(ids) => request::forget(state, deadline, ids, budget),
        Due::Former(names) => former::expire_removed_document_records(state, deadline, names, budget),
        Due::Queue(_, room, _)
        | Due::Session(room, _)
        | Due::Trim(room)
        | Due::Entries(room)
        | Due::Content(room, _)
        | Due::Job(room, _)
        | Due::Wait(room, ..)
        | Due::FollowUp(room, _)
        | Due::Stream(room, _)
        | Due::Pieces(room, ..)
        | Due::Abandoned(room, ..)
        | Due::EraseHeld(room, _)
        | Due::Dropped(room, _)
            if state.active_room(room)?.is_none() =>
        {
            // The room is being deleted, so drop the timer without doing its work. The room's `Due::Purge` timer
            // removes all records of the room.
            budget.spend(1);
            state.unschedule(deadline, &due);
            Ok(())
        }
        Due::Queue(timer, room, number) => {
            budget.spend(1);
            let revision = revisions.of(state, room)?;
            if queue::fire(state, timer, deadline, room, number, budget, revision)? {
                revisions.allocate_revision_once_per_room(state, room)?;
            }
            Ok(())
        }
        Due::Session(room, id) => {
            budget.spend(1);
            session::expire(state, deadline, room, id, budget)
        }
        Due::Content(room, id) => expire_content(state, deadline, room, id, budget),
        Due::Abandoned(room, id, path) => delete_abandoned(state, deadline, room, Attached { path, id }, budget),
        Due::Job(room, id) => job::expire::expire(state, deadline, room, id, budget),
        Due::Wait(room, id, name) => job::wait::time_out(state, deadline, (room, &id), &name, budget),
        Due::FollowUp(room, ref id) => {
            state.unschedule(deadline, &due);
            job::follow_up::review(state, room, id, budget)?;
            budget.spend(1);
            Ok(())
        }
        Due::Stream(room, path) => stream::delete::expire(state, deadline, room, &path, budget),
        Due::Pieces(room, content, from) => {
            stream::delete::remove_pieces(state, deadline, room, (content, from), budget)
        }
        Due::EraseHeld(room, prefix) => trash::held::erase_step(state, deadline, room, &prefix, budget),
        Due::Trim(room) => trim(state, deadline, room, budget),
        Due::Entries(room) => remove_expired_entries(state, deadline, room, budget),
        Due::Dropped(room, document) => delete_batch_of_clocks_and_versions(state, deadline, room, document, budget),
    }
}
