//! Withdraws a wait for a signal that its handler no longer awaits, as after a lost race.
//!
//! The signal may have come before the worker learned of the lost race, so a wait that has taken it gives it back.
//! Invariant: each signal is either kept, or the value of exactly one wait.

use bytes::Bytes;
use conclave_types::{JobId, RoomUid};

use super::signal::{Signal, Signals, check_kept, newest_wait, take_kept};
use super::wait::Wait;
use super::{Job, Step, StepSource, StepState, counted, step};
use crate::output::Output;
use crate::state::State;
use crate::transaction::ApplyError;
use crate::{OutputRefusal, TableReads};

/// Ends the wait as cancelled, and returns its new number. Does nothing if it has timed out or is withdrawn already.
pub(super) fn withdraw(
    state: &mut State<'_>,
    at @ (room, id): (RoomUid, &JobId),
    job: &mut Job,
    wait: Wait,
) -> Result<Option<u32>, ApplyError> {
    let StepSource::Signal { name, signaller } = wait.step.source.clone() else {
        return Err(OutputRefusal::StepKindDiffers.into());
    };
    if matches!(wait.step.state, StepState::Open { .. }) {
        return Ok(Some(wait.end(state, at, job, StepState::Cancelled, Bytes::new())?));
    }
    let Some(signaller) = signaller else { return Ok(None) };
    // The signal was admitted before, so it may exceed the limit. No further one may.
    check_kept(job)?;
    let key = state.keys.job_result(room, id, &wait.name);
    let value = state.overlay.get(&key)?.unwrap_or_default();
    step::delete(state, at, &wait.name)?;
    Output::Jobs.add(state, room, counted(&[]))?;
    state.overlay.put(key, Bytes::new());
    let source = StepSource::Signal { name: name.clone(), signaller: None };
    let number = Step { source, state: StepState::Cancelled, ..wait.step }.append(state, at, job, &wait.name);

    let earlier = Signals::find(state, at, &name)?;
    let mut signals = earlier.clone().unwrap_or_default();
    signals.0.insert(0, Signal { signaller, value });
    signals.replace(state, at, job, &name, earlier.as_ref())?;
    if let Some(other) = newest_wait(state, at, &name)? {
        take_kept(state, at, job, other, name)?;
    }
    Ok(Some(number))
}
