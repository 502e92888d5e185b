use std::sync::Arc;

use conclave_storage::{Engine, EngineError, EngineView, Family, MemoryEngine, WriteBatch};
use conclave_types::ReplicaId;
use openraft::entry::RaftEntry as _;
use openraft::storage::RaftStateMachine;

use super::store::*;
use super::*;
use crate::apply::Applier;
use crate::apply_lane::StateWriteLock;
use crate::group_log::GroupLog;
use crate::log_cache::LogCacheBudget;
use crate::log_writer::log_writer;
use crate::machines::Machines;
use crate::sections::encode_step;
use crate::snapshot::staged::StagedSnapshot;
use crate::types::{Entry, EntryPayload, LeaderId, LogId, Membership};
use crate::{
    Committed, OpenMachine, PeerAddress, RaftOptions, Reply, Section, StateMachine, StateMachineError, StoppedReplica,
    encode_sections, keys,
};

const SHARD: ShardId = ShardId(2);
const SOURCE: GroupId = GroupId(3);
const TARGET: GroupId = GroupId::FIRST_SHARED;
const NUMBER: Generation = Generation(7);
const ADOPTED: Decision = Decision { number: NUMBER, verdict: Verdict::Adopted };

/// Stores each payload as a key of the shard.
struct Keys;

impl StateMachine for Keys {
    fn apply(&mut self, entries: &[Committed], writes: &mut WriteBatch) -> Result<Vec<Reply>, StateMachineError> {
        entries
            .iter()
            .for_each(|entry| writes.put(Family::State, [&SHARD.key_prefix()[..], &entry.payload].concat(), []));
        Ok(entries.iter().map(|_| Box::new(()) as Reply).collect())
    }

    fn written(&mut self) {}

    fn replaced(&mut self) -> Result<(), StateMachineError> {
        Ok(())
    }
}

fn machines() -> OpenMachine {
    Box::new(|_| Box::new(Keys))
}

fn at(index: u64) -> LogId {
    LogId::new(LeaderId { term: 1, node_id: 1 }, index)
}

fn voters() -> Membership {
    Membership::from(BTreeMap::from([(1, PeerAddress::default())]))
}

fn members() -> EntryPayload {
    EntryPayload::Membership(voters())
}

/// Is valid while each group has only the members of its first entry.
fn release() -> Release {
    let reassignment = Reassignment { number: NUMBER, source: SOURCE, target: TARGET, shards: [SHARD].into() };
    let first = StoredMembership::new(Some(at(0)), voters());
    Release { reassignment, source_members: first.clone(), target_members: first }
}

fn step(step: GroupStep) -> EntryPayload {
    EntryPayload::Normal(encode_step(&step).into())
}

fn write(group: GroupId, generation: Generation, text: &'static str) -> EntryPayload {
    let section = Section { holding: Holding { shard: SHARD, generation }, payload: text.into() };
    EntryPayload::Normal(encode_sections(group, vec![section]).into())
}

#[derive(Default)]
struct Store {
    engine: Arc<MemoryEngine>,
    log_ends: BTreeMap<GroupId, u64>,
}

impl Store {
    /// Has an empty target, and a source with the write `a`.
    async fn new() -> Store {
        let mut store = Store::default();
        store.apply(SOURCE, [members(), write(SOURCE, Generation::FIRST, "a")]).await;
        store.apply(TARGET, [members()]).await;
        store
    }

    async fn released() -> Store {
        let mut store = Store::new().await;
        store.apply(SOURCE, [step(GroupStep::Release(release()))]).await;
        store
    }

    async fn adopted() -> Store {
        let mut store = Store::released().await;
        store.apply(TARGET, [step(GroupStep::Adopt(release()))]).await;
        store
    }

    fn append(&mut self, group: GroupId, payloads: impl IntoIterator<Item = EntryPayload>) -> Vec<Entry> {
        let (end, mut writes) = (self.log_ends.entry(group).or_default(), WriteBatch::new());
        let entries: Vec<_> = (*end..).zip(payloads).map(|(index, payload)| Entry::new(at(index), payload)).collect();
        *end += entries.len() as u64;
        for entry in &entries {
            let key = keys::entry(group, entry.log_id.index);
            writes.put(Family::Log, &key, keys::encode_entry(&key, entry));
        }
        self.engine.write(writes).unwrap();
        entries
    }

