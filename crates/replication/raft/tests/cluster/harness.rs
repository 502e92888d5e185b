//! Test harness: hosts, an in-memory network, and a state machine that records what it applied.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use conclave_raft::peers::{GoneFuture, PeerFuture};
use conclave_raft::{
    Committed, Group, LeaderTerm, Leadership, OpenReplicaError, PeerAddress, PeerCall, PeerError, PeerHandler,
    PeerTransport, ProposeError, RaftNode, RaftOptions, Reply, StateMachine, StateMachineError, Step,
};
use conclave_storage::{Engine, EngineView, Family, KeyRange, MemoryEngine, WriteBatch};
use conclave_types::{GroupId, ReplicaId};
use parking_lot::Mutex;
use tokio::runtime::Runtime;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

pub const GROUP: GroupId = GroupId(3);

/// The kind of a call that appends entries, or is a heartbeat.
pub const APPEND: u32 = 1;
/// The kind of a call that replaces the heartbeats of idle groups.
pub const PULSE: u32 = 6;

/// Timeout for test waits, longer than any successful operation takes.
pub const TIMEOUT: Duration = Duration::from_secs(20);

/// Duration of the leader lease under [`options_for_stable_leader`]. A follower that hears nothing from its leader
/// starts an election after 1.5 to 2 times this duration.
pub const LEASE: Duration = Duration::from_secs(2);

/// Returns options for tests in which a leader must stay leader. A busy machine can stall the test process for longer
/// than the lease of [`RaftOptions::for_tests`]. The leader then steps down, because its followers seem silent.
pub fn options_for_stable_leader() -> RaftOptions {
    RaftOptions { election_timeout_min: LEASE / 2, election_timeout_max: LEASE, ..RaftOptions::for_tests() }
}

/// Test state machine that stores each payload under its log index, and replies with the index.
pub struct Ledger {
    group: GroupId,
}

impl Ledger {
    pub fn new(group: GroupId) -> Self {
        Ledger { group }
    }
}

/// A payload that the `Ledger` state machine fails to apply.
pub const UNACCEPTABLE: &str = "unacceptable";

impl StateMachine for Ledger {
    fn apply(&mut self, entries: &[Committed], writes: &mut WriteBatch) -> Result<Vec<Reply>, StateMachineError> {
        if let Some(entry) = entries.iter().find(|entry| entry.payload == UNACCEPTABLE) {
            return Err(StateMachineError::Entry { index: entry.index, reason: "nobody understands it".into() });
        }
        let apply = |entry: &Committed| {
            writes.put(Family::State, applied_payload_key(self.group, entry.index), &entry.payload[..]);
            Box::new(entry.index) as Reply
        };
        Ok(entries.iter().map(apply).collect())
    }

    fn written(&mut self) {}

    fn replaced(&mut self) -> Result<(), StateMachineError> {
        Ok(())
    }
}

fn applied_payload_key(group: GroupId, index: u64) -> Vec<u8> {
    let mut key = group.0.to_be_bytes().to_vec();
    key.push(0x01);
    key.extend_from_slice(&index.to_be_bytes());
    key
}

/// The call handler at an address, and the runtime that it runs on.
type Listener = (Arc<dyn PeerHandler>, tokio::runtime::Handle);

/// Intercepts a call in transit. Returns the call to deliver, or `None` to drop it.
pub type Interceptor = Box<dyn FnMut(PeerCall) -> Option<PeerCall> + Send>;

/// Carries calls between hosts in memory.
#[derive(Default)]
pub struct Network {
    intercept: Mutex<Option<Interceptor>>,
    /// The answer to [`PeerTransport::keeps_order`]. Calls may overtake each other regardless.
    pub keeps_order: std::sync::atomic::AtomicBool,
    handlers: Mutex<HashMap<String, Listener>>,
    silenced: Mutex<HashSet<String>>,
    calls: Mutex<HashMap<u32, u64>>,
    /// One channel for each pair of hosts in which one host watches whether the other's process is alive. The key is
    /// the address of the watching host, then that of the watched host.
    watches: Mutex<HashMap<(String, String), watch::Sender<()>>>,
}

impl Network {
    /// Returns the number of replicas on the host `watcher` that are waiting to be told when the process of the host
    /// `watched` ends.
    pub fn watchers(&self, watcher: u64, watched: u64) -> usize {
        self.watches.lock().get(&(address(watcher), address(watched))).map_or(0, watch::Sender::receiver_count)
    }

