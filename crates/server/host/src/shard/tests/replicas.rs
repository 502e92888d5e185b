//! Tests the shards of three hosts in one process, on a paused clock.

use std::collections::BTreeSet;

use conclave_proto::status::metadata_of;
use conclave_raft::{PeerHandler, Reassignment};
use conclave_types::{Generation, GroupId};
use parking_lot::Mutex;

use super::*;

const HOSTS: usize = 3;
const SHARD: ShardId = ShardId(0);

#[derive(Default)]
struct Network {
    handlers: Mutex<BTreeMap<String, Arc<dyn PeerHandler>>>,
    /// The lanes on which the last host gets no calls.
    blocked: Mutex<Vec<Lane>>,
}

impl PeerTransport for Network {
    fn call(&self, target: PeerAddress, lane: Lane, call: PeerCall, deadline: Duration) -> PeerFuture {
        let is_blocked = target == address(HOSTS - 1) && self.blocked.lock().contains(&lane);
        let handler = self.handlers.lock().get(&target.address).cloned().filter(|_| !is_blocked);
        Box::pin(async move {
            let answer = async {
                // Without a delay, the paused clock would never move.
                sleep(Duration::from_millis(1)).await;
                match handler {
                    Some(handler) => handler.handle(call).await,
                    None => std::future::pending().await,
                }
            };
            timeout(deadline, answer).await.unwrap_or(Err(PeerError::Timeout(deadline)))
        })
    }
}

struct Hosts {
    network: Arc<Network>,
    hosts: Vec<(Arc<RaftNode>, HeldShards, Arc<ShardParts>)>,
}

fn address(host: usize) -> PeerAddress {
    PeerAddress { node: None, address: format!("host-{host}:1") }
}

fn members(group: GroupId) -> BTreeMap<ReplicaId, PeerAddress> {
    (0..HOSTS).map(|host| (ReplicaId(u64::from(group.0) * 10 + host as u64), address(host))).collect()
}

async fn until(what: &str, holds: impl Fn() -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !holds() {
        assert!(Instant::now() < deadline, "never happened: {what}");
        sleep(Duration::from_millis(10)).await;
    }
}

impl Hosts {
    fn start() -> Hosts {
        let network = Arc::<Network>::default();
        let start = |host| {
            let engine: Arc<dyn Engine> = Arc::new(MemoryEngine::new());
            let (node, writer, syncer) = RaftNode::new(RaftOptions::for_tests(), engine.clone(), network.clone());
            spawn_log_writer_and_syncer(writer, syncer);
            network.handlers.lock().insert(address(host).address, node.handler());
            let held = HeldShards::default();
            let parts = shard_parts(engine, &held, watch::Sender::new(()));
            (node, held, parts)
        };
        Hosts { hosts: (0..HOSTS).map(start).collect(), network }
    }

    /// Returns the replica of the first host, which leads.
    async fn open(&self, group: GroupId) -> Arc<HostedGroup> {
        let mut replicas = Vec::new();
        for ((node, _, parts), replica) in self.hosts.iter().zip(members(group).into_keys()) {
            replicas.push(HostedGroup::open(node, group, replica, parts.clone()).await.expect("opened"));
        }
        replicas[0].raft.initialize(members(group)).await.expect("initialized");
        until("the first host leads", || replicas[0].is_led_here()).await;
        replicas.swap_remove(0)
    }

    async fn shard(&self, host: usize) -> Arc<Shard> {
        let held = &self.hosts[host].1;
        until("the host has the shard", || held.read().contains_key(&SHARD)).await;
        held.read()[&SHARD].clone()
    }
}

#[tokio::test(start_paused = true)]
async fn released_shard_does_not_redirect_to_the_leader_of_its_former_group() {
    let hosts = Hosts::start();
    let (source, target) = (SHARD.single_group(), GroupId::FIRST_SHARED);
    let (leader, _target) = (hosts.open(source).await, hosts.open(target).await);
    let follower = hosts.shard(1).await;
    let named = || metadata_of(&follower.not_leader_error().into()).remove("leader");
    until("the follower redirects", || named() == Some(address(0).address)).await;

    let reassignment = Reassignment { number: Generation(7), source, target, shards: BTreeSet::from([SHARD]) };
    leader.raft.reassign(&reassignment, &members(target)).await.expect("closed");
    assert!(!follower.is_held());
    assert!(matches!(*follower.group().leadership().borrow(), Leadership::Follower { leader: Some(_), .. }));
    assert_eq!(named(), None);
}

#[tokio::test(start_paused = true)]
async fn writes_are_throttled_while_they_threaten_to_outrun_a_snapshot() {
    const WRITE_BYTES: usize = 16 << 10;
    let hosts = Hosts::start();
    let leader = hosts.open(SHARD.single_group()).await;
    let shard = hosts.shard(0).await;
    let room = create_room(&shard).await;
    let write = || {
        let (queue, sender, items) =
            ("jobs".parse().unwrap(), "ada".parse().unwrap(), vec![vec![0; WRITE_BYTES].into()]);
        Operation::SendItems(SendItems { room, queue, create: true, sender, items, options: Default::default() })
    };
    let as_client = async || {
        let command = Command { origin: Origin::Host, operation: write() };
        shard.leading().expect("the leader").proposer.propose(&"acme".parse().unwrap(), command).await
    };
    *hosts.network.blocked.lock() = vec![Lane::Control, Lane::Data, Lane::Snapshot];
    let held = leader.raft.status().last;
    while leader.raft.status().purged <= held {
        assert!(as_client().await.is_ok());
    }

    *hosts.network.blocked.lock() = vec![Lane::Snapshot];
    until("the snapshot begins", || leader.raft.has_follower_catching_up()).await;
    let deadline = Instant::now() + PATIENCE;
    while leader.raft.log_pressure() < 1.5 {
        assert!(Instant::now() < deadline, "the log never comes under pressure");
        propose(&shard, write()).await;
    }
    assert!(matches!(as_client().await, Err(ProposalFailure::Overloaded { .. })));

    hosts.network.blocked.lock().clear();
    until("the follower has caught up", || leader.raft.log_pressure() < 0.01).await;
    assert!(as_client().await.is_ok());
}
