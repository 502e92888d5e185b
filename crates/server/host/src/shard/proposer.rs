//! Batches commands into log entries.
//!
//! A proposer serves one shard during one period of leadership, and its proposals are valid only in that Raft term. The
//! proposer submits entries one after another, so commands reach the log in the order in which they were queued.
//!
//! Normally one entry is in flight, and the commands that arrive during its round trip form the next entry. If enough
//! commands are waiting, the proposer starts a second entry without waiting for the first. If only queue leases and
//! acks are waiting, the proposer may delay them briefly, so that they share an entry with the next queue send
//! ([`anticipation`]). If a consumer waits for the items of a send, the proposer announces the send to that consumer,
//! whose lease then shares the entry with the send.

mod anticipation;

use std::sync::Arc;
use std::time::Duration;

use conclave_raft::{Group, LeaderTerm, ProposeError, Proposed};
use conclave_room::{Command, Operation, Outcome, Stamp};
use conclave_room_wire::log::encode_batch;
use conclave_telemetry::instruments::HostInstruments;
use conclave_telemetry::trace::Passage;
use conclave_types::limits::{MAX_BATCH_BYTES, MAX_BATCH_COMMANDS};
use conclave_types::{QueueName, RoomUid};
use futures::StreamExt;
use futures::stream::FuturesOrdered;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, TryAcquireError, mpsc, oneshot};
use tokio::task::yield_now;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;
use tracing::error;

use self::anticipation::Anticipation;
use crate::faults::{Fault, OVERLOADED_RETRY};
use crate::files::pace::UploadPace;
use crate::queues::waiters::Waiters;
use crate::shard::level::ClusterFeatureLevel;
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
    /// This replica is not the leader. The command never reached the log, so the caller can safely retry on the new
    /// leader.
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

struct Proposal {
    commands: Vec<Command>,
    /// Number of outcomes that the commands will produce: one per command, or one per send for a command that combines
    /// several sends.
    outcomes: usize,
    /// Semaphore permits that count these commands against [`MAX_QUEUED_COMMANDS`] until they are answered.
    room: OwnedSemaphorePermit,
    answer: oneshot::Sender<Result<Vec<Outcome>, ProposalFailure>>,
    passage: Passage,
}

impl Proposal {
    /// Returns the room, the queue and the number of items of each send.
    fn queue_sends(&self) -> impl Iterator<Item = (RoomUid, &QueueName, usize)> {
        self.commands.iter().filter_map(|command| match &command.operation {
            Operation::SendItems(send) => Some((send.room, &send.queue, send.items.len())),
            Operation::MergedSends(sends) => Some((sends.room, &sends.queue, sends.items.len())),
            _ => None,
        })
    }

    fn has_only_leases_and_acks(&self) -> bool {
        let mut operations = self.commands.iter().map(|command| &command.operation);
        operations.all(|operation| matches!(operation, Operation::LeaseItems(_) | Operation::AckDeliveries(_)))
    }
}

/// Channel that receives the outcomes of commands that were queued together, in the order of the commands.
pub type Outcomes = oneshot::Receiver<Result<Vec<Outcome>, ProposalFailure>>;

/// Handle for queueing commands for the shard's Raft log. Clones share one queue.
#[derive(Clone)]
pub struct Proposer {
    queue: mpsc::UnboundedSender<Proposal>,
    room: Arc<Semaphore>,
    write_throttle: Arc<WriteThrottle>,
    pub upload_pace: Arc<UploadPace>,
}

impl Proposer {
    pub fn new(write_throttle: Arc<WriteThrottle>, waiters: Arc<Waiters>) -> (Proposer, ProposerLoop) {
        #[expect(clippy::disallowed_methods, reason = "bounded by the room that each proposal holds")]
        let (queue, proposals) = mpsc::unbounded_channel();
        let room = Arc::new(Semaphore::new(MAX_QUEUED_COMMANDS));
        (
            Proposer { queue, room: room.clone(), write_throttle, upload_pace: Arc::default() },
            ProposerLoop { proposals, room, waiters },
        )
    }

    /// Queues commands that must go into the same log entry. Waits while the proposal queue is full. Cancel-safe: if
    /// the future is dropped, no command is queued. `passage` holds the tracing state of the commands that are traced.
    pub async fn queue(&self, commands: Vec<Command>, passage: Passage) -> Result<Outcomes, ProposalFailure> {
        let places = MAX_QUEUED_COMMANDS.min(count_writes(&commands)) as u32;
        let room = self.room.clone().acquire_many_owned(places).await.map_err(|_| ProposalFailure::NotLeader)?;
        self.send(commands, room, passage)
    }