    /// Tells the host with the id `watcher` that the process of the host with the id `watched` has ended. The report
    /// may be false.
    pub fn report_host_process_ended(&self, watcher: u64, watched: u64) {
        self.watches.lock()[&(address(watcher), address(watched))].send_replace(());
    }

    /// Isolates a host: calls from and to it time out.
    pub fn silence(&self, replica: u64) {
        self.silenced.lock().insert(address(replica));
    }

    pub fn restore(&self, replica: u64) {
        self.silenced.lock().remove(&address(replica));
    }

    /// Sets or clears the interceptor that every call passes through.
    pub fn intercept(&self, intercept: Option<Interceptor>) {
        *self.intercept.lock() = intercept;
    }

    fn intercepted(&self, call: PeerCall) -> Option<PeerCall> {
        match &mut *self.intercept.lock() {
            Some(intercept) => intercept(call),
            None => Some(call),
        }
    }

    pub fn handler(&self, replica: u64) -> Arc<dyn PeerHandler> {
        self.handlers.lock()[&address(replica)].0.clone()
    }

    /// Returns the number of Raft calls between hosts so far that had the given `kind`.
    pub fn calls(&self, kind: u32) -> u64 {
        self.calls.lock().get(&kind).copied().unwrap_or(0)
    }

    fn is_either_host_isolated(&self, one: &str, other: &str) -> bool {
        let silenced = self.silenced.lock();
        silenced.contains(one) || silenced.contains(other)
    }
}

struct Wire {
    network: Arc<Network>,
    from: String,
}

impl PeerTransport for Wire {
    fn call(&self, target: PeerAddress, _lane: conclave_raft::Lane, call: PeerCall, deadline: Duration) -> PeerFuture {
        let network = self.network.clone();
        let from = self.from.clone();
        *network.calls.lock().entry(call.kind).or_default() += 1;
        let call = network.intercepted(call);
        Box::pin(async move {
            let call = call.filter(|_| !network.is_either_host_isolated(&from, &target.address));
            let Some(call) = call else {
                tokio::time::sleep(deadline).await;
                return Err(PeerError::Timeout(deadline));
            };
            let found = network.handlers.lock().get(&target.address).cloned();
            let Some((handler, runtime)) = found else { return Err(PeerError::Unreachable(target.address)) };
            let answer = runtime.spawn(handler.handle(call)).await;
            if network.is_either_host_isolated(&from, &target.address) {
                tokio::time::sleep(deadline).await;
                return Err(PeerError::Timeout(deadline));
            }
            answer.unwrap_or_else(|_| Err(PeerError::Unreachable("the host died".into())))
        })
    }

    fn keeps_order(&self) -> bool {
        self.network.keeps_order.load(std::sync::atomic::Ordering::SeqCst)
    }

    fn wait_until_gone(&self, node: PeerAddress) -> GoneFuture {
        let mut gone = self.network.watches.lock().entry((self.from.clone(), node.address)).or_default().subscribe();
        Box::pin(async move { gone.changed().await.expect("the network outlives its hosts") })
    }
}

/// A transport that reaches nobody.
pub struct NoPeers;

impl PeerTransport for NoPeers {
    fn call(&self, target: PeerAddress, _: conclave_raft::Lane, _: PeerCall, _: Duration) -> PeerFuture {
        Box::pin(async move { Err(PeerError::Unreachable(target.address)) })
    }
}

/// Copies the data that `engine` holds at one moment.
pub fn copy(engine: &Arc<MemoryEngine>) -> Arc<MemoryEngine> {
    let (view, copy) = (engine.clone().snapshot(), MemoryEngine::new());
    let mut batch = WriteBatch::new();
    for family in Family::ALL {
        for pair in view.scan(family, KeyRange { from: Vec::new(), to: vec![0xff] }) {
            let (key, value) = pair.expect("memory");
            batch.put(family, key, value);
        }
    }
    copy.write(batch).and_then(|()| copy.sync()).expect("memory");
    Arc::new(copy)
}

pub fn address(replica: u64) -> String {
    format!("host-{replica}")
}

pub fn peer(replica: u64) -> PeerAddress {
    PeerAddress { node: None, address: address(replica) }
}

/// One test host, with its own runtime and engine to act like a separate process.
pub struct Host {
    pub engine: Arc<MemoryEngine>,
    pub node: Arc<RaftNode>,
    pub groups: BTreeMap<GroupId, Group>,
    /// Time that each sync takes. A change also applies to the running sync.
    pub sync_time: watch::Sender<Duration>,
    runtime: Option<Runtime>,
}

