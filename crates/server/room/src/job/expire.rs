//! Removes an expired job: first its results, in steps, and then its record.

use conclave_types::{JobId, RoomUid, Timestamp};

use super::{Job, counted};
use crate::advance::Budget;
use crate::keys::Due;
use crate::output::Output;
use crate::state::State;
use crate::{TableError, TableReads, Tables};

pub(crate) fn expire(
    state: &mut State<'_>,
    deadline: Timestamp,
    room: RoomUid,
    id: JobId,
    budget: &mut Budget,
) -> Result<(), TableError> {
    let range = state.keys.job_results(room, &id);
    let (mut keys, mut bytes) = (Vec::new(), 0);
    for pair in state.overlay.scan(&range.start, &range.end) {
        let (key, result) = pair?;
        keys.push(key.to_vec());
        bytes += counted(&result);
        budget.charge_item_to_budget(result.len());
        if budget.left() == 0 {
            break;
        }
    }
    // Without budget, the timer stays due.
    if budget.left() > 0 {
        budget.spend(1);
        keys.push(state.keys.job(room, &id));
        bytes += Job::find(state, room, &id)?.map_or(0, |job| job.size());
        state.unschedule(deadline, &Due::Job(room, id));
    }
    keys.into_iter().for_each(|key| state.overlay.delete(key));
    Output::Jobs.release(state, room, bytes)
}
