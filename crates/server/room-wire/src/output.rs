//! Converts jobs, streams and their refusals to the API's messages.

use bytes::Bytes;
use conclave_proto::status::ApiError;
use conclave_proto::time::{duration_of_ms, ms_of_duration, timestamp};
use conclave_proto::v1::{self, ErrorReason, JobState, StreamState, job_step};
use conclave_proto::wire::Malformed;
use conclave_room::{Conclusion, Job, OutputRefusal, Step, StepSource, StepState, Stream};
use conclave_types::job::{
    KEEP_RANGE_MS, MAX_CHILD_DEPTH, MAX_JOB_STREAMS, MAX_KEPT_SIGNALS, MAX_OPEN_WAITS, MAX_ROOM_OUTPUT_BYTES, MAX_WAITS,
};
use conclave_types::{JobAttempt, JobId, NameError, StreamPath};
use prost::Message;

/// Leaves out the result, the waits and the etag, and shows a job that has not ended as waiting.
pub fn job(id: &JobId, job: Job) -> Result<v1::Job, Malformed> {
    let (state, error) = match job.conclusion {
        None => (JobState::Waiting, String::new()),
        Some(Conclusion::Complete) => (JobState::Complete, String::new()),
        Some(Conclusion::Cancelled) => (JobState::Cancelled, String::new()),
        Some(Conclusion::Failed(error)) => (JobState::Failed, error),
    };
    Ok(v1::Job {
        id: id.to_string(),
        state: state.into(),
        attempt: 0,
        sender: job.sender.to_string(),
        progress: job.progress.map(value).transpose()?,
        result: None,
        error,
        keep_result: (job.keep_result_ms > 0).then(|| duration_of_ms(job.keep_result_ms)),
        expire_time: job.expire_time.map(timestamp),
        waits: Vec::new(),
        last_step: job.flow.last_step,
        open_wait_count: job.flow.open_waits,
        parent: job.flow.parent.map(|parent| parent.job.to_string()).unwrap_or_default(),
        etag: String::new(),
    })
}

/// `stored` is the step's encoded value. Leaves out the step's job.
pub fn step(name: String, step: Step, stored: Bytes) -> Result<v1::JobStep, Malformed> {
    let state = match step.state {
        StepState::Open { .. } => job_step::State::Open,
        StepState::Complete => job_step::State::Complete,
        StepState::Failed => job_step::State::Failed,
        StepState::Cancelled => job_step::State::Cancelled,
        StepState::TimedOut => job_step::State::TimedOut,
    };
    let mut described = v1::JobStep {
        name,
        state: state.into(),
        number: step.number,
        value: (step.source.is_work() || !stored.is_empty()).then(|| value(stored)).transpose()?,
        time: step.time.map(timestamp),
        expire_time: step.deadline().map(timestamp),
        nested: step.source == StepSource::NestedWork,
        ..Default::default()
    };
    let kind = match step.source {
        StepSource::Work | StepSource::NestedWork => job_step::Kind::Work,
        StepSource::Sleep => job_step::Kind::Sleep,
        StepSource::Signal { name, signaller } => {
            described.signal = name;
            described.signaller = signaller.map(|signaller| signaller.to_string()).unwrap_or_default();
            job_step::Kind::Signal
        }
        StepSource::Child { id, error } => {
            described.child = id.to_string();
            if step.state == StepState::Failed {
                described.value = Some(v1::JobValue { data: error.into(), content_type: "text/plain".into() });
            }
            job_step::Kind::Child
        }
    };
    Ok(v1::JobStep { kind: kind.into(), ..described })
}

pub fn value(stored: Bytes) -> Result<v1::JobValue, Malformed> {
    v1::JobValue::decode(stored).map_err(|_| Malformed("a stored value of a job is not readable"))
}

/// Leaves out the etag.
pub fn stream(path: &StreamPath, stream: Stream) -> v1::Stream {
    let (state, error) = stream_state(stream.conclusion);
    v1::Stream {
        path: path.to_string(),
        content_type: stream.content_type,
        state: state.into(),
        error,
        start_offset: stream.start,
        end_offset: stream.end,
        writer: stream.writer.as_ref().map(attempt_to_wire),
        ttl: stream.ttl_ms.map(duration_of_ms),
        create_time: Some(timestamp(stream.create_time)),
        update_time: Some(timestamp(stream.update_time)),
        etag: String::new(),
    }
}

