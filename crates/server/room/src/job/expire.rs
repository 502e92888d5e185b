//! Removes an expired job in steps: first its waits, signals and results, and then its record.

use bytes::Bytes;
use conclave_types::{JobId, RoomUid, Timestamp};

use super::{Job, Signals, counted, follow_up};
use crate::advance::Budget;
use crate::codec::Record;
use crate::keys::{Due, Tag};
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
    let Some(mut job) = Job::find(state, room, &id)? else {
        budget.spend(1);
        state.unschedule(deadline, &Due::Job(room, id));
        return Ok(());
    };
    follow_up::remove_waits(state, (room, &id), &mut job, budget)?;
    let mut bytes = 0;
    if job.flow.signal_names > 0 {
        for (_, value) in take(state, (room, &id), Tag::JobSignals, budget)? {
            let signals = Signals::decode(value)?;
            signals.subtract_from(&mut job);
            bytes += signals.size();
        }
        job.store(state, room, &id);
    }
    for (key, result) in take(state, (room, &id), Tag::JobResult, budget)? {
        bytes += counted(&result);
        if job.flow.last_step > 0 {
            state.overlay.delete(state.keys.of_job(room, Tag::JobStep, &id, &state.keys.parse_job(&key)?.1));
        }
    }
    // Without budget, the timer stays due.
    if budget.left() > 0 {
        budget.spend(1);
        state.overlay.delete(state.keys.job(room, &id));
        bytes += job.size();
        state.unschedule(deadline, &Due::Job(room, id));
    }
    Output::Jobs.release(state, room, bytes)
}

/// Deletes and returns the job's records of one kind, as far as the budget allows.
fn take(
    state: &mut State<'_>,
    (room, id): (RoomUid, &JobId),
    tag: Tag,
    budget: &mut Budget,
) -> Result<Vec<(Bytes, Bytes)>, TableError> {
    let (range, mut taken) = (state.keys.range_of_job(room, tag, id), Vec::new());
    let mut pairs = state.overlay.scan(&range.start, &range.end);
    while budget.left() > 0
        && let Some((key, value)) = pairs.next().transpose()?
    {
        budget.charge_item_to_budget(value.len());
        taken.push((key, value));
    }
    drop(pairs);
    taken.iter().for_each(|(key, _)| state.overlay.delete(key.to_vec()));
    Ok(taken)
}
