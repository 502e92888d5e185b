//! Keeps each secret with all its versions as JSON, in one encrypted secret of the project's system room.
//! The crate `services` reads this form too.

use std::collections::BTreeMap;

use conclave_edge::{last_path_segment, to_json};
use conclave_proto::v1::{DeleteSecretRequest, GetSecretRequest, ListSecretsRequest, PutSecretRequest};
use conclave_types::limits::MAX_SECRET_BYTES;
use futures::FutureExt;
use futures::future::try_join_all;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::login::uuid_of;
use crate::records::{CONCURRENT_READS, optional};
use crate::rest::{Failure, Request, Result, service_accounts};

#[derive(Default, Serialize, Deserialize)]
pub struct Secret {
    pub id: String,
    pub name: String,
    pub r#type: String,
    pub http_only: bool,
    pub metadata: Map<String, Value>,
    pub annotations: Map<String, Value>,
    pub created_at: String,
    pub updated_at: String,
    pub is_pull_secret: bool,
    pub current_version_id: Option<String>,
    /// Also counts the deleted versions.
    pub version_count: u64,
    pub versions: Vec<Value>,
    /// The value of each version, as base64.
    pub values: BTreeMap<String, String>,
    #[serde(skip)]
    pub stored_version: u64,
}

pub struct Owner<'a> {
    request: &'a Request,
    /// The start of the resource names.
    prefix: String,
    /// The field that names the owner, and its value.
    field: (&'static str, String),
}

impl Owner<'_> {
    pub async fn of(request: &Request) -> Result<Owner<'_>> {
        let user = last_path_segment(&request.account.caller.source);
        let (folder, field) = match service_accounts::in_path(request).await? {
            Some(account) => (format!("accounts/{}", account.key), ("owner_service_account_id", account.id)),
            None => (format!("users/{user}"), ("owner_user_id", user)),
        };
        Ok(Owner { request, prefix: format!("{}/secrets/{folder}/", request.records().room.path()), field })
    }

    pub async fn all(&self) -> Result<Vec<Secret>> {
        let room = self.request.records().room;
        let listed = Box::pin(room.call(ListSecretsRequest { parent: room.path() })).await?.secrets;
        let ids: Vec<_> = listed.iter().filter_map(|secret| secret.name.strip_prefix(&self.prefix)).collect();
        let mut secrets = Vec::new();
        for batch in ids.chunks(CONCURRENT_READS) {
            let reads: Vec<_> = batch.iter().map(|id| self.read(id).boxed()).collect();
            secrets.extend(try_join_all(reads).await?.into_iter().flatten());
        }
        Ok(secrets)
    }

    pub async fn read(&self, id: &str) -> Result<Option<Secret>> {
        let found = optional(
            Box::pin(self.request.records().room.call(GetSecretRequest { name: self.prefix.clone() + id })).await,
        )?;
        Ok(found.and_then(|found| {
            Some(Secret { stored_version: found.secret?.version, ..serde_json::from_slice(&found.value).ok()? })
        }))
    }

    /// Fails if the secret has changed since it was read. Returns its description.
    pub async fn write(&self, mut secret: Secret) -> Result<Value> {
        secret.updated_at = self.request.now();
        let value = to_json(&secret);
        if value.len() > MAX_SECRET_BYTES {
            let limit = format!("a secret has at most {MAX_SECRET_BYTES} bytes with all its versions as base64");
            return Err(Failure::invalid(format!("{limit}: delete old versions")));
        }
        let put = PutSecretRequest {
            name: self.prefix.clone() + &secret.id,
            value: value.into(),
            if_version: Some(secret.stored_version),
            ..Default::default()
        };
        Box::pin(self.request.records().room.call(put)).await?;
        Ok(self.describe(&secret))
    }

    pub async fn delete(&self, secret: &Secret) -> Result<()> {
        let delete = DeleteSecretRequest { name: self.prefix.clone() + &secret.id, ..Default::default() };
        Ok(Box::pin(self.request.records().room.call(delete)).await.map(drop)?)
    }

    /// Has no value.
    pub fn describe(&self, secret: &Secret) -> Value {
        json!({
            "id": secret.id,
            "project_id": uuid_of(&self.request.project),
            self.field.0: self.field.1,
            "name": secret.name,
            "type": secret.r#type,
            "http_only": secret.http_only,
            "metadata": secret.metadata,
            "annotations": secret.annotations,
            "current_version_id": secret.current_version_id,
            "created_at": secret.created_at,
            "updated_at": secret.updated_at,
        })
    }
}
