//! Follows one stream or one job. Each wake-up reads storage again, so a reader that stops holds no memory.

use std::sync::Arc;

use bytes::Bytes;
use conclave_proto::events::EventBatch;
use conclave_proto::v1::{self, event};
use conclave_room::read::{self, StreamView};
use conclave_room::{OutputRefusal, Stream};
use conclave_room_wire::output::{refused, stream_state};
use conclave_types::{JobId, Revision, StreamPath};
use tokio::sync::Notify;

use super::element::Element;
use super::place::SubscriptionContext;
use crate::events::hub::{Channel, ListenerHandle};
use crate::faults::Fault;
use crate::jobs::Jobs;
use crate::memory::CONNECTION_BYTES;
use crate::shard::broken;
use crate::streams::{self, Reading};

#[derive(Debug, Clone)]
pub struct Follow {
    pub path: StreamPath,
    pub offset: u64,
    pub if_missing: IfMissing,
}

#[derive(Debug, Clone)]
pub enum IfMissing {
    Fail,
    Wait,
    WaitFor(JobId),
}

impl Follow {
    /// True if the reader has named a job, and the path has the stream of another one.
    fn is_of_another_job(&self, stream: &Stream) -> bool {
        let IfMissing::WaitFor(job) = &self.if_missing else { return false };
        stream.writer.as_ref().is_some_and(|writer| writer.job != *job)
    }
}

impl IfMissing {
    pub fn of(job: &str, wait: bool) -> Result<IfMissing, Fault> {
        Ok(match (job, wait) {
            ("", false) => IfMissing::Fail,
            ("", true) => IfMissing::Wait,
            (job, _) => IfMissing::WaitFor(job.parse()?),
        })
    }
}

pub struct OutputFeed {
    at: SubscriptionContext,
    listening: Vec<ListenerHandle>,
    source: Source,
    /// The latest read, whose event is taken when it is sent.
    step: Step,
    said_live: bool,
}

#[derive(Clone)]
enum Source {
    Stream(Reader),
    /// With the state that was sent last.
    Job(JobId, Box<v1::Job>),
}

#[derive(Default)]
struct Step {
    event: Option<event::Kind>,
    revision: Revision,
    has_more: bool,
    is_last: bool,
}

impl OutputFeed {
    pub fn of_stream(
        at: SubscriptionContext,
        follow: Follow,
        after: Revision,
        wake: &Arc<Notify>,
    ) -> Result<Self, Fault> {
        let mut listening = vec![at.join(Channel::of_stream(&follow.path), wake)];
        if let IfMissing::WaitFor(job) = &follow.if_missing {
            listening.push(at.join(Channel::of_job(job), wake));
        }
        OutputFeed::open(at, listening, Source::Stream(Reader { follow, after, attempt: None, shifted_bytes: 0 }))
    }

    pub fn of_job(at: SubscriptionContext, id: JobId, wake: &Arc<Notify>) -> Result<Self, Fault> {
        let listening = vec![at.join(Channel::of_job(&id), wake)];
        OutputFeed::open(at, listening, Source::Job(id, Box::default()))
    }

    /// Reads at once, so that a bad request is refused before the subscription begins. A large piece is dropped and
    /// read again, because the subscription may have to wait for memory first.
    fn open(at: SubscriptionContext, listening: Vec<ListenerHandle>, source: Source) -> Result<Self, Fault> {
        let mut advanced = source.clone();
        let first = advanced.read(&at)?;
        let is_large = first.event.as_ref().is_some_and(|event| event.encoded_len() > CONNECTION_BYTES / 2);
        let (source, step) =
            if is_large { (source, Step { has_more: true, ..Step::default() }) } else { (advanced, first) };
        Ok(OutputFeed { step, at, listening, source, said_live: false })
    }

    pub fn is_finished(&self) -> bool {
        self.step.is_last && self.step.event.is_none()
    }

    pub fn is_pending(&self) -> bool {
        !self.is_finished()
            && (!self.said_live || self.step.has_more || self.listening.iter().any(ListenerHandle::is_pending))
    }

