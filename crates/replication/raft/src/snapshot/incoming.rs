//! Receives a snapshot: stages its parts as they arrive, and verifies the whole.
//!
//! A node receives a limited number of snapshots at a time. Other senders get `Busy` until a transfer ends or has been
//! idle for too long. An incomplete transfer leaves no data behind, whether it is dropped or interrupted by a crash.
//! Each transfer claims its [space](super::space). Staging leaves the store as it is, so a write that fails there ends
//! only the transfer.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use conclave_faults::{Bug, Point, planted, reached};
use conclave_storage::{Engine, EngineError};
use conclave_types::{GroupId, ReplicaId};
use tokio::time::Instant;
use xxhash_rust::xxh3::Xxh3;

use super::space::{Claim, Shortages};
use super::staged::StagedSnapshot;
use super::{HASH_SEED, Malformed, Pairs, ReceivedSnapshotMeta, SnapshotState};
use crate::limits::MAX_SNAPSHOT_RECEIVES;
use crate::ownership::store::Installation;
use crate::types::SnapshotMeta;

/// Identifies the snapshot transfer that a part belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Transfer {
    pub(crate) group: GroupId,
    pub(crate) to: ReplicaId,
    pub(crate) from: ReplicaId,
    pub(crate) number: u64,
}

pub(crate) struct ReceivedSnapshotPart {
    pub(crate) sequence: u64,
    pub(crate) pairs: Bytes,
    pub(crate) checksum: u32,
    /// The sender's estimate of the whole snapshot's size on disk. Set only in the first part.
    pub(crate) expected_bytes: u64,
    pub(crate) end: Option<SnapshotTrailer>,
}

pub(crate) struct SnapshotTrailer {
    pub(crate) meta: SnapshotMeta,
    pub(crate) hash: u64,
    pub(crate) total_bytes: u64,
}

