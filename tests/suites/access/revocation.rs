//! Revokes credentials through one gateway, and measures how long their connections to another gateway stay open.
//!
//! Run with `--nocapture` to see the times.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use conclave_client::Client;
use conclave_proto::time::timestamp_from_protobuf;
use conclave_proto::v1::*;
use conclave_tests::claims::within;
use conclave_tests::node::{Kit, report_skipped};
use conclave_workload::patience::eventually;
use futures::future::try_join_all;
use serde_json::json;
use tokio::time::timeout;

use crate::access::connections::{Connections, ROOM, ROOM_ID};
use crate::access::fixture::{Fixture, PROJECT, create_key, now, refused, seconds, strings};
use crate::access::signer::Signer;

/// The documented time within which a revocation ends open connections.
const LIMIT: Duration = Duration::from_secs(2);
/// Time after which the test stops waiting for a revocation to end a connection.
const GIVE_UP_AFTER: Duration = Duration::from_secs(15);
/// The gateway's `min_socket_age`. The gateway does not close a WebSocket until it has been open this long, to slow
/// down reconnects.
const MIN_SOCKET_AGE: Duration = Duration::from_secs(5);
/// Allowance for rounding when the test converts a key's expiry time from the wall clock to an `Instant`.
const CLOCK_TOLERANCE: Duration = Duration::from_millis(100);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn revocation_ends_connections_at_another_gateway_also_after_a_restart_or_a_host_failure() -> Result<()> {
    within(async {
        let kit = Kit::find().inspect_err(|lack| report_skipped("revocation of editors", lack)).ok();
        let mut fixture = Fixture::start(3).await?;
        fixture.manager(&fixture.key).await?.create_room(request!(CreateRoomRequest { name: ROOM })).await?;
        let mut revoked = revoke_in_every_way(&fixture, kit.as_ref(), "healthy").await?;

        fixture.restart_all_processes().await?;
        assert_all_revoked(&fixture, &revoked).await.context("after the restart")?;
        revoked.extend(revoke_in_every_way(&fixture, None, "restarted").await?);

        let leader = fixture.cluster.leader_of(ROOM_ID).await?;
        fixture.cluster.kill_host(leader)?;
        fixture.wait_until_serving().await?;
        assert_all_revoked(&fixture, &revoked).await.context("without one host")?;
        revoke_in_every_way(&fixture, None, "host-killed").await?;
        fixture.finish()
    })
    .await
}

/// A credential together with the request that revokes it.
struct Victim {
    way: &'static str,
    credential: String,
    revocation: Revocation,
}

enum Revocation {
    Key(RevokeApiKeyRequest),
    Participant(RevokeParticipantRequest),
    Token(RevokeTokenRequest),
    RoomKey(RevokeRoomKeyRequest),
    Rotation(RotateApiKeyRequest),
}

/// Runs every kind of revocation while a client with an unrevoked token stays connected. Returns the revoked
/// credentials.
async fn revoke_in_every_way(fixture: &Fixture, kit: Option<&Kit>, stage: &str) -> Result<Vec<String>> {
    let owner = fixture.manager(&fixture.key).await?;
    let victims = create_credentials_to_revoke(fixture, &owner, stage).await?;
    let opening = victims.iter().map(|victim| async move {
        Connections::open(fixture, kit, &victim.credential, &format!("{stage}-{}", victim.way)).await
    });
    let connections = try_join_all(opening).await?;
    // This token is not revoked, although it has the same signing key and participant as the token that will be
    // revoked.
    let bystander = Signer::from_key(&fixture.key)?.sign(json!({"jti": "bystander"}))?;
    let bystander = Connections::open(fixture, kit, &bystander, stage).await?;
    let opened = Instant::now();
    if kit.is_some() {
        eventually("WebSockets that the gateway closes without delay", || async {
            ensure!(opened.elapsed() > MIN_SOCKET_AGE, "the sockets are too young");
            Ok(())
        })
        .await?;
    }
    let mut revoked = Vec::new();
    for (Victim { way, credential, revocation }, connections) in victims.into_iter().zip(connections) {
        let title = format!("{stage}, {way}");
        measure(&owner, revocation, connections, &title).await.context(title)?;
        revoked.push(credential);
    }
    bystander.assert_still_open(&owner).await.with_context(|| format!("{stage}, bystander"))?;
    assert_all_revoked(fixture, &revoked).await?;
    Ok(revoked)
}