impl Drop for Host {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

pub struct Cluster {
    pub network: Arc<Network>,
    pub options: RaftOptions,
    pub hosts: BTreeMap<u64, Host>,
    /// The groups of which every host has a replica.
    groups: Vec<GroupId>,
    /// While false, syncs block on all hosts.
    pub disks_sync: watch::Sender<bool>,
}

impl Cluster {
    /// Starts `size` hosts that form one group.
    pub async fn start(size: u64, options: RaftOptions) -> Cluster {
        Cluster::start_with_groups(size, vec![GROUP], options).await
    }

    /// Starts `size` hosts, each with a replica of every group in `groups`.
    pub async fn start_with_groups(size: u64, groups: Vec<GroupId>, options: RaftOptions) -> Cluster {
        let cluster = Cluster::without_members(size, groups, options).await;
        let members: BTreeMap<_, _> = (1..=size).map(|replica| (ReplicaId(replica), peer(replica))).collect();
        for group in cluster.hosts[&1].groups.values() {
            group.initialize(members.clone()).await.expect("a new group");
        }
        // A replica that is cut off before it knows the members never campaigns.
        let replicas = || cluster.hosts.values().flat_map(|host| host.groups.values());
        cluster.until("all know the members", || replicas().all(|group| !group.status().voters.is_empty())).await;
        cluster
    }

    /// Starts hosts whose groups are not initialized.
    pub async fn without_members(size: u64, groups: Vec<GroupId>, options: RaftOptions) -> Cluster {
        let (disks_sync, _) = watch::channel(true);
        let mut cluster = Cluster { network: Arc::default(), options, hosts: BTreeMap::new(), groups, disks_sync };
        for replica in 1..=size {
            cluster.open(replica, Arc::new(MemoryEngine::new())).await;
        }
        cluster
    }

    /// Starts a host from the data in `engine`.
    pub async fn open(&mut self, replica: u64, engine: Arc<MemoryEngine>) {
        self.try_start_host(replica, engine).await.expect("a sound engine");
    }

    /// Starts a host from the data in `engine`. Returns an error if one of the host's replicas fails to open.
    pub async fn try_start_host(&mut self, replica: u64, engine: Arc<MemoryEngine>) -> Result<(), OpenReplicaError> {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
        let runtime = runtime.expect("a runtime");
        let wire = Wire { network: self.network.clone(), from: address(replica) };
        let (node, mut writer, mut syncer) = RaftNode::new(self.options.clone(), engine.clone(), Arc::new(wire));
        runtime.spawn(async move { while let Step::Done = writer.step().await {} });
        let mut may_sync = self.disks_sync.subscribe();
        let (sync_time, mut takes) = watch::channel(Duration::ZERO);
        runtime.spawn(async move {
            while syncer.gather().await
                && may_sync.wait_for(|may| *may).await.is_ok()
                && spend(&mut takes).await
                && matches!(syncer.sync(), Step::Done)
            {}
        });
        let handler = (node.handler(), runtime.handle().clone());
        let mut host = Host { engine, node: node.clone(), groups: BTreeMap::new(), sync_time, runtime: Some(runtime) };
        for group in self.groups.clone() {
            let node = node.clone();
            let runtime = host.runtime.as_ref().expect("just made");
            let machine = Box::new(Ledger::new(group));
            let opened = runtime.spawn(async move { node.open(group, ReplicaId(replica), machine).await });
            host.groups.insert(group, opened.await.expect("no panic")?);
        }
        self.network.handlers.lock().insert(address(replica), handler);
        self.hosts.insert(replica, host);
        Ok(())
    }

    /// Kills a host's process. Unsynced writes survive, as they would in the operating system's cache.
    pub async fn kill(&mut self, replica: u64) -> Arc<MemoryEngine> {
        self.network.handlers.lock().remove(&address(replica));
        let mut host = self.hosts.remove(&replica).expect("a running host");
        let runtime = host.runtime.take().expect("a running host");
        let ended = tokio::task::spawn_blocking(move || runtime.shutdown_timeout(TIMEOUT));
        ended.await.expect("no panic");
        host.engine.clone()
    }

    /// Kills a host and discards its engine's unsynced writes.
    pub async fn cut_power(&mut self, replica: u64) -> Arc<MemoryEngine> {
        let engine = self.kill(replica).await;
        engine.crash();
        engine
    }

