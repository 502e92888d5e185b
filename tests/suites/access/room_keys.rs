//! Tests that room keys and invites can imitate the credential formats of other products. One is sync.parc.land, with
//! its room, agent and view tokens. The other formats are the `mc_` keys and `mc_inv_` invites that AI agents use.

use anyhow::{Context, Result, ensure};
use conclave_client::Client;
use conclave_proto::v1::ErrorReason::{InviteUsed, ScopeMissing, TokenInvalid, TokenRevoked};
use conclave_proto::v1::*;
use conclave_tests::claims::within;
use conclave_workload::patience::eventually;
use futures::future::join_all;

use crate::access::fixture::{Fixture, PROJECT, refused, strings};

const ROOM: &str = "rooms/game";
const ENTRY: &str = "rooms/game/state/score";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn room_key_or_invite_gives_access_to_only_one_room_as_one_participant() -> Result<()> {
    within(async {
        let fixture = Fixture::start(1).await?;
        let owner = fixture.manager(&fixture.key).await?;
        owner.create_room(request!(CreateRoomRequest { name: ROOM })).await?;
        room_keys_with_custom_prefixes_grant_their_room_and_scopes(&fixture, &owner).await.context("parc's tokens")?;
        replaced_room_key_is_refused_immediately(&fixture, &owner).await.context("replacement")?;
        concurrent_redemptions_of_an_invite_make_one_key(&fixture, &owner).await.context("invite")?;
        recreated_room_refuses_old_keys(&fixture, &owner).await.context("recreated room")?;
        fixture.finish()
    })
    .await
}

async fn room_keys_with_custom_prefixes_grant_their_room_and_scopes(fixture: &Fixture, owner: &Client) -> Result<()> {
    let put = request!(PutEntryRequest { name: ENTRY, value: "1" });
    for (prefix, participant, scope) in
        [("room_", "host", "admin"), ("as_", "bot", "state"), ("view_", "eye", "state.read=*")]
    {
        let token = create_or_replace_short_key(owner, prefix, participant, scope).await?;
        ensure!(is_prefix_and_hex(&token, prefix, 48), "a {prefix} token has another form");
        let caller = fixture.caller(&token).await?;
        ensure!(caller.credential() == CredentialKind::RoomKey, "{caller:?}");
        ensure!(caller.project == PROJECT && caller.room == ROOM, "{caller:?}");
        ensure!(caller.participant == participant && caller.scopes == [scope], "{caller:?}");

        let client = fixture.user(&token).await?;
        match prefix {
            "view_" => refused(client.put_entry(put.clone()).await, ScopeMissing)?,
            _ => client.put_entry(put.clone()).await.map(|_| ())?,
        }
        client.get_entry(request!(GetEntryRequest { name: ENTRY })).await?;
        refused(fixture.caller(&token.replace(prefix, "other_")).await, TokenInvalid)?;
    }
    refused(fixture.caller(&format!("room_{}", "0".repeat(48))).await, TokenInvalid)
}

async fn replaced_room_key_is_refused_immediately(fixture: &Fixture, owner: &Client) -> Result<()> {
    let get = request!(GetEntryRequest { name: ENTRY });
    let neighbour = fixture.user(&create_or_replace_short_key(owner, "as_", "neighbour", "state").await?).await?;
    let old = fixture.user(&create_or_replace_short_key(owner, "as_", "player", "state").await?).await?;
    old.get_entry(get.clone()).await?;
    let new = create_or_replace_short_key(owner, "as_", "player", "state").await?;
    refused(old.get_entry(get.clone()).await, TokenRevoked)?;
    fixture.user(&new).await?.get_entry(get.clone()).await?;
    neighbour.get_entry(get).await?;
    Ok(())
}

async fn concurrent_redemptions_of_an_invite_make_one_key(fixture: &Fixture, owner: &Client) -> Result<()> {
    let mut create = request!(CreateRoomKeyRequest { parent: ROOM, participant: "newcomer", prefix: "mc_" });
    create.scopes = strings(&["state"]);
    create.invite = Some(request!(Invite { prefix: "mc_inv_" }));
    let invite = &owner.create_room_key(create).await?.key;
    ensure!(is_prefix_and_hex(invite, "mc_inv_", 64), "the invite has another form");
    let caller = fixture.caller(invite).await?;
    ensure!(caller.credential() == CredentialKind::Invite && caller.room == ROOM, "{caller:?}");

    let gateways = [fixture.user(invite).await?, fixture.manager(invite).await?];
    let redeem = |gateway: usize, attempt: usize| {
        let request = request!(RedeemInviteRequest { parent: ROOM, invite: invite, request_id: attempt.to_string() });
        gateways[gateway % 2].redeem_invite(request)
    };
    let mut answers = join_all((0..8).map(|attempt| redeem(attempt, attempt))).await;
    let winner = answers.iter().position(Result::is_ok).with_context(|| format!("no key: {answers:?}"))?;
    let key = answers.remove(winner)?.key;
    for answer in answers {
        refused(answer, InviteUsed)?;
    }
    ensure!(is_prefix_and_hex(&key, "mc_", 64), "the key has another form");
    ensure!(redeem(winner + 1, winner).await?.key == key, "a retry through the other gateway got another key");

    fixture.user(&key).await?.get_entry(request!(GetEntryRequest { name: ENTRY })).await?;
    let listed = owner.list_room_keys(request!(ListRoomKeysRequest { parent: ROOM })).await?.room_keys;
    ensure!(listed.iter().filter(|key| key.participant == "newcomer").count() == 1, "{listed:?}");
    Ok(())
}

async fn recreated_room_refuses_old_keys(fixture: &Fixture, owner: &Client) -> Result<()> {
    let room = "rooms/twice";
    let create_room = || async { Ok(owner.create_room(request!(CreateRoomRequest { name: room })).await?) };
    let create_key = request!(CreateRoomKeyRequest { parent: room, participant: "ada", scopes: strings(&["admin"]) });
    create_room().await?;
    let old = fixture.user(&owner.create_room_key(create_key.clone()).await?.key).await?;
    owner.delete_room(request!(DeleteRoomRequest { name: room })).await?;
    eventually("the room again", create_room).await?;
    // The old and the new key have the same room name and the same number, because each is the first key of its room.
    // They differ only in the room's uid, which changed when the room was recreated.
    let new = fixture.user(&owner.create_room_key(create_key).await?.key).await?;
    new.get_room(request!(GetRoomRequest { name: room })).await?;
    refused(old.get_room(request!(GetRoomRequest { name: room })).await, TokenRevoked)
}

/// Creates a room key in the short format (48 hexadecimal digits). The key replaces the participant's earlier key with
/// this prefix.
async fn create_or_replace_short_key(owner: &Client, prefix: &str, participant: &str, scope: &str) -> Result<String> {
    let request = request!(CreateRoomKeyRequest { parent: ROOM, participant: participant, prefix: prefix });
    let request = CreateRoomKeyRequest { scopes: strings(&[scope]), short: true, replace: true, ..request };
    Ok(owner.create_room_key(request).await?.key)
}

/// True if the text is the prefix followed by exactly this number of lowercase hexadecimal digits.
fn is_prefix_and_hex(text: &str, prefix: &str, digits: usize) -> bool {
    let is_digit = |byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    text.strip_prefix(prefix).is_some_and(|rest| rest.len() == digits && rest.bytes().all(is_digit))
}