async fn create_credentials_to_revoke(fixture: &Fixture, owner: &Client, stage: &str) -> Result<Vec<Victim>> {
    let signer = Signer::from_key(&fixture.key)?;
    let key = create_key(owner, ApiKeyFormat::Conclave).await?;
    let rotated = create_key(owner, ApiKeyFormat::Conclave).await?;
    let participant = format!("mallory-{stage}");
    let token = signer.sign(json!({"jti": stage}))?;
    let create = request!(CreateRoomKeyRequest { parent: ROOM, participant: "guest", scopes: strings(&["admin"]) });
    let room_key = owner.create_room_key(create).await?;
    let victim = |way, credential, revocation| Victim { way, credential, revocation };
    Ok(vec![
        victim(
            "key",
            Signer::from_key(&key.text)?.sign(json!({}))?,
            Revocation::Key(request!(RevokeApiKeyRequest { name: key.name })),
        ),
        victim(
            "participant",
            signer.sign(json!({"name": participant}))?,
            Revocation::Participant(request!(RevokeParticipantRequest { parent: PROJECT, participant: participant })),
        ),
        victim(
            "token",
            token.clone(),
            Revocation::Token(request!(RevokeTokenRequest { parent: PROJECT, token: token })),
        ),
        victim("room-key", room_key.key, Revocation::RoomKey(request!(RevokeRoomKeyRequest { name: room_key.name }))),
        victim(
            "end-of-overlap",
            rotated.text,
            Revocation::Rotation(request!(RotateApiKeyRequest { name: rotated.name, overlap: seconds(1) })),
        ),
    ])
}

/// Revokes a credential, and checks that the connections that use it end within `LIMIT`. If a key is rotated, also
/// checks that they stay open for as long as the old key is still valid.
#[expect(clippy::print_stdout, reason = "the times are a result that people read")]
async fn measure(owner: &Client, revocation: Revocation, mut connections: Connections, title: &str) -> Result<()> {
    let asked = Instant::now();
    let overlap = if matches!(revocation, Revocation::Rotation(_)) { Duration::from_secs(1) } else { Duration::ZERO };
    let ending = async { timeout(GIVE_UP_AFTER, connections.wait_for_revocation()).await.context("still open")? };
    let (effective, ends) = tokio::try_join!(revocation.send(owner), ending)?;
    for (connection, ended) in ends {
        let delay = ended.saturating_duration_since(effective);
        println!("{title}: the {connection} ended after {} ms", delay.as_millis());
        ensure!(delay <= LIMIT, "the {connection} ended after {delay:?}");
        ensure!(ended + CLOCK_TOLERANCE >= asked + overlap, "the {connection} ended during the overlap");
    }
    Ok(())
}

impl Revocation {
    /// Sends the revocation request, and returns the time at which the credential becomes invalid. For a key rotation,
    /// that is when the old key expires. Otherwise it is when the response arrives.
    async fn send(self, owner: &Client) -> Result<Instant> {
        match self {
            Revocation::Key(request) => owner.call(request).await.map(|_| ())?,
            Revocation::Participant(request) => owner.call(request).await.map(|_| ())?,
            Revocation::Token(request) => owner.call(request).await.map(|_| ())?,
            Revocation::RoomKey(request) => owner.call(request).await.map(|_| ())?,
            Revocation::Rotation(request) => {
                let end = owner.call(request).await?.previous.and_then(|key| key.end_time);
                let end = end.as_ref().and_then(timestamp_from_protobuf).context("the old key has no end")?;
                return Ok(Instant::now() + Duration::from_millis(end.0.saturating_sub(now()?.0)));
            }
        }
        Ok(Instant::now())
    }
}

async fn assert_all_revoked(fixture: &Fixture, credentials: &[String]) -> Result<()> {
    for (index, credential) in credentials.iter().enumerate() {
        let answer = fixture.caller(credential).await;
        refused(answer, ErrorReason::TokenRevoked).with_context(|| format!("credential {index}"))?;
    }
    Ok(())
}