    /// Restarts the replica, and hands it all entries at once.
    async fn try_apply(
        &mut self,
        group: GroupId,
        payloads: impl IntoIterator<Item = EntryPayload>,
    ) -> std::io::Result<()> {
        let (entries, engine) = (self.append(group, payloads), self.engine.clone());
        let (queue, _writer, _syncer) = log_writer(engine.clone());
        let log = GroupLog::open(group, engine.clone(), queue.clone(), &Arc::new(LogCacheBudget::new(0))).unwrap();
        let (lane, machines) = (StateWriteLock::new(engine.clone(), queue), Machines::per_shard(group, machines()));
        let opened = Applier::open(group, &RaftOptions::for_tests(), engine, log, lane, Default::default(), machines);
        opened.unwrap().applier.apply(futures::stream::iter(entries.into_iter().map(|entry| Ok((entry, None))))).await
    }

    async fn apply(&mut self, group: GroupId, payloads: impl IntoIterator<Item = EntryPayload>) {
        self.try_apply(group, payloads).await.unwrap();
    }

    fn erase(&mut self, group: GroupId) {
        self.log_ends.remove(&group);
        self.engine.write(erasing(&*self.engine, group).unwrap()).unwrap();
        self.engine.write(sweeping(&*self.engine).unwrap()).unwrap();
    }

    fn recover(&self) {
        for replica in StoppedReplica::read_all_with_shards(&*self.engine).unwrap() {
            replica.apply_rest_of_log(machines()).unwrap();
        }
    }

    fn writes(&self) -> String {
        let classes = self.engine.scan(Family::State, keys::shard_range(SHARD)).map(|pair| pair.unwrap().0[2]);
        classes.filter(|class| *class > 0).map(char::from).collect()
    }

    fn owner(&self) -> Option<Owner> {
        read_owner(&*self.engine, SHARD).unwrap()
    }

    fn record(&self, group: GroupId) -> GroupRecord {
        read_record(&*self.engine, group).unwrap().unwrap()
    }

    /// Stages the first `ranges` of a snapshot from `sender`.
    fn stage(&self, sender: &Store, group: GroupId, ranges: usize) -> Result<StagedSnapshot, EngineError> {
        let mut staged = StagedSnapshot::begin(&(self.engine.clone() as Arc<dyn Engine>), group)?;
        for range in snapshot_ranges(&*sender.engine, group)?.into_iter().take(ranges) {
            sender.engine.scan(Family::State, range).flatten().try_for_each(|(key, value)| staged.put(&key, &value))?;
        }
        staged.finish()
    }

    fn plan(&self, sender: &Store, group: GroupId) -> Installation {
        self.stage(sender, group, usize::MAX).unwrap().plan(&*self.engine).unwrap()
    }
}

#[tokio::test]
async fn section_applies_only_while_its_generation_is_active_even_within_one_batch() {
    let mut store = Store::new().await;
    let old = |text| write(SOURCE, Generation::FIRST, text);
    let (release, close) = (GroupStep::Release(release()), GroupStep::Close(Decision::refusal(NUMBER)));
    store.apply(SOURCE, [old("b"), step(release), old("x"), step(close), old("y"), write(SOURCE, NUMBER, "c")]).await;
    assert_eq!((store.writes().as_str(), store.owner()), ("abc", Some(Owner::active(SOURCE, NUMBER))));
}

#[tokio::test]
async fn adoption_depends_on_the_members_at_its_own_index_in_a_batch_and_in_recovery() {
    let adopt = || step(GroupStep::Adopt(release()));
    for (entries, verdict) in [([adopt(), members()], Verdict::Adopted), ([members(), adopt()], Verdict::Refused)] {
        let (mut running, mut stopped) = (Store::released().await, Store::released().await);
        running.apply(TARGET, entries.clone()).await;
        stopped.append(TARGET, entries);
        stopped.recover();
        assert_eq!([running, stopped].map(|store| store.record(TARGET).decided.unwrap().verdict), [verdict; 2]);
    }
}

#[tokio::test]
async fn release_has_no_effect_after_a_change_of_members_or_once_it_is_abandoned() {
    for earlier in [members(), step(GroupStep::Abandon(NUMBER))] {
        let mut store = Store::new().await;
        store.apply(SOURCE, [earlier, step(GroupStep::Release(release()))]).await;
        assert_eq!(
            store.record(SOURCE),
            GroupRecord { closed: Some(Decision::refusal(NUMBER)), ..GroupRecord::first(SOURCE) }
        );
    }
}

#[tokio::test]
async fn late_and_repeated_steps_leave_an_adopted_shard_alone() {
    let mut store = Store::adopted().await;
    let late = [GroupStep::Release(release()), GroupStep::Abandon(NUMBER), GroupStep::Close(ADOPTED)];
    let again = late.iter().cloned().cycle().take(6).chain([GroupStep::Close(Decision::refusal(NUMBER))]);
    store.apply(SOURCE, again.map(step)).await;
    let late = [GroupStep::Refuse(NUMBER), GroupStep::Adopt(release()), GroupStep::Found([ShardId(9)].into())];
    store.apply(TARGET, late.map(step)).await;
    assert_eq!(store.record(SOURCE), GroupRecord { closed: Some(ADOPTED), ..Default::default() });
    assert_eq!(store.record(TARGET).decided, Some(ADOPTED));
    assert_eq!(snapshot_ranges(&*store.engine, TARGET).unwrap(), [keys::group_range(TARGET), keys::shard_range(SHARD)]);
}

