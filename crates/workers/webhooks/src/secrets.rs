//! Keeps each webhook's secret encrypted in the system room, under the webhook's uid.
//!
//! No commit spans a record and a secret. A secret is written after its record and deleted before it, so an interrupted
//! call leaves only a visible webhook that accepts and sends nothing.

use conclave_edge::{Room, refusal};
use conclave_proto::status::ApiError;
use conclave_proto::v1::{DeleteSecretRequest, ErrorReason, GetSecretRequest, PutSecretRequest};
use conclave_records::Result;
use conclave_records::fields::{check_size, invalid};
use conclave_records::restore::Place;

use crate::standard;

pub const MISSING: &str = "the webhook has no secret: set one with an update";
const MAX_BYTES: usize = 256;

/// The form that a secret must have.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Form {
    Standard,
    Text,
}

/// Returns the client's secret, or a random one in place of an empty one.
pub fn choose(given: String, form: Form) -> Result<String> {
    if !given.is_empty() {
        return check(&given, form).map(|()| given);
    }
    let mut random = [0; 24];
    getrandom::fill(&mut random).map_err(|_| refusal(ApiError::internal("a random secret")))?;
    Ok(match form {
        Form::Standard => standard::secret_of(&random),
        Form::Text => hex::encode(random),
    })
}

/// Checks a client's secret. An empty one passes.
pub fn check(secret: &str, form: Form) -> Result<()> {
    check_size("secret", MAX_BYTES, secret.len())?;
    if form == Form::Standard && !secret.is_empty() && standard::key_of(secret).is_none() {
        return Err(invalid("secret", "must be whsec_ and 24 to 64 bytes in base64"));
    }
    Ok(())
}

/// Stores a secret, unless it is empty.
pub async fn put(room: &Room, uid: &str, secret: &str) -> Result<()> {
    if secret.is_empty() {
        return Ok(());
    }
    let request = PutSecretRequest { name: name(room, uid), value: secret.to_owned().into(), ..Default::default() };
    Box::pin(room.call(request)).await.map(drop)
}

pub async fn get(room: &Room, uid: &str) -> Result<Option<String>> {
    match Box::pin(room.call(GetSecretRequest { name: name(room, uid) })).await {
        Err(error) if error.reason == Some(ErrorReason::SecretNotFound) => Ok(None),
        found => Ok(String::from_utf8(found?.value.to_vec()).ok()),
    }
}

/// Returns the same uid to each attempt of a restore, which thus finds the secret of an interrupted one.
pub fn restored_uid(saved: &str, to: &Place) -> String {
    uuid::Uuid::from_u128(xxhash_rust::xxh3::xxh3_128(format!("{saved} {} {}", to.project, to.room_uid).as_bytes()))
        .to_string()
}

/// Copies a secret between two pairs of a room and a uid, and then creates its record, which marks the copy as done.
pub async fn restore_with(
    from: (&Room, &str),
    to: (&Room, &str),
    record: impl Future<Output = Result<()>>,
) -> Result<()> {
    put(to.0, to.1, &get(from.0, from.1).await?.unwrap_or_default()).await?;
    let created = record.await;
    if created.as_ref().is_err_and(|error| error.reason == Some(ErrorReason::RecordLimit)) {
        delete(to.0, to.1).await?;
    }
    created
}

/// Deletes a secret and its record. A deletion with an etag can be refused, so there the record goes first.
pub async fn delete_with(room: &Room, uid: &str, etag: &str, record: impl Future<Output = Result<()>>) -> Result<()> {
    if etag.is_empty() {
        delete(room, uid).await?;
        record.await
    } else {
        record.await?;
        delete(room, uid).await
    }
}

/// Moves a secret between a system room and its shelf in the trash, so that only webhooks in use take places.
pub async fn transfer(from: &Room, to: &Room, uid: &str) -> Result<()> {
    let Some(secret) = get(from, uid).await? else { return Ok(()) };
    match put(to, uid, &secret).await {
        // The webhook then comes back with the state of [`MISSING`].
        Err(error) if error.reason == Some(ErrorReason::SecretLimit) => {
            tracing::info!(project = &*to.actor.project, uid, %error, "secret of a deleted room's webhook was not kept");
        }
        stored => stored?,
    }
    delete(from, uid).await
}

pub async fn delete(room: &Room, uid: &str) -> Result<()> {
    Box::pin(room.call(DeleteSecretRequest { name: name(room, uid), ..Default::default() })).await.map(drop)
}

fn name(room: &Room, uid: &str) -> String {
    format!("{}/secrets/{uid}", room.path())
}
