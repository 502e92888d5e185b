//! Tests room keys and invites.

use conclave_types::limits::MAX_ROOM_KEYS;
use conclave_types::{Revision, RoomKeyNumber, Timestamp};

use super::harness::*;
use crate::keys::Keys;
use crate::operation::{CreateRoomKey, RedeemInvite, RevokeRoomKey};
use crate::{InviteSettings, Operation, Outcome, Refusal, RoomKeyFormat, RoomKeyState, Tables, read};

const INVITE_TTL_MS: u64 = 1_000;

pub(super) fn create_key_command(participant: &str, prefix: &str) -> CreateRoomKey {
    CreateRoomKey {
        room: ROOM,
        participant: participant.parse().unwrap(),
        role: "agent".into(),
        scopes: vec!["sync".into()],
        format: RoomKeyFormat { prefix: prefix.into(), short: true },
        ttl_ms: None,
        replace: false,
        invite: None,
        makers: Vec::new(),
    }
}

fn create_invite_command(participant: &str) -> CreateRoomKey {
    let invite = Some(InviteSettings { prefix: "inv_".into(), ttl_ms: INVITE_TTL_MS });
    CreateRoomKey { invite, ..create_key_command(participant, "rk_") }
}

fn redeem(number: u32) -> Operation {
    RedeemInvite { room: ROOM, number: RoomKeyNumber(number) }.into()
}

fn revoke(number: u32) -> Operation {
    RevokeRoomKey { room: ROOM, number: RoomKeyNumber(number), keep_made: false }.into()
}

/// Creates a key that the room must accept, and returns its number.
pub(super) fn create(shard: &mut Shard, key: CreateRoomKey) -> u32 {
    match shard.run(Operation::from(key)) {
        Outcome::RoomKeyIssued { number, .. } => number.0,
        other => panic!("no key was issued: {other:?}"),
    }
}

fn issued(revision: u64, number: u32, is_invite: bool) -> Outcome {
    let format = RoomKeyFormat { prefix: if is_invite { "inv_" } else { "rk_" }.into(), short: !is_invite };
    Outcome::RoomKeyIssued { revision: Revision(revision), number: RoomKeyNumber(number), is_invite, format }
}

fn state_of(shard: &Shard, number: u32) -> Option<RoomKeyState> {
    read::room_key(&shard.tables, SHARD, ROOM, RoomKeyNumber(number)).unwrap().map(|view| view.key.state)
}

fn listed(shard: &Shard) -> Vec<u32> {
    let now = Timestamp(shard.now);
    let views = read::unexpired_room_keys(&shard.tables, SHARD, ROOM, RoomKeyNumber(0), now, usize::MAX).unwrap();
    views.iter().map(|view| view.number.0).collect()
}

#[test]
fn revoked_key_number_is_not_reused_and_key_commands_emit_no_effects() {
    let mut shard = Shard::with_room();
    let operations =
        [create_key_command("bob", "rk_").into(), revoke(1), revoke(1), create_key_command("bob", "rk_").into()];
    let applied = shard.entry(operations.map(Into::into).into());
    let revoked = |existed| Outcome::RoomKeyRevoked { revision: Revision(3), existed };
    assert_eq!(applied.outcomes, [issued(2, 1, false), revoked(true), revoked(false), issued(4, 2, false)]);
    assert_eq!((applied.effects, listed(&shard)), (vec![], vec![2]));
}

#[test]
fn invite_can_be_redeemed_only_once_and_the_lifetime_of_its_key_starts_at_redemption() {
    let mut shard = Shard::with_room();
    let invite = CreateRoomKey { ttl_ms: Some(MINUTE), ..create_invite_command("bob") };
    assert_eq!(shard.run(Operation::from(invite)), issued(2, 1, true));
    shard.wait(INVITE_TTL_MS - 1);
    let applied = shard.entry(vec![redeem(1).into(), redeem(1).into()]);
    assert_eq!(applied.outcomes, [issued(3, 1, false), Outcome::Refused(Refusal::InviteUsed)]);
    let expected = RoomKeyState::Active {
        expire_time: Some(Timestamp(shard.now + MINUTE)),
        invite_expire_time: Some(Timestamp(START + INVITE_TTL_MS)),
    };
    assert_eq!(state_of(&shard, 1), Some(expected));
}

#[test]
fn expired_revoked_or_absent_invite_is_not_found() {
    let mut shard = Shard::with_room();
    let expired = create(&mut shard, create_invite_command("bob"));
    let redeemed_and_expired = create(&mut shard, create_invite_command("bob"));
    shard.run(redeem(redeemed_and_expired));
    shard.wait(INVITE_TTL_MS);
    let revoked = create(&mut shard, create_invite_command("bob"));
    shard.run(revoke(revoked));
    let never_invited = create(&mut shard, create_key_command("bob", "rk_"));
    for number in [expired, redeemed_and_expired, revoked, never_invited, 99] {
        assert_eq!(shard.run(redeem(number)), Outcome::Refused(Refusal::InviteNotFound), "{number}");
    }
    assert_eq!(listed(&shard), [redeemed_and_expired, never_invited]);
}

#[test]
fn reusing_a_request_id_for_another_participant_or_invite_is_refused() {
    let mut shard = Shard::with_room();
    let reused = Outcome::Refused(Refusal::RequestIdReused);
    assert_eq!(shard.run(request("create", create_invite_command("bob").into())), issued(2, 1, true));
    assert_eq!(shard.run(request("create", create_key_command("bob", "other_").into())), issued(2, 1, true));
    assert_eq!(shard.run(request("create", create_invite_command("eve").into())), reused);
    assert_eq!(shard.run(request("redeem", redeem(1))), issued(3, 1, false));
    assert_eq!(shard.run(request("redeem", redeem(1))), issued(3, 1, false));
    let other = create(&mut shard, create_invite_command("bob"));
    assert_eq!(shard.run(request("redeem", redeem(other))), reused);
}

