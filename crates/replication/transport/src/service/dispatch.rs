//! Passes received calls to the handler, and limits the number and total size of queued calls.
//!
//! Votes, heartbeats and other control calls run concurrently. The appends and snapshot parts of a Raft group run one
//! at a time, in arrival order. Each group has its own queue, so a slow group does not delay the other groups.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use conclave_proto::internal::v1::{PeerFrame, peer_frame::Content};
use conclave_raft::{Lane, PeerCall, PeerError, PeerHandler};
use conclave_types::GroupId;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, timeout_at};
use tokio_util::task::TaskTracker;

use crate::frames::{build_answer_frame, call_from_frame};
use crate::link::LinkContext;

/// Dispatches the calls of one stream.
pub(super) struct Dispatcher {
    worker: Worker,
    lane: Lane,
    frames: Arc<Semaphore>,
    bytes: Arc<Semaphore>,
    groups: Groups,
    tasks: TaskTracker,
    context: Arc<LinkContext>,
}

/// Queued calls of each Raft group. A group is in the map if and only if a task is working through that group's calls.
type Groups = Arc<Mutex<HashMap<GroupId, VecDeque<Incoming>>>>;

/// A received call. Until it is dropped, it holds semaphore permits that count against the stream's limits on calls and
/// bytes.
struct Incoming {
    request_id: u64,
    call: PeerCall,
    deadline: Instant,
    _frame: OwnedSemaphorePermit,
    _bytes: OwnedSemaphorePermit,
}

impl Dispatcher {
    pub fn new(
        handler: Arc<dyn PeerHandler>,
        lane: Lane,
        answers: mpsc::Sender<PeerFrame>,
        tasks: TaskTracker,
        context: Arc<LinkContext>,
    ) -> Self {
        Dispatcher {
            worker: Worker { handler, answers },
            lane,
            frames: Arc::new(Semaphore::new(context.options.stream_frames)),
            bytes: Arc::new(Semaphore::new(context.options.stream_bytes)),
            groups: Groups::default(),
            tasks,
            context,
        }
    }

    /// Starts, queues or refuses a call. Blocks only if a refusal cannot be sent because the peer is not reading
    /// responses.
    pub async fn accept(&self, frame: PeerFrame) {
        let request_id = frame.request_id;
        let refused = match self.admit(frame) {
            Ok(incoming) => match self.lane {
                Lane::Control => self.run_concurrently(incoming),
                Lane::Data | Lane::Snapshot => self.queue_call_per_raft_group(incoming),
            },
            Err(refusal) => Err(refusal),
        };
        if let Err(refusal) = refused {
            self.worker.answer(request_id, Err(refusal)).await;
        }
    }

    fn admit(&self, frame: PeerFrame) -> Result<Incoming, PeerError> {
        let body_bytes = match &frame.content {
            Some(Content::Body(body)) => u32::try_from(body.len()).unwrap_or(u32::MAX),
            Some(Content::Refusal(_)) | None => 0,
        };
        let request_id = frame.request_id;
        let deadline = Instant::now() + Duration::from_millis(frame.deadline_ms.into());
        let call = call_from_frame(frame)?;
        let busy = |_| PeerError::Busy;
        Ok(Incoming {
            request_id,
            call,
            deadline,
            _frame: self.frames.clone().try_acquire_owned().map_err(busy)?,
            _bytes: self.bytes.clone().try_acquire_many_owned(body_bytes).map_err(busy)?,
        })
    }

    fn run_concurrently(&self, incoming: Incoming) -> Result<(), PeerError> {
        let worker = self.worker.clone();
        self.spawn(async move { worker.run(incoming).await });
        Ok(())
    }

    fn queue_call_per_raft_group(&self, incoming: Incoming) -> Result<(), PeerError> {
        let group = incoming.call.group;
        let mut groups = self.groups.lock();
        if let Some(waiting) = groups.get_mut(&group) {
            if waiting.len() >= self.context.options.group_frames {
                return Err(PeerError::Busy);
            }
            waiting.push_back(incoming);
            return Ok(());
        }
        groups.insert(group, VecDeque::from([incoming]));
        let (worker, groups) = (self.worker.clone(), self.groups.clone());
        self.spawn(async move {
            while let Some(incoming) = next_queued_call(&groups, group) {
                worker.run(incoming).await;
            }
        });
        Ok(())
    }

    /// Spawns a task that ends with the transport but not with the stream, so that a lost stream does not cancel a
    /// running handler.
    fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        let cancelled = self.context.cancelled.clone();
        let work = self.tasks.track_future(async move {
            cancelled.run_until_cancelled(work).await;
        });
        // An append only passes through to its group, but other handlers may compute for long.
        if self.lane == Lane::Data {
            conclave_network::spawn_beside(work);
        } else {
            tokio::spawn(work);
        }
    }
}

/// Returns a Raft group's next queued call. If there is none, removes the group's queue from `groups`. A missing queue
/// means that no task is handling the group's calls.
fn next_queued_call(groups: &Groups, group: GroupId) -> Option<Incoming> {
    let mut groups = groups.lock();
    let next = groups.get_mut(&group).and_then(VecDeque::pop_front);
    if next.is_none() {
        groups.remove(&group);
    }
    next
}

/// Runs one call and sends its answer.
#[derive(Clone)]
struct Worker {
    handler: Arc<dyn PeerHandler>,
    answers: mpsc::Sender<PeerFrame>,
}

impl Worker {
    /// Runs a call and sends the response. A call whose deadline has passed is dropped without a response.
    async fn run(&self, incoming: Incoming) {
        if incoming.deadline <= Instant::now() {
            return;
        }
        if let Ok(answer) = timeout_at(incoming.deadline, self.handler.handle(incoming.call)).await {
            self.answer(incoming.request_id, answer).await;
        }
    }

    async fn answer(&self, request_id: u64, answer: Result<bytes::Bytes, PeerError>) {
        // Sending fails only if the stream has ended in the meantime.
        let _ = self.answers.send(build_answer_frame(request_id, answer)).await;
    }
}