pub fn stream_state(conclusion: Option<Conclusion>) -> (StreamState, String) {
    match conclusion {
        None => (StreamState::Open, String::new()),
        Some(Conclusion::Complete) => (StreamState::Complete, String::new()),
        Some(Conclusion::Cancelled) => (StreamState::Cancelled, String::new()),
        Some(Conclusion::Failed(error)) => (StreamState::Failed, error),
    }
}

pub fn attempt_to_wire(attempt: &JobAttempt) -> v1::JobAttempt {
    v1::JobAttempt { job: attempt.job.to_string(), attempt: attempt.number }
}

pub fn parse_attempt(attempt: v1::JobAttempt) -> Result<JobAttempt, NameError> {
    Ok(JobAttempt { job: attempt.job.parse()?, number: attempt.attempt })
}

/// Checks the time for which a result or a stream is kept.
pub fn keep_ms(field: &str, time: prost_types::Duration) -> Result<u64, ApiError> {
    let ms = ms_of_duration(&time).filter(|ms| KEEP_RANGE_MS.contains(ms));
    ms.ok_or_else(|| ApiError::field_invalid(field, "must be 1 second to 366 days"))
}

pub fn refused(refusal: OutputRefusal) -> ApiError {
    let full = |message: &str, limit: u64| ApiError::new(ErrorReason::RecordLimit, message).with("limit", limit);
    let differs =
        |field: &str, message: &str| ApiError::new(ErrorReason::ConditionFailed, message).with("field", field);
    match refusal {
        OutputRefusal::JobNotFound => ApiError::new(
            ErrorReason::JobNotFound,
            "the job is unknown: it was sent without keep_result, or by someone else, or its result has expired",
        ),
        OutputRefusal::JobsFull => {
            full("the room's jobs hold 1 GiB: delete some, or shorten keep_result", MAX_ROOM_OUTPUT_BYTES)
        }
        OutputRefusal::TooManyStreamsOfJob => {
            full("the job has too many open streams: close one", MAX_JOB_STREAMS as u64)
        }
        OutputRefusal::JobEnded => ApiError::new(ErrorReason::JobEnded, "the job has ended, and takes no signal"),
        OutputRefusal::SignalRepeated => {
            ApiError::new(ErrorReason::RecordExists, "the job has had a signal of this name, and `if_first` is set")
        }
        OutputRefusal::TooManySignals => full(
            "the job keeps 100 signals or 256 KiB that it has not waited for: signal again after it has taken some",
            MAX_KEPT_SIGNALS.into(),
        ),
        OutputRefusal::TooManyOpenWaits => {
            full("the job has 1,000 open waits and children: join some before it begins more", MAX_OPEN_WAITS.into())
        }
        OutputRefusal::TooManyWaits => {
            full("the job has had 10,000 waits and children: submit a new job that continues it", MAX_WAITS.into())
        }
        OutputRefusal::ChildTooDeep => full(
            "the job has 16 ancestors, so it can have no child: end the recursion, or submit a job instead",
            MAX_CHILD_DEPTH.into(),
        ),
        OutputRefusal::ChildInGroupOfAncestor => ApiError::field_invalid(
            "item.group",
            "must differ from the group of an ancestor in that queue: the child would wait behind it for ever",
        ),
        OutputRefusal::StepKindDiffers => {
            ApiError::field_invalid("step", "must not be the name of a step of another kind: use another name")
        }
        OutputRefusal::WaitNotFound => {
            ApiError::field_invalid("steps", "must name waits of this job: begin each one before the job parks")
        }
        OutputRefusal::StreamNotFound => ApiError::new(ErrorReason::StreamNotFound, "the stream does not exist"),
        OutputRefusal::StreamClosed => {
            ApiError::new(ErrorReason::StreamClosed, "the stream has ended: use another path, or delete it first")
        }
        OutputRefusal::StreamHeld => differs("writer", "the stream belongs to a job: write as that job, or cancel it"),
        OutputRefusal::StreamsFull => {
            full("the room's streams hold 1 GiB: delete some, or give them a ttl", MAX_ROOM_OUTPUT_BYTES)
        }
        OutputRefusal::ContentTypeDiffers => {
            differs("content_type", "the stream has another content_type: use that, or another path")
        }
        OutputRefusal::EndDiffers { end } => {
            differs("if_end_offset", &format!("the stream ends at offset {end}: read it again")).with("end_offset", end)
        }
    }
}