fn made_by(makers: &[&str]) -> CreateRoomKey {
    let makers = makers.iter().map(ToString::to_string).collect();
    CreateRoomKey { makers, scopes: vec!["admin".into()], ..create_key_command("bob", "rk_") }
}

#[test]
fn revocation_deletes_the_keys_that_a_key_made_unless_it_keeps_them() {
    let mut shard = Shard::with_room();
    for makers in [&[][..], &["keys/1"], &["keys/1", "keys/2"], &["participants/ada"], &["keys/4"]] {
        create(&mut shard, made_by(makers));
    }
    shard.run(revoke(1));
    shard.run(Operation::from(RevokeRoomKey { room: ROOM, number: RoomKeyNumber(4), keep_made: true }));
    assert_eq!((listed(&shard), state_of(&shard, 4)), (vec![5], Some(RoomKeyState::Retired)));
    for gone in ["keys/1", "keys/4"] {
        assert_eq!(shard.run(Operation::from(made_by(&[gone]))), Outcome::Refused(Refusal::InviteNotFound));
    }
}

#[test]
fn key_that_replaces_itself_keeps_its_makers_and_gains_none() {
    for (level, replaced) in [(4, None), (5, Some(RoomKeyState::Retired))] {
        let mut shard = Shard::with_room();
        shard.level = conclave_types::FeatureLevel(level);
        create(&mut shard, made_by(&[]));
        create(&mut shard, CreateRoomKey { replace: true, ..made_by(&["participants/ada", "keys/1"]) });
        let view = read::room_key(&shard.tables, SHARD, ROOM, RoomKeyNumber(2)).unwrap().unwrap();
        assert_eq!((view.key.makers, state_of(&shard, 1)), (vec!["participants/ada".to_owned()], replaced));
    }
}

#[test]
fn replace_flag_deletes_only_keys_and_invites_with_the_same_participant_and_prefix() {
    let mut shard = Shard::with_room();
    for key in [
        create_key_command("bob", "rk_"),
        create_invite_command("bob"),
        create_key_command("bob", "view_"),
        create_key_command("eve", "rk_"),
    ] {
        create(&mut shard, key);
    }
    create(&mut shard, CreateRoomKey { replace: true, ..create_key_command("bob", "rk_") });
    assert_eq!(listed(&shard), [3, 4, 5]);
}

#[test]
fn room_at_its_key_limit_accepts_a_new_key_only_if_one_is_replaced_revoked_or_expired() {
    let mut shard = Shard::with_room();
    let expiring_key =
        create(&mut shard, CreateRoomKey { ttl_ms: Some(INVITE_TTL_MS), ..create_key_command("bob", "rk_") });
    let expiring_invite = create(&mut shard, create_invite_command("bob"));
    shard.entry(
        (2..MAX_ROOM_KEYS).map(|index| Operation::from(create_key_command(&index.to_string(), "rk_")).into()).collect(),
    );
    let (one_more, full) = (Operation::from(create_key_command("eve", "rk_")), Outcome::Refused(Refusal::RoomKeyLimit));
    assert_eq!(shard.run(one_more.clone()), full);
    assert!(shard.count_reads_of_command(one_more.clone()) < MAX_ROOM_KEYS + 10, "the scan reads no scopes");

    let replacement = create(&mut shard, CreateRoomKey { replace: true, ..create_key_command("7", "rk_") });
    shard.run(revoke(replacement));
    create(&mut shard, create_key_command("eve", "rk_"));
    assert_eq!(shard.run(one_more.clone()), full);

    shard.wait(INVITE_TTL_MS);
    create(&mut shard, create_key_command("eve", "rk_"));
    create(&mut shard, create_key_command("eve", "rk_"));
    assert_eq!([state_of(&shard, expiring_key), state_of(&shard, expiring_invite)], [None, None]);
    assert_eq!((shard.run(one_more), listed(&shard).len()), (full, MAX_ROOM_KEYS));
}

#[test]
fn expired_key_is_not_listed_but_stays_stored_while_the_room_is_below_its_key_limit() {
    let mut shard = Shard::with_room();
    let expired = create(&mut shard, CreateRoomKey { ttl_ms: Some(1), ..create_key_command("bob", "rk_") });
    shard.wait(1);
    let newer = create(&mut shard, create_key_command("eve", "rk_"));
    assert!(state_of(&shard, expired).is_some());
    assert_eq!(listed(&shard), [newer]);
}

#[test]
fn room_that_has_used_up_its_key_numbers_refuses_new_keys() {
    let mut shard = Shard::with_room();
    // Write a counter record which says that 2^31 - 2 keys were created for the room, and that none of them still
    // exists. Only one key number is then left.
    shard.tables.put(Keys::new(SHARD).key_of_room_key_counts(ROOM), vec![1, 0xfe, 0xff, 0xff, 0xff, 0x07, 0]);
    assert_eq!(create(&mut shard, create_key_command("bob", "rk_")), RoomKeyNumber::MAX.0);
    assert_eq!(shard.run(Operation::from(create_key_command("bob", "rk_"))), Outcome::Refused(Refusal::RoomKeyLimit));
}

#[test]
fn deleted_room_refuses_writes_and_loses_its_keys() {
    let mut shard = Shard::with_room();
    create(&mut shard, create_invite_command("bob"));
    shard.run(delete_room());
    for operation in [create_key_command("bob", "rk_").into(), redeem(1), revoke(1)] {
        assert_eq!(shard.run(operation), Outcome::Refused(Refusal::RoomNotFound));
    }
    shard.advance();
    shard.assert_no_room_data_is_left();
}
