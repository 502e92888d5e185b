//! Keeps a record beside a queue item, for its result, progress, steps, waits and streams.
//!
//! The record begins when the sender asks for a result, or when a worker first stores something.
//! Invariant: an item is marked as tracked if, and only if, it has a record without a conclusion. Such an item is in no
//! pack, so every way out of its queue passes [`conclude()`].

pub(crate) mod cancel;
pub(crate) mod conclude;
pub(crate) mod expire;
pub(crate) mod flow;
pub(crate) mod follow_up;
pub(crate) mod import;
pub(crate) mod park;
pub(crate) mod signal;
pub(crate) mod spawn;
pub(crate) mod step;
pub(crate) mod update;
pub(crate) mod wait;
mod withdraw;

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use conclave_types::{FeatureLevel, JobAttempt, JobId, ParticipantName, RoomUid, StreamPath, Timestamp};

use crate::codec::{Reader, Record, Writer};
use crate::commit::condition::require_current_deliveries;
use crate::keys::Due;
use crate::output::Output;
use crate::queue::ack::{Held, check_deliveries, held};
use crate::queue::{InFlightRecord, Item, Queue};
use crate::state::{State, load};
use crate::transaction::ApplyError;
use crate::{Conclusion, Effect, TableError};

pub(crate) use conclude::{Ending, conclude};
pub use flow::{Flow, Parent, Parking};
pub use signal::{Signal, Signals};
pub use step::{Step, StepSource, StepState};

/// The feature level that numbers steps, adds waits, and lets a redriven or copied job stay the same job.
pub const FLOW_LEVEL: FeatureLevel = FeatureLevel(5);

/// The size that a record or a result counts as, besides its value.
const RECORD_BYTES: u64 = 256;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Job {
    pub sender: ParticipantName,
    /// 0 if the sender wants no result.
    pub keep_result_ms: u64,
    /// An encoded `JobValue`, like each result.
    pub progress: Option<Bytes>,
    /// The attempt whose result is stored, or 0.
    pub result_attempt: u32,
    /// The open streams that end with the job. While a dead letter keeps the job, the streams that have failed with it.
    pub streams: BTreeSet<StreamPath>,
    pub conclusion: Option<Conclusion>,
    /// Set together with the conclusion.
    pub expire_time: Option<Timestamp>,
    pub flow: Flow,
}

impl Job {
    pub fn new(sender: ParticipantName, keep_result_ms: u64) -> Job {
        Job {
            sender,
            keep_result_ms,
            progress: None,
            result_attempt: 0,
            streams: BTreeSet::new(),
            conclusion: None,
            expire_time: None,
            flow: Flow::default(),
        }
    }

    /// True if the record only waits for its removal.
    pub fn is_expired_at(&self, clock: Timestamp) -> bool {
        self.flow.dead_letter.is_none() && self.expire_time.is_some_and(|time| time <= clock)
    }

    /// True if the stored result is that of the acknowledged attempt.
    pub fn has_result(&self) -> bool {
        self.conclusion.is_some() && self.result_attempt > 0
    }

    pub(crate) fn find(state: &State<'_>, room: RoomUid, id: &JobId) -> Result<Option<Job>, TableError> {
        load(&state.overlay, &state.keys.job(room, id))
    }

    /// Returns the record of an item that is in its queue, and begins one if there is none.
    pub(crate) fn track(state: &mut State<'_>, room: RoomUid, id: &JobId) -> Result<Job, ApplyError> {
        if let Some(job) = Job::find(state, room, id)? {
            return Ok(job);
        }
        let job = Job::new(mark_item(state, room, id)?, 0);
        job.begin(state, room, id)?;
        Ok(job)
    }

    pub(crate) fn begin(&self, state: &mut State<'_>, room: RoomUid, id: &JobId) -> Result<(), ApplyError> {
        self.store(state, room, id);
        Output::Jobs.resize(state, room, 0, self.size())
    }

    pub(crate) fn store(&self, state: &mut State<'_>, room: RoomUid, id: &JobId) {
        state.overlay.put(state.keys.job(room, id), self.encode());
        state.emit(Effect::JobChanged { room, job: id.clone() });
    }

    pub(crate) fn size(&self) -> u64 {
        counted(self.progress.as_deref().unwrap_or_default()) + self.awaited_bytes()
    }

