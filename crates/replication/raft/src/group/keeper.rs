//! The background task of one replica. The task:
//! - publishes leadership changes,
//! - triggers a leader's heartbeats,
//! - purges the log,
//! - verifies the log once after startup,
//! - stops the replica if the store is damaged.
//!
//! openraft considers a replica the leader until the replica hears of a new leader. This task gives up leadership
//! earlier: once a quorum has not answered for long enough that followers could start an election. Pending requests on
//! an isolated leader therefore fail promptly.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use conclave_faults::{Bug, planted};
use conclave_storage::EngineError;
use conclave_types::ReplicaId;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::metrics::RaftServerMetrics;
use openraft::{Instant as _, ServerState};
use tokio::sync::{Notify, oneshot, watch};
use tokio::time::{Instant, MissedTickBehavior, interval_at};

use super::resignation::Resignation;
use super::{LeaderTerm, Leadership, OpenraftHandle};
use crate::apply::ApplyProgress;
use crate::catch_up::{BudgetShare, CatchUpBudget};
use crate::disk_claims::scarce_space;
use crate::group_log::GroupLog;
use crate::log_scrub::LogScrub;
use crate::node::Shared;
use crate::ownership::GroupRecord;
use crate::rest::Rest;
use crate::stored_log::index_after;
use crate::types::Raft;

/// Interval at which the replica's background task checks whether the store is damaged. Calls do not depend on this
/// check: once the store is damaged, the replica rejects all incoming and outgoing calls at once.
const DAMAGE_INTERVAL: Duration = Duration::from_secs(1);

/// Number of batches into which a node splits its groups' heartbeats in each interval. Heartbeats to the same peer in
/// one batch share a gRPC message, so fewer batches mean fewer messages. Four batches are still small enough that
/// sending one does not delay a write.
const HEARTBEAT_BATCHES: u32 = 4;

pub(crate) struct Keeper {
    pub(crate) replica: ReplicaId,
    pub(crate) raft: OpenraftHandle,
    pub(crate) log: Arc<GroupLog>,
    pub(crate) scrub: LogScrub,
    pub(crate) catch_up_budget: Arc<CatchUpBudget>,
    pub(crate) node: Arc<Shared>,
    pub(crate) applied: watch::Receiver<ApplyProgress>,
    pub(crate) record: watch::Receiver<Arc<GroupRecord>>,
    /// Asks for a purge of at least the first entry.
    pub(crate) first_purge: Arc<Notify>,
    pub(crate) rest: Arc<Rest>,
    pub(crate) resignation: watch::Receiver<Option<Resignation>>,
    pub(crate) is_mute: Arc<AtomicBool>,
    pub(crate) leadership: watch::Sender<Leadership>,
    pub(crate) leading: watch::Sender<Option<LeaderTerm>>,
    pub(crate) state: BackgroundTaskState,
}

#[derive(Default)]
pub(crate) struct BackgroundTaskState {
    /// The term in which this replica leads, and the time at which the background task first saw it lead in that term.
    /// `None` while the replica does not lead.
    led_since: Option<(LeaderTerm, Instant)>,
    compactions: u64,
    /// True if a Raft snapshot was triggered to compact the log, and the entries that the snapshot covers still have to
    /// be purged.
    purge_due: bool,
    must_purge_first: bool,
    /// Set while the log is kept for a follower that gets a snapshot. The purge is then repeated periodically, so that
    /// a group without further writes also frees that space.
    catch_up_share: Option<BudgetShare>,
}