    /// Queues a client's command and waits for its outcome. Delays the command while RocksDB is behind with flushes and
    /// compactions. If the proposal queue is full, fails instead of waiting.
    pub async fn propose(&self, command: Command) -> Result<Outcome, ProposalFailure> {
        let admitted = self.write_throttle.admit(estimated_command_bytes(std::slice::from_ref(&command))).await;
        admitted.map_err(|Overloaded { retry_after }| ProposalFailure::Overloaded { retry_after })?;
        let room = self.room.clone().try_acquire_many_owned(command.writes() as u32).map_err(|error| match error {
            TryAcquireError::NoPermits => ProposalFailure::Overloaded { retry_after: OVERLOADED_RETRY },
            TryAcquireError::Closed => ProposalFailure::NotLeader,
        })?;
        let mut outcomes = wait_for_outcomes(self.send(vec![command], room, Passage::for_current_span())?).await?;
        outcomes.pop().ok_or(ProposalFailure::Unknown)
    }

    /// Queues a command and waits for its outcome. Unlike [`Proposer::propose`], waits if the proposal queue is full,
    /// and applies no write throttling. Used for the host's own commands and for commands that a session waits for.
    pub async fn propose_when_queue_has_space(&self, command: Command) -> Result<Outcome, ProposalFailure> {
        let mut outcomes = wait_for_outcomes(self.queue(vec![command], Passage::for_current_span()).await?).await?;
        outcomes.pop().ok_or(ProposalFailure::Unknown)
    }

    /// Returns how long the host should stop reading frames from a session that has just queued `bytes`. The pause
    /// throttles the session while RocksDB is behind with flushes and compactions.
    pub fn session_pause_after_write(&self, bytes: usize) -> Duration {
        self.write_throttle.session_pause_after_write(bytes)
    }

    fn send(
        &self,
        commands: Vec<Command>,
        room: OwnedSemaphorePermit,
        passage: Passage,
    ) -> Result<Outcomes, ProposalFailure> {
        self.upload_pace.observe(&commands);
        let (answer, answered) = oneshot::channel();
        let outcomes = commands.iter().map(Command::outcomes).sum();
        let proposal = Proposal { commands, outcomes, room, answer, passage };
        self.queue.send(proposal).map_err(|_| ProposalFailure::NotLeader)?;
        Ok(answered)
    }
}

/// Waits for the outcomes of queued commands. Fails with `NotLeader` if the proposal queue closed first, because
/// commands that were still queued never reached the log.
pub async fn wait_for_outcomes(outcomes: Outcomes) -> Result<Vec<Outcome>, ProposalFailure> {
    outcomes.await.unwrap_or(Err(ProposalFailure::NotLeader))
}

/// The receiving end of the proposal queue, run as a task of the leader.
pub struct ProposerLoop {
    proposals: mpsc::UnboundedReceiver<Proposal>,
    room: Arc<Semaphore>,
    waiters: Arc<Waiters>,
}

impl ProposerLoop {
    /// Batches queued commands into log entries and proposes the entries. Stops when leadership ends or Raft refuses an
    /// entry. Commands that are still queued at that point never reached the log, and fail with `NotLeader`.
    pub async fn run(
        mut self,
        group: Group,
        term: LeaderTerm,
        time: Arc<ShardTime>,
        level: ClusterFeatureLevel,
        instruments: Arc<HostInstruments>,
        ended: CancellationToken,
    ) {
        let mut gathered = Gathered::default();
        let mut under_way = FuturesOrdered::new();
        let mut anticipation = Anticipation::default();
        loop {
            let may_begin = match under_way.len() {
                0 => !gathered.is_empty(),
                others => others < ENTRIES_UNDER_WAY && gathered.may_start_second_log_entry(),
            };
            let may_wait = may_begin && gathered.may_delay_entry_for_expected_send();
            let wait_until = may_wait.then(|| anticipation.deadline_for_expected_send(Instant::now())).flatten();
            if may_begin && wait_until.is_none() {
                anticipation.record_log_entry_proposed();
                let stamp = Stamp { time: time.stamp(), level: level.now() };
                let Some(entry) = begin(&group, term, stamp, &instruments, gathered.take()).await else { break };
                under_way.push_back(entry.end(&instruments));
                continue;
            }
            tokio::select! {
                biased;
                () = ended.cancelled() => break,
                Some(took) = under_way.next(), if !under_way.is_empty() => {
                    let Some(took) = took else { break };
                    anticipation.record_log_entry_latency(took);
                }
                proposal = self.proposals.recv(), if !gathered.is_full() => {
                    let Some(proposal) = proposal else { break };
                    if self.gather(proposal, &mut gathered).await {
                        anticipation.record_send_arrival(Instant::now());
                    }
                }
                // `select!` evaluates a branch's expression even if the branch is disabled. The `async` block avoids
                // creating a timer in that case.
                () = async { sleep_until(wait_until.unwrap_or_else(Instant::now)).await }, if wait_until.is_some() => {}
            }
        }
        self.room.close();
        self.proposals.close();
        drop(gathered);
        while self.proposals.recv().await.is_some() {}
        // Wait for the entries in flight. They complete or fail soon, because leadership has ended or is about to.
        while under_way.next().await.is_some() {}
        // Tell the shard to stop acting as leader. The shard may not have noticed yet, because Raft can refuse
        // proposals without reporting a change of leadership.
        ended.cancel();
    }

