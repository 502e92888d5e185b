//! Signs participant tokens for an edge, which never sees the keys.

use std::sync::Arc;

use conclave_auth::issue_time::ISSUED_CLAIM;
use conclave_client::ClientError;
use serde_json::Value;

use crate::{Edge, unavailable};

/// Takes a project, the id of one of its keys, and claims. Returns `None` if the project has no such key.
pub type TokenSigner = Arc<dyn Fn(&str, &str, &Value) -> Option<String> + Send + Sync>;

impl Edge {
    /// Returns a token that every gateway accepts until the key `kid` is revoked. The edge must itself check that its
    /// caller may hand out the name and the permissions in `claims`.
    pub async fn sign_token(&self, project: &str, kid: &str, claims: &Value) -> Result<String, ClientError> {
        let mut claims = claims.clone();
        claims[ISSUED_CLAIM] = self.now_ms().into();
        let token = (self.0.environment.signer)(project, kid, &claims);
        let token = token.ok_or_else(|| unavailable("this gateway does not know the signing key"))?;
        self.authenticate(&token).await?;
        Ok(token)
    }
}
