//! Queues one shard's commands for the [entries](crate::group::entries) of its group.
//!
//! A proposer serves one holding during one period of leadership. The commands of a room reach the log in the order in
//! which they were queued.

use std::sync::Arc;
use std::time::Duration;

use conclave_raft::Holding;
use conclave_room::{Command, Operation, Origin, Outcome};
use conclave_telemetry::trace::Passage;
use conclave_types::{ProjectId, QueueName, RoomUid};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, TryAcquireError, mpsc, oneshot};
use tokio_util::sync::CancellationToken;

use crate::faults::{Fault, OVERLOADED_RETRY};
use crate::files::pace::UploadPace;
use crate::queues::waiters::Waiters;
use crate::shard::time::ShardTime;
use crate::shard::write_throttle::{Overloaded, WriteThrottle};

/// Maximum number of commands of one shard that are queued or in flight. A command that combines several sends counts
/// once per send, and a commit counts once per write. This many commands fill two log entries of maximum size; a longer
/// queue would only add latency.
///
/// At the limit, the host rejects unary calls and stops reading frames from sessions. As capacity frees up, the waiting
/// sessions get it in the order in which they began to wait. A session with many frames therefore cannot starve a
/// session with one frame.
pub const MAX_QUEUED_COMMANDS: usize = 2_048;

/// Reason why a proposed command has no outcome.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProposalFailure {
    /// This replica is not the leader, or its group has released the shard. The command has had no effect, so the
    /// caller can safely retry on the new leader.
    #[error("this replica does not lead the shard")]
    NotLeader,
    /// The command may or may not be committed, now or later.
    #[error("leadership was lost while the write was under way")]
    Unknown,
    /// The command was never appended, because the shard or the store is overloaded.
    #[error("the shard is overloaded")]
    Overloaded { retry_after: Duration },
}

impl From<ProposalFailure> for Fault {
    fn from(unproposed: ProposalFailure) -> Fault {
        match unproposed {
            ProposalFailure::NotLeader => Fault::not_leader(None, 0),
            ProposalFailure::Unknown => Fault::outcome_unknown(),
            ProposalFailure::Overloaded { retry_after } => Fault::overloaded(retry_after),
        }
    }
}

/// The shard from which a proposal comes.
pub struct ProposingShard {
    pub holding: Holding,
    pub time: Arc<ShardTime>,
    pub waiters: Arc<Waiters>,
    pub ended: CancellationToken,
}

/// Commands that must share a log entry.
pub struct Proposal {
    pub shard: Arc<ProposingShard>,
    /// The project in whose turn the commands are proposed, or `None` for the host's own commands.
    pub project: Option<ProjectId>,
    /// They all belong to one room, or to none.
    pub commands: Vec<Command>,
    /// Semaphore permits that count these commands against [`MAX_QUEUED_COMMANDS`] until they are answered.
    pub room: OwnedSemaphorePermit,
    /// Dropping it tells the caller that the commands have had no effect.
    pub answer: oneshot::Sender<Result<Vec<Outcome>, ProposalFailure>>,
    pub passage: Passage,
}

impl Proposal {
    /// Returns `None` if the commands create a room or affect the whole shard.
    pub fn room_uid(&self) -> Option<RoomUid> {
        self.commands.first().and_then(|command| match &command.origin {
            Origin::Session(frame) => Some(frame.room),
            _ => command.operation.room(),
        })
    }

    /// Returns the room, the queue and the number of items of each send.
    pub fn queue_sends(&self) -> impl Iterator<Item = (RoomUid, &QueueName, usize)> {
        self.commands.iter().filter_map(|command| match &command.operation {
            Operation::SendItems(send) => Some((send.room, &send.queue, send.items.len())),
            Operation::MergedSends(sends) => Some((sends.room, &sends.queue, sends.items.len())),
            _ => None,
        })
    }

    pub fn has_only_leases_and_acks(&self) -> bool {
        let mut operations = self.commands.iter().map(|command| &command.operation);
        operations.all(|operation| matches!(operation, Operation::LeaseItems(_) | Operation::AckDeliveries(_)))
    }
}

/// Channel that receives the outcomes of commands that were queued together, in the order of the commands.
pub type Outcomes = oneshot::Receiver<Result<Vec<Outcome>, ProposalFailure>>;

/// The way into a group's log, which its shards share.
#[derive(Clone)]
pub struct GroupInlet {
    pub queue: mpsc::UnboundedSender<Proposal>,
    pub write_throttle: Arc<WriteThrottle>,
    pub upload_pace: Arc<UploadPace>,
}

