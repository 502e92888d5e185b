//! Handlers of `SecretService`. A value is encrypted here before it is proposed, and decrypted only for a response.

use conclave_auth::SecretIdentity;
use conclave_auth::root_key::NONCE_BYTES;
use conclave_proto::resource::SecretPath;
use conclave_proto::time::timestamp;
use conclave_proto::v1::{self, ErrorReason};
use conclave_room::operation::{DeleteSecret, PutSecret};
use conclave_room::{EncryptedSecret, Outcome, SecretDescription};
use conclave_types::limits::MAX_SECRET_BYTES;
use conclave_types::{EntryKey, Revision};

use super::context::Context;
use super::handler::{Admission, Handler, read, write};
use super::target::{Room, SecretName};
use crate::faults::Fault;

use crate::shard::broken;

impl Handler for v1::PutSecretRequest {
    type Target = SecretName;

    async fn admit(self, ctx: &Context, SecretName(name): SecretName) -> Admission<Self> {
        if self.value.len() > MAX_SECRET_BYTES {
            return Err(Fault::too_large("value", MAX_SECRET_BYTES, self.value.len()));
        }
        let mut nonce = [0; NONCE_BYTES];
        getrandom::fill(&mut nonce).map_err(|_| Fault::internal("randomness"))?;
        let operation = PutSecret {
            room: ctx.room,
            value: EncryptedSecret(ctx.root_key.encrypt_secret(place(ctx, &name), nonce, &self.value).into()),
            name,
            writer: ctx.claims.participant.clone(),
            if_version: self.if_version.map(Revision),
        };
        write(operation, |_, outcome| match outcome {
            Outcome::SecretPut { revision } => Ok(v1::PutSecretResponse { revision: revision.0, version: revision.0 }),
            other => Err(Self::fault(other)),
        })
    }
}

impl Handler for v1::GetSecretRequest {
    type Target = SecretName;

    async fn admit(self, ctx: &Context, SecretName(name): SecretName) -> Admission<Self> {
        read(ctx, |ctx| async move {
            let (tables, revision) = ctx.linearizable_snapshot().await?;
            let found = conclave_room::read::secret(&tables, ctx.shard.id(), ctx.room, &name).map_err(broken)?;
            let (description, EncryptedSecret(encrypted)) = found.ok_or_else(|| {
                Fault::new(ErrorReason::SecretNotFound, format!("the room has no secret with the name {name}"))
            })?;
            let value = ctx.root_key.decrypt_secret(place(&ctx, &name), &encrypted);
            let value = value.ok_or_else(|| Fault::internal("the decryption of a stored secret"))?.into();
            Ok(v1::GetSecretResponse { revision: revision.0, secret: Some(describe(&ctx, name, description)), value })
        })
    }
}

impl Handler for v1::DeleteSecretRequest {
    type Target = SecretName;

    async fn admit(self, ctx: &Context, SecretName(name): SecretName) -> Admission<Self> {
        let operation = DeleteSecret { room: ctx.room, name, if_version: self.if_version.map(Revision) };
        write(operation, |_, outcome| match outcome {
            Outcome::SecretDeleted { revision, existed } => {
                Ok(v1::DeleteSecretResponse { revision: revision.0, existed })
            }
            other => Err(Self::fault(other)),
        })
    }
}

impl Handler for v1::ListSecretsRequest {
    type Target = Room;

    async fn admit(self, ctx: &Context, _: Room) -> Admission<Self> {
        read(ctx, |ctx| async move {
            let (tables, revision) = ctx.linearizable_snapshot().await?;
            let all = conclave_room::read::secrets(&tables, ctx.shard.id(), ctx.room).map_err(broken)?;
            let readable = all.into_iter().filter(|(name, _)| ctx.claims.may_read_secret(name));
            let secrets = readable.map(|(name, description)| describe(&ctx, name, description)).collect();
            Ok(v1::ListSecretsResponse { revision: revision.0, secrets })
        })
    }
}

fn place<'a>(ctx: &'a Context, name: &'a EntryKey) -> SecretIdentity<'a> {
    SecretIdentity { project: &ctx.claims.project, room: ctx.room, name }
}

fn describe(ctx: &Context, name: EntryKey, description: SecretDescription) -> v1::Secret {
    v1::Secret {
        name: SecretPath { room: ctx.room_name.clone(), name }.to_string(),
        version: description.version.0,
        update_time: Some(timestamp(description.update_time)),
        updated_by: description.updated_by.to_string(),
    }
}
