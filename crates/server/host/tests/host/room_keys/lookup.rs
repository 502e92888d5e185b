//! Tests `RoomKeyLookupService`, as a gateway calls it.

use std::time::Duration;

use conclave_proto::internal::v1::{LookUpRoomKeysRequest, RoomKeyAddress, RoomKeyGrant};
use conclave_proto::time::duration_of_ms;
use conclave_proto::v1::{self, ErrorReason};
use conclave_types::limits::{DEFAULT_INVITE_TTL_MS, MAX_ROOM_KEY_LOOKUPS, SLOTS};
use tonic::Status;

use super::{new_invite, new_key, redeem, revoke, start_cluster_and_key_admin, verified_key_id};
use crate::calls::{Caller, reason};
use crate::cluster::{Cluster, THREE_HOSTS};
use crate::state::assert_refused;

fn address_of_room_key(cluster: &Cluster, key: &str) -> RoomKeyAddress {
    let id = verified_key_id(cluster, key);
    RoomKeyAddress { slot: id.room.slot.0.into(), room_number: id.room.number.0, key_number: id.number }
}

fn key_address_in_slot(slot: u32) -> RoomKeyAddress {
    RoomKeyAddress { slot, room_number: 1, key_number: 1 }
}

async fn look_up(caller: &Caller, keys: &[RoomKeyAddress]) -> Result<Vec<RoomKeyGrant>, Status> {
    let request = caller.request(LookUpRoomKeysRequest { keys: keys.to_vec() });
    Ok(caller.room_key_lookup_client().look_up_room_keys(request).await?.into_inner().keys)
}

#[tokio::test]
async fn room_key_lookup_reflects_redeemed_invites_expiry_revocation_and_room_deletion() {
    let (cluster, ada) = start_cluster_and_key_admin().await;
    let gateway = ada.claiming(cluster.claims_with_scopes("gateway", &[]));
    let key = ada.call(v1::CreateRoomKeyRequest { ttl: Some(duration_of_ms(1_000)), ..new_key() }).await.unwrap();
    let invite = ada.call(new_invite()).await.unwrap();
    let (expiring, invited) = (address_of_room_key(&cluster, &key.key), address_of_room_key(&cluster, &invite.key));
    let of_no_room = RoomKeyAddress { room_number: 99, ..expiring };
    let wanted = [invited, of_no_room, expiring, RoomKeyAddress { key_number: 99, ..expiring }];

    let grants = look_up(&gateway, &wanted).await.unwrap();
    let (expires_ms, invite_expires_ms) = (grants[2].expires_ms, grants[0].invite_expires_ms);
    assert!(expires_ms > 0 && invite_expires_ms >= expires_ms - 1_000 + DEFAULT_INVITE_TTL_MS, "{grants:?}");
    let bob = RoomKeyGrant {
        found: true,
        project: cluster.claims("bob").project.to_string(),
        room: "lab".into(),
        participant: "bob".into(),
        role: "user".into(),
        scopes: vec!["sync=notes/*".into()],
        ..Default::default()
    };
    let absent = RoomKeyGrant { has_ended_its_made: true, ..Default::default() };
    let mut expected = [
        RoomKeyGrant { awaits_invite: true, invite_expires_ms, ..bob.clone() },
        RoomKeyGrant::default(),
        RoomKeyGrant { expires_ms, ..bob },
        absent.clone(),
    ];
    assert_eq!(grants, expected);

    cluster.clock(0).advance(Duration::from_secs(2));
    ada.call(redeem(&invite.key, "")).await.unwrap();
    expected[0].awaits_invite = false;
    assert_eq!(look_up(&gateway, &wanted).await.unwrap(), expected);

    ada.call(revoke(&key.name)).await.unwrap();
    assert_eq!(look_up(&gateway, &[expiring]).await.unwrap(), [absent]);
    ada.delete_room("lab").await.unwrap();
    ada.create_room("lab").await.unwrap();
    assert_eq!(look_up(&gateway, &[invited]).await.unwrap(), [RoomKeyGrant::default()]);
}

#[tokio::test]
async fn room_key_lookup_is_refused_if_its_claims_or_its_list_of_keys_are_invalid() {
    let (_cluster, ada) = start_cluster_and_key_admin().await;
    let with_other_secret = look_up(&ada.with_secret([0; 32]), &[key_address_in_slot(0)]).await;
    assert_eq!(reason(&with_other_secret.unwrap_err()), ErrorReason::TokenInvalid);
    for (keys, expected, field) in [
        (vec![], ErrorReason::FieldInvalid, "keys"),
        (vec![key_address_in_slot(0); MAX_ROOM_KEY_LOOKUPS + 1], ErrorReason::TooLarge, "keys"),
        (vec![key_address_in_slot(0), key_address_in_slot(u32::from(SLOTS) - 1)], ErrorReason::FieldInvalid, "keys"),
        (vec![key_address_in_slot(SLOTS.into())], ErrorReason::FieldInvalid, "keys.slot"),
        (vec![key_address_in_slot(1 << 16)], ErrorReason::FieldInvalid, "keys.slot"),
    ] {
        assert_refused(look_up(&ada, &keys).await, expected, "field", field);
    }
}

#[tokio::test]
async fn lookup_on_a_follower_is_refused_as_not_leader() {
    let cluster = Cluster::start(THREE_HOSTS).await;
    let (leader, _, _) = cluster.with_room("lab", "ada").await;
    let follower = cluster.caller((leader + 1) % 3, "gateway").await;
    assert_eq!(reason(&look_up(&follower, &[key_address_in_slot(0)]).await.unwrap_err()), ErrorReason::NotLeader);
}
