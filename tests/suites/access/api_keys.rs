//! Tests rotating API keys, confining a key to its project, and tokens that users sign themselves with a key.

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use conclave_proto::codec::MessageCodec;
use conclave_proto::methods::Call;
use conclave_proto::v1::ErrorReason::{KeyNotFound, ScopeMissing, SecretNotFound, TokenInvalid, TokenRevoked};
use conclave_proto::v1::*;
use conclave_tests::claims::within;
use futures::StreamExt;
use http::uri::PathAndQuery;
use jsonwebtoken::{EncodingKey, Header};
use serde_json::json;
use tokio::sync::oneshot;
use tonic::transport::Endpoint;

use crate::access::fixture::{Fixture, OTHER_PROJECT, PROJECT, create_key, refused, seconds, strings};
use crate::access::signer::Signer;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn api_keys_can_be_rotated_can_sign_tokens_and_cannot_reach_other_projects() -> Result<()> {
    within(async {
        let fixture = Fixture::start(1).await?;
        rotated_key_works_until_its_grace_period_ends(&fixture).await.context("rotation")?;
        request_sent_after_the_revocation_of_its_key_is_refused(&fixture).await.context("late request")?;
        project_key_cannot_manage_operator_keys(&fixture).await.context("operator keys")?;
        key_cannot_reach_another_project(&fixture).await.context("another project")?;
        check_grants_of_handmade_token(&fixture).await.context("ck_ key")?;
        meshagent_key_signs_unexpiring_tokens(&fixture).await.context("ma- key")?;
        fixture.finish()
    })
    .await
}

async fn rotated_key_works_until_its_grace_period_ends(fixture: &Fixture) -> Result<()> {
    let owner = fixture.user(&fixture.key).await?;
    let old = create_key(&owner, ApiKeyFormat::Conclave).await?;
    let create = request!(CreateTokenRequest { parent: PROJECT, participant: "ada" });
    let old_token = fixture.user(&old.text).await?.create_token(create).await?.token;
    let rotate = |overlap_seconds| {
        owner.rotate_api_key(request!(RotateApiKeyRequest { name: &old.name, overlap: seconds(overlap_seconds) }))
    };

    let rotated = rotate(600).await?;
    for credential in [&old.text, &old_token, &rotated.key] {
        fixture.caller(credential).await?;
    }
    let end = rotated.previous.and_then(|key| key.end_time).context("the old key has no end")?;
    let later_end = rotate(6_000).await?.previous.and_then(|key| key.end_time);
    ensure!(later_end == Some(end), "a second rotation moved the end from {end} to {later_end:?}");

    rotate(0).await?;
    refused(fixture.caller(&old.text).await, TokenRevoked)?;
    refused(fixture.caller(&old_token).await, TokenRevoked)?;
    refused(rotate(600).await, KeyNotFound)?;
    fixture.caller(&rotated.key).await?;

    let listed = owner.list_api_keys(request!(ListApiKeysRequest { parent: PROJECT })).await?;
    ensure!(listed.api_keys.iter().all(|key| key.ended == (key.name == old.name)), "{listed:?}");
    ensure!(!format!("{listed:?}").contains(&Signer::from_key(&rotated.key)?.secret), "the list has a key's secret");
    Ok(())
}

/// Starts a call while its key is valid, but sends the request message only after the key was revoked.
async fn request_sent_after_the_revocation_of_its_key_is_refused(fixture: &Fixture) -> Result<()> {
    let owner = fixture.user(&fixture.key).await?;
    let key = create_key(&owner, ApiKeyFormat::Conclave).await?;
    let (send_message, message) = oneshot::channel::<CreateApiKeyRequest>();
    let mut call = tonic::Request::new(futures::stream::once(message).filter_map(|message| async { message.ok() }));
    call.metadata_mut().insert("authorization", format!("Bearer {}", key.text).parse()?);
    let mut grpc = tonic::client::Grpc::new(Endpoint::from_shared(fixture.cluster.address())?.connect().await?);
    grpc.ready().await?;
    let path = PathAndQuery::from_static(CreateApiKeyRequest::METHOD.path);
    let answer = grpc.client_streaming::<_, _, CreateApiKeyResponse, _>(call, path, MessageCodec::default());
    let revoke_then_send = async {
        // Make an unrelated call first. It gives the gateway time to accept the headers of the open `CreateApiKey` call
        // before the key is revoked.
        fixture.caller(&key.text).await?;
        owner.revoke_api_key(request!(RevokeApiKeyRequest { name: &key.name })).await?;
        // The gateway may have ended the call already.
        let _ = send_message.send(request!(CreateApiKeyRequest { parent: PROJECT }));
        anyhow::Ok(())
    };
    let (answer, revoked) = tokio::join!(answer, revoke_then_send);
    revoked?;
    refused(answer.map(|_| "a new key").map_err(Into::into), TokenRevoked)
}

