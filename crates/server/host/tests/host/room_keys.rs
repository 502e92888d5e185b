//! Tests room keys and invites through `RoomKeyService`.

mod lookup;

use std::time::Duration;

use conclave_auth::{KeyLength, RoomKeyId};
use conclave_proto::time::duration_of_ms;
use conclave_proto::v1::{self, ErrorReason};
use conclave_types::limits::{INVITE_TTL_RANGE_MS, ROOM_KEY_TTL_RANGE_MS};
use futures::future::join_all;

use crate::calls::{Caller, reason};
use crate::cluster::Cluster;
use crate::state::{assert_refused, start_host_with_lab_room};

const LAB: &str = "rooms/lab";

async fn start_cluster_and_key_admin() -> (Cluster, Caller) {
    let (cluster, admin) = start_host_with_lab_room().await;
    let ada = admin.claiming(cluster.claims_with_scopes("ada", &["admin", "keys"]));
    (cluster, ada)
}

fn new_key() -> v1::CreateRoomKeyRequest {
    let (parent, participant, scopes) = (LAB.into(), "bob".into(), vec!["sync=notes/*".into()]);
    v1::CreateRoomKeyRequest { parent, participant, scopes, ..Default::default() }
}

fn new_invite() -> v1::CreateRoomKeyRequest {
    v1::CreateRoomKeyRequest { invite: Some(v1::Invite::default()), ..new_key() }
}

fn redeem(invite: &str, request_id: &str) -> v1::RedeemInviteRequest {
    v1::RedeemInviteRequest { parent: LAB.into(), invite: invite.into(), request_id: request_id.into() }
}

fn revoke(name: &str) -> v1::RevokeRoomKeyRequest {
    v1::RevokeRoomKeyRequest { name: name.into(), ..Default::default() }
}

fn list(page_size: u32, page_token: &str) -> v1::ListRoomKeysRequest {
    v1::ListRoomKeysRequest { parent: LAB.into(), page_size, page_token: page_token.into() }
}

fn verified_key_id(cluster: &Cluster, key: &str) -> RoomKeyId {
    RoomKeyId::verify(&cluster.root_key(), key).expect("a key of this cluster")
}

#[tokio::test]
async fn room_keys_can_be_created_idempotently_listed_in_pages_and_revoked() {
    let (cluster, ada) = start_cluster_and_key_admin().await;
    let once = v1::CreateRoomKeyRequest { request_id: "once".into(), ..new_key() };
    let plain = ada.call(once.clone()).await.unwrap();
    assert_eq!((&*plain.name, &plain.key[..3], plain.key.len()), ("rooms/lab/keys/1", "rk_", 3 + 64));
    assert_eq!(ada.call(v1::CreateRoomKeyRequest { prefix: "other_".into(), ..once }).await.unwrap(), plain);
    let ttl = Some(duration_of_ms(3_600_000));
    let request =
        v1::CreateRoomKeyRequest { prefix: "as_".into(), short: true, role: "agent".into(), ttl, ..new_key() };
    let short = ada.call(request).await.unwrap();
    assert_eq!((&short.key[..3], short.key.len(), verified_key_id(&cluster, &short.key).number), ("as_", 3 + 48, 2));
    let invite = ada.call(v1::CreateRoomKeyRequest { short: true, ..new_invite() }).await.unwrap();
    assert_eq!(
        (&invite.key[..4], invite.key.len(), verified_key_id(&cluster, &invite.key).is_invite),
        ("inv_", 4 + 64, true)
    );

    let first = ada.call(list(2, "")).await.unwrap();
    let last = ada.call(list(1, &first.next_page_token)).await.unwrap();
    assert_eq!((first.room_keys.len(), &*last.next_page_token), (2, ""));
    let keys = [first.room_keys, last.room_keys].concat();
    let summaries: Vec<_> = keys
        .iter()
        .map(|key| (&key.name, &*key.role, &*key.prefix, key.expire_time.is_some(), key.invite_expire_time.is_some()))
        .collect();
    let expected = [
        (&plain.name, "user", "rk_", false, false),
        (&short.name, "agent", "as_", true, false),
        (&invite.name, "user", "rk_", false, true),
    ];
    assert_eq!(summaries, expected);
    assert!(keys.iter().all(|key| key.participant == "bob" && key.scopes == ["sync=notes/*"]), "{keys:?}");

    assert!(ada.call(revoke(&plain.name)).await.unwrap().existed);
    assert!(!ada.call(revoke(&plain.name)).await.unwrap().existed);
    assert_eq!(ada.call(list(0, "")).await.unwrap().room_keys, keys[1..]);
}

#[tokio::test]
async fn one_of_eight_concurrent_calls_redeems_the_invite_and_its_retry_gets_the_same_key() {
    let (cluster, ada) = start_cluster_and_key_admin().await;
    let invite = ada.call(new_invite()).await.unwrap();
    let bob = ada.claiming(cluster.claims_with_scopes("bob", &[]));
    let results = join_all((0..8).map(|index| bob.call(redeem(&invite.key, &index.to_string())))).await;
    let losers: Vec<_> = results.iter().filter_map(|result| result.as_ref().err()).map(reason).collect();
    assert_eq!(losers, [ErrorReason::InviteUsed; 7]);

    let winner = results.iter().position(Result::is_ok).unwrap();
    let retried = bob.call(redeem(&invite.key, &winner.to_string())).await.unwrap();
    assert_eq!(&retried, results[winner].as_ref().unwrap());
    assert_eq!((&retried.name, &retried.key[..3]), (&invite.name, "rk_"));
    assert_eq!(
        verified_key_id(&cluster, &retried.key),
        RoomKeyId { is_invite: false, ..verified_key_id(&cluster, &invite.key) }
    );
    let without_invite = bob.call(redeem("", &winner.to_string())).await;
    assert_eq!(reason(&without_invite.unwrap_err()), ErrorReason::KeyNotFound);
}

