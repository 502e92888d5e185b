//! A shard's state is the end of a hash chain over its writes. An oracle knows the one true chain of each shard, so
//! a replica is caught as soon as it applies a write to the wrong state.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::{Buf, Bytes};
use conclave_raft::{Committed, OpenMachine, Reply, StateMachine, StateMachineError, StoppedReplica, read_owner};
use conclave_storage::{Engine, EngineError, EngineView, Family, MemoryEngine, WriteBatch};
use conclave_types::ShardId;
use parking_lot::Mutex;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::SHARDS;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Link {
    pub length: u64,
    hash: u64,
}

#[derive(Default)]
pub struct Oracle(Mutex<Truth>);

#[derive(Default)]
struct Truth {
    chains: [Vec<Link>; SHARDS as usize],
    acknowledged: [u64; SHARDS as usize],
    applied: BTreeSet<Bytes>,
    refused: u64,
    proposed: u64,
    reads: u64,
    has_stopped_writes: bool,
    violations: Vec<String>,
}

/// Is told of each link that a state machine adds, and of its write.
type Witness = Arc<dyn Fn(ShardId, Link, &Bytes) + Send + Sync>;

struct Chain {
    shard: ShardId,
    engine: Arc<dyn Engine>,
    witness: Witness,
}

pub fn key(shard: ShardId, class: u8) -> Vec<u8> {
    [&shard.key_prefix()[..], &[class]].concat()
}

pub fn read(view: &dyn EngineView, shard: ShardId) -> Result<Link, EngineError> {
    let stored = view.get(Family::State, &key(shard, 1))?;
    Ok(stored.map(|mut value| Link { length: value.get_u64(), hash: value.get_u64() }).unwrap_or_default())
}

fn machines(engine: Arc<dyn Engine>, witness: Witness) -> OpenMachine {
    Box::new(move |holding| Box::new(Chain { shard: holding.shard, engine: engine.clone(), witness: witness.clone() }))
}

impl StateMachine for Chain {
    fn apply(&mut self, entries: &[Committed], writes: &mut WriteBatch) -> Result<Vec<Reply>, StateMachineError> {
        let (mut link, mut replies) = (read(&*self.engine, self.shard)?, Vec::<Reply>::new());
        for entry in entries {
            link = Link { length: link.length + 1, hash: xxh3_64_with_seed(&entry.payload, link.hash) };
            (self.witness)(self.shard, link, &entry.payload);
            replies.push(Box::new(link));
        }
        writes.put(Family::State, key(self.shard, 1), [link.length, link.hash].map(u64::to_be_bytes).concat());
        Ok(replies)
    }

    fn written(&mut self) {}

    fn replaced(&mut self) -> Result<(), StateMachineError> {
        Ok(())
    }
}

impl Truth {
    fn has(&self, shard: ShardId, link: Link) -> bool {
        link.length.checked_sub(1).is_none_or(|at| self.chains[usize::from(shard.0)].get(at as usize) == Some(&link))
    }
}

impl Oracle {
    pub fn machines(self: Arc<Self>, engine: Arc<dyn Engine>) -> OpenMachine {
        machines(engine, Arc::new(move |shard, link, write| self.note_applied(shard, link, write)))
    }

    fn note_applied(&self, shard: ShardId, link: Link, write: &Bytes) {
        let truth = &mut *self.0.lock();
        let chain = &mut truth.chains[usize::from(shard.0)];
        if link.length == chain.len() as u64 + 1 && truth.applied.insert(write.clone()) {
            chain.push(link);
        } else if !truth.has(shard, link) {
            truth.violations.push(format!("shard {}: two replicas differ after {} writes", shard.0, link.length));
        }
    }

    /// Returns a write that differs from all others, or `None` at the end of the run.
    pub fn next_write(&self) -> Option<Bytes> {
        let mut truth = self.0.lock();
        truth.proposed += 1;
        (!truth.has_stopped_writes).then(|| truth.proposed.to_string().into())
    }

    pub fn stop_writes(&self) {
        self.0.lock().has_stopped_writes = true;
    }

    /// Without a link, the write was refused, and must never be applied.
    pub fn note_answer(&self, shard: ShardId, write: Bytes, link: Option<Link>) {
        let truth = &mut *self.0.lock();
        let acknowledged = &mut truth.acknowledged[usize::from(shard.0)];
        match link {
            Some(link) => *acknowledged = link.length.max(*acknowledged),
            None if truth.applied.insert(write) => truth.refused += 1,
            None => truth.violations.push(format!("shard {}: a refused write was applied", shard.0)),
        }
    }

    /// `acknowledged` is the length that had been acknowledged when the read began.
    pub fn note_read(&self, shard: ShardId, acknowledged: u64, link: Link) {
        let mut truth = self.0.lock();
        truth.reads += 1;
        if link.length < acknowledged || !truth.has(shard, link) {
            truth.violations.push(format!("shard {}: a read sees {} of {acknowledged} writes", shard.0, link.length));
        }
    }

    pub fn complain(&self, what: String) {
        self.0.lock().violations.push(what);
    }

    pub fn acknowledged(&self, shard: ShardId) -> u64 {
        self.0.lock().acknowledged[usize::from(shard.0)]
    }

    pub fn length(&self, shard: ShardId) -> u64 {
        self.0.lock().chains[usize::from(shard.0)].len() as u64
    }

    pub fn take_violations(&self) -> Vec<String> {
        std::mem::take(&mut self.0.lock().violations)
    }

    /// Describes how a store's copy differs from the whole chain.
    pub fn difference(&self, view: &dyn EngineView, shard: ShardId) -> Option<String> {
        let (stored, last) = (read(view, shard).ok(), self.0.lock().chains[usize::from(shard.0)].last().copied());
        (stored != last).then(|| format!("shard {} is at {stored:?}, not at {last:?}", shard.0))
    }

    /// Replays the logs of each store to their ends, which may have writes that were never committed.
    pub fn check_recovery(self: &Arc<Self>, stores: Vec<Arc<MemoryEngine>>) -> Result<Vec<String>, StateMachineError> {
        let reached = Arc::new(Mutex::new(BTreeSet::new()));
        let (oracle, noted) = (self.clone(), reached.clone());
        let witness: Witness = Arc::new(move |shard, link, _| {
            noted.lock().extend(oracle.0.lock().has(shard, link).then_some((shard, link.length)))
        });
        for store in stores {
            for shard in (0..SHARDS).map(ShardId) {
                if read_owner(&*store, shard)?.is_some() {
                    witness(shard, read(&*store, shard)?, &Bytes::new());
                }
            }
            for replica in StoppedReplica::read_all_with_shards(&*store)? {
                replica.apply_rest_of_log(machines(store.clone(), witness.clone()))?;
            }
        }
        let is_lost = |shard: &ShardId| {
            reached.lock().range((*shard, self.acknowledged(*shard))..(*shard, u64::MAX)).count() == 0
        };
        let lost = (0..SHARDS).map(ShardId).filter(is_lost);
        Ok(lost.map(|shard| format!("shard {}: no store recovers all acknowledged writes", shard.0)).collect())
    }

    pub fn digest(&self) -> u64 {
        self.0.lock().chains.iter().filter_map(|chain| chain.last()).fold(0, |digest, link| digest ^ link.hash)
    }

    pub fn operations(&self) -> BTreeMap<String, [u64; 3]> {
        let truth = self.0.lock();
        let writes = [truth.acknowledged.iter().sum(), truth.refused, 0];
        [("write".to_owned(), writes), ("read".to_owned(), [truth.reads, 0, 0])].into()
    }
}
