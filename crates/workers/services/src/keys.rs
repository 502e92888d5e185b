//! Gives a service with `api_key` a key of the project, which ends with the service's tokens.
//!
//! The key is a secret `SERVICE_NAME/TOKEN_EPOCH` of the system room `services`. It is stored before any container gets
//! it, and revoked before it is deleted.

use conclave_auth::api_key;
use conclave_edge::Room;
use conclave_proto::v1::{self, ApiKeyFormat, ErrorReason, Service};
use conclave_records::{Result, Store};

use crate::records::{self, SERVICES};
use crate::supervise::unless_gone;

const MAX_NAME_BYTES: usize = 128;

/// Returns the service's key. Replaces one that a person has revoked.
pub async fn provision(store: &Store<Service>, service: &Service, title: &str) -> Result<String> {
    let room = &store.room;
    let name = format!("{}/secrets/{}/{}", room.path(), service.name, service.token_epoch);
    let (stored, version) = read(room, &name).await?;
    if version != 0 {
        match Box::pin(room.actor.edge.authenticate(&stored)).await {
            Err(error)
                if matches!(
                    error.reason,
                    Some(ErrorReason::TokenRevoked | ErrorReason::TokenInvalid | ErrorReason::TokenExpired)
                ) =>
            {
                revoke(room, &stored).await?
            }
            verified => return verified.map(|_| stored),
        }
    }
    let mut display_name = format!("{title} (for {})", service.name);
    display_name.truncate(display_name.floor_char_boundary(MAX_NAME_BYTES));
    let request = v1::CreateApiKeyRequest {
        parent: format!("projects/{}", room.actor.project),
        display_name,
        format: ApiKeyFormat::Meshagent.into(),
        // Starts in several rooms, and one that is repeated, get the same key.
        request_id: format!("{}-{version}", service.token_epoch),
        ..Default::default()
    };
    let key = Box::pin(room.actor.call(request)).await?.key;
    let put = v1::PutSecretRequest {
        name: name.clone(),
        value: key.clone().into(),
        if_version: Some(version),
        ..Default::default()
    };
    if let Err(error) = Box::pin(room.call(put)).await
        && read(room, &name).await?.0 != key
    {
        return Err(error);
    }
    // The service may have ended meanwhile.
    Box::pin(revoke_ended(store, SERVICES.parse(&service.name)?.room)).await.map(|()| key)
}

/// Revokes the keys of a room's services that were deleted, paused or changed. `-` stands for the project's services.
pub async fn revoke_ended(store: &Store<Service>, of_room: &str) -> Result<()> {
    let room = &store.room;
    let prefix = format!("{}/secrets/{}", room.path(), records::name(of_room, ""));
    for secret in unless_gone(Box::pin(room.actor.call(v1::ListSecretsRequest { parent: room.path() })).await)?.secrets
    {
        let Some((id, epoch)) = secret.name.strip_prefix(&prefix).and_then(|rest| rest.split_once('/')) else {
            continue;
        };
        if store.get(&records::name(of_room, id)).await?.is_none_or(|service| service.value.token_epoch != epoch) {
            let (key, version) = read(room, &secret.name).await?;
            revoke(room, &key).await?;
            Box::pin(room.call(v1::DeleteSecretRequest {
                name: secret.name,
                if_version: Some(version),
                ..Default::default()
            }))
            .await?;
        }
    }
    Ok(())
}

async fn revoke(room: &Room, key: &str) -> Result<()> {
    let Some(parts) = api_key::split(key) else { return Ok(()) };
    let name = format!("projects/{}/apiKeys/{}", room.actor.project, parts.kid);
    // Nobody has asked for this revocation, so it ends nothing else.
    match Box::pin(room.actor.call(v1::RevokeApiKeyRequest { name, keep_made: true })).await {
        Err(error) if error.reason != Some(ErrorReason::KeyNotFound) => Err(error),
        _ => Ok(()),
    }
}

/// Returns a key and its version, which is 0 if there is none.
async fn read(room: &Room, name: &str) -> Result<(String, u64)> {
    let found = match Box::pin(room.call(v1::GetSecretRequest { name: name.into() })).await {
        Err(error) if error.reason == Some(ErrorReason::SecretNotFound) => Default::default(),
        found => found?,
    };
    Ok((String::from_utf8_lossy(&found.value).into_owned(), found.secret.unwrap_or_default().version))
}
