//! Tests that a follower gives up its store if it has lost acknowledged entries, and in no other case.

use std::sync::Arc;

use conclave_proto::internal::v1::RaftAppendRequest;
use conclave_raft::PeerCall;
use conclave_storage::{Engine, MemoryEngine};
use conclave_types::ReplicaId;
use parking_lot::Mutex;
use prost::Message;

use crate::harness::{APPEND, Cluster, copy, options_for_stable_leader};

/// A group of three, of which one follower is under test.
struct Fixture {
    cluster: Cluster,
    leader: u64,
    follower: u64,
}

impl Fixture {
    async fn start() -> Fixture {
        let cluster = Cluster::start(3, options_for_stable_leader()).await;
        let (leader, _) = cluster.leader().await;
        let fixture = Fixture { cluster, leader, follower: leader % 3 + 1 };
        fixture.replicate_an_entry().await;
        fixture
    }

    async fn replicate_an_entry(&self) {
        self.until_acknowledged(self.cluster.propose("entry").await).await;
    }

    async fn until_acknowledged(&self, index: u64) {
        self.cluster.until("the follower acknowledges", || self.matched() >= Some(index)).await;
    }

    fn matched(&self) -> Option<u64> {
        self.cluster.group(self.leader).status().matched[&ReplicaId(self.follower)]
    }

    fn copy_of_disk(&self) -> Arc<MemoryEngine> {
        copy(&self.cluster.hosts[&self.follower].engine)
    }

    /// Restarts the follower on `disk`, and returns its previous disk.
    async fn swap_disk(&mut self, disk: Arc<MemoryEngine>) -> Arc<MemoryEngine> {
        let previous = self.cluster.kill(self.follower).await;
        self.cluster.open(self.follower, disk).await;
        previous
    }

    fn damaged_hosts(&self) -> Vec<u64> {
        let is_damaged = |host: &u64| self.cluster.hosts[host].engine.damage().reported().is_some();
        self.cluster.running().into_iter().filter(is_damaged).collect()
    }

    async fn assert_follower_gives_up_its_store(&self) {
        self.cluster.until("a store is given up", || !self.damaged_hosts().is_empty()).await;
        assert_eq!((self.damaged_hosts(), self.matched()), (vec![self.follower], None));
        let reason = self.cluster.hosts[&self.follower].engine.damage().reported().expect("a reason");
        assert!(reason.contains("which it had acknowledged"), "{reason}");
        self.cluster.propose("the others go on").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_of_an_idle_group_that_lost_one_acknowledged_entry_gives_up_its_store() {
    let mut fixture = Fixture::start().await;
    let old = fixture.copy_of_disk();
    fixture.replicate_an_entry().await;
    fixture.swap_disk(old).await;
    fixture.assert_follower_gives_up_its_store().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_that_lost_its_whole_log_while_writes_went_on_gives_up_its_store() {
    let mut fixture = Fixture::start().await;
    fixture.cluster.kill(fixture.follower).await;
    fixture.cluster.propose("missed").await;
    fixture.cluster.open(fixture.follower, Arc::default()).await;
    fixture.assert_follower_gives_up_its_store().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_that_lost_an_installed_snapshot_gives_up_its_store() {
    let mut fixture = Fixture::start().await;
    let disk = fixture.cluster.kill(fixture.follower).await;
    let old = copy(&disk);
    let mut last = 0;
    while fixture.cluster.group(fixture.leader).status().purged <= fixture.matched() {
        last = fixture.cluster.propose(&"x".repeat(8 << 10)).await;
    }
    fixture.cluster.open(fixture.follower, disk).await;
    fixture.until_acknowledged(last).await;
    fixture.swap_disk(old).await;
    fixture.assert_follower_gives_up_its_store().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_of_an_older_version_does_not_count_as_caught_up_until_its_proper_disk_is_back() {
    let mut fixture = Fixture::start().await;
    fixture.cluster.network.intercept(Some(Box::new(|mut call| {
        if call.kind == APPEND {
            let request = RaftAppendRequest::decode(call.body).expect("an append");
            call.body = RaftAppendRequest { previous_was_lost: false, ..request }.encode_to_vec().into();
        }
        Some(call)
    })));
    let proper = fixture.swap_disk(Arc::default()).await;
    fixture.cluster.until("the leader notices", || fixture.matched().is_none()).await;
    fixture.cluster.kill(fixture.follower).await;
    fixture.cluster.network.intercept(None);
    fixture.cluster.open(fixture.follower, proper).await;
    fixture.replicate_an_entry().await;
    assert!(fixture.damaged_hosts().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn power_cuts_and_repeated_appends_in_reverse_order_cost_no_store() {
    let mut fixture = Fixture::start().await;
    let follower = fixture.follower;
    let sent = Arc::<Mutex<Vec<PeerCall>>>::default();
    let record = sent.clone();
    fixture.cluster.network.intercept(Some(Box::new(move |call| {
        if call.to == ReplicaId(follower) {
            record.lock().push(call.clone());
        }
        Some(call)
    })));
    for _ in 0..3 {
        let cluster = &mut fixture.cluster;
        cluster.disks_sync.send_replace(false);
        let before = cluster.group(fixture.leader).status().last;
        let proposed = cluster.group(fixture.leader).begin("unsynced".into(), None).await.expect("a leader");
        cluster.until("the entry arrives", || cluster.group(follower).status().last > before).await;
        let disk = cluster.cut_power(follower).await;
        cluster.disks_sync.send_replace(true);
        proposed.outcome().await.expect("a majority is left");
        cluster.open(follower, disk).await;
        let calls = sent.lock().clone();
        for call in calls.into_iter().rev() {
            cluster.network.handler(follower).handle(call).await.expect("an answer");
        }
        fixture.replicate_an_entry().await;
    }
    assert!(fixture.damaged_hosts().is_empty());
}
