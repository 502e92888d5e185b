//! Tests a shard that is ahead because its host's clock was ahead before a restart.

use std::time::Duration;

use conclave_auth::RoomKeyId;
use conclave_proto::internal::v1::{LookUpRoomKeysRequest, RoomKeyAddress};
use conclave_proto::time::{duration_of_ms, timestamp, timestamp_from_protobuf};
use conclave_proto::v1;
use conclave_proto::v1::restore_document_request::Target;
use conclave_types::Timestamp;

use super::{JOBS, LEASE, TWO_HOURS};
use crate::calls::{Caller, bodies, items, receive_request};
use crate::cluster::{Cluster, ClusterConfig, ONE_HOST, PATIENCE};
use crate::commits::requests::{commit, post};

const LAB: &str = "rooms/lab";
const WAKE: &str = "rooms/lab/queues/wake";
const MINUTE_MS: u64 = 60_000;

async fn start_with_shard_two_hours_ahead() -> (Cluster, Caller) {
    let mut cluster = Cluster::start(ClusterConfig { shards: 1, ahead: vec![TWO_HOURS], ..ONE_HOST }).await;
    let ada = cluster.caller_at_leader("lab", "ada").await;
    let create = v1::CreateRoomRequest { name: LAB.into(), ..Default::default() };
    ada.rooms().create_room(ada.request_with_hosts_clock(create)).await.unwrap();
    cluster.kill(0).await;
    cluster.clock(0).correct();
    cluster.start_host(0).await;
    let (_, _, ada) = cluster.with_room("lab", "ada").await;
    crate::cluster::eventually("a level with room keys", || {
        cluster.table_of(0).is_some_and(|table| table.feature_level > conclave_types::FeatureLevel::FIRST)
    })
    .await;
    (cluster, ada)
}

#[track_caller]
fn assert_near(time: Option<prost_types::Timestamp>, expected: Timestamp) {
    let off_ms = timestamp_from_protobuf(&time.expect("a time")).unwrap().ahead_of_ms(expected);
    assert!(Duration::from_millis(off_ms.unsigned_abs()) < PATIENCE, "off by {off_ms} ms");
}

#[tokio::test]
async fn item_is_delivered_at_its_wall_clock_time() {
    let (cluster, ada) = start_with_shard_two_hours_ahead().await;
    let sent = cluster.clock(0).right();
    let mut request = items(JOBS, &["past", "later"]);
    request.items[0].deliver_time = Some(timestamp(sent.minus_ms(MINUTE_MS)));
    request.items[1].deliver_time = Some(timestamp(sent.plus_ms(30 * MINUTE_MS)));
    ada.send(request).await.unwrap();
    for (minutes, expected) in [(0, &["past"][..]), (29, &[]), (2, &["later"])] {
        // The test clock does not move the leader's timer. A short delay makes that timer fire after the move.
        let mut wake = items(WAKE, &["soon"]);
        wake.items[0].delay = Some(duration_of_ms(2_000));
        ada.send(wake).await.unwrap();
        cluster.clock(0).advance(Duration::from_millis(minutes * MINUTE_MS));
        assert_eq!(ada.receive(receive_request(WAKE, PATIENCE, LEASE)).await.unwrap().len(), 1);
        let wait = if expected.is_empty() { Duration::ZERO } else { PATIENCE };
        let received = ada.receive(receive_request(JOBS, wait, LEASE)).await.unwrap();
        assert_eq!(bodies(&received), expected);
        received.iter().for_each(|delivery| assert_near(delivery.send_time, sent));
    }
}

#[tokio::test]
async fn room_keys_and_invites_expire_by_the_wall_clock() {
    let (cluster, ada) = start_with_shard_two_hours_ahead().await;
    let ada = ada.claiming(cluster.claims_with_scopes("ada", &["admin", "keys"]));
    let end = cluster.clock(0).right().plus_ms(60 * MINUTE_MS);
    let hour = Some(duration_of_ms(60 * MINUTE_MS));
    for (ttl, invite) in [(hour, None), (None, Some(v1::Invite { ttl: hour, ..Default::default() }))] {
        let (parent, participant, scopes) = (LAB.into(), "bob".into(), vec!["sync".into()]);
        let request = v1::CreateRoomKeyRequest { parent, participant, scopes, ttl, invite, ..Default::default() };
        let id = RoomKeyId::verify(&cluster.root_key(), &ada.call(request).await.unwrap().key).unwrap();
        let key = RoomKeyAddress { slot: id.room.slot.0.into(), room_number: id.room.number.0, key_number: id.number };
        let request = ada.request(LookUpRoomKeysRequest { keys: vec![key] });
        let grant = ada.room_key_lookup_client().look_up_room_keys(request).await.unwrap().into_inner().keys.remove(0);
        assert_eq!(grant.expires_ms.min(grant.invite_expires_ms), 0);
        assert_near(Some(timestamp(Timestamp(grant.expires_ms.max(grant.invite_expires_ms)))), end);
    }
}

#[tokio::test]
async fn responses_and_events_show_wall_clock_times() {
    let (cluster, ada) = start_with_shard_two_hours_ahead().await;
    let now = cluster.clock(0).right();
    assert_near(ada.create_room("new").await.unwrap().room.unwrap().create_time, now);
    assert_near(ada.get_room("lab").await.unwrap().room.unwrap().create_time, now);
    assert_near(ada.call(v1::ListRoomsRequest::default()).await.unwrap().rooms[0].create_time, now);

    let watch = v1::WatchRoomRequest { name: LAB.into(), ..Default::default() };
    let mut events = ada.rooms().watch_room(ada.request(watch)).await.unwrap().into_inner();
    loop {
        let body = tokio::time::timeout(PATIENCE, events.message()).await.unwrap().unwrap().unwrap().body;
        // The events of the first snapshot have no time.
        if let Some(v1::watch_room_response::Body::EventBatch(batch)) = body
            && let Some(time) = batch.events().unwrap().iter().find_map(|event| event.time)
        {
            return assert_near(Some(time), now);
        }
        ada.commit(commit([post(LAB, "hello")])).await.unwrap();
    }
}

#[tokio::test]
async fn document_is_restored_to_a_wall_clock_time() {
    use crate::documents::{NOTES, TEXT, replica};

    let (cluster, ada) = start_with_shard_two_hours_ahead().await;
    let mut author = replica(1);
    ada.push(NOTES, author.insert(TEXT, 0, "one").unwrap()).await.unwrap();
    ada.save("").await.unwrap();
    let between = cluster.clock(0).right().plus_ms(MINUTE_MS);
    cluster.clock(0).advance(Duration::from_millis(2 * MINUTE_MS));
    ada.push(NOTES, author.insert(TEXT, 3, " two").unwrap()).await.unwrap();
    ada.restore(Target::Time(timestamp(between)), "").await.unwrap();
    assert_eq!(ada.read_document(NOTES).await.text(TEXT), "one");
}
