//! A host that runs the replicas which the table lists for it, and reads and writes the shards that they hold.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use conclave_cluster::membership::{listed, reconcile};
use conclave_cluster::{ClusterTable, GroupState, TableWatch};
use conclave_raft::{
    Group, Holding, LOCAL_CLASS, Leadership, RaftNode, RaftOptions, Section, SectionReplies, encode_sections,
    read_owner,
};
use conclave_storage::Family;
use conclave_types::{GroupId, NodeUuid, ReplicaId};
use conclave_workload::dice::Dice;
use futures::future::join_all;
use parking_lot::Mutex;
use tokio::time::sleep;
use turmoil::Sim;

use super::chain::{self, Link, Oracle};
use super::network::Network;
use crate::disk::{Disk, Pace};

const SYNC: Duration = Duration::from_millis(6);
/// Longest pause between two actions of a replica's tasks.
const PAUSE: Duration = Duration::from_millis(120);
/// Number of holdings that a replica's clients remember, and go on using after their end.
const REMEMBERED_HOLDINGS: usize = 5;

pub struct Host {
    pub index: usize,
    pub name: String,
    pub disk: Arc<Disk>,
    /// Number of erasures that have begun.
    pub erasures: AtomicU64,
    tables: TableWatch,
    oracle: Arc<Oracle>,
    dice: Mutex<Dice>,
    /// The replicas that the store may have data of.
    recorded: Mutex<BTreeMap<GroupId, ReplicaId>>,
    open: Mutex<BTreeMap<GroupId, Group>>,
    lives: AtomicU64,
}

pub fn node_of(index: usize) -> NodeUuid {
    NodeUuid([index as u8; 16])
}

impl Host {
    pub fn start(
        sim: &mut Sim<'_>,
        index: usize,
        tables: TableWatch,
        network: Arc<Network>,
        oracle: Arc<Oracle>,
        mut dice: Dice,
    ) -> Arc<Host> {
        let (name, disk) =
            (format!("host-{index}"), Arc::new(Disk::new(Pace { sync: SYNC, hangs: false }, dice.fork())));
        let (erasures, recorded, open, lives) = Default::default();
        let host =
            Arc::new(Host { index, name, disk, erasures, tables, oracle, dice: dice.into(), recorded, open, lives });
        let process = host.clone();
        sim.host(host.name.as_str(), move || process.clone().run(network.clone()));
        host
    }

    pub fn node(&self) -> NodeUuid {
        node_of(self.index)
    }

    pub fn incarnation(&self) -> u64 {
        self.lives.load(Ordering::Relaxed)
    }

    pub fn groups(&self) -> Vec<Group> {
        self.open.lock().values().cloned().collect()
    }

    pub fn group(&self, group: GroupId) -> Option<Group> {
        self.open.lock().get(&group).cloned()
    }

    pub fn lose_power(&self) {
        self.open.lock().clear();
        self.disk.lose_power();
    }

    async fn run(self: Arc<Self>, network: Arc<Network>) -> turmoil::Result {
        self.lives.fetch_add(1, Ordering::Relaxed);
        // A lagging replica soon needs a snapshot, except on the last host, whose followers can replay long logs.
        let keep_log_entries = if self.index == super::HOSTS - 1 { 1_000 } else { 1 };
        let options = RaftOptions { compact_after_entries: 4, keep_log_entries, ..RaftOptions::for_tests() };
        let (node, writer, syncer) = RaftNode::new(options, self.disk.engine(), network.clone());
        self.disk.clone().drive(writer, syncer);
        tokio::spawn(network.serve(self.index, node.handler()));
        node.sweep().await?;
        let mut tables = self.tables.clone();
        loop {
            let table = tables.borrow_and_update().clone().ok_or("the table exists from the start")?;
            self.follow(&node, &table).await?;
            tables.changed().await?;
        }
    }

    async fn follow(self: &Arc<Self>, node: &RaftNode, table: &ClusterTable) -> turmoil::Result {
        let recorded = self.recorded.lock().clone();
        for (id, _) in recorded.into_iter().filter(|(id, replica)| table.has_replica_left_group(*id, *replica)) {
            let open = self.open.lock().remove(&id);
            join_all(open.map(Group::shutdown)).await;
            self.erasures.fetch_add(1, Ordering::Relaxed);
            node.erase(id).await?;
            self.recorded.lock().remove(&id);
        }
        for (id, _) in table.placements().filter(|(id, _)| self.group(*id).is_none()) {
            let Some(own) = table.replicas_that_must_run(id).find(|own| own.node == self.node()) else { continue };
            self.recorded.lock().insert(id, own.replica);
            let group =
                node.open_with_shards(id, own.replica, self.oracle.clone().machines(self.disk.engine())).await?;
            self.open.lock().insert(id, group.clone());
            tokio::spawn(self.clone().work(group));
        }
        Ok(())
    }

