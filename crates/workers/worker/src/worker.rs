//! Collects the handlers of jobs and the listeners of events, and runs them.

use std::sync::Arc;
use std::time::Duration;

use conclave_client::ClientError;
use conclave_edge::{Edge, Room};
use conclave_telemetry::Source;
use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::task::{JoinError, JoinSet};

use crate::distant::{self, Checks, IsWanted, REVIEW};
use crate::metrics::Instruments;
use crate::queues::{self, JOB_ROOMS};
use crate::relay::Relay;
use crate::runner::Runner;
use crate::turns::Turns;
use crate::{Dispatch, Event, Job};

pub type Handler = Arc<dyn Fn(Attempt) -> BoxFuture<'static, Result<Next, ClientError>> + Send + Sync>;
pub(crate) type Listener = Arc<dyn Fn(Edge, Arc<[Event]>) -> Dispatches + Send + Sync>;
type Dispatches = BoxFuture<'static, Result<Vec<Dispatch>, ClientError>>;

/// One of any number of equal workers.
pub struct Worker {
    edge: Edge,
    lease: Duration,
    handlers: Vec<(JobKind, Handler)>,
    listeners: Vec<Listener>,
    checks: Checks,
    instruments: Arc<Instruments>,
}

/// The name and the bounds of one kind of job. Kinds share no budget.
#[derive(Debug, Clone, Copy)]
pub struct JobKind {
    /// See [`Job::kind`].
    pub name: &'static str,
    /// Maximum number of such jobs that one worker runs at once. It is divided evenly between the job rooms. While
    /// none of them ends, other projects may add 60% to it.
    pub concurrency: usize,
    /// Time after which an attempt counts as failed.
    pub timeout: Duration,
}

/// One attempt at a job.
#[derive(Clone)]
pub struct Attempt {
    pub edge: Edge,
    pub job: Job,
    /// 1 for the first delivery of the job.
    pub number: u32,
}

/// The result of a successful attempt.
#[derive(Debug, Clone, PartialEq)]
pub enum Next {
    Done,
    /// One commit ends the job and sends this one, so a chain of jobs neither breaks nor forks.
    Job(Job),
    /// The same job returns after this time, with the next number.
    Later(Duration),
}

impl Attempt {
    /// Books the job's place in the rate of its room and project. Returns the handler's result if the job must wait.
    pub fn wait_for_rate(&self, room: &str) -> Option<Next> {
        let wait = (self.number == 1).then(|| self.edge.account(&self.job.project, room, "").book())?;
        (!wait.is_zero()).then_some(Next::Later(wait))
    }
}

impl Worker {
    /// Creates a worker whose work passes to other workers once it has been silent for `lease`.
    pub fn new(edge: Edge, lease: Duration) -> Worker {
        Worker {
            edge,
            lease,
            handlers: Vec::new(),
            listeners: Vec::new(),
            checks: Checks::new(),
            instruments: Arc::default(),
        }
    }

    pub fn edge(&self) -> &Edge {
        &self.edge
    }

    /// Handles the jobs of one kind. After an error, a job is retried with backoff until it succeeds.
    ///
    /// A handler may be dropped at any await, and may run again after it has succeeded. It can even run beside a later
    /// attempt, if its worker was paused. Each of its effects must therefore be conditional.
    pub fn handle<F>(&mut self, kind: JobKind, handler: impl Fn(Attempt) -> F + Send + Sync + 'static)
    where
        F: Future<Output = Result<Next, ClientError>> + Send + 'static,
    {
        let handler: Handler = Arc::new(move |attempt| handler(attempt).boxed());
        self.handlers.push((kind, handler));
    }

    /// Lets a [review](crate::review) cancel the jobs of this kind that are not wanted. Of several wanted jobs with one
    /// key, any single one must be enough.
    pub fn cancel_unless(&mut self, kind: JobKind, is_wanted: IsWanted) {
        self.checks.insert(kind.name, is_wanted);
        let checks = Arc::new(self.checks.clone());
        self.handlers.retain(|(kind, _)| kind.name != REVIEW.name);
        self.handle(REVIEW, move |attempt| distant::cancel_outdated(attempt, checks.clone()));
    }

    /// Turns events into jobs. The listener sees each event at least once, in batches and in the order of its shard.
    ///
    /// The shard's later events wait for the listener, and an error repeats the batch. It should therefore only read,
    /// and fail only while the cluster is unavailable.
    pub fn listen<F>(&mut self, listener: impl Fn(Edge, Arc<[Event]>) -> F + Send + Sync + 'static)
    where
        F: Future<Output = Result<Vec<Dispatch>, ClientError>> + Send + 'static,
    {
        self.listeners.push(Arc::new(move |edge, events| listener(edge, events).boxed()));
    }

    /// Replaces each handler with what `wrap` makes of it, so that a test can repeat and interrupt every kind of job.
    pub fn wrap_handlers(&mut self, wrap: impl Fn(JobKind, Handler) -> Handler) {
        for (kind, handler) in &mut self.handlers {
            *handler = wrap(*kind, handler.clone());
        }
    }

    /// Returns the sources of the worker's metrics.
    pub fn figures(&self) -> Vec<Arc<dyn Source>> {
        vec![Arc::new(self.edge.clone()), self.instruments.clone()]
    }

    /// Works until [`Edge::closing`] fires, and then hands unfinished jobs back. Calls `ready` once all shards store
    /// notifications. Fails only if a task has panicked.
    pub async fn run(self, shards: u16, ready: impl FnOnce() + Send + 'static) -> Result<(), JoinError> {
        let Worker { edge, lease, handlers, listeners, checks, instruments } = self;
        let turns = Arc::<Turns>::default();
        let mut tasks = JoinSet::new();
        for index in 0..JOB_ROOMS {
            let room = queues::room(&edge, index);
            let prepared = prepare(room.clone()).boxed().shared();
            for (kind, handler) in handlers.iter().cloned() {
                let runner = Runner {
                    room: room.clone(),
                    kind,
                    handler,
                    lease,
                    instruments: instruments.clone(),
                    turns: turns.clone(),
                    is_wanted: checks.get(kind.name).copied(),
                };
                tasks.spawn(prepared.clone().then(move |()| Arc::new(runner).run()));
            }
        }
        tasks.spawn(Relay { edge, lease, listeners, turns, checks: checks.into() }.run(shards, Box::new(ready)));
        while let Some(ended) = tasks.join_next().await {
            ended?;
        }
        Ok(())
    }
}

/// Creates a job room once for all its runners. After a failure, each runner tries for itself.
async fn prepare(room: Room) {
    let _ = room.actor.edge.closing().run_until_cancelled(room.prepare()).await;
}