async fn project_key_cannot_manage_operator_keys(fixture: &Fixture) -> Result<()> {
    let owner = fixture.user(&fixture.key).await?;
    let create = request!(CreateApiKeyRequest { parent: PROJECT, operator: true });
    refused(owner.create_api_key(create.clone()).await, ScopeMissing)?;
    let created = fixture.user(&fixture.operator_token).await?.create_api_key(create).await?;
    let name = &created.api_key.context("no description of the key")?.name;
    refused(owner.rotate_api_key(request!(RotateApiKeyRequest { name: name })).await, ScopeMissing)?;
    refused(owner.revoke_api_key(request!(RevokeApiKeyRequest { name: name })).await, ScopeMissing)?;

    ensure!(fixture.caller(&created.key).await?.operator && !fixture.caller(&fixture.key).await?.operator);
    fixture.user(&created.key).await?.list_api_keys(request!(ListApiKeysRequest { parent: OTHER_PROJECT })).await?;
    // A token that is signed with an operator's API key does not get operator rights.
    let token = Signer::from_key(&created.key)?.sign(json!({}))?;
    refused(fixture.user(&token).await?.list_projects(ListProjectsRequest {}).await, ScopeMissing)
}

async fn key_cannot_reach_another_project(fixture: &Fixture) -> Result<()> {
    let owner = fixture.user(&fixture.key).await?;
    let rival = fixture.user(&fixture.other_key).await?;
    let signer = Signer::from_key(&fixture.key)?;
    // `rival` tries to reach a key of `owner`, by using that key's id under its own project.
    let name = &format!("{OTHER_PROJECT}/apiKeys/{}", signer.key_id);
    refused(rival.rotate_api_key(request!(RotateApiKeyRequest { name: name })).await, KeyNotFound)?;
    refused(rival.revoke_api_key(request!(RevokeApiKeyRequest { name: name })).await, KeyNotFound)?;

    let token = signer.sign(json!({"name": "grace"}))?;
    let token_id = fixture.caller(&token).await?.token_id;
    rival.revoke_token(request!(RevokeTokenRequest { parent: OTHER_PROJECT, token_id: token_id })).await?;
    rival
        .revoke_participant(request!(RevokeParticipantRequest { parent: OTHER_PROJECT, participant: "grace" }))
        .await?;
    fixture.caller(&token).await.context("another project's revocations ended the token")?;

    let room = "rooms/same-name";
    let secret = &format!("{room}/secrets/password");
    for client in [&owner, &rival] {
        client.create_room(request!(CreateRoomRequest { name: room })).await?;
    }
    owner.put_secret(request!(PutSecretRequest { name: secret, value: "ours" })).await?;
    refused(rival.get_secret(request!(GetSecretRequest { name: secret })).await, SecretNotFound)?;
    rival.put_secret(request!(PutSecretRequest { name: secret, value: "theirs" })).await?;
    rival.delete_room(request!(DeleteRoomRequest { name: room })).await?;
    ensure!(owner.get_secret(request!(GetSecretRequest { name: secret })).await?.value == "ours");
    Ok(())
}

