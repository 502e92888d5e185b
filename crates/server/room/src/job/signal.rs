//! Gives a job a signal. A signal that comes before its wait is kept for it.

use bytes::Bytes;
use conclave_types::job::{MAX_KEPT_SIGNALS, MAX_OPEN_WAITS, MAX_RESULT_BYTES};
use conclave_types::{JobId, ParticipantName, RoomUid};

use super::wait::Wait;
use super::{Job, RECORD_BYTES, StepSource, StepState};
use crate::codec::{Reader, Record, Writer};
use crate::keys::Tag;
use crate::output::Output;
use crate::queue::Queue;
use crate::state::{State, load};
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Outcome, OutputRefusal, Refusal, TableError};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SignalJob {
    pub room: RoomUid,
    pub job: JobId,
    pub name: String,
    pub signal: Signal,
    /// True if the signaller may signal only its own jobs.
    pub if_sender: bool,
    /// True to refuse a second signal of this name.
    pub if_first: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Signal {
    pub signaller: ParticipantName,
    /// An encoded `JobValue`.
    pub value: Bytes,
}

/// The kept signals of one name, oldest first. The record stays when it is empty, to tell that there has been one.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Signals(pub Vec<Signal>);

impl Apply for SignalJob {
    fn target(&self) -> Target<'_> {
        Target::Job(self.room, &self.job)
    }

    fn payload_bytes(&self) -> usize {
        self.name.len() + self.signal.value.len()
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let SignalJob { room, job: id, name, signal, if_sender, if_first } = self;
        state.active_room(room)?.ok_or(Refusal::RoomNotFound)?;
        let is_reachable = |job: &Job| !if_sender || job.sender == signal.signaller;
        let mut job = find_or_track(state, room, &id)?.filter(is_reachable).ok_or(OutputRefusal::JobNotFound)?;
        let at = (room, &id);
        let earlier = Signals::find(state, at, &name)?;
        if if_first && earlier.is_some() {
            return Err(OutputRefusal::SignalRepeated.into());
        }
        if job.conclusion.is_some() {
            return Err(OutputRefusal::JobEnded.into());
        }
        let mut signals = earlier.clone().unwrap_or_default();
        signals.0.push(signal);
        signals.replace(state, at, &mut job, &name, earlier.as_ref())?;
        if let Some(wait) = newest_wait(state, at, &name)? {
            take_kept(state, at, &mut job, wait, name)?;
        }
        check_kept(&job)?;
        job.store(state, room, &id);
        Ok(Outcome::RoomUpdated { revision: state.next_revision(room)? })
    }
}

/// Returns the wait that gets a signal. It is the newest, because an older one may have lost a race and been left behind.
pub(super) fn newest_wait(state: &State<'_>, at: (RoomUid, &JobId), signal: &str) -> Result<Option<Wait>, TableError> {
    let is_for_it = |wait: &Wait| matches!(&wait.step.source, StepSource::Signal { name, .. } if name == signal);
    Ok(Wait::list(state, at, MAX_OPEN_WAITS as usize)?.into_iter().filter(is_for_it).max_by_key(|wait| wait.step.time))
}

/// Ends a wait with the oldest kept signal of this name. Returns the step's number, or 0 if no signal is kept.
pub(super) fn take_kept(
    state: &mut State<'_>,
    at: (RoomUid, &JobId),
    job: &mut Job,
    mut wait: Wait,
    name: String,
) -> Result<u32, ApplyError> {
    let earlier = Signals::find(state, at, &name)?.unwrap_or_default();
    let Some((Signal { signaller, value }, rest)) = earlier.0.split_first() else { return Ok(0) };
    Signals(rest.to_vec()).replace(state, at, job, &name, Some(&earlier))?;
    wait.step.source = StepSource::Signal { name, signaller: Some(signaller.clone()) };
    Ok(wait.end(state, at, job, StepState::Complete, value.clone())?)
}

pub(super) fn check_kept(job: &Job) -> Result<(), OutputRefusal> {
    /// The largest value fits, with its media type.
    const MAX_KEPT_BYTES: u64 = MAX_RESULT_BYTES as u64 + RECORD_BYTES;
    let fit = job.flow.kept_signals <= MAX_KEPT_SIGNALS && job.flow.kept_signal_bytes <= MAX_KEPT_BYTES;
    if fit { Ok(()) } else { Err(OutputRefusal::TooManySignals) }
}

/// Returns the job's record, and begins one for an item that has none.
fn find_or_track(state: &mut State<'_>, room: RoomUid, id: &JobId) -> Result<Option<Job>, ApplyError> {
    if let Some(job) = Job::find(state, room, id)? {
        return Ok(Some(job).filter(|job| !job.is_expired_at(state.clock())));
    }
    let Some(number) = state.queue_number(room, &id.queue)? else { return Ok(None) };
    let mut queue = Queue::open(state, room, number)?;
    if id.item > queue.header.last_item {
        return Ok(None);
    }
    queue.move_undelivered_item_to_own_record(state, id.item)?;
    let exists =
        queue.find_item(state, id.item)?.is_some() || crate::queue::ack::held(state, &queue, id.item)?.is_some();
    queue.store_without_increasing_revision(state);
    exists.then(|| Job::track(state, room, id)).transpose()
}

impl Signals {
    pub(super) fn find(
        state: &State<'_>,
        (room, id): (RoomUid, &JobId),
        name: &str,
    ) -> Result<Option<Self>, TableError> {
        load(&state.overlay, &state.keys.of_job(room, Tag::JobSignals, id, name))
    }

    /// Stores these signals in place of `earlier`, and counts them for the job and the room.
    pub(super) fn replace(
        &self,
        state: &mut State<'_>,
        (room, id): (RoomUid, &JobId),
        job: &mut Job,
        name: &str,
        earlier: Option<&Signals>,
    ) -> Result<(), ApplyError> {
        earlier.iter().for_each(|earlier| earlier.subtract_from(job));
        job.flow.signal_names += 1;
        job.flow.kept_signals += self.0.len() as u32;
        job.flow.kept_signal_bytes += self.value_bytes();
        state.overlay.put(state.keys.of_job(room, Tag::JobSignals, id, name), self.encode());
        Output::Jobs.resize(state, room, earlier.map_or(0, Signals::size), self.size())
    }

    pub(super) fn subtract_from(&self, job: &mut Job) {
        job.flow.signal_names = job.flow.signal_names.saturating_sub(1);
        job.flow.kept_signals = job.flow.kept_signals.saturating_sub(self.0.len() as u32);
        job.flow.kept_signal_bytes = job.flow.kept_signal_bytes.saturating_sub(self.value_bytes());
    }

    pub(crate) fn size(&self) -> u64 {
        RECORD_BYTES * (1 + self.0.len() as u64) + self.value_bytes()
    }

    fn value_bytes(&self) -> u64 {
        self.0.iter().map(|signal| signal.value.len() as u64).sum()
    }
}

impl Record for Signals {
    const NAME: &'static str = "signals of a job";

    fn write(&self, writer: &mut Writer) {
        for Signal { signaller, value } in &self.0 {
            writer.bytes(signaller.as_bytes());
            writer.bytes(value);
        }
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        let mut kept = Vec::new();
        while !reader.is_at_end() {
            kept.push(Signal { signaller: reader.participant()?, value: reader.bytes()? });
        }
        Ok(Signals(kept))
    }
}