/// Result of receiving one snapshot part.
pub(crate) enum SnapshotPartOutcome {
    /// The snapshot part was written to the staging area, and the next part is expected.
    Continue,
    /// The snapshot is complete and verified.
    Complete(SnapshotMeta, SnapshotState),
    /// The snapshot transfer failed. The sender may start a new transfer.
    Restart(&'static str),
    /// The snapshot is intact, but this store cannot use it. A later snapshot may do.
    Unsuitable(&'static str),
    /// This node is already receiving as many snapshots as it may.
    Busy,
    /// The snapshot may fit once other transfers have ended, and the ranges that they replace are free.
    Crowded,
    /// The transfer was refused or dropped, because the disk lacks this much space.
    NoSpace { lacking_bytes: u64 },
    /// The transfer was dropped, because the staging area could not be written.
    Dropped(EngineError),
    /// The store is damaged, or cannot be decoded.
    Failed(EngineError),
}

/// Holds the snapshot transfers that a node is receiving, at most one for each group.
#[derive(Default)]
pub(crate) struct Incoming {
    present: BTreeMap<GroupId, PartialSnapshot>,
    pub(crate) shortages: Arc<Shortages>,
}

struct PartialSnapshot {
    transfer: Transfer,
    staging: StagedSnapshot,
    announced_bytes: u64,
    /// The announced size, raised by what earlier transfers have shown.
    expected_bytes: u64,
    contained: ReceivedSnapshotMeta,
    parts: u64,
    total_bytes: u64,
    hash: Xxh3,
    last_part_at: Instant,
}

/// Reason why a snapshot transfer is aborted.
enum Refusal {
    Part(&'static str),
    Unsuitable(&'static str),
    Engine(EngineError),
}

impl From<Malformed> for Refusal {
    fn from(Malformed: Malformed) -> Self {
        Refusal::Part("the state is malformed")
    }
}

impl From<EngineError> for Refusal {
    fn from(error: EngineError) -> Self {
        match error {
            EngineError::Misplaced(reason) => Refusal::Part(reason),
            error => Refusal::Engine(error),
        }
    }
}

impl From<Refusal> for SnapshotPartOutcome {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::Part(reason) => SnapshotPartOutcome::Restart(reason),
            Refusal::Unsuitable(reason) => SnapshotPartOutcome::Unsuitable(reason),
            Refusal::Engine(error @ EngineError::Io(_)) => SnapshotPartOutcome::Dropped(error),
            Refusal::Engine(error) => SnapshotPartOutcome::Failed(error),
        }
    }
}

impl Incoming {
    /// Verifies one snapshot part and writes it to the staging area. Blocks the thread while the engine writes.
    pub(crate) fn take(
        &mut self,
        engine: &Arc<dyn Engine>,
        transfer: Transfer,
        part: ReceivedSnapshotPart,
        idle_limit: Duration,
    ) -> SnapshotPartOutcome {
        let now = Instant::now();
        if part.sequence == 0 {
            if self.lacks_capacity_for_transfer(transfer, now, idle_limit) {
                return SnapshotPartOutcome::Busy;
            }
            // Before starting to stage the new snapshot, drop this group's previous partial snapshot and the idle
            // partial snapshots of other groups.
            self.present.retain(|group, other| *group != transfer.group && !other.is_idle(now, idle_limit));
            let expected_bytes = self.shortages.expected_bytes(transfer.group, part.expected_bytes);
            if let Some(refusal) = self.check_space(&**engine, transfer.group, expected_bytes) {
                return refusal;
            }
            match PartialSnapshot::begin(engine, transfer, part.expected_bytes, expected_bytes) {
                Ok(gathering) => drop(self.present.insert(transfer.group, gathering)),
                Err(error) => return Refusal::Engine(error).into(),
            }
        }
        let mut gathering = match self.present.entry(transfer.group) {
            Entry::Occupied(present) if present.get().transfer == transfer => present.remove(),
            _ => return SnapshotPartOutcome::Restart("no such transfer is under way"),
        };
        gathering.last_part_at = now;
        let added = gathering.add(&part);
        // Of the other transfers, count only what they have taken. Their claims were granted together with this one.
        let taken_bytes = self.present.values().map(|other| other.claim().staged.reserve_bytes).sum();
        let taken = Claim { expected_bytes: 0, ..gathering.claim() };
        match added {
            Ok(()) if taken.lacking_bytes(transfer.group, engine.disk_space(), taken_bytes) == 0 => {}
            Ok(()) => return self.abandon(&**engine, gathering, 0).unwrap_or(SnapshotPartOutcome::Crowded),
            Err(Refusal::Engine(error @ EngineError::Io(_))) => {
                let answer = self.abandon(&**engine, gathering, part.pairs.len() as u64);
                return answer.unwrap_or(SnapshotPartOutcome::Dropped(error));
            }
            Err(refusal) => return refusal.into(),
        }
        // The first part has the records, so a refusal seldom wastes a transfer.
        if (part.sequence == 0 || part.end.is_some())
            && let Err(refusal) = gathering.check_suits_store(&**engine)
        {
            return refusal.into();
        }
        match part.end {
            None => {
                reached(Point::SnapshotReceiving);
                self.present.insert(transfer.group, gathering);
                SnapshotPartOutcome::Continue
            }
            Some(end) => gathering.finish(end).unwrap_or_else(SnapshotPartOutcome::from),
        }
    }

    /// Returns the answer to a new transfer that does not fit.
    fn check_space(&self, engine: &dyn Engine, group: GroupId, expected_bytes: u64) -> Option<SnapshotPartOutcome> {
        let claim = Claim { expected_bytes, ..Claim::default() };
        let claimed_bytes = self.present.values().map(|other| other.claim().outstanding_bytes()).sum();
        let lacking_bytes = || claim.lacking_bytes(group, engine.disk_space(), claimed_bytes);
        let is_freeing = lacking_bytes() > 0 && engine.make_space();
        let lacking_bytes = lacking_bytes();
        if lacking_bytes > 0 && (is_freeing || !self.present.is_empty()) {
            return Some(SnapshotPartOutcome::Crowded);
        }
        self.shortages.record_lacking(group, lacking_bytes);
        (lacking_bytes > 0).then_some(SnapshotPartOutcome::NoSpace { lacking_bytes })
    }

    /// Drops a transfer that has run out of space. Returns the answer, unless a new transfer would fit at once.
    fn abandon(
        &self,
        engine: &dyn Engine,
        gathering: PartialSnapshot,
        unwritten_bytes: u64,
    ) -> Option<SnapshotPartOutcome> {
        let (group, announced_bytes, claim) = (gathering.transfer.group, gathering.announced_bytes, gathering.claim());
        drop(gathering);
        engine.make_space();
        // The size of the rest is unknown. Adding a quarter each time bounds the number of transfers in vain.
        let taken_bytes = claim.staged.written_bytes + claim.staged.reserve_bytes + unwritten_bytes;
        let expected_bytes = claim.expected_bytes.max(taken_bytes + taken_bytes / 4);
        self.shortages.record_excess(group, expected_bytes - announced_bytes);
        self.check_space(engine, group, expected_bytes)
    }

    /// Discards the partial snapshot of a group whose replica has stopped.
    pub(crate) fn forget(&mut self, group: GroupId) {
        self.present.remove(&group);
        self.shortages.forget(group);
    }

    /// True if this node is already receiving the maximum number of snapshots, and so cannot accept `transfer`. A
    /// running transfer for the same Raft group is not counted, because `transfer` would replace it.
    pub(crate) fn lacks_capacity_for_transfer(&self, transfer: Transfer, now: Instant, idle_limit: Duration) -> bool {
        let others = self.present.iter().filter(|(group, _)| **group != transfer.group);
        others.filter(|(_, other)| !other.is_idle(now, idle_limit)).count() >= MAX_SNAPSHOT_RECEIVES
    }
}

impl PartialSnapshot {
    fn begin(
        engine: &Arc<dyn Engine>,
        transfer: Transfer,
        announced_bytes: u64,
        expected_bytes: u64,
    ) -> Result<Self, EngineError> {
        Ok(PartialSnapshot {
            transfer,
            staging: StagedSnapshot::begin(engine, transfer.group)?,
            announced_bytes,
            expected_bytes,
            contained: ReceivedSnapshotMeta::default(),
            parts: 0,
            total_bytes: 0,
            hash: Xxh3::with_seed(HASH_SEED),
            last_part_at: Instant::now(),
        })
    }

    fn claim(&self) -> Claim {
        Claim { expected_bytes: self.expected_bytes, staged: self.staging.space() }
    }

    fn is_idle(&self, now: Instant, idle_limit: Duration) -> bool {
        now.duration_since(self.last_part_at) >= idle_limit
    }

    fn add(&mut self, part: &ReceivedSnapshotPart) -> Result<(), Refusal> {
        if part.sequence != self.parts {
            return Err(Refusal::Part("a part is missing"));
        }
        if crc32c::crc32c(&part.pairs) != part.checksum && !planted(Bug::SkipSnapshotChecksum) {
            return Err(Refusal::Part("a part is damaged"));
        }
        self.parts += 1;
        self.total_bytes += part.pairs.len() as u64;
        self.hash.update(&part.pairs);
        for pair in (Pairs { rest: part.pairs.clone() }) {
            let (key, value) = pair?;
            self.contained.note(self.transfer.group, &key, &value)?;
            self.staging.put(&key, &value)?;
        }
        Ok(())
    }

    fn check_suits_store(&self, engine: &dyn Engine) -> Result<(), Refusal> {
        let members = &self.contained.meta.last_membership;
        // The entries up to the receiver's admission could make it adopt shards that its store lacks.
        let is_too_old = members.log_id().is_some() && members.get_node(&self.transfer.to.0).is_none();
        if is_too_old && !planted(Bug::SnapshotBeforeMember) {
            return Err(Refusal::Unsuitable("the snapshot does not list its receiver as a member"));
        }
        match self.staging.plan(engine)? {
            Installation::Skipping(_) => Ok(()),
            Installation::Refused(reason) => Err(Refusal::Unsuitable(reason)),
        }
    }

    fn finish(self, end: SnapshotTrailer) -> Result<SnapshotPartOutcome, Refusal> {
        let differs = self.total_bytes != end.total_bytes || self.hash.digest() != end.hash;
        if differs && !planted(Bug::SkipSnapshotChecksum) {
            return Err(Refusal::Part("the whole differs from what was sent"));
        }
        if self.contained.meta != end.meta {
            return Err(Refusal::Part("the state is not the one that was announced"));
        }
        Ok(SnapshotPartOutcome::Complete(end.meta, SnapshotState::Staged(self.staging.finish()?)))
    }
}

#[cfg(test)]
mod tests {
    use conclave_storage::{Family, MemoryEngine};

    use super::*;
    use crate::keys;
    use crate::snapshot::encode_pair;
    use crate::types::{LeaderId, LogId, StoredMembership};

    const GROUP: GroupId = GroupId(3);
    const IDLE: Duration = Duration::from_secs(15);

    fn engine() -> Arc<dyn Engine> {
        Arc::new(MemoryEngine::new())
    }

    fn transfer(number: u64) -> Transfer {
        Transfer { group: GROUP, to: ReplicaId(2), from: ReplicaId(1), number }
    }

    fn meta() -> SnapshotMeta {
        let last_log_id = Some(LogId::new(LeaderId { term: 1, node_id: 1 }, 9));
        SnapshotMeta { last_log_id, last_membership: StoredMembership::default() }
    }

    fn pairs() -> [Bytes; 2] {
        let applied = keys::applied(GROUP);
        let value = keys::encode_log_id(&applied, &meta().last_log_id.expect("set above"));
        let mut first = Vec::new();
        encode_pair(&mut first, &applied, &value).expect("short");
        let mut second = Vec::new();
        encode_pair(&mut second, b"\0\x03\x01key", b"value").expect("short");
        [first.into(), second.into()]
    }

    fn parts() -> [ReceivedSnapshotPart; 2] {
        let [first, second] = pairs();
        let hash = xxhash_rust::xxh3::xxh3_64_with_seed(&[&first[..], &second].concat(), HASH_SEED);
        let total_bytes = (first.len() + second.len()) as u64;
        let end = Some(SnapshotTrailer { meta: meta(), hash, total_bytes });
        [
            ReceivedSnapshotPart {
                sequence: 0,
                expected_bytes: 0,
                checksum: crc32c::crc32c(&first),
                pairs: first,
                end: None,
            },
            ReceivedSnapshotPart {
                sequence: 1,
                expected_bytes: 0,
                checksum: crc32c::crc32c(&second),
                pairs: second,
                end,
            },
        ]
    }

    #[tokio::test]
    async fn complete_snapshot_becomes_visible_only_when_it_is_installed() {
        let (engine, mut incoming) = (engine(), Incoming::default());
        let [first, second] = parts();
        assert!(matches!(incoming.take(&engine, transfer(1), first, IDLE), SnapshotPartOutcome::Continue));
        let taken = incoming.take(&engine, transfer(1), second, IDLE);
        let SnapshotPartOutcome::Complete(found, SnapshotState::Staged(staging)) = taken else {
            panic!("both parts are there")
        };
        assert_eq!(found, meta());
        assert!(incoming.present.is_empty(), "nothing stays behind");
        assert_eq!(engine.scan(Family::State, keys::with_prefix_of(GROUP)).count(), 0, "nothing shows before");
        staging.install_except(&[]).expect("memory");
        assert_eq!(engine.scan(Family::State, keys::with_prefix_of(GROUP)).count(), 2);
    }

    /// A new snapshot transfer to the same replica starts from scratch, even if the previous transfer is unfinished.
    #[tokio::test]
    async fn new_snapshot_transfer_replaces_an_abandoned_one() {
        let (engine, mut incoming) = (engine(), Incoming::default());
        let [first, _] = parts();
        assert!(matches!(incoming.take(&engine, transfer(1), first, IDLE), SnapshotPartOutcome::Continue));
        let [first, second] = parts();
        assert!(matches!(incoming.take(&engine, transfer(2), first, IDLE), SnapshotPartOutcome::Continue));
        assert!(matches!(incoming.take(&engine, transfer(2), second, IDLE), SnapshotPartOutcome::Complete(..)));
    }

    #[tokio::test]
    async fn snapshot_transfer_must_restart_after_a_corrupt_missing_or_unrelated_part() {
        let damage: [fn(&mut ReceivedSnapshotPart); 4] = [
            |part| part.checksum ^= 1,
            |part| part.sequence = 5,
            |part| part.end.as_mut().expect("the last part").hash ^= 1,
            |part| part.end.as_mut().expect("the last part").meta.last_log_id = None,
        ];
        for damage in damage {
            let (engine, mut incoming) = (engine(), Incoming::default());
            let [first, mut second] = parts();
            incoming.take(&engine, transfer(1), first, IDLE);
            damage(&mut second);
            assert!(matches!(incoming.take(&engine, transfer(1), second, IDLE), SnapshotPartOutcome::Restart(_)));
        }
        let (engine, mut incoming) = (engine(), Incoming::default());
        let [_, second] = parts();
        assert!(matches!(incoming.take(&engine, transfer(1), second, IDLE), SnapshotPartOutcome::Restart(_)));
    }

    #[tokio::test]
    async fn snapshot_with_keys_of_another_group_is_refused() {
        let (engine, mut incoming) = (engine(), Incoming::default());
        let [first, second] = parts();
        let other = Transfer { group: GroupId(4), ..transfer(1) };
        assert!(matches!(incoming.take(&engine, other, first, IDLE), SnapshotPartOutcome::Restart(_)));
        assert!(matches!(incoming.take(&engine, other, second, IDLE), SnapshotPartOutcome::Restart(_)));
    }

    #[tokio::test(start_paused = true)]
    async fn third_concurrent_snapshot_is_refused_until_one_of_the_other_two_times_out() {
        let (engine, mut incoming) = (engine(), Incoming::default());
        let mut begin = |group| {
            let empty =
                ReceivedSnapshotPart { sequence: 0, expected_bytes: 0, checksum: 0, pairs: Bytes::new(), end: None };
            let taken = incoming.take(&engine, Transfer { group: GroupId(group), ..transfer(1) }, empty, IDLE);
            matches!(taken, SnapshotPartOutcome::Continue)
        };
        assert!(begin(3));
        tokio::time::advance(IDLE / 2).await;
        assert_eq!([begin(4), begin(5), begin(4)], [true, false, true]);
        tokio::time::advance(IDLE / 2).await;
        assert_eq!([begin(5), begin(6)], [true, false]);
        assert!(incoming.present.keys().eq(&[GroupId(4), GroupId(5)]), "the idle transfer is dropped");
    }

    #[tokio::test]
    async fn stopping_a_replica_discards_its_partial_snapshot() {
        let (engine, mut incoming) = (engine(), Incoming::default());
        let [first, second] = parts();
        incoming.take(&engine, transfer(1), first, IDLE);
        incoming.forget(GroupId(4));
        assert_eq!(incoming.present.len(), 1);
        incoming.forget(GROUP);
        assert!(matches!(incoming.take(&engine, transfer(1), second, IDLE), SnapshotPartOutcome::Restart(_)));
    }
}