async fn check_grants_of_handmade_token(fixture: &Fixture) -> Result<()> {
    let signer = Signer::from_key(&fixture.key)?;
    let grants = json!([
        {"name": "room", "scope": "same-name"},
        {"name": "api", "scope": {"queues": {"send": ["jobs"], "receive": [], "list": false}}},
    ]);
    let token = signer.sign(json!({"grants": grants}))?;
    let caller = fixture.caller(&token).await?;
    ensure!(caller.credential() == CredentialKind::Token && caller.expire_time.is_some(), "{caller:?}");
    ensure!(caller.project == PROJECT && caller.participant == "ada" && caller.room == "rooms/same-name", "{caller:?}");
    ensure!(caller.scopes == ["queues.send=jobs"], "{caller:?}");
    ensure!(caller.source == format!("{PROJECT}/apiKeys/{}", signer.key_id), "{caller:?}");

    let client = fixture.user(&token).await?;
    let item = request!(NewItem { body: "job" });
    let send =
        |queue| request!(SendItemsRequest { parent: format!("{}/queues/{queue}", caller.room), items: [item.clone()] });
    client.send_items(send("jobs")).await?;
    refused(client.send_items(send("other")).await, ScopeMissing)?;
    refused(fixture.caller(&signer.sign(json!({"exp": null}))?).await, TokenInvalid)
}

async fn meshagent_key_signs_unexpiring_tokens(fixture: &Fixture) -> Result<()> {
    let operator = fixture.user(&fixture.operator_token).await?;
    let key = create_key(&operator, ApiKeyFormat::Meshagent).await?;
    let mut parts = key.text.strip_prefix("ma-").context("not an ma- key")?.splitn(3, '-');
    let key_id = uuid_from_meshagent_id(parts.next().context("no key id")?)?;
    let project_uuid = uuid_from_meshagent_id(parts.next().context("no project id")?)?;
    let secret = parts.next().context("no secret")?;
    ensure!(key.name == format!("{PROJECT}/apiKeys/{key_id}"), "{} has another id than {key_id}", key.name);
    let projects = operator.list_projects(ListProjectsRequest {}).await?.projects;
    ensure!(projects.iter().any(|project| project.name == PROJECT && project.uuid == project_uuid), "{projects:?}");

    let api = json!({
        "queues": {"send": ["jobs"]},
        "storage": {"paths": [{"path": "reports/", "read_only": true}]},
        "agents": {"allowed_toolkits": ["search"]},
        "livekit": {},
    });
    let grants = json!([
        {"name": "room", "scope": "same-name"},
        {"name": "role", "scope": "agent"},
        {"name": "api", "scope": api},
    ]);
    let claims = json!({"name": "helper", "sub": project_uuid, "kid": key_id, "version": "0.6.0", "grants": grants});
    let token = jsonwebtoken::encode(&Header::default(), &claims, &EncodingKey::from_secret(secret.as_bytes())?)?;
    let mut caller = fixture.caller(&token).await?;
    caller.scopes.sort();
    let scopes = [
        "calls.call=search",
        "calls.serve",
        "files.read=reports",
        "files.read=reports/*",
        "queues.list",
        "queues.receive",
        "queues.send=jobs",
    ];
    let mut expected = request!(Caller { project: PROJECT, participant: "helper", role: "agent", source: &key.name });
    expected.set_credential(CredentialKind::Token);
    expected.room = "rooms/same-name".to_owned();
    expected.scopes = strings(&scopes);
    expected.token_id = caller.token_id.clone();
    ensure!(caller == expected && caller.token_id.len() == 32, "{caller:?}");

    let caller = fixture.caller(&key.text).await?;
    ensure!(caller.credential() == CredentialKind::ApiKey && caller.source == key.name, "{caller:?}");
    ensure!(caller.project == PROJECT && caller.participant == format!("key-{}", &key_id[..8]), "{caller:?}");
    ensure!(
        caller.scopes == ["admin", "keys", "purge", "secrets"] && caller.room.is_empty() && !caller.operator,
        "{caller:?}"
    );
    Ok(())
}

/// Converts an id from an API key in MeshAgent's format (prefix `ma-`) to a UUID. The id is URL-safe base64 without
/// padding, with `.` in place of `-`.
fn uuid_from_meshagent_id(id: &str) -> Result<String> {
    let bytes = BASE64_URL_SAFE_NO_PAD.decode(id.replace('.', "-"))?;
    let digits = format!("{:032x}", u128::from_be_bytes(bytes[..].try_into()?));
    Ok([&digits[..8], &digits[8..12], &digits[12..16], &digits[16..20], &digits[20..]].join("-"))
}
