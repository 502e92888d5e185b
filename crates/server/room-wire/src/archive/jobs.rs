//! Converts archived jobs, steps and signals, in both directions.

use bytes::Bytes;
use conclave_proto::v1::{self, archived_signals, job_step};
use conclave_proto::wire::Malformed;
use conclave_room::archive::Archived;
use conclave_room::{Conclusion, Flow, Job, Parent, Parking, Signal, Signals, Step, StepSource, StepState};
use conclave_types::JobId;
use prost::Message;

use super::parse::{Parsed, ms, name, optional_name, optional_time};
use crate::output;

/// Returns `None` for a job that needs nothing of feature level 5.
pub(super) fn flow(flow: &Flow) -> Option<v1::ArchivedJobFlow> {
    let (parking, parent) = (flow.parking.as_ref(), flow.parent.as_ref());
    (*flow != Flow::default()).then(|| v1::ArchivedJobFlow {
        parked_attempt: parking.map_or(0, |parking| parking.attempt),
        parked_after_step: parking.map_or(0, |parking| parking.after_step),
        awaited: flow.awaited().to_vec(),
        parent_step: parent.map(|parent| parent.step.clone()).unwrap_or_default(),
        depth: parent.map_or(0, |parent| parent.depth),
        parent_sees_error: parent.is_some_and(|parent| parent.sees_error),
        dead_letter: flow.dead_letter.as_ref().map(ToString::to_string).unwrap_or_default(),
        error_is_public: flow.is_error_public,
    })
}

pub(super) fn signals(signal: String, signals: Signals) -> Result<v1::ArchivedSignals, Malformed> {
    let kept = |Signal { signaller, value }| {
        Ok(archived_signals::Kept { signaller: signaller.to_string(), value: Some(output::value(value)?) })
    };
    Ok(v1::ArchivedSignals { signal, kept: signals.0.into_iter().map(kept).collect::<Result<_, Malformed>>()? })
}

pub(super) fn parse_job(job: v1::Job, flow: Option<v1::ArchivedJobFlow>) -> Parsed<Job> {
    Ok(Job {
        flow: flow.map(|flow| parse_flow(&job, flow)).transpose()?.unwrap_or_default(),
        conclusion: match job.state() {
            v1::JobState::Waiting | v1::JobState::Running | v1::JobState::Parked => None,
            v1::JobState::Complete => Some(Conclusion::Complete),
            v1::JobState::Failed => Some(Conclusion::Failed(job.error)),
            v1::JobState::Cancelled => Some(Conclusion::Cancelled),
            v1::JobState::Unspecified => return Err(Malformed("its state is unknown")),
        },
        progress: job.progress.map(|progress| progress.encode_to_vec().into()),
        expire_time: optional_time(job.expire_time)?,
        ..Job::new(name(&job.sender)?, ms(job.keep_result).unwrap_or(0))
    })
}

fn parse_flow(job: &v1::Job, flow: v1::ArchivedJobFlow) -> Parsed<Flow> {
    let parking = Parking { attempt: flow.parked_attempt, after_step: flow.parked_after_step, awaited: flow.awaited };
    let parent = |job| Parent { job, step: flow.parent_step, depth: flow.depth, sees_error: flow.parent_sees_error };
    Ok(Flow {
        last_step: job.last_step,
        parking: Some(parking).filter(|parking| parking.attempt > 0),
        parent: optional_name(&job.parent)?.map(parent),
        dead_letter: optional_name(&flow.dead_letter)?,
        is_error_public: flow.error_is_public,
        ..Flow::default()
    })
}

pub(super) fn parse_step(job: JobId, mut stored: v1::JobStep) -> Parsed<Archived> {
    let state = match stored.state() {
        job_step::State::Open => StepState::Open { deadline: optional_time(stored.expire_time)? },
        job_step::State::Complete => StepState::Complete,
        job_step::State::Failed => StepState::Failed,
        job_step::State::Cancelled => StepState::Cancelled,
        job_step::State::TimedOut => StepState::TimedOut,
        job_step::State::Unspecified => return Err(Malformed("its state is unknown")),
    };
    let source = match stored.kind() {
        job_step::Kind::Work if stored.nested => StepSource::NestedWork,
        job_step::Kind::Work => StepSource::Work,
        job_step::Kind::Sleep => StepSource::Sleep,
        job_step::Kind::Signal => {
            StepSource::Signal { name: stored.signal, signaller: optional_name(&stored.signaller)? }
        }
        job_step::Kind::Child => {
            let error = stored.value.take_if(|_| state == StepState::Failed).unwrap_or_default().data;
            let error = String::from_utf8(error.into()).map_err(|_| Malformed("its error is no text"))?;
            StepSource::Child { id: name(&stored.child)?, error }
        }
        job_step::Kind::Unspecified => return Err(Malformed("its kind is unknown")),
    };
    let step = Step { source, state, number: stored.number, time: optional_time(stored.time)? };
    Ok(Archived::JobStep(job, stored.name, Box::new(step), encoded(stored.value)))
}

pub(super) fn parse_signals(job: JobId, stored: v1::ArchivedSignals) -> Parsed<Archived> {
    let signal =
        |kept: archived_signals::Kept| Ok(Signal { signaller: name(&kept.signaller)?, value: encoded(kept.value) });
    let signals = Signals(stored.kept.into_iter().map(signal).collect::<Parsed<_>>()?);
    Ok(Archived::JobSignals(job, stored.signal, signals))
}

fn encoded(value: Option<v1::JobValue>) -> Bytes {
    value.unwrap_or_default().encode_to_vec().into()
}