#[tokio::test]
async fn replica_stops_rather_than_take_a_shard_that_its_store_has_not_released_to_it() {
    assert!(Store::new().await.try_apply(TARGET, [step(GroupStep::Adopt(release()))]).await.is_err());
    let mut store = Store::adopted().await;
    store.erase(SOURCE);
    assert!(store.try_apply(SOURCE, [members(), write(SOURCE, Generation::FIRST, "x")]).await.is_err());
    assert_eq!(store.writes(), "a");
}

#[tokio::test]
async fn shard_is_erased_only_with_the_last_replica_that_may_need_it() {
    for (mut store, first, last) in [
        (Store::new().await, TARGET, SOURCE),
        (Store::released().await, SOURCE, TARGET),
        (Store::released().await, TARGET, SOURCE),
        (Store::adopted().await, SOURCE, TARGET),
    ] {
        store.erase(first);
        store.erase(first);
        assert_eq!(store.writes(), "a");
        store.erase(last);
        assert_eq!((store.writes().as_str(), store.owner()), ("", None));
    }
    for (erased, group, last) in
        [(SOURCE, TARGET, GroupStep::Refuse(NUMBER)), (TARGET, SOURCE, GroupStep::Close(ADOPTED))]
    {
        let mut store = Store::released().await;
        store.erase(erased);
        store.apply(group, [step(last)]).await;
        assert_eq!((store.writes().as_str(), store.owner()), ("", None));
    }
}

#[tokio::test]
async fn snapshot_never_replaces_a_later_state_or_a_shard_that_another_replica_serves() {
    let (new, released, adopted) = (Store::new().await, Store::released().await, Store::adopted().await);
    assert_eq!(adopted.plan(&released, SOURCE), Installation::Skipping(vec![keys::shard_range(SHARD)]));
    assert!(matches!(adopted.plan(&new, SOURCE), Installation::Refused(_)));
    assert!(matches!(new.plan(&adopted, TARGET), Installation::Refused(_)));
    assert_eq!(released.plan(&adopted, TARGET), Installation::Skipping(Vec::new()));
    let mut with_empty_source = Store::default();
    with_empty_source.append(SOURCE, [members()]);
    assert_eq!(with_empty_source.plan(&adopted, TARGET), Installation::Skipping(Vec::new()));
}

#[tokio::test]
async fn snapshot_may_lack_a_released_shard_but_not_an_active_one() {
    let (receiver, sender) = (Store::released().await, Store::adopted().await);
    assert!(matches!(receiver.stage(&sender, TARGET, 1), Err(EngineError::Misplaced(_))));
    assert_eq!(snapshot_ranges(&*sender.engine, SOURCE).unwrap().len(), 1);
    receiver.stage(&sender, SOURCE, 1).unwrap().install_except(&[]).unwrap();
    assert_eq!(receiver.writes(), "a");
}

#[tokio::test]
async fn recovery_keeps_all_writes_although_an_uncommitted_adoption_contradicts_the_source() {
    let mut store = Store::released().await;
    store.apply(SOURCE, [step(GroupStep::Close(Decision::refusal(NUMBER)))]).await;
    store.append(SOURCE, [write(SOURCE, NUMBER, "b")]);
    store.append(TARGET, [step(GroupStep::Adopt(release()))]);
    store.recover();
    let source = StoppedReplica::read(&*store.engine, SOURCE).unwrap();
    store
        .engine
        .write(source.into_only_member(ReplicaId(9), PeerAddress::default(), &[SHARD].into()).unwrap())
        .unwrap();
    assert_eq!((store.writes().as_str(), store.owner()), ("ab", Some(Owner::active(SOURCE, Generation::FIRST))));
}

#[tokio::test]
async fn records_keep_their_bytes() {
    let store = Store::adopted().await;
    let stored = |key: &[u8]| keys::unseal(key, store.engine.get(Family::State, key).unwrap().unwrap()).unwrap();
    assert_eq!(stored(b"\0\x03\0o"), &b"\x08\x81\x20\x10\x07"[..]);
    assert_eq!(stored(b"\x10\x01\0l"), &b"\x0a\x04\x08\x02\x10\x07\x22\x04\x08\x07\x10\x01"[..]);
}