impl Keeper {
    /// Loops until `stop` fires or the replica ends.
    pub(crate) async fn run(mut self, mut role: watch::Receiver<()>, mut stop: oneshot::Receiver<()>) {
        let server = self.raft.server_metrics();
        let mut compacted = self.raft.watch_snapshot_progress();
        let every = self.node.options.heartbeat_interval;
        let turn = u32::from(self.log.group.0) % HEARTBEAT_BATCHES;
        let mut heartbeat = interval_at(self.node.began + every * turn / HEARTBEAT_BATCHES, every);
        // Several Raft groups send their heartbeats at the same moment, so that they share one gRPC message. Skip a
        // missed tick instead of shifting the schedule, so that this group's heartbeats stay in that message.
        heartbeat.set_missed_tick_behavior(MissedTickBehavior::Skip);
        // The replicas of a node share one timer tick.
        let mut look = interval_at(self.node.began, DAMAGE_INTERVAL);
        look.set_missed_tick_behavior(MissedTickBehavior::Skip);
        loop {
            if self.log.store_is_damaged() {
                self.abandon().await;
                break;
            }
            let metrics = server.borrow_watched().clone();
            self.publish(&metrics);
            self.update_fully_replicated_index();
            self.compact_log_if_grown_enough().await;
            tokio::select! {
                changed = role.changed() => if changed.is_err() { break },
                () = self.rest.ended.notified() => {}
                Ok(()) = self.resignation.changed() => {}
                changed = self.applied.changed() => if changed.is_err() { break },
                changed = compacted.changed(), if self.state.purge_due => {
                    if changed.is_err() {
                        break;
                    }
                    self.state.purge_due = false;
                    self.purge().await;
                }
                () = self.first_purge.notified() => {
                    self.state.must_purge_first = true;
                    self.compact().await;
                    // An earlier compaction may have left nothing to do.
                    self.purge().await;
                }
                () = self.scrub.due(), if !self.scrub.is_done() => self.scrub().await,
                // Wake up periodically to check whether the store is damaged. A resting leader need not: damage ends
                // the pulses, and thereby the rest.
                _ = look.tick(), if !self.rest.is_leader_resting() || self.state.catch_up_share.is_some() => {
                    if self.state.catch_up_share.is_some() {
                        self.purge().await;
                    }
                }
                _ = heartbeat.tick(), if self.state.led_since.is_some() && !self.rest.is_leader_resting() => {
                    self.send_heartbeats().await;
                }
                _ = &mut stop => break,
            }
        }
        self.leading.send_replace(None);
        self.leadership.send_replace(Leadership::Stopped);
        if let Err(fatal) = &self.raft.metrics().borrow_watched().running_state
            && *fatal != openraft::errors::Fatal::Stopped
        {
            tracing::error!(group = self.log.group.0, replica = self.replica.0, %fatal, "the replica has stopped");
        }
    }

    /// openraft may skip a follower that just got an append.
    async fn send_heartbeats(&mut self) {
        let metrics = self.raft.server_metrics().borrow_watched().clone();
        self.publish(&metrics);
        if !self.is_mute.load(Ordering::Relaxed) && !self.rest.is_leader_resting() {
            // The request fails only if openraft's core task has ended, and this task then ends too.
            let _ = self.raft.trigger().heartbeat().await;
        }
    }

    /// Shuts the replica down because the store is damaged. A replica on a damaged store must neither vote nor lead,
    /// even if its own data looks intact.
    async fn abandon(&self) {
        tracing::error!(group = self.log.group.0, replica = self.replica.0, "stopped: the store is damaged");
        // The error is ignored: it only means that openraft's core task has already ended.
        let _ = self.raft.shutdown().await;
    }

    async fn scrub(&mut self) {
        match self.scrub.step() {
            // The scrub (the background verification of the log) has now read all entries that existed at startup, and
            // has added up their sizes. Compact the log if its total size is over the limit.
            Ok(()) if self.scrub.is_done() => {
                let most = self.node.options.keep_log_bytes.saturating_add(self.node.options.compact_after_bytes);
                if self.log.measured_log_bytes() > most {
                    self.compact().await;
                }
            }
            Ok(()) | Err(EngineError::Damaged(_)) => {}
            Err(error @ EngineError::Io(_)) => self.log.queue.fail(error).await,
            Err(error) => tracing::warn!(group = self.log.group.0, %error, "the log could not be read to its end"),
        }
    }

    fn publish(&mut self, metrics: &RaftServerMetrics<Raft>) {
        let leading = self.current_leader_term(metrics);
        self.leading.send_if_modified(|present| std::mem::replace(present, leading) != leading);
        let applied = self.applied.borrow_and_update().leadership;
        let leadership = match leading {
            Some(term) if applied == leading => Leadership::Leader { term },
            _ => Leadership::Follower {
                term: metrics.vote.leader_id.term,
                leader: metrics.current_leader.filter(|leader| *leader != self.replica.0).and_then(|leader| {
                    let address = metrics.membership_config.get_node(&leader)?;
                    Some((ReplicaId(leader), address.clone()))
                }),
            },
        };
        self.leadership.send_if_modified(|present| {
            let changed = *present != leadership;
            if changed {
                *present = leadership;
            }
            changed
        });
    }