    pub fn next(&mut self) -> Result<Option<Element>, Fault> {
        loop {
            let Step { revision, has_more, is_last, .. } = self.step;
            if let kind @ Some(_) = self.step.event.take() {
                let event = v1::Event { revision: revision.0, kind, ..Default::default() };
                return Ok(Some(Element::events(revision, EventBatch::of(&[event]))));
            }
            if !is_last && !has_more && !std::mem::replace(&mut self.said_live, true) {
                return Ok(Some(Element::live(revision, Bytes::new())));
            }
            if is_last || !(has_more || self.listening.iter().any(ListenerHandle::take_wake_up)) {
                return Ok(None);
            }
            self.step = self.source.read(&self.at)?;
        }
    }
}

impl Source {
    fn read(&mut self, at: &SubscriptionContext) -> Result<Step, Fault> {
        let (tables, shard, room) = (&at.shard.snapshot_tables(), at.shard.id(), at.room);
        let revision = read::revision(tables, shard, room).map_err(broken)?.ok_or_else(|| at.room_not_found())?;
        let jobs = Jobs { tables, shard, room };
        match self {
            Source::Stream(reader) => {
                let found = StreamView::open(tables, shard, room, &reader.follow.path).map_err(broken)?;
                match found.filter(|view| !reader.follow.is_of_another_job(&view.stream)) {
                    Some(view) => reader.read(&view, revision),
                    None => reader.wait(&jobs),
                }
            }
            Source::Job(id, sent) => {
                let job = jobs.get(&at.claims, id)?;
                let is_new = std::mem::replace(&mut **sent, job.clone()) != job;
                Ok(Step {
                    is_last: job.expire_time.is_some(),
                    event: is_new.then_some(event::Kind::Job(job)),
                    ..Step::default()
                })
            }
        }
    }
}

#[derive(Clone)]
struct Reader {
    /// Its offset moves on with each piece.
    follow: Follow,
    /// The revision up to which the client has the stream. It stays 0 until the stream exists.
    after: Revision,
    /// The attempt in the last piece, once this feed has sent one.
    attempt: Option<u32>,
    /// The stream's shift at the last read. This reader has seen no lost append, so its offset moves along.
    shifted_bytes: u64,
}

impl Reader {
    fn read(&mut self, view: &StreamView<'_>, now: Revision) -> Result<Step, Fault> {
        let is_resumed = self.after > Revision(0);
        let is_replaced = is_resumed && view.stream.content > self.after;
        let offset = match self.attempt {
            _ if is_replaced => view.stream.start,
            Some(_) => self.follow.offset + view.stream.shifted_bytes() - self.shifted_bytes,
            None if is_resumed => streams::offset_after(view, self.after)?,
            None => streams::check_offset(view, self.follow.offset).map(|()| self.follow.offset)?,
        };
        let Reading { mut piece, more_after } = streams::read(view, offset)?;
        piece.restarted |= is_replaced;
        self.shifted_bytes = view.stream.shifted_bytes();
        (self.follow.offset, self.after) = (piece.next_offset, more_after.unwrap_or(now));
        let is_last = piece.state() != v1::StreamState::Open;
        let is_news = self.attempt.replace(piece.attempt) != Some(piece.attempt)
            || piece.restarted
            || is_last
            || !piece.data.is_empty();
        let event = is_news.then_some(event::Kind::StreamPiece(piece));
        Ok(Step { event, revision: self.after, has_more: more_after.is_some(), is_last })
    }

    fn wait(&self, jobs: &Jobs<'_>) -> Result<Step, Fault> {
        let missing = || refused(OutputRefusal::StreamNotFound);
        let conclusion = match &self.follow.if_missing {
            _ if self.after > Revision(0) || self.follow.offset > 0 => return Err(missing()),
            IfMissing::Fail => return Err(missing()),
            IfMissing::Wait => None,
            IfMissing::WaitFor(job) => jobs.find(job)?.ok_or_else(missing)?.conclusion,
        };
        let (state, error) = match conclusion {
            None => return Ok(Step::default()),
            // The stream may have expired, which must not look like an empty answer.
            Some(conclave_room::Conclusion::Complete) => return Err(missing()),
            Some(failed) => stream_state(Some(failed.for_streams())),
        };
        let piece = v1::StreamPiece { state: state.into(), error, ..Default::default() };
        Ok(Step { event: Some(event::Kind::StreamPiece(piece)), is_last: true, ..Step::default() })
    }
}
