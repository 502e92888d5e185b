//! Queues a session's pending replies in the order of the client's frames.

use std::collections::VecDeque;
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::task::{Poll, ready};

use conclave_admission::Held;
use conclave_proto::v1;
use conclave_proto::v1::server_frame::Body;
use conclave_room::{Outcome, Refusal};
use conclave_room_wire::refusal::refused;
use conclave_types::Sequence;
use futures::StreamExt;
use futures::stream::FuturesOrdered;

use super::subscriptions::Opened;
use crate::api::context::Context;
use crate::api::handler::Reply;
use crate::faults::Fault;
use crate::shard::proposer::{Outcomes, ProposalFailure};

pub type OpeningFuture = Pin<Box<dyn Future<Output = (Sequence, Opened)> + Send>>;
pub type ReadFuture = Pin<Box<dyn Future<Output = Result<Body, Fault>> + Send>>;

enum PendingReply {
    /// Write frames whose commands were proposed as one batch.
    Proposed { outcomes: Outcomes, frames: Vec<(Sequence, Reply<Body>)>, _memory: Held },
    /// A read. It starts after all earlier frames are answered, so it sees the session's own writes.
    Read { sequence: Sequence, read: ReadFuture },
    /// Consecutive Subscribe frames. Their subscriptions open concurrently once all earlier frames are answered.
    Openings(FuturesOrdered<OpeningFuture>),
    /// A reply whose result is already known.
    Known { sequence: Sequence, result: Option<Result<Body, Fault>> },
}

/// Answers to frames, ready to be sent.
pub type Answers = Vec<(Sequence, Result<Answer, Fault>)>;

/// The answer to one frame. A write's outcome becomes a reply only just before the reply is sent, because building some
/// replies needs a read from storage.
pub enum Answer {
    Outcome(Reply<Body>, Outcome),
    Body(Body),
    Opened(Opened),
}

#[derive(Default)]
pub struct PendingReplies {
    owed: VecDeque<PendingReply>,
    frames: usize,
}

impl PendingReplies {
    /// Returns the number of unanswered frames.
    pub fn len(&self) -> usize {
        self.frames
    }

    pub fn is_empty(&self) -> bool {
        self.owed.is_empty()
    }

    pub fn proposed(&mut self, outcomes: Outcomes, frames: Vec<(Sequence, Reply<Body>)>, memory: Held) {
        self.frames += frames.len();
        self.owed.push_back(PendingReply::Proposed { outcomes, frames, _memory: memory });
    }

    pub fn read(&mut self, sequence: Sequence, read: ReadFuture) {
        self.frames += 1;
        self.owed.push_back(PendingReply::Read { sequence, read });
    }

    pub fn opening(&mut self, opening: OpeningFuture) {
        self.frames += 1;
        match self.owed.back_mut() {
            Some(PendingReply::Openings(openings)) => openings.push_back(opening),
            _ => self.owed.push_back(PendingReply::Openings(FuturesOrdered::from_iter([opening]))),
        }
    }

    pub fn known(&mut self, sequence: Sequence, result: Result<Body, Fault>) {
        self.frames += 1;
        self.owed.push_back(PendingReply::Known { sequence, result: Some(result) });
    }

    /// Waits for the next replies, in the order of their request frames. Stays pending while no frame awaits a reply.
    /// Cancel-safe.
    pub async fn next(&mut self) -> Result<Answers, ProposalFailure> {
        let (answers, more) = poll_fn(|cx| {
            let Some(first) = self.owed.front_mut() else { return Poll::Pending };
            let mut more = false;
            let answers: Answers = match first {
                PendingReply::Proposed { outcomes, frames, .. } => {
                    match ready!(Pin::new(outcomes).poll(cx)).unwrap_or(Err(ProposalFailure::NotLeader)) {
                        Ok(outcomes) => std::mem::take(frames)
                            .into_iter()
                            .zip(outcomes)
                            .map(|((sequence, reply), outcome)| (sequence, Ok(Answer::Outcome(reply, outcome))))
                            .collect(),
                        Err(unproposed) => return Poll::Ready(Err(unproposed)),
                    }
                }
                PendingReply::Read { sequence, read } => {
                    let result = ready!(read.as_mut().poll(cx));
                    vec![(*sequence, result.map(Answer::Body))]
                }
                PendingReply::Openings(openings) => {
                    let opened = ready!(openings.poll_next_unpin(cx));
                    more = !openings.is_empty();
                    opened.map(|(sequence, opened)| (sequence, Ok(Answer::Opened(opened)))).into_iter().collect()
                }
                PendingReply::Known { sequence, result } => {
                    result.take().map(|result| (*sequence, result.map(Answer::Body))).into_iter().collect()
                }
            };
            Poll::Ready(Ok((answers, more)))
        })
        .await?;
        if !more {
            self.owed.pop_front();
        }
        self.frames -= answers.len();
        Ok(answers)
    }
}

/// Converts a command's outcome into the reply to the command's frame. An error in the inner `Result` fails only this
/// frame. An error in the outer `Result` ends the session's stream.
pub fn reply(ctx: &Context, reply: Reply<Body>, outcome: Outcome) -> Result<Result<Body, Fault>, Fault> {
    match outcome {
        Outcome::Refused(refusal @ (Refusal::SessionForeign | Refusal::SessionExpired)) => Err(refused(refusal)),
        outcome => Ok(reply(ctx, outcome)),
    }
}

/// Builds the frame that replies to `sequence`.
pub fn frame(sequence: Sequence, revision: u64, body: Body) -> v1::ServerFrame {
    v1::ServerFrame { reply_to: sequence.0, revision, subscription: 0, body: Some(body) }
}
