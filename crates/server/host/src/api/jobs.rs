//! Handlers of `JobService`.

mod steps;
mod waits;

use conclave_proto::methods::Call;
use conclave_proto::v1;
use conclave_room::operation::{CancelJob, UpdateJob};
use conclave_room::{CancelResult, Outcome, StepChange};
use conclave_types::job::{MAX_PROGRESS_BYTES, MAX_RESULT_BYTES, MAX_STEP_NAME_BYTES};
use conclave_types::{JobAttempt, JobId, QueueName};

use super::context::Context;
use super::handler::{Admission, Handler, Opening, StreamHandler, check_level, if_etag, read, write};
use crate::events::feed::Subject;
use crate::faults::Fault;
use crate::fields;
use crate::files::requests::check_size;
use crate::jobs::{Jobs, encode};
use crate::page::Page;
use crate::shard::broken;

/// Number of jobs after which a page ends, however few of them were listed.
const MAX_EXAMINED_JOBS: usize = 5_000;

impl Handler for v1::GetJobRequest {
    type Target = JobId;

    async fn admit(self, ctx: &Context, id: JobId) -> Admission<Self> {
        read(ctx, |ctx| async move {
            let (tables, revision) = &ctx.linearizable_snapshot().await?;
            let job = Jobs { tables, shard: ctx.shard.id(), room: ctx.room }.get(&ctx.claims, &id)?;
            Ok(v1::GetJobResponse { job: Some(job), revision: revision.0 })
        })
    }
}

impl StreamHandler for v1::WatchJobRequest {
    type Target = JobId;

    fn admit(self, _: &Context, id: JobId, _: String) -> Result<Opening, Fault> {
        Ok(Opening::of(Subject::Job(id), 0))
    }
}

impl Handler for v1::ListJobsRequest {
    type Target = QueueName;

    async fn admit(self, ctx: &Context, queue: QueueName) -> Admission<Self> {
        let size = fields::page_size(self.page_size)?;
        let wanted = v1::JobState::try_from(self.state);
        let wanted =
            wanted.map_err(|_| Fault::field_invalid("state", "must be a state of a job, or absent for all"))?;
        let start = if self.newest_first { u64::MAX } else { 0 };
        let item = if self.page_token.is_empty() { Ok(start) } else { self.page_token.parse() };
        let item = item.map_err(|_| Fault::field_invalid("page_token", "must be one that a list returned"))?;
        read(ctx, move |ctx| async move {
            let (tables, revision) = &ctx.linearizable_snapshot().await?;
            let (shard, room, now) = (ctx.shard.id(), ctx.room, ctx.leading.time.stamp());
            let first = JobId { queue, item };
            let found = match self.newest_first {
                true => conclave_room::read::jobs_back(tables, shard, room, &first),
                false => conclave_room::read::jobs(tables, shard, room, &first),
            };
            let (jobs, mut page, mut next_page_token) = (Jobs { tables, shard, room }, Page::new(size), String::new());
            for (index, found) in found.enumerate() {
                let (id, job) = found.map_err(broken)?;
                let job = (!job.is_expired_at(now)).then(|| jobs.describe(&id, job)).transpose()?;
                let job = job.filter(|job| wanted == v1::JobState::Unspecified || job.state() == wanted);
                if index == MAX_EXAMINED_JOBS || job.is_some_and(|job| !page.add(job)) {
                    next_page_token = id.item.to_string();
                    break;
                }
            }
            Ok(v1::ListJobsResponse { jobs: page.resources, next_page_token, revision: revision.0 })
        })
    }
}

impl Handler for v1::CancelJobRequest {
    type Target = JobId;

    async fn admit(self, ctx: &Context, id: JobId) -> Admission<Self> {
        write(cancellation(ctx, id), |_, outcome| match outcome {
            Outcome::ItemsCancelled { results, revision } => {
                Ok(v1::CancelJobResponse { cancelled: results == [CancelResult::Cancelled], revision: revision.0 })
            }
            other => Err(Self::fault(other)),
        })
    }
}

impl Handler for v1::DeleteJobRequest {
    type Target = JobId;

    async fn admit(self, ctx: &Context, id: JobId) -> Admission<Self> {
        let operation = CancelJob { forget: true, ..cancellation(ctx, id) };
        write(if_etag::<Self>(ctx, &self.etag, operation)?, |_, outcome| match outcome {
            Outcome::ItemsCancelled { revision, .. } => Ok(v1::DeleteJobResponse { revision: revision.0 }),
            other => Err(Self::fault(other)),
        })
    }
}

impl Handler for v1::UpdateJobRequest {
    type Target = JobId;

    async fn admit(self, ctx: &Context, job: JobId) -> Admission<Self> {
        check_size("step", MAX_STEP_NAME_BYTES, self.step.len())?;
        let change = step_change(&self)?;
        if change != StepChange::default() {
            check_level(ctx, &v1::ListJobStepsRequest::METHOD)?;
        }
        let operation = UpdateJob {
            room: ctx.room,
            attempt: JobAttempt { job, number: self.attempt },
            progress: encode("progress", MAX_PROGRESS_BYTES, self.progress.as_ref())?,
            result: encode("result", MAX_RESULT_BYTES, self.result.as_ref())?,
            step: self.step,
            change,
        };
        write(operation, |_, outcome| match outcome {
            Outcome::RoomUpdated { revision } => Ok(v1::UpdateJobResponse { revision: revision.0, step_number: 0 }),
            Outcome::StepStored { number, revision } => {
                Ok(v1::UpdateJobResponse { revision: revision.0, step_number: number })
            }
            other => Err(Self::fault(other)),
        })
    }
}

fn step_change(request: &v1::UpdateJobRequest) -> Result<StepChange, Fault> {
    let v1::UpdateJobRequest { progress, result, step, failed, nested, forget, .. } = request;
    if step.is_empty() && (*failed || *nested || *forget) {
        return Err(Fault::field_invalid("step", "must be set together with failed, nested or forget"));
    }
    match (forget, result) {
        (true, None) => Ok(StepChange::Forget),
        (true, Some(_)) => Err(Fault::field_invalid("result", "must not be set together with forget")),
        (false, None) if progress.is_none() || !step.is_empty() => {
            Err(Fault::field_invalid("result", "must be set, unless the request has only progress"))
        }
        (false, _) => Ok(StepChange::Store { has_failed: *failed, is_nested: *nested }),
    }
}

fn cancellation(ctx: &Context, job: JobId) -> CancelJob {
    let if_sender = (!ctx.claims.may_send_to_queue(&job.queue)).then(|| ctx.claims.participant.clone());
    CancelJob { room: ctx.room, job, if_sender, forget: false }
}
