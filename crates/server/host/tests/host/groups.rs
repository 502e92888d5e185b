//! Tests shards that share a Raft group, and what their clients see when they change it.

use std::time::Duration;

use conclave_cluster::{Isolation, MetaCommand};
use conclave_proto::v1::{PutEntryRequest, SendItemsRequest};
use futures::future::join_all;

use crate::calls::{AckResult, id, items, receive_request, send};
use crate::cluster::{Cluster, ClusterConfig, ONE_HOST, THREE_HOSTS, eventually};

const JOBS: &str = "rooms/lab/queues/jobs";
const HOUR: Duration = Duration::from_secs(3_600);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sessions_leases_and_request_ids_outlast_a_split_a_merge_and_a_power_cut() {
    let mut cluster = Cluster::start(ONE_HOST).await;
    let (_, mut term, ada) = cluster.with_room("lab", "ada").await;
    let first = SendItemsRequest { request_id: "once".into(), ..items(JOBS, &["first"]) };
    let sent = ada.send(first.clone()).await.unwrap();
    let leased = ada.receive(receive_request(JOBS, Duration::ZERO, HOUR)).await.unwrap();
    let mut stream = ada.begin("lab").await.unwrap();
    let shard = cluster.shard_of("lab");

    for (sequence, isolation, groups) in [(1, Some(Isolation::Operator), 2), (2, None, 1)] {
        stream.ask(sequence, send(JOBS, "more"));
        stream.sent(sequence).await;
        cluster.propose(MetaCommand::IsolateShard { shard, isolation }).await;
        eventually("the new grouping", || {
            let grouping = &cluster.table_of(0).unwrap().grouping;
            grouping.placements.len() == groups && grouping.running.is_empty()
        })
        .await;
        if isolation.is_some() {
            (_, term) = cluster.wait_for_next_leader("lab", term).await;
        }
        let token = stream.token().clone();
        let resumed =
            cluster.retry_on_current_leader("lab", "ada", async |ada| ada.resume("lab", &token, sequence).await);
        stream = resumed.await.1.unwrap();
    }

    cluster.kill(0).await;
    cluster.start_host(0).await;
    let (ada, again) = cluster.retry_on_current_leader("lab", "ada", async |ada| ada.send(first.clone()).await).await;
    assert_eq!(again.unwrap(), sent);
    assert_eq!(ada.ack(JOBS, &[id(&leased[0])]).await.unwrap(), [AckResult::Acked]);
    assert_eq!(ada.queue(JOBS).await.unwrap().size, 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_to_different_shards_share_log_entries() {
    let cluster = Cluster::start(ClusterConfig { shards: 128, ..THREE_HOSTS }).await;
    let mut rooms: Vec<_> = (0..256).map(|number| format!("room-{number}")).collect();
    rooms.sort_by_key(|room| cluster.shard_of(room));
    rooms.dedup_by_key(|room| cluster.shard_of(room));
    let table = cluster.active(0).await;
    assert_eq!(table.placements().count(), 3);
    rooms.retain(|room| table.group_of(cluster.shard_of(room)) == table.group_of(cluster.shard_of("lab")));
    join_all(rooms.iter().map(|room| cluster.with_room(room, "ada"))).await;
    let (leader, _, ada) = cluster.with_room("lab", "ada").await;
    let entries = || cluster.group(leader, "lab").status().last.unwrap() as usize;

    let before = entries();
    for _ in 0..4 {
        let put = |room| ada.call(PutEntryRequest { name: format!("rooms/{room}/state/key"), ..Default::default() });
        assert!(join_all(rooms.iter().map(put)).await.iter().all(Result::is_ok));
    }
    assert!(entries() - before < 2 * rooms.len(), "{} entries for {} puts", entries() - before, 4 * rooms.len());
}