    /// Adds `first` and the proposals queued behind it to `gathered`, until that is full. Announces their queue sends
    /// to waiting consumers. Returns true if there was a queue send.
    async fn gather(&mut self, first: Proposal, gathered: &mut Gathered) -> bool {
        let (mut has_send, mut is_announced, mut has_yielded) = (false, false, false);
        let mut next = Some(first);
        while let Some(proposal) = next {
            for (room, queue, items) in proposal.queue_sends() {
                has_send = true;
                is_announced |= self.waiters.announce_send(room, queue, items as u64);
            }
            gathered.add(proposal);
            if gathered.is_full() {
                break;
            }
            if is_announced && !has_yielded && self.proposals.is_empty() {
                // Let the consumers queue their leases. A lease that comes too late goes into the next entry.
                yield_now().await;
                has_yielded = true;
            }
            next = self.proposals.try_recv().ok();
        }
        has_send
    }
}

/// The proposals collected for the next log entry. They stay within an entry's limits on the number of commands and
/// bytes.
#[derive(Default)]
struct Gathered {
    proposals: Vec<Proposal>,
    commands: usize,
    bytes: usize,
    /// The first proposal that did not fit into this log entry. It becomes the first proposal of the following entry.
    next: Option<Proposal>,
}

impl Gathered {
    fn is_empty(&self) -> bool {
        self.proposals.is_empty()
    }

    fn is_full(&self) -> bool {
        self.next.is_some() || self.commands >= MAX_BATCH_COMMANDS || self.bytes >= MAX_BATCH_BYTES
    }

    /// True if enough commands or bytes are waiting to justify a second log entry while the previous entry is still
    /// being replicated.
    fn may_start_second_log_entry(&self) -> bool {
        self.commands >= SECOND_ENTRY_COMMANDS || self.bytes >= SECOND_ENTRY_BYTES
    }

    /// True if the next log entry is small and holds only queue leases and acks. The proposer may hold such an entry
    /// back briefly, so that an expected send can share the entry.
    fn may_delay_entry_for_expected_send(&self) -> bool {
        !self.may_start_second_log_entry()
            && !self.is_full()
            && self.proposals.iter().all(Proposal::has_only_leases_and_acks)
    }

    fn add(&mut self, proposal: Proposal) {
        let commands = self.commands + count_writes(&proposal.commands);
        let bytes = self.bytes + estimated_command_bytes(&proposal.commands);
        if !self.is_empty() && (commands > MAX_BATCH_COMMANDS || bytes > MAX_BATCH_BYTES) {
            self.next = Some(proposal);
            return;
        }
        (self.commands, self.bytes) = (commands, bytes);
        self.proposals.push(proposal);
    }

    fn take(&mut self) -> Vec<Proposal> {
        let Gathered { proposals, next, .. } = std::mem::take(self);
        next.into_iter().for_each(|next| self.add(next));
        proposals
    }
}

