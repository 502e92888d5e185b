//! Implements openraft's state machine on top of the caller's [`crate::StateMachine`].
//!
//! Committed entries are applied in batches. A batch's writes, the applied index and the membership form one atomic
//! write, so they stay consistent after a crash. This atomic write is not synced. If a crash loses the write, the
//! replica applies the entries again from the log. A batch is applied only after its log entries are written to the
//! engine. So the engine's write-ahead log always holds an entry before the entry's state changes.
//!
//! A [step](crate::ownership) is a batch of its own, so that it sees the members and the owners at its own log index.

mod holdings;

use std::io;
use std::sync::Arc;

use conclave_faults::{Bug, Point, planted, reached};
use conclave_storage::{Engine, EngineError, Family, WriteBatch};
use conclave_types::GroupId;
use futures::{Stream, StreamExt};
use openraft::storage::{ApplyResponder, EntryResponder, RaftStateMachine};
use openraft::{OptionalSend, RaftSnapshotBuilder};
use parking_lot::Mutex;
use tokio::sync::{oneshot, watch};

use crate::apply_lane::StateWriteLock;
use crate::group_log::GroupLog;
use crate::keys;
use crate::limits::{MAX_APPLY_BYTES, MAX_APPLY_ENTRIES};
use crate::log_cache::size;
use crate::machines::Machines;
use crate::ownership::GroupRecord;
use crate::ownership::store::{Installation, OwnerLock};
use crate::snapshot::{self, SnapshotState};
use crate::types::{Entry, EntryPayload, LogId, Raft, Response, Snapshot, SnapshotMeta, StoredMembership};
use crate::{Committed, LeaderTerm, RaftOptions, Reply, StateMachineError, blocking};

pub(crate) struct Applier {
    group: GroupId,
    engine: Arc<dyn Engine>,
    log: Arc<GroupLog>,
    lane: Arc<StateWriteLock>,
    /// The mutex is never contended. It is there because openraft requires `Sync` and a state machine is only `Send`.
    machines: Mutex<Machines>,
    /// Changes only after the write that it describes, and while local writes are shut out.
    record: watch::Sender<Arc<GroupRecord>>,
    owner_lock: OwnerLock,
    applied: Option<LogId>,
    membership: StoredMembership,
    progress: watch::Sender<ApplyProgress>,
    compaction: Compaction,
    /// Dropping the applier closes this channel, which tells the receiver that no more entries will be applied.
    _gone: oneshot::Sender<()>,
}

/// Tracks when the next log compaction is due.
#[derive(Debug, Clone, Copy)]
struct Compaction {
    after_entries: u64,
    after_bytes: u64,
    /// Index of the first entry that was not yet applied at the last log compaction. The field `bytes` counts the bytes
    /// applied since that compaction.
    end: u64,
    bytes: u64,
}

/// Progress that the task that applies log entries publishes to other tasks.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct ApplyProgress {
    /// Leader and term of the last applied entry.
    pub(crate) leadership: Option<LeaderTerm>,
    /// Counter that rises by one each time the Raft log has grown enough to need compaction.
    pub(crate) compactions_due: u64,
}

/// A newly created `Applier`, which applies committed entries to the state machine. `progress` reports its progress,
/// and `gone` closes when it is dropped.
pub(crate) struct Opened {
    pub(crate) applier: Applier,
    pub(crate) progress: watch::Receiver<ApplyProgress>,
    pub(crate) record: watch::Receiver<Arc<GroupRecord>>,
    pub(crate) gone: oneshot::Receiver<()>,
}

type Work = (Entry, Option<ApplyResponder<Raft>>);

