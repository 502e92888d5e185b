//! Answers that a session owes its client, in the order of the client's frames.

use std::collections::VecDeque;
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::task::{Poll, ready};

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
use crate::shard::proposer::{Outcomes, Unproposed};

pub type OpeningFuture = Pin<Box<dyn Future<Output = (Sequence, Opened)> + Send>>;
pub type ReadFuture = Pin<Box<dyn Future<Output = Result<Body, Fault>> + Send>>;

enum Owed {
    /// Frames that were queued together.
    Proposed { outcomes: Outcomes, frames: Vec<(Sequence, Reply<Body>)> },
    /// A read; it begins when all before it are answered, so it sees the session's own writes.
    Read { sequence: Sequence, read: ReadFuture },
    /// Subscriptions that were asked for one after another; they open together, once all before them are answered.
    Openings(FuturesOrdered<OpeningFuture>),
    /// Known already.
    Known { sequence: Sequence, result: Option<Result<Body, Fault>> },
}

/// Answers to frames, ready to be sent.
pub type Answers = Vec<(Sequence, Result<Answer, Fault>)>;

/// A durable outcome stays one until it is sent, because some of its replies need a read first.
pub enum Answer {
    Outcome(Reply<Body>, Outcome),
    Body(Body),
    Opened(Opened),
}

#[derive(Default)]
pub struct Owing {
    owed: VecDeque<Owed>,
    frames: usize,
}

impl Owing {
    /// Frames not answered yet.
    pub fn len(&self) -> usize {
        self.frames
    }

    pub fn is_empty(&self) -> bool {
        self.owed.is_empty()
    }

    pub fn proposed(&mut self, outcomes: Outcomes, frames: Vec<(Sequence, Reply<Body>)>) {
        self.frames += frames.len();
        self.owed.push_back(Owed::Proposed { outcomes, frames });
    }

    pub fn read(&mut self, sequence: Sequence, read: ReadFuture) {
        self.frames += 1;
        self.owed.push_back(Owed::Read { sequence, read });
    }

    pub fn opening(&mut self, opening: OpeningFuture) {
        self.frames += 1;
        match self.owed.back_mut() {
            Some(Owed::Openings(openings)) => openings.push_back(opening),
            _ => self.owed.push_back(Owed::Openings(FuturesOrdered::from_iter([opening]))),
        }
    }

    pub fn known(&mut self, sequence: Sequence, result: Result<Body, Fault>) {
        self.frames += 1;
        self.owed.push_back(Owed::Known { sequence, result: Some(result) });
    }

    /// Waits for the next answers in order; never resolves while nothing is owed. Dropping the future loses nothing.
    pub async fn next(&mut self) -> Result<Answers, Unproposed> {
        let (answers, more) = poll_fn(|cx| {
            let Some(first) = self.owed.front_mut() else { return Poll::Pending };
            let mut more = false;
            let answers: Answers = match first {
                Owed::Proposed { outcomes, frames } => {
                    match ready!(Pin::new(outcomes).poll(cx)).unwrap_or(Err(Unproposed::NotLeader)) {
                        Ok(outcomes) => std::mem::take(frames)
                            .into_iter()
                            .zip(outcomes)
                            .map(|((sequence, reply), outcome)| (sequence, Ok(Answer::Outcome(reply, outcome))))
                            .collect(),
                        Err(unproposed) => return Poll::Ready(Err(unproposed)),
                    }
                }
                Owed::Read { sequence, read } => {
                    let result = ready!(read.as_mut().poll(cx));
                    vec![(*sequence, result.map(Answer::Body))]
                }
                Owed::Openings(openings) => {
                    let opened = ready!(openings.poll_next_unpin(cx));
                    more = !openings.is_empty();
                    opened.map(|(sequence, opened)| (sequence, Ok(Answer::Opened(opened)))).into_iter().collect()
                }
                Owed::Known { sequence, result } => {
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

/// Makes the reply of an outcome. A refusal of the session itself is the outer error: it ends the stream.
pub fn reply(ctx: &Context, reply: Reply<Body>, outcome: Outcome) -> Result<Result<Body, Fault>, Fault> {
    match outcome {
        Outcome::Refused(refusal @ (Refusal::Superseded | Refusal::SessionForeign | Refusal::SessionExpired)) => {
            Err(refused(refusal))
        }
        outcome => Ok(reply(ctx, outcome)),
    }
}

/// The frame that answers `sequence`.
pub fn frame(sequence: Sequence, revision: u64, body: Body) -> v1::ServerFrame {
    v1::ServerFrame { reply_to: sequence.0, revision, subscription: 0, body: Some(body) }
}
