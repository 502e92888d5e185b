//! Finishes what the end of a job or of a wait means for other items: wakes a parked job, and cancels children.
//!
//! An end happens deep inside the change of some queue, which holds a copy of that queue's header. Other items are
//! therefore changed only after the command's operation, but in the same transaction.

use conclave_types::{JobId, RoomUid};

use super::wait::Wait;
use super::{Job, StepSource, cancel, park};
use crate::advance::Budget;
use crate::keys::Due;
use crate::state::State;
use crate::{Conclusion, TableError};

/// Number of waits of ended jobs that one command removes: those of one job. A timer continues with the rest.
const MAX_REMOVED_WAITS: usize = 1_024;

/// Reviews the jobs that the command has listed, and those that these reviews list.
pub(crate) fn run(state: &mut State<'_>) -> Result<(), TableError> {
    let mut budget = Budget::new(MAX_REMOVED_WAITS);
    while let Some((room, id)) = state.follow_ups.pop() {
        review(state, room, &id, &mut budget)?;
    }
    Ok(())
}

pub(crate) fn review(state: &mut State<'_>, room: RoomUid, id: &JobId, budget: &mut Budget) -> Result<(), TableError> {
    if state.active_room(room)?.is_none() {
        return Ok(());
    }
    let Some(mut job) = Job::find(state, room, id)? else { return Ok(()) };
    match (&job.conclusion, &job.flow.parking) {
        (None, Some(parking)) if parking.awaited.is_empty() => park::wake(state, room, id, parking.attempt),
        (None, _) => Ok(()),
        // A redrive needs the waits, and the ends of the children.
        (Some(_), _) if job.flow.dead_letter.is_some() => Ok(()),
        (Some(_), _) => {
            remove_waits(state, (room, id), &mut job, budget)?;
            if job.flow.open_waits > 0 {
                state.schedule(state.clock(), &Due::FollowUp(room, id.clone()));
            }
            Ok(())
        }
    }
}

/// Removes open waits of a job that has ended, as far as the budget allows. A cancelled job cancels those children.
pub(super) fn remove_waits(
    state: &mut State<'_>,
    (room, id): (RoomUid, &JobId),
    job: &mut Job,
    budget: &mut Budget,
) -> Result<(), TableError> {
    if job.flow.open_waits == 0 {
        return Ok(());
    }
    for wait in Wait::list(state, (room, id), budget.left())? {
        if budget.left() == 0 {
            break;
        }
        wait.remove(state, (room, id), job)?;
        let cancelled_bytes = match &wait.step.source {
            StepSource::Child { id: child, .. } if job.conclusion == Some(Conclusion::Cancelled) => {
                cancel::cancel_item(state, room, child)?.map_or(0, |item| item.item.len())
            }
            _ => 0,
        };
        budget.charge_item_to_budget(cancelled_bytes);
    }
    job.store(state, room, id);
    Ok(())
}