#[derive(Debug, thiserror::Error)]
enum ApplyError {
    #[error(transparent)]
    Machine(#[from] StateMachineError),
    #[error("writing state failed: {0}")]
    Write(EngineError),
    #[error("a snapshot cannot be installed: {0}")]
    Unsuitable(&'static str),
    #[error("{replies} replies for {entries} entries")]
    Replies { replies: usize, entries: usize },
}

impl Applier {
    pub(crate) fn open(
        group: GroupId,
        options: &RaftOptions,
        engine: Arc<dyn Engine>,
        log: Arc<GroupLog>,
        lane: Arc<StateWriteLock>,
        owner_lock: OwnerLock,
        machines: Machines,
    ) -> Result<Opened, EngineError> {
        let meta = engine.damage().reporting(snapshot::read_snapshot_meta(&*engine, group))?;
        let SnapshotMeta { last_log_id: applied, last_membership: membership } = meta;
        let (log_start, _) = log.bounds();
        let compaction = Compaction {
            after_entries: options.compact_after_entries,
            after_bytes: options.compact_after_bytes,
            end: log_start.map_or(0, |purged| purged.index + 1),
            bytes: 0,
        };
        let progress = ApplyProgress { leadership: applied.map(|at| at.leader_id.into()), compactions_due: 0 };
        let (progress, watched) = watch::channel(progress);
        let (gone_tx, gone) = oneshot::channel();
        let (machines, (record, watched_record)) = (Mutex::new(machines), watch::channel(Arc::default()));
        let mut applier = Applier {
            group,
            engine,
            log,
            lane,
            machines,
            record,
            owner_lock,
            applied,
            membership,
            progress,
            compaction,
            _gone: gone_tx,
        };
        applier.load_record()?;
        Ok(Opened { applier, progress: watched, record: watched_record, gone })
    }

    async fn apply_batch(&mut self, work: Vec<Work>) -> Result<(), io::Error> {
        let Some((last, _)) = work.last() else { return Ok(()) };
        self.log.written(last.log_id.index).await.map_err(io::Error::other)?;
        let changes_record = self.applied.is_none() || self.is_step(last);
        let _owners = if changes_record { Some(self.owner_lock.clone().lock_owned().await) } else { None };
        let applied = self.apply_entries_and_write_state(work);
        self.stop_store_after_failed_write(applied).await
    }

    async fn stop_store_after_failed_write(&self, result: Result<(), ApplyError>) -> Result<(), io::Error> {
        if let Err(ApplyError::Write(engine)) = &result {
            self.log.queue.fail(engine.clone()).await;
        }
        result.map_err(io::Error::other)
    }

    fn is_step(&mut self, entry: &Entry) -> bool {
        matches!(&entry.payload, EntryPayload::Normal(payload) if self.machines.get_mut().is_step(&payload.bytes))
    }

    fn apply_entries_and_write_state(&mut self, work: Vec<Work>) -> Result<(), ApplyError> {
        let mut writes = WriteBatch::new();
        let (is_first, is_step) = (self.applied.is_none(), self.is_step(&work[0].0));
        if is_first {
            self.take_first_shard().map_err(StateMachineError::from)?;
        }
        let membership_before = *self.membership.log_id();
        let committed = self.mark_entries_applied_and_collect_commands(&work);
        let lane = self.lane.clone();
        let lane = lane.apply();
        let replies = match &committed[..] {
            [] => Vec::new(),
            [step] if is_step => vec![self.apply_step(step, &mut writes).map(Box::new)? as Reply],
            commands => self.machines.get_mut().as_one().apply(commands, &mut writes)?,
        };
        if replies.len() != committed.len() {
            return Err(ApplyError::Replies { replies: replies.len(), entries: committed.len() });
        }
        self.put_applied_log_id(&mut writes);
        if *self.membership.log_id() != membership_before {
            self.put_membership(&mut writes);
        }
        self.engine.write(writes).map_err(ApplyError::Write)?;
        reached(Point::Applied);
        if is_first || is_step {
            self.load_record().map_err(StateMachineError::from)?;
        }
        drop(lane);
        if is_step {
            self.sweep()?;
        }
        if !committed.is_empty() {
            self.machines.get_mut().as_one().written();
        }
        self.report(work.iter().map(|(entry, _)| size(entry) as u64).sum());
        let mut replies = replies.into_iter();
        for (entry, responder) in work {
            let reply = match entry.payload {
                EntryPayload::Normal(_) => replies.next(),
                EntryPayload::Blank | EntryPayload::Membership(_) => None,
            };
            if let Some(responder) = responder {
                responder.send(Response::new(reply));
            }
        }
        Ok(())
    }

    /// Advances the applied log id and the membership. Returns the entries that carry state machine commands.
    fn mark_entries_applied_and_collect_commands(&mut self, work: &[Work]) -> Vec<Committed> {
        let mut committed = Vec::with_capacity(work.len());
        for (entry, responder) in work {
            self.applied = Some(entry.log_id);
            match &entry.payload {
                EntryPayload::Blank => {}
                EntryPayload::Membership(membership) => {
                    self.membership = StoredMembership::new(Some(entry.log_id), membership.clone());
                }
                EntryPayload::Normal(payload) => committed.push(Committed {
                    index: entry.log_id.index,
                    payload: payload.bytes.clone(),
                    awaited: responder.is_some(),
                }),
            }
        }
        committed
    }

    fn put_applied_log_id(&self, writes: &mut WriteBatch) {
        if let Some(applied) = &self.applied {
            let key = keys::applied(self.group);
            let value = keys::encode_log_id(&key, applied);
            writes.put(Family::State, key, value);
        }
    }

    fn put_membership(&self, writes: &mut WriteBatch) {
        let key = keys::membership(self.group);
        let value = keys::encode_stored_membership(&key, &self.membership);
        writes.put(Family::State, key, value);
    }

    /// Publishes which leader wrote the last applied entry, and whether a log compaction is due. Wakes the watching
    /// tasks only if that leader changed or a log compaction is due.
    fn report(&mut self, bytes: u64) {
        let leadership = self.applied.map(|applied| applied.leader_id.into());
        let end = self.applied.map_or(0, |applied| applied.index + 1);
        self.compaction.bytes += bytes;
        let due = self.compaction.bytes >= self.compaction.after_bytes
            || end.saturating_sub(self.compaction.end) >= self.compaction.after_entries;
        if due {
            self.compaction.bytes = 0;
            self.compaction.end = end;
        }
        self.progress.send_if_modified(|progress| {
            let changed = due || progress.leadership != leadership;
            progress.leadership = leadership;
            progress.compactions_due += u64::from(due);
            changed
        });
    }

    /// Installs a snapshot. The snapshot contains its own log id and membership, so it does not depend on the log. The
    /// installation writes to the engine directly, not through the log writer's queue. To keep all writes in order, the
    /// installation first waits until the queued writes are durable.
    async fn install(&mut self, meta: &SnapshotMeta, state: SnapshotState) -> Result<(), io::Error> {
        let lane = self.lane.clone();
        let replacing = lane.replace();
        self.log.queue.write_durably(WriteBatch::new(), None).await.map_err(io::Error::other)?;
        reached(Point::SnapshotInstalling);
        let owners = self.owner_lock.clone().lock_owned().await;
        let replaced = blocking::run(|| self.replace_state_with_snapshot(meta, state));
        drop(owners);
        self.stop_store_after_failed_write(replaced).await?;
        self.applied = meta.last_log_id;
        self.membership = meta.last_membership.clone();
        replacing.done();
        self.report(0);
        Ok(())
    }

    fn replace_state_with_snapshot(&mut self, meta: &SnapshotMeta, state: SnapshotState) -> Result<(), ApplyError> {
        let staged = state.staged(&self.engine, self.group, meta).map_err(ApplyError::Write)?;
        // The receiver has checked this too, but other groups of the store have gone on since.
        match staged.plan(&*self.engine).map_err(StateMachineError::from)? {
            Installation::Skipping(skipped) => staged.install_except(&skipped).map_err(ApplyError::Write)?,
            Installation::Refused(reason) => return Err(ApplyError::Unsuitable(reason)),
        }
        reached(Point::SnapshotInstalled);
        let before = self.record.borrow().clone();
        self.load_record().map_err(StateMachineError::from)?;
        self.machines.get_mut().as_one().replaced()?;
        if planted(Bug::DeleteAbsentShards) {
            self.delete_shards_dropped_since(&before)?;
        }
        self.sweep()
    }
}

impl Drop for Applier {
    fn drop(&mut self) {
        self.lane.close();
    }
}

impl RaftStateMachine<Raft> for Applier {
    type SnapshotData = SnapshotState;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        Ok((self.applied, self.membership.clone()))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<EntryResponder<Raft>, io::Error>> + Unpin + OptionalSend,
    {
        let mut work: Vec<Work> = Vec::new();
        let (mut bytes, mut follows_step) = (0, false);
        while let Some(next) = entries.next().await {
            let next = next?;
            let next_bytes = size(&next.0);
            let full = work.len() == MAX_APPLY_ENTRIES || bytes + next_bytes > MAX_APPLY_BYTES;
            let is_step = self.is_step(&next.0);
            if (full || is_step || follows_step) && !work.is_empty() {
                self.apply_batch(std::mem::take(&mut work)).await?;
                bytes = 0;
            }
            bytes += next_bytes;
            follows_step = is_step;
            work.push(next);
        }
        self.apply_batch(work).await
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        Builder { group: self.group, engine: self.engine.clone() }
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: SnapshotState) -> Result<(), io::Error> {
        tracing::info!(group = self.group.0, last = ?meta.last_log_id, "installing a snapshot");
        self.install(meta, snapshot).await
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, io::Error> {
        if self.applied.is_none() {
            return Ok(None);
        }
        current_snapshot(&self.engine, self.group).map(Some).map_err(io::Error::other)
    }
}

/// Returns a snapshot of the current state, with its last applied log id.
fn current_snapshot(engine: &Arc<dyn Engine>, group: GroupId) -> Result<Snapshot, EngineError> {
    let view = engine.clone().snapshot();
    let meta = engine.damage().reporting(snapshot::read_snapshot_meta(&*view, group))?;
    Ok(Snapshot { meta, snapshot: SnapshotState::Pinned { group, view } })
}

/// Snapshot builder that copies no data. The state is already on disk, so a snapshot only needs the last applied log
/// id.
pub(crate) struct Builder {
    group: GroupId,
    engine: Arc<dyn Engine>,
}

impl RaftSnapshotBuilder<Raft> for Builder {
    type SnapshotData = SnapshotState;

    async fn build_snapshot(&mut self) -> Result<Snapshot, io::Error> {
        current_snapshot(&self.engine, self.group).map_err(io::Error::other)
    }
}