    async fn work(self: Arc<Self>, group: Group) {
        let mut leadership = group.leadership();
        tokio::select! {
            _ = leadership.wait_for(|leadership| *leadership == Leadership::Stopped) => {}
            () = conclave_host::carry_out_reassignments(group.clone(), self.tables.clone()) => {}
            () = self.keep_members(&group) => {}
            () = self.use_shards(&group) => {}
        }
    }

    /// Every failure here is followed by another attempt, of this replica or the next leader.
    async fn keep_members(&self, group: &Group) {
        let mut tables = self.tables.clone();
        for attempt in 0.. {
            let Some(table) = tables.borrow_and_update().clone() else { return };
            match table.placement(group.id()).filter(|placement| placement.state == GroupState::Creating) {
                Some(new) if attempt == 0 || (attempt < 5 && new.preferred_leader != group.replica()) => {}
                Some(_) if !group.is_initialized().await => drop(group.initialize(listed(&table, group.id())).await),
                Some(_) if attempt % 20 == 0 => drop(group.initialize_after_vote(listed(&table, group.id())).await),
                Some(_) if group.id().is_shared() => drop(group.found(table.shards_of(group.id())).await),
                _ => drop(reconcile(group, &self.tables, Duration::from_secs(1)).await),
            }
            tokio::select! {
                () = self.pause() => {}
                _ = tables.changed() => {}
            }
        }
    }

    async fn use_shards(&self, group: &Group) {
        let mut holdings = VecDeque::new();
        loop {
            self.pause().await;
            let record = group.record();
            holdings.retain(|holding| !record.holds(*holding));
            holdings.extend(record.holdings());
            holdings.drain(..holdings.len().saturating_sub(REMEMBERED_HOLDINGS));
            if holdings.is_empty() {
                continue;
            }
            let chosen = *self.dice.lock().pick(holdings.make_contiguous());
            self.compact(group, chosen).await;
            if matches!(*group.leadership().borrow(), Leadership::Leader { .. }) {
                tokio::join!(self.write(group, holdings.make_contiguous()), self.read(group, chosen));
            }
        }
    }

    async fn write(&self, group: &Group, holdings: &[Holding]) -> Option<()> {
        let section = |holding: &Holding| Some(Section { holding: *holding, payload: self.oracle.next_write()? });
        let sections: Vec<_> = holdings.iter().map(section).collect::<Option<_>>()?;
        let reply = group.propose(encode_sections(group.id(), sections.clone()), None).await.ok()?;
        for (Section { holding, payload }, reply) in sections.into_iter().zip(*reply.downcast::<SectionReplies>().ok()?)
        {
            self.oracle.note_answer(
                holding.shard,
                payload,
                reply.and_then(|reply| reply.downcast_ref::<Link>().copied()),
            );
        }
        Some(())
    }

    /// Reads as a backup does: from a snapshot of the store that is taken after the barrier.
    async fn read(&self, group: &Group, holding: Holding) -> Option<()> {
        let acknowledged = self.oracle.acknowledged(holding.shard);
        group.read_barrier_of(holding).await.ok()?;
        let link = chain::read(&*self.disk.engine().snapshot(), holding.shard).ok()?;
        self.oracle.note_read(holding.shard, acknowledged, link);
        Some(())
    }

    /// Makes a local write, as document compaction does.
    async fn compact(&self, group: &Group, holding: Holding) {
        let written = group.write_local(holding, |view, writes| {
            writes.put(Family::State, chain::key(holding.shard, LOCAL_CLASS), self.name.as_bytes());
            read_owner(view, holding.shard)
        });
        if let Ok(owner) = written.await
            && owner.is_none_or(|owner| owner.group != group.id() || owner.rank() != (holding.generation, true))
        {
            self.oracle.complain(format!("{}: a local write of {holding:?} meets the owner {owner:?}", self.name));
        }
    }

    async fn pause(&self) {
        let pause = self.dice.lock().time(PAUSE);
        sleep(pause).await;
    }
}