/// Submits one log entry to the Raft group. If the group refuses the entry, fails all proposals in the entry and
/// returns `None`.
async fn begin(
    group: &Group,
    term: LeaderTerm,
    stamp: Stamp,
    instruments: &HostInstruments,
    mut batch: Vec<Proposal>,
) -> Option<Entry> {
    let passage: Passage = batch.iter_mut().map(|proposal| std::mem::take(&mut proposal.passage)).collect();
    let mut commands = Vec::with_capacity(batch.iter().map(|proposal| proposal.commands.len()).sum());
    let mut waiting = Vec::with_capacity(batch.len());
    for proposal in batch {
        waiting.push(Waiting { count: proposal.outcomes, answer: proposal.answer, _room: proposal.room });
        commands.extend(proposal.commands);
    }
    let payload = encode_batch(stamp, &commands);
    instruments.entry_commands.record(waiting.iter().map(|waiting| waiting.count as u64).sum());
    instruments.traced.committing(&payload, &passage);
    drop(commands);
    let begun = Instant::now();
    loop {
        match group.begin(payload.clone(), Some(term)).await {
            Ok(proposed) => return Some(Entry { proposed, waiting, begun, _passage: passage }),
            // Keep retrying. Giving up on this log entry would break the order of commands: those queued behind it
            // could still reach the log.
            Err(ProposeError::Overloaded) => tokio::time::sleep(OVERLOADED_PAUSE).await,
            Err(failure) => {
                refuse(waiting, &failure);
                return None;
            }
        }
    }
}

/// A log entry that was proposed and has not completed yet, and the callers that wait for it.
struct Entry {
    proposed: Proposed,
    waiting: Vec<Waiting>,
    begun: Instant,
    /// Trace spans of the entry's writes. They are dropped when the entry completes.
    _passage: Passage,
}

impl Entry {
    /// Waits until the log entry is applied, and sends the outcomes to the waiting callers. Returns the entry's
    /// latency, or `None` if the proposal failed, for example because this replica stopped leading.
    async fn end(self, instruments: &HostInstruments) -> Option<Duration> {
        match self.proposed.outcome().await {
            Ok(reply) => match reply.downcast::<Vec<Outcome>>() {
                Ok(outcomes) => {
                    let took = self.begun.elapsed();
                    instruments.entry_duration.record_duration(took);
                    answer(self.waiting, *outcomes);
                    Some(took)
                }
                Err(_) => {
                    error!("the state machine returned a reply of an unexpected type");
                    refuse(self.waiting, &ProposeError::Unknown);
                    None
                }
            },
            Err(failure) => {
                refuse(self.waiting, &failure);
                None
            }
        }
    }
}

fn refuse(waiting: Vec<Waiting>, failure: &ProposeError) {
    let failure = match failure {
        ProposeError::NotLeader { .. } => ProposalFailure::NotLeader,
        // An `Overloaded` error before the entry is submitted never reaches this code, because `begin` retries it. So
        // this error came after the submission, and the entry may or may not be committed.
        ProposeError::Unknown | ProposeError::Stopped | ProposeError::Overloaded => ProposalFailure::Unknown,
    };
    for waiting in waiting {
        let _ = waiting.answer.send(Err(failure.clone()));
    }
}

/// Maximum number of a shard's log entries in flight. With two, the host answers the clients of one entry while it
/// writes the next entry to disk.
const ENTRIES_UNDER_WAY: usize = 2;
/// Minimum number of waiting commands for starting a second log entry while the first is in flight. A smaller second
/// entry is not worth its cost, because every entry needs the same number of Raft messages and disk syncs. In a
/// benchmark with 128-byte sends, a threshold of 64 gave 5% more throughput than 128, and 32 gave no further gain.
const SECOND_ENTRY_COMMANDS: usize = 64;
const SECOND_ENTRY_BYTES: usize = 32 << 10;
/// Delay before retrying an entry that the group refused as overloaded.
const OVERLOADED_PAUSE: Duration = Duration::from_millis(5);

/// A caller that waits for the outcomes of its commands in a log entry. `count` is the number of outcomes that belong
/// to this caller.
struct Waiting {
    count: usize,
    answer: oneshot::Sender<Result<Vec<Outcome>, ProposalFailure>>,
    _room: OwnedSemaphorePermit,
}

fn answer(waiting: Vec<Waiting>, outcomes: Vec<Outcome>) {
    let mut outcomes = outcomes.into_iter();
    for waiting in waiting {
        let _ = waiting.answer.send(Ok(outcomes.by_ref().take(waiting.count).collect()));
    }
}

fn count_writes(commands: &[Command]) -> usize {
    commands.iter().map(Command::writes).sum()
}

/// Estimates the encoded size of commands: their payloads plus a fixed overhead each.
fn estimated_command_bytes(commands: &[Command]) -> usize {
    const REST: usize = 128;
    commands.iter().map(|command| command.operation.payload_bytes() + REST).sum()
}

#[cfg(test)]
mod tests;