/// Handle for queueing a shard's commands. Clones share one limit.
#[derive(Clone)]
pub struct Proposer {
    shard: Arc<ProposingShard>,
    room: Arc<Semaphore>,
    pub inlet: GroupInlet,
}

impl Proposer {
    pub fn new(shard: ProposingShard, inlet: GroupInlet) -> Proposer {
        Proposer { shard: Arc::new(shard), room: Arc::new(Semaphore::new(MAX_QUEUED_COMMANDS)), inlet }
    }

    /// Queues commands that must go into the same log entry. Waits while the proposal queue is full. Cancel-safe: if
    /// the future is dropped, no command is queued. `passage` holds the tracing state of the commands that are traced.
    pub async fn queue(
        &self,
        project: Option<&ProjectId>,
        commands: Vec<Command>,
        passage: Passage,
    ) -> Result<Outcomes, ProposalFailure> {
        let places = MAX_QUEUED_COMMANDS.min(count_writes(&commands)) as u32;
        let room = self.room.clone().acquire_many_owned(places).await.map_err(|_| ProposalFailure::NotLeader)?;
        self.send(project, commands, room, passage)
    }

    /// Queues a client's command and waits for its outcome. Delays the command while RocksDB is behind with flushes and
    /// compactions. If the proposal queue is full, fails instead of waiting.
    pub async fn propose(&self, project: &ProjectId, command: Command) -> Result<Outcome, ProposalFailure> {
        let admitted = self.inlet.write_throttle.admit(estimated_command_bytes(std::slice::from_ref(&command))).await;
        admitted.map_err(|Overloaded { retry_after }| ProposalFailure::Overloaded { retry_after })?;
        let room = self.room.clone().try_acquire_many_owned(command.writes() as u32).map_err(|error| match error {
            TryAcquireError::NoPermits => ProposalFailure::Overloaded { retry_after: OVERLOADED_RETRY },
            TryAcquireError::Closed => ProposalFailure::NotLeader,
        })?;
        let outcomes = self.send(Some(project), vec![command], room, Passage::for_current_span())?;
        wait_for_outcomes(outcomes).await?.pop().ok_or(ProposalFailure::Unknown)
    }

    /// Queues a command and waits for its outcome. Unlike [`Proposer::propose`], waits if the proposal queue is full,
    /// and applies no write throttling. Used for the host's own commands and for commands that a session waits for.
    pub async fn propose_when_queue_has_space(&self, command: Command) -> Result<Outcome, ProposalFailure> {
        let outcomes = self.queue(None, vec![command], Passage::for_current_span()).await?;
        wait_for_outcomes(outcomes).await?.pop().ok_or(ProposalFailure::Unknown)
    }

    /// Returns how long the host should stop reading frames from a session that has just queued `bytes`. The pause
    /// throttles the session while RocksDB is behind with flushes and compactions.
    pub fn session_pause_after_write(&self, bytes: usize) -> Duration {
        self.inlet.write_throttle.session_pause_after_write(bytes)
    }

    fn send(
        &self,
        project: Option<&ProjectId>,
        commands: Vec<Command>,
        room: OwnedSemaphorePermit,
        passage: Passage,
    ) -> Result<Outcomes, ProposalFailure> {
        if self.shard.ended.is_cancelled() {
            return Err(ProposalFailure::NotLeader);
        }
        self.inlet.upload_pace.observe(&commands);
        let (answer, answered) = oneshot::channel();
        let proposal =
            Proposal { shard: self.shard.clone(), project: project.cloned(), commands, room, answer, passage };
        self.inlet.queue.send(proposal).map_err(|_| ProposalFailure::NotLeader)?;
        Ok(answered)
    }
}

/// Waits for the outcomes of queued commands. Fails with `NotLeader` if the proposal queue closed first, because
/// commands that were still queued never reached the log.
pub async fn wait_for_outcomes(outcomes: Outcomes) -> Result<Vec<Outcome>, ProposalFailure> {
    outcomes.await.unwrap_or(Err(ProposalFailure::NotLeader))
}

pub fn count_writes(commands: &[Command]) -> usize {
    commands.iter().map(Command::writes).sum()
}

/// Estimates the encoded size of commands: their payloads plus a fixed overhead each.
pub fn estimated_command_bytes(commands: &[Command]) -> usize {
    const REST: usize = 128;
    commands.iter().map(|command| command.operation.payload_bytes() + REST).sum()
}