    /// Tells all running hosts that the process of their leader has ended, so that they need not wait for its lease.
    pub async fn report_leader_exit_to_followers(&self, leader: u64) {
        for follower in self.running() {
            self.until("the follower watches", || self.network.watchers(follower, leader) > 0).await;
        }
        for follower in self.running() {
            self.network.report_host_process_ended(follower, leader);
        }
    }

    pub fn group(&self, replica: u64) -> Group {
        self.group_handle_on_host(replica, GROUP)
    }

    pub fn group_handle_on_host(&self, replica: u64, group: GroupId) -> Group {
        self.hosts[&replica].groups[&group].clone()
    }

    pub fn running(&self) -> Vec<u64> {
        self.hosts.keys().copied().collect()
    }

    /// Waits until one of the hosts in `replicas` is the leader and has applied an entry of its own term.
    pub async fn wait_for_leader_among(&self, replicas: &[u64]) -> (u64, LeaderTerm) {
        let begun = Instant::now();
        loop {
            for replica in replicas {
                if let Leadership::Leader { term } = *self.group(*replica).leadership().borrow() {
                    return (*replica, term);
                }
            }
            assert!(begun.elapsed() < TIMEOUT, "nobody leads: {:?}", self.statuses());
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    }

    /// Waits until a running host leads `group`, and returns that host.
    pub async fn wait_for_leader_of(&self, group: GroupId) -> u64 {
        let leads = |host: &u64| {
            matches!(*self.group_handle_on_host(*host, group).leadership().borrow(), Leadership::Leader { .. })
        };
        loop {
            self.until("a leader", || self.hosts.keys().any(leads)).await;
            if let Some(leader) = self.hosts.keys().copied().find(leads) {
                return leader;
            }
        }
    }

    pub async fn leader(&self) -> (u64, LeaderTerm) {
        self.wait_for_leader_among(&self.running()).await
    }

    /// Proposes at the current leader, retrying until the proposal is acknowledged. Returns its index.
    pub async fn propose(&self, payload: &str) -> u64 {
        let begun = Instant::now();
        loop {
            let (leader, _) = self.leader().await;
            match propose(&self.group(leader), payload).await {
                Ok(index) => return index,
                Err(error) => assert!(begun.elapsed() < TIMEOUT, "{error}: {:?}", self.statuses()),
            }
        }
    }

    /// Returns the payloads that a host has applied, with their indexes.
    pub fn ledger(&self, replica: u64) -> Vec<(u64, Bytes)> {
        self.applied_payloads_of(replica, GROUP)
    }

    pub fn applied_payloads_of(&self, replica: u64, group: GroupId) -> Vec<(u64, Bytes)> {
        let engine = &self.hosts[&replica].engine;
        let range = KeyRange { from: applied_payload_key(group, 0), to: applied_payload_key(group, u64::MAX) };
        let pairs = engine.scan(Family::State, range).map(|pair| pair.expect("memory"));
        pairs.map(|(key, value)| (u64::from_be_bytes(key[3..].try_into().expect("eight bytes")), value)).collect()
    }

    /// Waits until the host has applied the entry at `index`.
    pub async fn applied(&self, replica: u64, index: u64) {
        self.until(&format!("replica {replica} applied {index}"), || {
            self.group(replica).status().applied.is_some_and(|applied| applied >= index)
        })
        .await;
    }

    pub async fn until(&self, what: &str, condition: impl Fn() -> bool) {
        let begun = Instant::now();
        while !condition() {
            assert!(begun.elapsed() < TIMEOUT, "never came: {what}: {:?}", self.statuses());
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    }

    pub fn statuses(&self) -> Vec<conclave_raft::GroupStatus> {
        self.hosts.values().flat_map(|host| host.groups.values().map(Group::status)).collect()
    }
}

/// Waits for the time in `takes`, or until it changes. Returns false if the host is gone.
async fn spend(takes: &mut watch::Receiver<Duration>) -> bool {
    let time = *takes.borrow_and_update();
    time.is_zero() || !matches!(timeout(time, takes.changed()).await, Ok(Err(_)))
}

/// Proposes once; returns the index at which it was applied.
pub async fn propose(group: &Group, payload: &str) -> Result<u64, ProposeError> {
    let proposed = group.propose(Bytes::copy_from_slice(payload.as_bytes()), None);
    let reply = timeout(TIMEOUT, proposed).await.expect("an answer");
    reply.map(|reply| *reply.downcast::<u64>().expect("the ledger replies with an index"))
}
