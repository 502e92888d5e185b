//! Tests which requests a shard serves while a disk is below its reserve.

use std::time::Duration;

use conclave_proto::v1;
use conclave_proto::v1::ErrorReason::DiskFull;
use conclave_proto::v1::client_frame::Body as Asked;
use conclave_storage::DiskSpace;

use crate::calls::{AckResult, id, items, receive_request, refusal, send};
use crate::cluster::{Cluster, THREE_HOSTS, eventually};
use crate::commits::requests::{self as writes, binary_update, commit};
use crate::state::requests::{add, delete, put};
use crate::state::{assert_refused, read, start_host_with_lab_room, write};

const LAB: &str = "rooms/lab";
const JOBS: &str = "rooms/lab/queues/jobs";
const NOTES: &str = "rooms/lab/documents/notes";

const SHORT: DiskSpace = DiskSpace { total_bytes: 8_000, free_bytes: 999, reserve_bytes: 1_000 };
const USED_UP: DiskSpace = DiskSpace { free_bytes: 0, ..SHORT };
const AMPLE: DiskSpace = DiskSpace { free_bytes: u64::MAX, ..SHORT };

#[tokio::test]
async fn nearly_full_disk_refuses_new_data_of_each_kind_and_serves_the_rest() {
    let (cluster, ada) = start_host_with_lab_room().await;
    let push =
        |client| v1::PushUpdateRequest { name: NOTES.into(), update: binary_update(client, 9), ..Default::default() };
    write(&ada, "old", "kept").await;
    ada.send(items(JOBS, &["old"])).await.unwrap();
    ada.call(push(1)).await.unwrap();
    cluster.engine(0).set_disk_space(SHORT);

    assert_refused(ada.call(put("new", "1")).await, DiskFull, "limit", 1_000);
    let secret = v1::PutSecretRequest { name: "rooms/lab/secrets/key".into(), value: "1".into(), ..Default::default() };
    let refusals = [
        refusal(ada.create_room("other").await),
        refusal(ada.call(add("count", 1)).await),
        refusal(ada.send(items(JOBS, &["new"])).await),
        refusal(ada.call(push(2)).await),
        refusal(ada.claiming(cluster.claims_with_scopes("ada", &["secrets"])).call(secret).await),
        refusal(ada.commit(commit([writes::delete("state/old"), writes::post(LAB, "new")])).await),
    ];
    assert_eq!(refusals, [DiskFull; 6]);
    let mut session = ada.begin("lab").await.unwrap();
    let missing = v1::Subscribe { resource: "rooms/lab/documents/new".into(), ..Default::default() };
    session.send_subscription_frame(1, 1, Asked::Subscribe(missing));
    assert_eq!(session.refused(1).await, DiskFull);

    assert_eq!(read(&ada, "old").await.unwrap().value, "kept");
    let received = ada.receive(receive_request(JOBS, Duration::ZERO, Duration::from_secs(60))).await.unwrap();
    assert_eq!(ada.ack(JOBS, &[id(&received[0])]).await.unwrap(), [AckResult::Acked]);
    ada.call(delete("old")).await.unwrap();
    ada.commit(commit([writes::delete("state/old")])).await.unwrap();
    ada.call(v1::DeleteDocumentRequest { name: NOTES.into(), ..Default::default() }).await.unwrap();
    ada.delete_room("lab").await.unwrap();

    cluster.engine(0).set_disk_space(AMPLE);
    ada.create_room("lab").await.unwrap();
}

#[tokio::test]
async fn retry_on_a_full_disk_gets_its_first_result_only_if_it_was_applied() {
    let (cluster, ada) = start_host_with_lab_room().await;
    let request = |id: &str| v1::SendItemsRequest { request_id: id.into(), ..items(JOBS, &["call"]) };
    let called = ada.send(request("first")).await.unwrap();
    let mut first = ada.begin("lab").await.unwrap();
    first.ask(1, send(JOBS, "frame"));
    let sent = first.sent(1).await;
    cluster.engine(0).set_disk_space(USED_UP);

    assert_eq!(ada.send(request("first")).await.unwrap(), called);
    assert_eq!(refusal(ada.send(request("second")).await), DiskFull);
    let mut second = ada.resume("lab", first.token(), 2).await.unwrap();
    (1..=2).for_each(|sequence| second.ask(sequence, send(JOBS, "frame")));
    assert_eq!((second.sent(1).await, second.refused(2).await), (sent, DiskFull));

    cluster.engine(0).set_disk_space(AMPLE);
    second.ask(3, send(JOBS, "later"));
    second.sent(3).await;
    assert_eq!(ada.queue(JOBS).await.unwrap().size, 3);
}

#[tokio::test]
async fn writes_in_flight_count_against_the_free_space() {
    let (cluster, ada) = start_host_with_lab_room().await;
    cluster.engine(0).set_disk_space(DiskSpace { free_bytes: 2_000, ..SHORT });
    let in_flight = cluster.group(0, "lab").claim_disk_space(500).unwrap();
    assert_eq!(refusal(ada.call(put("key", "1")).await), DiskFull);
    drop(in_flight);
    ada.call(put("key", "1")).await.unwrap();
}

#[tokio::test]
async fn leader_keeps_the_reserve_of_a_follower_unless_it_is_used_up() {
    let cluster = Cluster::start(THREE_HOSTS).await;
    let (leader, ..) = cluster.with_room("lab", "ada").await;
    for (space, is_refused) in [(SHORT, true), (AMPLE, false), (SHORT, true), (USED_UP, false)] {
        cluster.engine((leader + 1) % 3).set_disk_space(space);
        let has_learned = |host| {
            cluster.find_group(host, "lab").is_some_and(|group| {
                !group.status().matched.is_empty() && group.claim_disk_space(0).is_err() == is_refused
            })
        };
        eventually("the leader learns of the follower's disk", || (0..3).any(has_learned)).await;
        let (_, sent) =
            cluster.retry_on_current_leader("lab", "ada", async |ada| ada.send(items(JOBS, &["new"])).await).await;
        if let Err(error) = &sent {
            let host = cluster.node_id((leader + 1) % 3);
            assert!(format!("{error:?}").contains(&format!("`conclave node drain {host}`")), "{error:?}");
            assert!(!format!("{error:?}").contains(cluster.address((leader + 1) % 3)), "{error:?}");
        }
        assert_eq!(sent.is_err().then(|| refusal(sent)), is_refused.then_some(DiskFull), "{space:?}");
    }
}
