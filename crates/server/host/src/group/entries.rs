//! Batches the commands of a group's shards into log entries.
//!
//! The loop serves one period of leadership, and its proposals are valid only in that Raft term. It submits entries one
//! after another, so each room's commands reach the log in the order in which they were queued.
//!
//! Normally one entry is in flight, and the commands that arrive during its round trip form the next entry. If enough
//! commands are waiting, a second entry starts without waiting for the first. If only queue leases and acks are
//! waiting, they may be delayed briefly, so that they share an entry with the next queue send ([`anticipation`]). If a
//! consumer waits for the items of a send, the send is announced to that consumer, whose lease then shares its entry.

mod anticipation;
mod backlog;
mod entry;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use conclave_raft::LeaderTerm;
use conclave_types::ShardId;
use futures::StreamExt;
use futures::stream::FuturesOrdered;
use tokio::sync::mpsc;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use self::anticipation::Anticipation;
use self::backlog::{Backlog, Sections};
use self::entry::Entry;
use super::HostedGroup;
use crate::shard::proposer::Proposal;

/// Counts what a replica has proposed, for the controller.
#[derive(Debug, Clone, Default)]
pub struct ProposedLoad {
    pub bytes: BTreeMap<ShardId, u64>,
    pub writes: u64,
    pub entries: u64,
    /// Entries that could not take all waiting commands.
    pub full_entries: u64,
}

pub struct EntryLoop {
    pub group: Arc<HostedGroup>,
    pub term: LeaderTerm,
    pub proposals: mpsc::UnboundedReceiver<Proposal>,
    pub ended: CancellationToken,
}

impl EntryLoop {
    /// Stops when leadership ends or Raft refuses an entry. Commands that are still queued at that point never reached
    /// the log, and fail with `NotLeader`.
    pub async fn run(mut self) {
        let group = self.group.clone();
        let mut backlog = Backlog::default();
        let mut under_way = FuturesOrdered::new();
        let mut anticipation = Anticipation::default();
        loop {
            let may_begin = backlog.may_begin_entry();
            let may_wait = may_begin && backlog.may_delay_entry_for_expected_send();
            let wait_until = may_wait.then(|| anticipation.deadline_for_expected_send(Instant::now())).flatten();
            if may_begin
                && wait_until.is_none()
                && let Some(sections) = backlog.begin_entry(group.parts.admission.tenancy())
            {
                anticipation.record_log_entry_proposed();
                group.load.lock().count(&sections, &backlog);
                let Some(entry) = Entry::begin(&group, self.term, sections).await else { break };
                under_way.push_back(entry.end(&group.parts.instruments));
                continue;
            }
            tokio::select! {
                biased;
                () = self.ended.cancelled() => break,
                Some(took) = under_way.next(), if !under_way.is_empty() => {
                    let Some(took) = took else { break };
                    backlog.end_entry();
                    anticipation.record_log_entry_latency(took);
                }
                proposal = self.proposals.recv() => {
                    let Some(proposal) = proposal else { break };
                    if !under_way.is_empty() {
                        // Nothing can be proposed yet, so let the ready callers queue their commands first.
                        yield_now().await;
                    }
                    if self.gather(proposal, &mut backlog).await {
                        anticipation.record_send_arrival(Instant::now());
                    }
                }
                // `select!` evaluates a branch's expression even if the branch is disabled. The `async` block avoids
                // creating a timer in that case.
                () = async { sleep_until(wait_until.unwrap_or_else(Instant::now)).await }, if wait_until.is_some() => {}
            }
        }
        self.proposals.close();
        drop(backlog);
        while self.proposals.recv().await.is_some() {}
        // Wait for the entries in flight. They complete or fail soon, because leadership has ended or is about to.
        while under_way.next().await.is_some() {}
        // Tell the shards to stop acting as leader. They may not have noticed yet, because Raft can refuse proposals
        // without reporting a change of leadership.
        self.ended.cancel();
    }

    /// Adds `first` and the proposals queued behind it to `backlog`. Announces their queue sends to waiting consumers.
    /// Returns true if there was a queue send.
    async fn gather(&mut self, first: Proposal, backlog: &mut Backlog) -> bool {
        let (mut has_send, mut is_announced, mut has_yielded) = (false, false, false);
        let mut next = Some(first);
        while let Some(proposal) = next {
            for (room, queue, items) in proposal.queue_sends() {
                has_send = true;
                is_announced |= proposal.shard.waiters.announce_send(room, queue, items as u64);
            }
            backlog.add(proposal);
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

impl ProposedLoad {
    fn count(&mut self, sections: &Sections, left: &Backlog) {
        self.entries += 1;
        self.full_entries += u64::from(!left.is_empty());
        for (holding, section) in sections {
            self.writes += section.size.writes as u64;
            *self.bytes.entry(holding.shard).or_default() += section.size.bytes as u64;
        }
    }
}