#[tokio::test]
async fn redeeming_an_expired_altered_or_other_rooms_invite_fails() {
    let (cluster, ada) = start_cluster_and_key_admin().await;
    let settings = v1::Invite { ttl: Some(duration_of_ms(60_000)), ..Default::default() };
    let invite = ada.call(v1::CreateRoomKeyRequest { invite: Some(settings), ..new_key() }).await.unwrap().key;
    let id = verified_key_id(&cluster, &invite);
    let written = |id: RoomKeyId| id.write(&cluster.root_key(), "inv_", KeyLength::Long);
    let mut of_other_room = id;
    of_other_room.room.number.0 += 1;
    let changed = invite.replace("inv_", "other_");
    for text in [written(of_other_room), written(RoomKeyId { is_invite: false, ..id }), changed, "ä_".into()] {
        assert_eq!(reason(&ada.call(redeem(&text, "")).await.unwrap_err()), ErrorReason::KeyNotFound, "{text}");
    }
    cluster.clock(0).advance(Duration::from_secs(61));
    assert_eq!(ada.call(list(0, "")).await.unwrap().room_keys, []);
    assert_eq!(reason(&ada.call(redeem(&invite, "")).await.unwrap_err()), ErrorReason::KeyNotFound);
}

#[tokio::test]
async fn admin_without_the_scope_for_room_keys_can_neither_manage_them_nor_replay_a_creation() {
    let (cluster, ada) = start_cluster_and_key_admin().await;
    let once = v1::CreateRoomKeyRequest { request_id: "once".into(), ..new_key() };
    let name = ada.call(once.clone()).await.unwrap().name;
    let admin = ada.claiming(cluster.claims("ada"));
    assert_refused(admin.call(once).await, ErrorReason::ScopeMissing, "needs", "keys");
    assert_refused(admin.call(revoke(&name)).await, ErrorReason::ScopeMissing, "needs", "keys");
    assert_refused(admin.call(list(0, "")).await, ErrorReason::ScopeMissing, "needs", "keys");
}

#[tokio::test]
async fn invalid_field_is_refused_with_an_error_that_names_the_field() {
    use ErrorReason::{FieldInvalid, NameInvalid, TooLarge};
    type Change = fn(&mut v1::CreateRoomKeyRequest);
    fn settings(request: &mut v1::CreateRoomKeyRequest) -> &mut v1::Invite {
        request.invite.get_or_insert_default()
    }
    let (_cluster, ada) = start_cluster_and_key_admin().await;
    let rows: [(Change, ErrorReason, &str); 14] = [
        (|request| request.participant.clear(), NameInvalid, "participant"),
        (|request| request.role = "boss".into(), FieldInvalid, "role"),
        (|request| request.scopes = vec!["project".into()], FieldInvalid, "scopes"),
        (|request| request.scopes = vec!["sync".into(); 65], TooLarge, "scopes"),
        (|request| request.scopes = vec![format!("sync={}", "a".repeat(4 << 10))], TooLarge, "scopes"),
        (|request| request.ttl = Some(duration_of_ms(0)), FieldInvalid, "ttl"),
        (|request| request.ttl = Some(prost_types::Duration { seconds: -1, nanos: 0 }), FieldInvalid, "ttl"),
        (|request| request.ttl = Some(duration_of_ms(ROOM_KEY_TTL_RANGE_MS.end() + 1)), FieldInvalid, "ttl"),
        (|request| request.prefix = "ck_".into(), FieldInvalid, "prefix"),
        (|request| request.prefix = "key".into(), FieldInvalid, "prefix"),
        (|request| settings(request).prefix = "INV_".into(), FieldInvalid, "invite.prefix"),
        (|request| settings(request).ttl = Some(duration_of_ms(0)), FieldInvalid, "invite.ttl"),
        (
            |request| settings(request).ttl = Some(duration_of_ms(INVITE_TTL_RANGE_MS.end() + 1)),
            FieldInvalid,
            "invite.ttl",
        ),
        (|request| request.request_id = "x".repeat(65), TooLarge, "request_id"),
    ];
    for (change, expected, field) in rows {
        let mut request = new_key();
        change(&mut request);
        assert_refused(ada.call(request).await, expected, "field", field);
    }
    assert_refused(ada.call(revoke("rooms/lab/keys/x")).await, NameInvalid, "field", "resource");
    assert_refused(ada.call(list(1_001, "")).await, FieldInvalid, "field", "page_size");
    assert_refused(ada.call(list(0, "x")).await, FieldInvalid, "field", "page_token");
    assert_eq!(ada.call(list(0, "")).await.unwrap().room_keys, []);
}
