//! Follows the streams of jobs during the run, and reads all jobs at its end.

use anyhow::{Result, ensure};
use conclave_client::{ClientError, UpdateKind};
use conclave_proto::v1::*;
use tokio::sync::watch;
use tonic::Code;

use super::{job_id, name_in, worker};
use crate::history::{Conclusion, JobEnding, StreamPart};
use crate::load::actor::Actor;
use crate::load::files::call;
use crate::patience::{POLL, eventually};

pub async fn follow(mut actor: Actor, mut sent: watch::Receiver<String>) {
    while sent.changed().await.is_ok() {
        let job = sent.borrow_and_update().clone();
        let (mut read, mut cursor) = (StreamPart::default(), 0);
        while read.state.is_none() && actor.turn().await {
            let _ = resume(&mut actor, &job, &mut read, &mut cursor).await;
            actor.recorder.with_job(&job, |job| job.readings = vec![read.clone()]);
        }
    }
}

/// Goes on by offset or by revision, and often breaks off.
async fn resume(actor: &mut Actor, job: &str, read: &mut StreamPart, cursor: &mut u64) -> Result<()> {
    let (offset, after_revision) = *actor.dice.pick(&[(read.end, 0), (0, *cursor)]);
    let request =
        FollowStreamRequest { name: name_in("streams", job), job: job_id(job), offset, after_revision, wait: false };
    let mut updates = actor.client.follow_stream(request).await?;
    while let Some(update) = updates.next().await.filter(|_| actor.dice.roll(5) > 0) {
        let UpdateKind::Events(batch) = update?.kind else { continue };
        for event in batch.events()? {
            if let Some(event::Kind::StreamPiece(piece)) = event.kind {
                *read = extended(read, &piece);
                *cursor = updates.cursor();
            }
        }
    }
    Ok(())
}

fn extended(read: &StreamPart, piece: &StreamPiece) -> StreamPart {
    let kept = if piece.restarted { "" } else { &read.text };
    let (text, end) = (format!("{kept}{}", String::from_utf8_lossy(&piece.data)), piece.next_offset);
    StreamPart {
        start: end.saturating_sub(text.len() as u64),
        end,
        text,
        state: conclusion(piece.state().as_str_name()),
    }
}

/// Only the pool finishes the remaining jobs, so a room that it overlooks fails the run.
pub async fn read_back(reader: &Actor, mut worker: Actor) -> Result<()> {
    let work = async {
        loop {
            let _ = worker::consume(&mut worker, false).await;
            tokio::time::sleep(POLL).await;
        }
    };
    let read = async {
        let mut done = std::collections::BTreeSet::new();
        // The worker may find jobs whose send had no answer.
        while reader.recorder.job_names().len() > done.len() {
            for name in reader.recorder.job_names().into_iter().filter(|name| done.insert(name.clone())) {
                let ending = eventually(&format!("the end of {name}"), || read_ending(reader, &name)).await?;
                reader.recorder.with_job(&name, |job| job.ending = ending);
            }
        }
        Ok(())
    };
    tokio::select! {
        biased;
        read = read => read,
        never = work => never,
    }
}

async fn read_ending(actor: &Actor, name: &str) -> Result<Option<JobEnding>> {
    let Some(outcome) = read_outcome(actor, name).await? else { return Ok(None) };
    ensure!(outcome.state.is_some(), "the pool does not finish the job");
    let stream = found(call(actor, ReadStreamRequest { name: name_in("streams", name), offset: 0 }).await)?;
    let stream = stream.and_then(|found| Some(extended(&StreamPart::default(), &found.piece?)));
    Ok(Some(JobEnding { stream, ..outcome }))
}

/// Reads a job's state, result and counter, but not its stream.
pub async fn read_outcome(actor: &Actor, name: &str) -> Result<Option<JobEnding>> {
    let job = found(call(actor, GetJobRequest { name: name.into() }).await)?;
    let Some(job) = job.and_then(|found| found.job) else { return Ok(None) };
    let counter = found(call(actor, GetEntryRequest { name: name_in("state", name), ..Default::default() }).await)?;
    Ok(Some(JobEnding {
        state: conclusion(job.state().as_str_name()),
        result: job.result.and_then(|result| number(&result.data)),
        commits: counter.and_then(|found| number(&found.entry?.value)).unwrap_or(0),
        stream: None,
    }))
}

pub fn number(text: &[u8]) -> Option<u32> {
    str::from_utf8(text).ok()?.parse().ok()
}

pub fn found<T>(answer: Result<T, ClientError>) -> Result<Option<T>, ClientError> {
    answer.map(Some).or_else(|error| if error.code == Code::NotFound { Ok(None) } else { Err(error) })
}

fn conclusion(state: &str) -> Option<Conclusion> {
    match state.rsplit('_').next()? {
        "COMPLETE" => Some(Conclusion::Complete),
        "FAILED" => Some(Conclusion::Failed),
        "CANCELLED" => Some(Conclusion::Cancelled),
        _ => None,
    }
}
