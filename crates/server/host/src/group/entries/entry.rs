//! Proposes one log entry, and passes its outcomes to the callers.

use std::time::Duration;

use conclave_raft::{LeaderTerm, ProposeError, Proposed, Reply, Section, SectionReplies, encode_sections};
use conclave_room::{Command, Outcome, Stamp};
use conclave_room_wire::log::encode_batch;
use conclave_telemetry::instruments::HostInstruments;
use conclave_telemetry::trace::Passage;
use tokio::sync::{OwnedSemaphorePermit, oneshot};
use tokio::time::Instant;
use tracing::error;

use super::backlog::Sections;
use crate::group::HostedGroup;
use crate::shard::proposer::ProposalFailure;

/// Delay before retrying an entry that the group refused as overloaded.
const OVERLOADED_PAUSE: Duration = Duration::from_millis(5);

/// A log entry that was proposed and has not completed yet.
pub(super) struct Entry {
    proposed: Proposed,
    /// In the order of the entry's commands.
    waiting: Vec<Waiting>,
    begun: Instant,
    /// Trace spans of the entry's writes. They are dropped when the entry completes.
    _passage: Passage,
}

/// A caller that waits for `count` outcomes of the section at the position `section`.
struct Waiting {
    section: usize,
    count: usize,
    answer: oneshot::Sender<Result<Vec<Outcome>, ProposalFailure>>,
    _room: OwnedSemaphorePermit,
}

impl Entry {
    /// Submits the entry to Raft. If Raft refuses it, fails all its proposals and returns `None`.
    pub async fn begin(group: &HostedGroup, term: LeaderTerm, mut queues: Sections) -> Option<Entry> {
        let proposals = queues.values_mut().flat_map(|queue| &mut queue.proposals);
        let passage: Passage = proposals.map(|proposal| std::mem::take(&mut proposal.passage)).collect();
        let (level, instruments) = (group.parts.level.now(), &group.parts.instruments);
        let mut waiting = Vec::with_capacity(queues.values().map(|queue| queue.proposals.len()).sum());
        let (mut sections, mut commands) = (Vec::with_capacity(queues.len()), Vec::new());
        for (section, (holding, queue)) in queues.into_iter().enumerate() {
            // Each shard keeps its own time, so that one wrong clock cannot spread.
            let stamp = Stamp { time: queue.proposals[0].shard.time.stamp(), level };
            commands.reserve(queue.proposals.len());
            for proposal in queue.proposals {
                let count = proposal.commands.iter().map(Command::outcomes).sum();
                waiting.push(Waiting { section, count, answer: proposal.answer, _room: proposal.room });
                commands.extend(proposal.commands);
            }
            sections.push(Section { holding, payload: encode_batch(stamp, &commands) });
            commands.clear();
        }
        let payload = encode_sections(group.raft.id(), sections);
        instruments.entry_commands.record(waiting.iter().map(|waiting| waiting.count as u64).sum());
        instruments.traced.committing(&payload, &passage);
        let begun = Instant::now();
        loop {
            match group.raft.begin(payload.clone(), Some(term)).await {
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

    /// Waits until the log entry is applied, and sends the outcomes to the waiting callers. Returns the entry's
    /// latency, or `None` if the proposal failed, for example because this replica stopped leading.
    pub async fn end(self, instruments: &HostInstruments) -> Option<Duration> {
        let mut sections = match self.proposed.outcome().await.and_then(outcomes_of_sections) {
            Ok(sections) => sections,
            Err(failure) => {
                refuse(self.waiting, &failure);
                return None;
            }
        };
        let took = self.begun.elapsed();
        instruments.entry_duration.record_duration(took);
        for Waiting { section, count, answer, .. } in self.waiting {
            let outcomes = sections[section].as_mut().map(|outcomes| outcomes.take(count).collect());
            let _ = answer.send(outcomes.ok_or(ProposalFailure::NotLeader));
        }
        Some(took)
    }
}

/// A section that came after the release of its shard has no outcomes.
fn outcomes_of_sections(reply: Reply) -> Result<Vec<Option<std::vec::IntoIter<Outcome>>>, ProposeError> {
    let outcomes = |reply| unpack::<Vec<Outcome>>(reply).map(Vec::into_iter);
    unpack::<SectionReplies>(reply)?.into_iter().map(|section| section.map(outcomes).transpose()).collect()
}

fn unpack<T: 'static>(reply: Reply) -> Result<T, ProposeError> {
    reply.downcast().map(|reply| *reply).map_err(|_| {
        error!("the state machine returned a reply of an unexpected type");
        ProposeError::Unknown
    })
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