    /// Returns the term in which this replica leads. Returns `None` if it is not the leader, if it has resigned, or if a
    /// quorum no longer answers it.
    fn current_leader_term(&mut self, metrics: &RaftServerMetrics<Raft>) -> Option<LeaderTerm> {
        let vote = &metrics.vote;
        let leads = metrics.state == ServerState::Leader && vote.committed && vote.leader_id.node_id == self.replica.0;
        if !leads {
            if self.state.led_since.take().is_some() {
                self.log.catching_up.clear();
                self.rest.forget_pulses();
                self.is_mute.store(false, Ordering::Relaxed);
            }
            return None;
        }
        let term = LeaderTerm::from(vote.leader_id);
        let since = match self.state.led_since {
            Some((led, since)) if led == term => since,
            _ => {
                let now = Instant::now();
                self.state.led_since = Some((term, now));
                self.rest.forget_pulses();
                now
            }
        };
        if self.resignation.borrow().is_some_and(|resignation| resignation.has_ended(term)) {
            self.is_mute.store(true, Ordering::Relaxed);
            return None;
        }
        let silent = self.time_without_quorum_response(metrics, since);
        let timing = self.node.timing_of_voters(&metrics.membership_config);
        self.is_mute.store(timing.must_leader_be_mute(silent), Ordering::Relaxed);
        (timing.may_leader_serve(silent) || planted(Bug::ReadWithoutBarrier)).then_some(term)
    }

    fn time_without_quorum_response(&self, metrics: &RaftServerMetrics<Raft>, led_since: Instant) -> Duration {
        // A leader that rests is woken by the first pulse that fails.
        if metrics.membership_config.voter_ids().eq([self.replica.0]) || self.rest.is_leader_resting() {
            return Duration::ZERO;
        }
        let since_pulse = self.rest.confirmed_at().map_or(led_since, |at| at.max(led_since)).elapsed();
        let acknowledged = self.raft.data_metrics().borrow_watched().last_quorum_acked;
        acknowledged.map_or(Duration::MAX, |at| at.elapsed()).min(since_pulse)
    }

    /// Triggers a log compaction if the log has grown enough. The compaction itself deletes nothing: it records the
    /// applied index, up to which entries may then be purged.
    async fn compact_log_if_grown_enough(&mut self) {
        let due = self.applied.borrow().compactions_due;
        if due == self.state.compactions {
            return;
        }
        self.state.compactions = due;
        self.compact().await;
    }

    async fn compact(&mut self) {
        // Triggering the snapshot fails only if openraft's core task has ended. This background task then ends too, so
        // the error needs no handling.
        self.state.purge_due = self.raft.trigger().snapshot().await.is_ok();
    }

    /// On a leader, updates the fully replicated index: every replica has all log entries before this index. Followers
    /// receive the index with the next append.
    ///
    /// The fully replicated index never exceeds the commit index, even if all replicas hold later entries. Such entries
    /// are uncommitted, so a later leader could replace them. Some replicas could then lack the replacements.
    fn update_fully_replicated_index(&self) {
        if self.state.led_since.is_none() {
            return;
        }
        let metrics = self.raft.data_metrics();
        let metrics = metrics.borrow_watched();
        let held = metrics.replication.iter().flatten().map(|(_, matched)| index_after(*matched)).min();
        self.log.update_fully_replicated_index(held.unwrap_or(0).min(index_after(metrics.local_committed)));
    }

    /// Purges the log, but keeps entries that some replica still lacks. The options `keep_log_entries` and
    /// `keep_log_bytes` limit how much is kept for each shard, or for the whole group on a nearly full disk. A follower
    /// that [gets a snapshot](crate::catch_up) has a higher limit.
    ///
    /// This function applies both limits, and openraft applies neither. If openraft applied one limit and this function
    /// the other, each would set its own purge index, and one could lower the index that the other had set. openraft's
    /// purge index must never decrease.
    async fn purge(&mut self) {
        let compacted_end = index_after(self.raft.data_metrics().borrow_watched().snapshot);
        let is_scarce = scarce_space(&*self.node.engine).is_some();
        let shards = if is_scarce { 1 } else { self.record.borrow().active.len().max(1) as u64 };
        let keep_bytes = self.node.options.keep_log_bytes.saturating_mul(shards);
        let too_many = compacted_end.saturating_sub(self.node.options.keep_log_entries.saturating_mul(shards));
        let too_large = self.log.oldest_index_to_keep(keep_bytes).unwrap_or(0);
        let mut keep_from = too_many.max(too_large).max(self.log.held_by_all());
        if let Some(needed) = self.log.catching_up.first_needed_index() {
            let share = self.state.catch_up_share.get_or_insert_with(|| self.catch_up_budget.take_share());
            let most_bytes = self.catch_up_budget.bytes_of(share).max(keep_bytes);
            self.log.pressure.set(self.log.bytes_from(needed), most_bytes);
            // openraft ignores a request to purge less than before.
            keep_from = keep_from.min(needed.max(self.log.oldest_index_to_keep(most_bytes).unwrap_or(0)));
        } else {
            self.state.catch_up_share = None;
            self.log.pressure.clear();
        }
        keep_from = keep_from.max(self.state.must_purge_first.into());
        if let Some(upto) = keep_from.min(compacted_end).checked_sub(1) {
            let _ = self.raft.trigger().purge_log(upto).await;
        }
    }
}
