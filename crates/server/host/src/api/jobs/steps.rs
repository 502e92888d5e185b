//! Reads the steps of a job, and the open waits of a room.

use conclave_auth::Claims;
use conclave_proto::v1::{self, job_step};
use conclave_room::read::{self, StepView};
use conclave_types::JobId;

use crate::api::context::Context;
use crate::api::handler::{Admission, Handler, read};
use crate::api::target::Room;
use crate::faults::Fault;
use crate::fields;
use crate::jobs::{Jobs, check_name, describe_step};
use crate::page::Page;
use crate::shard::broken;

/// Prefixes of a page token of ListJobSteps, before the name of the page's first step.
const ENDED: &str = "step/";
const OPEN: &str = "wait/";

impl Handler for v1::GetJobStepRequest {
    type Target = JobId;

    async fn admit(self, ctx: &Context, id: JobId) -> Admission<Self> {
        check_name("step", &self.step)?;
        read(ctx, |ctx| async move {
            let (tables, revision) = &ctx.linearizable_snapshot().await?;
            let jobs = Jobs { tables, shard: ctx.shard.id(), room: ctx.room };
            let mut step = if jobs.find(&id)?.is_some() { jobs.step(&id, &self.step)? } else { None };
            let complete = step.as_mut().filter(|step| step.state() == job_step::State::Complete);
            Ok(v1::GetJobStepResponse {
                result: complete.and_then(|step| step.value.take()),
                step,
                revision: revision.0,
            })
        })
    }
}

impl Handler for v1::ListJobStepsRequest {
    type Target = JobId;

    async fn admit(self, ctx: &Context, id: JobId) -> Admission<Self> {
        let size = fields::page_size(self.page_size)?;
        let (first_ended, first_open) = match self.page_token.split_at_checked(ENDED.len()) {
            None if self.page_token.is_empty() => (Some(String::new()), String::new()),
            Some((ENDED, name)) => (Some(name.to_owned()), String::new()),
            Some((OPEN, name)) => (None, name.to_owned()),
            _ => return Err(bad_token()),
        };
        read(ctx, |ctx| async move {
            let (tables, revision) = &ctx.linearizable_snapshot().await?;
            let (shard, room) = (ctx.shard.id(), ctx.room);
            let mut response = v1::ListJobStepsResponse { revision: revision.0, ..Default::default() };
            let Some(job) = (Jobs { tables, shard, room }).find(&id)? else { return Ok(response) };
            response.last_step = job.flow.last_step;
            response.parked_after_step = job.flow.parking.map(|parking| parking.after_step);
            let ended = first_ended.iter().flat_map(|first| read::ended_steps(tables, shard, (room, &id), first));
            let open =
                (job.flow.open_waits > 0).then(|| read::open_waits(tables, shard, room, Some((&id, &first_open))));
            let open = open.into_iter().flatten().take_while(|view| !view.as_ref().is_ok_and(|view| view.job != id));
            let mut page = Page::new(size);
            for view in ended.chain(open) {
                let step = describe_step(view.map_err(broken)?)?;
                let token =
                    format!("{}{}", if step.state() == job_step::State::Open { OPEN } else { ENDED }, step.name);
                if !page.add(step) {
                    response.next_page_token = token;
                    break;
                }
            }
            Ok(v1::ListJobStepsResponse { steps: page.resources, ..response })
        })
    }
}

impl Handler for v1::ListJobWaitsRequest {
    type Target = Room;

    async fn admit(self, ctx: &Context, _: Room) -> Admission<Self> {
        let size = fields::page_size(self.page_size)?;
        let parse =
            |token: &str| token.split_once('/').and_then(|(job, name)| Some((job.parse().ok()?, name.to_owned())));
        let first = (!self.page_token.is_empty()).then(|| parse(&self.page_token).ok_or_else(bad_token)).transpose()?;
        read(ctx, |ctx| async move {
            let (tables, revision) = &ctx.linearizable_snapshot().await?;
            let jobs = Jobs { tables, shard: ctx.shard.id(), room: ctx.room };
            let mut views = readable_waits(&jobs, &ctx.claims, first, size + 1)?;
            let next = views.split_off(size.min(views.len())).pop();
            let mut waits = Vec::new();
            for of_job in views.chunk_by(|one, other| one.job == other.job) {
                // A job that has failed keeps its waits for a redrive.
                if jobs.find(&of_job[0].job)?.is_some_and(|job| job.conclusion.is_none()) {
                    for view in of_job {
                        waits.push(v1::JobStep { job: view.job.to_string(), ..describe_step(view.clone())? });
                    }
                }
            }
            let next_page_token = next.map(|view| format!("{}/{}", view.job, view.name)).unwrap_or_default();
            Ok(v1::ListJobWaitsResponse { waits, next_page_token, revision: revision.0 })
        })
    }
}

/// Returns up to `most` waits, and seeks past each queue that the caller may not read.
fn readable_waits(
    jobs: &Jobs<'_>,
    claims: &Claims,
    mut first: Option<(JobId, String)>,
    most: usize,
) -> Result<Vec<StepView>, Fault> {
    let mut views = Vec::new();
    'seek: loop {
        let from = first.take();
        let from = from.as_ref().map(|(job, name)| (job, name.as_str()));
        for view in read::open_waits(jobs.tables, jobs.shard, jobs.room, from).take(most - views.len()) {
            let view = view.map_err(broken)?;
            if !claims.rights.may_read_queue(&view.job.queue) {
                first = Some((JobId { item: u64::MAX, ..view.job }, String::new()));
                continue 'seek;
            }
            views.push(view);
        }
        return Ok(views);
    }
}

fn bad_token() -> Fault {
    Fault::field_invalid("page_token", "must be one that a list returned")
}