    fn awaited_bytes(&self) -> u64 {
        self.flow.awaited().iter().map(|name| name.len() as u64).sum()
    }

    fn forget_awaited(&mut self, state: &mut State<'_>, room: RoomUid) -> Result<(), TableError> {
        let bytes = self.awaited_bytes();
        self.flow.parking.iter_mut().for_each(|parking| parking.awaited.clear());
        if bytes > 0 { Output::Jobs.release(state, room, bytes) } else { Ok(()) }
    }

    /// Sets the end of an ended job's record, and stores it. The timer waits until no dead letter keeps the record.
    fn expire_at(&mut self, state: &mut State<'_>, room: RoomUid, id: &JobId, time: Timestamp) {
        let due = Due::Job(room, id.clone());
        if let Some(earlier) = self.expire_time.replace(time) {
            state.unschedule(earlier, &due);
        }
        if self.flow.dead_letter.is_none() {
            state.schedule(time, &due);
            state.follow_ups.extend((self.flow.open_waits > 0).then(|| (room, id.clone())));
        }
        self.store(state, room, id);
    }
}

/// Refuses the command unless the attempt's lease lasts.
pub(crate) fn check_fence(state: &mut State<'_>, room: RoomUid, attempt: &JobAttempt) -> Result<(), ApplyError> {
    let queue = Queue::find(state, room, &attempt.job.queue)?;
    Ok(require_current_deliveries(&check_deliveries(state, &queue, &[attempt.delivery()])?.results)?)
}

/// Marks an item that is leased or in no pack. Returns its sender.
fn mark_item(state: &mut State<'_>, room: RoomUid, id: &JobId) -> Result<ParticipantName, ApplyError> {
    let mut queue = Queue::find(state, room, &id.queue)?;
    if let Some(held) = held(state, &queue, id.item)? {
        let lease = match held {
            Held::Alone(lease) => Arc::unwrap_or_clone(lease),
            Held::Packed(packed) => queue.move_leased_item_to_own_record(state, &packed)?,
        };
        let lease = InFlightRecord { has_options: true, ..lease };
        state.set_in_flight_record(room, queue.number, id.item, Some(lease.into()));
    }
    let item = Item { is_tracked: true, ..queue.item(state, id.item)? };
    state.overlay.put(state.keys.item(room, queue.number, id.item), item.encode());
    queue.store_without_increasing_revision(state);
    Ok(item.sender)
}

fn counted(value: &[u8]) -> u64 {
    RECORD_BYTES + value.len() as u64
}

impl Queue {
    pub fn job_id(&self, item: u64) -> JobId {
        JobId { queue: self.header.name.clone(), item }
    }

    /// Tells a job's watchers that its lease has begun or ended.
    pub fn announce_job(&self, state: &mut State<'_>, number: u64, item: &Item) {
        if item.is_tracked {
            state.emit(Effect::JobChanged { room: self.room, job: self.job_id(number) });
        }
    }
}

impl Record for Job {
    const NAME: &'static str = "job";

    fn write(&self, writer: &mut Writer) {
        writer.bytes(self.sender.as_bytes());
        writer.varint(self.keep_result_ms);
        writer.u8(self.progress.is_some().into());
        self.progress.iter().for_each(|progress| writer.bytes(progress));
        writer.varint(self.result_attempt.into());
        writer.varint(self.streams.len() as u64);
        self.streams.iter().for_each(|path| writer.bytes(path.as_bytes()));
        Conclusion::write(self.conclusion.as_ref(), writer);
        writer.optional_time(self.expire_time);
        if self.flow != Flow::default() {
            self.flow.write(writer);
        }
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        let path = |reader: &mut Reader| reader.text()?.parse().map_err(|_| reader.damaged("path of a stream"));
        Ok(Job {
            sender: reader.participant()?,
            keep_result_ms: reader.varint()?,
            progress: reader.flag()?.then(|| reader.bytes()).transpose()?,
            result_attempt: reader.u32()?,
            streams: (0..reader.varint()?).map(|_| path(reader)).collect::<Result<_, _>>()?,
            conclusion: Conclusion::read(reader)?,
            expire_time: reader.optional_time()?,
            flow: if reader.is_at_end() { Flow::default() } else { Flow::read(reader)? },
        })
    }
}
