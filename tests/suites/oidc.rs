//! Tests the tokens of a real OpenID Connect provider, npm's `oidc-provider`, against a real cluster. The gateway
//! fetches the provider's keys over HTTPS and trusts the provider's CA through `SSL_CERT_FILE`.
//!
//! All checks share one cluster and one provider. The check that runs last deletes the `IdentityProvider` record
//! through which the cluster accepts the provider's access tokens.

mod fixture;
mod provider;

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use conclave_client::EventStream;
use conclave_proto::v1::ErrorReason::{ProviderUnavailable, ScopeMissing, TokenExpired, TokenInvalid, TokenRevoked};
use conclave_proto::v1::{
    CreateRoomRequest, CredentialKind, DeleteIdentityProviderRequest, FollowMessagesRequest, GetRoomRequest,
    RestoreParticipantRequest, RevokeParticipantRequest, RevokeTokenRequest,
};
use conclave_tests::node::report_skipped;
use conclave_workload::patience::READY_WITHIN;
use jsonwebtoken::{Algorithm, EncodingKey, Header};
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::oidc::fixture::{Fixture, PEOPLE, PROJECT, ROOM, SERVICES};

/// Time within which Conclave promises to end an open stream after the stream's token is revoked.
const REVOKED_WITHIN: Duration = Duration::from_secs(2);

#[tokio::test]
async fn provider_tokens_get_the_rights_of_their_rule_until_they_are_revoked() -> Result<()> {
    let packages = match provider::find_oidc_provider_packages() {
        Ok(packages) => packages,
        Err(missing) => {
            report_skipped("tokens of an identity provider", &missing);
            return Ok(());
        }
    };
    let fixture = &mut Fixture::start(&packages).await?;
    let checks = async {
        access_token_opens_its_room_with_the_mapped_name_and_scopes(fixture).await.context("access token")?;
        id_token_needs_a_verified_email(fixture).await.context("id token")?;
        token_with_wrong_claims_is_refused(fixture).await.context("wrong claims")?;
        token_without_an_asymmetric_signature_is_refused(fixture).await.context("wrong algorithm")?;
        new_key_is_accepted_and_the_replaced_key_is_refused(fixture).await.context("key rotation")?;
        provider_outage_refuses_only_tokens_with_uncached_keys(fixture).await.context("outage")?;
        check_revoking_a_token_leaves_the_users_other_tokens_valid(fixture).await.context("token revocation")?;
        revoked_participant_is_refused_until_restored(fixture).await.context("participant revocation")?;
        deleting_the_provider_ends_an_open_stream(fixture).await.context("provider deletion")
    };
    let result = Box::pin(checks).await;
    result.with_context(|| fixture.cluster.last_lines(20))?;
    assert_eq!(fixture.cluster.panics(), Vec::<String>::new());
    Ok(())
}

async fn access_token_opens_its_room_with_the_mapped_name_and_scopes(fixture: &mut Fixture) -> Result<()> {
    for algorithm in ["RS256", "PS256", "ES256", "ES384", "EdDSA"] {
        let token = fixture.staff_token(algorithm, "ada").await?;
        let caller = fixture.caller(&token).await.context(algorithm)?;
        assert_eq!((caller.credential(), caller.source.as_str()), (CredentialKind::ProviderToken, SERVICES));
        assert_eq!([caller.project, caller.participant, caller.role, caller.room], [PROJECT, "sso:ada", "agent", ROOM]);
        assert_eq!(caller.scopes, ["rooms.read", "messaging.read"]);
    }
    let token = fixture.staff_token("RS256", "ada").await?;
    let client = fixture.client(&token).await?;
    client.get_room(GetRoomRequest { name: ROOM.into(), ..Default::default() }).await?;
    let other_room = client.get_room(GetRoomRequest { name: "rooms/other".into(), ..Default::default() }).await;
    assert_eq!(other_room.err().and_then(|error| error.reason), Some(ScopeMissing));
    let write = client.create_room(CreateRoomRequest { name: ROOM.into(), ..Default::default() }).await;
    assert_eq!(write.err().and_then(|error| error.reason), Some(ScopeMissing));
    Ok(())
}

async fn id_token_needs_a_verified_email(fixture: &mut Fixture) -> Result<()> {
    let login = |verified: bool| json!({"command": "idToken", "claims": {"email": "ada@example.com", "email_verified": verified}});
    let token = fixture.provider.run(login(true)).await?;
    let caller = fixture.caller(&token).await?;
    assert_eq!([caller.participant, caller.role, caller.source], ["ada@example.com", "user", PEOPLE]);
    fixture.client(&token).await?.get_room(GetRoomRequest { name: ROOM.into(), ..Default::default() }).await?;
    let unverified = fixture.provider.run(login(false)).await?;
    assert_eq!(fixture.refusal(&unverified).await?, Some(TokenInvalid));
    Ok(())
}

async fn token_with_wrong_claims_is_refused(fixture: &mut Fixture) -> Result<()> {
    let rows = [
        (json!({"groups": ["staff"], "aud": "urn:another:service"}), TokenInvalid),
        (json!({"groups": ["staff"], "exp": 1}), TokenExpired),
        (json!({"groups": ["guests"]}), ScopeMissing),
    ];
    for (claims, reason) in rows {
        let token = fixture.provider.access_token("RS256", claims.clone()).await?;
        assert_eq!(fixture.refusal(&token).await?, Some(reason), "{claims}");
    }
    Ok(())
}

