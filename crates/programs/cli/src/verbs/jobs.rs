//! Implements `conclave room jobs …`.

mod signals;
mod steps;

use std::ops::RangeTo;

use anyhow::{Context, Result, bail};
use conclave_client::{Client, UpdateKind};
use conclave_proto::v1::{self, JobState};
use serde_json::{Value, json};

use super::access_output::{self, cell, object, optional, time, word};
use super::events::RECONNECT_FOR;
use super::{body, print, rooms};
use crate::flags::{ClientFlags, JobArgs, JobsCommand, Output};

const COLUMNS: [&str; 10] =
    ["job", "state", "attempt", "sender", "progress", "error", "expire_time", "parent", "waits", "result"];
/// The columns of a list, whose jobs come without their waits and results.
const LISTED: RangeTo<usize> = ..COLUMNS.len() - 2;

pub async fn run(flags: &ClientFlags, command: JobsCommand) -> Result<()> {
    let client = &flags.connect().await?;
    let output = flags.output;
    match command {
        JobsCommand::Get(target) => {
            let job = client.get_job(v1::GetJobRequest { name: name(&target) }).await?.job;
            let values = record(&job.context("the answer has no job")?, output);
            access_output::fields(output, &COLUMNS.into_iter().zip(values).collect::<Vec<_>>())
        }
        JobsCommand::Watch(target) => watch(client, output, &target).await,
        JobsCommand::List(target) => {
            let parent = format!("{}/queues/{}", rooms::name(&target.room), target.queue);
            let jobs = client.list_all(v1::ListJobsRequest { parent, ..Default::default() }, |page| page.jobs).await?;
            access_output::list(output, &COLUMNS[LISTED], jobs.iter().map(|job| record(job, output)[LISTED].to_vec()))
        }
        JobsCommand::Steps(target) => steps::list(client, output, name(&target)).await,
        JobsCommand::Waits { room } => steps::list_waits(client, output, rooms::name(&room)).await,
        JobsCommand::Signal { signal, if_first } => signals::give(client, output, signal, if_first).await,
        JobsCommand::Url { signal, ttl } => signals::sign(client, flags, signal, ttl).await,
        JobsCommand::Cancel(target) => {
            let answer = client.cancel_job(v1::CancelJobRequest { name: name(&target), ..Default::default() }).await?;
            let values = vec![json!(target.job.to_string()), json!(answer.cancelled)];
            access_output::one(output, &["job", "cancelled"], values)
        }
        JobsCommand::Delete(target) => {
            client.delete_job(v1::DeleteJobRequest { name: name(&target), ..Default::default() }).await?;
            access_output::one(output, &["job", "deleted"], vec![json!(target.job.to_string()), json!(true)])
        }
    }
}

async fn watch(client: &Client, output: Output, target: &JobArgs) -> Result<()> {
    let mut updates = client.watch_job(v1::WatchJobRequest { name: name(target) }).await?.reconnecting(RECONNECT_FOR);
    while let Some(update) = updates.next().await {
        let UpdateKind::Events(batch) = update?.kind else { continue };
        for event in batch.events()? {
            let Some(v1::event::Kind::Job(job)) = event.kind else { continue };
            let state = word(job.state().as_str_name());
            print::line(&match (output, job.result.as_ref().or(job.progress.as_ref())) {
                (Output::Json, _) => print::json_line(&object(&COLUMNS, record(&job, output))),
                (Output::Table, _) if !job.waits.is_empty() => format!("{state}  {}", cell(&waits(&job, output))),
                (Output::Table, Some(value)) => format!("{state}  {}", body::line(&value.data)),
                (Output::Table, None) => state,
            })?;
            match job.state() {
                JobState::Complete => return Ok(()),
                JobState::Cancelled => bail!("the job was cancelled"),
                JobState::Failed => bail!("the job has failed: {}", body::line(job.error.as_bytes())),
                _ => {}
            }
        }
    }
    bail!("the call ended before the job")
}

fn name(target: &JobArgs) -> String {
    format!("{}/jobs/{}", rooms::name(&target.room), target.job)
}

fn waits(job: &v1::Job, output: Output) -> Value {
    if job.waits.is_empty() && output == Output::Table {
        return Value::Null;
    }
    job.waits.iter().map(|wait| steps::wait(wait, output)).collect()
}

fn record(job: &v1::Job, output: Output) -> Vec<Value> {
    let value = |value: &v1::JobValue| body::value(&value.data, &value.content_type).0;
    vec![
        json!(job.id),
        json!(word(job.state().as_str_name())),
        json!(job.attempt),
        json!(job.sender),
        json!(job.progress.as_ref().map(value)),
        optional(&job.error),
        time(job.expire_time),
        optional(&job.parent),
        waits(job, output),
        json!(job.result.as_ref().map(value)),
    ]
}