async fn token_without_an_asymmetric_signature_is_refused(fixture: &mut Fixture) -> Result<()> {
    let genuine = fixture.staff_token("RS256", "ada").await?;
    let kid = jsonwebtoken::decode_header(&genuine)?.kid;
    let claims: Value = jsonwebtoken::dangerous::insecure_decode_claims(&genuine)?;
    let parts = [&json!({"alg": "none", "kid": kid}), &claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string()));
    assert_eq!(fixture.refusal(&format!("{}.", parts.join("."))).await?, Some(TokenInvalid), "alg: none");

    let public_key = fixture.provider.run(json!({"command": "publicKey"})).await?;
    let header = Header { kid, ..Header::new(Algorithm::HS256) };
    let symmetric = jsonwebtoken::encode(&header, &claims, &EncodingKey::from_secret(public_key.as_bytes())?)?;
    assert_eq!(fixture.refusal(&symmetric).await?, Some(TokenInvalid), "HS256 with the public key");
    Ok(())
}

async fn new_key_is_accepted_and_the_replaced_key_is_refused(fixture: &mut Fixture) -> Result<()> {
    // Get a token with the old key, but do not use it before the key is rotated. The gateway would cache the token as
    // verified, and still accept it afterwards.
    let old = fixture.staff_token("ES256", "ada").await?;
    fixture.provider.run(json!({"command": "rotateKey"})).await?;
    let new = fixture.staff_token("ES256", "ada").await?;
    assert_eq!(fixture.refusal(&new).await?, None);
    assert_eq!(fixture.refusal(&old).await?, Some(TokenInvalid));
    Ok(())
}

async fn provider_outage_refuses_only_tokens_with_uncached_keys(fixture: &mut Fixture) -> Result<()> {
    fixture.provider.run(json!({"command": "beginOutage"})).await?;
    fixture.provider.run(json!({"command": "rotateKey"})).await?;
    let with_unknown_key = fixture.staff_token("ES256", "ada").await?;
    assert_eq!(fixture.refusal(&with_unknown_key).await?, Some(ProviderUnavailable));
    let with_known_key = fixture.staff_token("RS256", "ada").await?;
    assert_eq!(fixture.refusal(&with_known_key).await?, None);
    fixture.provider.run(json!({"command": "endOutage"})).await?;
    assert_eq!(fixture.refusal(&with_unknown_key).await?, None);
    Ok(())
}

async fn check_revoking_a_token_leaves_the_users_other_tokens_valid(fixture: &mut Fixture) -> Result<()> {
    let token = fixture.staff_token("RS256", "bob").await?;
    let stream = open_stream(fixture, &token).await?;
    let request = RevokeTokenRequest { parent: PROJECT.into(), token: token.clone(), ..Default::default() };
    fixture.operator.revoke_token(request).await?;
    expect_revocation(stream).await?;
    assert_eq!(fixture.refusal(&token).await?, Some(TokenRevoked));
    let next = fixture.staff_token("RS256", "bob").await?;
    assert_eq!(fixture.refusal(&next).await?, None);
    Ok(())
}

async fn revoked_participant_is_refused_until_restored(fixture: &mut Fixture) -> Result<()> {
    let token = fixture.staff_token("RS256", "eve").await?;
    let stream = open_stream(fixture, &token).await?;
    let (parent, participant) = (PROJECT.to_owned(), "sso:eve".to_owned());
    let request =
        RevokeParticipantRequest { parent: parent.clone(), participant: participant.clone(), keep_made: false };
    fixture.operator.revoke_participant(request).await?;
    expect_revocation(stream).await?;
    let next = fixture.staff_token("RS256", "eve").await?;
    assert_eq!(fixture.refusal(&next).await?, Some(TokenRevoked));
    fixture.operator.restore_participant(RestoreParticipantRequest { parent, participant }).await?;
    assert_eq!(fixture.refusal(&token).await?, None);
    Ok(())
}

async fn deleting_the_provider_ends_an_open_stream(fixture: &mut Fixture) -> Result<()> {
    let token = fixture.staff_token("RS256", "ada").await?;
    let stream = open_stream(fixture, &token).await?;
    fixture
        .operator
        .delete_identity_provider(DeleteIdentityProviderRequest { name: SERVICES.into(), etag: String::new() })
        .await?;
    expect_revocation(stream).await?;
    assert_eq!(fixture.refusal(&token).await?, Some(TokenInvalid));
    Ok(())
}

/// Opens a stream and waits for its first response, which proves that the gateway has accepted the token.
async fn open_stream(fixture: &Fixture, token: &str) -> Result<EventStream<FollowMessagesRequest>> {
    let request = FollowMessagesRequest { parent: ROOM.into(), ..Default::default() };
    let mut stream = fixture.client(token).await?.follow_messages(request).await?;
    timeout(READY_WITHIN, stream.next()).await?.context("the stream ended at once")??;
    Ok(stream)
}

async fn expect_revocation(mut stream: EventStream<FollowMessagesRequest>) -> Result<()> {
    let first_error = async {
        loop {
            if let Err(error) = stream.next().await? {
                return Some(error);
            }
        }
    };
    let error = timeout(REVOKED_WITHIN, first_error).await.context("the stream is still open")?;
    let error = error.context("the stream ended without an error")?;
    ensure!(error.reason == Some(TokenRevoked), "the stream ended with {error}");
    Ok(())
}
