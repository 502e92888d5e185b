//! Verifies a credential of any kind.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;

use conclave_auth::api_key::{self, ApiKeyParts};
use conclave_auth::delegation::delegators_of;
use conclave_auth::issued_for::{IssuedFor, time_of_iat};
use conclave_auth::token::{Unverified, unverified_claims};
use conclave_auth::{AccessibleRooms, Claims, NEVER, Rights, Role, RoomKeyId, RootKey, TokenId, issue_time};
use conclave_cluster::{ClusterTable, ClusterToken};
use conclave_oidc::{AudienceLog, UnverifiedToken};
use conclave_proto::status::ApiError;
use conclave_proto::v1::{ApiKeyFormat, ErrorReason, IdentityProvider};
use conclave_types::{ProjectId, Timestamp};
use parking_lot::Mutex;
use serde_json::json;
use tokio::sync::Semaphore;

use crate::cache::{Cache, Entry};
use crate::signing_keys::{OPERATOR_TOKEN_KID, SigningKeys, secret_name};
use crate::{Bounds, Credential, Identity};

/// Maximum size of a credential. The limit is sized for tokens from identity providers, the largest kind of credential.
pub(crate) const MAX_CREDENTIAL_BYTES: usize = 16 << 10;
/// Time after which the token of an identity provider is verified again, because the provider may withdraw its key.
const PROVIDER_TOKEN_CACHED_MS: u64 = 60_000;
/// Maximum number of calls that may wait at once while the public keys of identity providers are fetched. An attacker
/// can cause such a wait with a forged token that names an unknown key. Without this limit, the attacker's calls could
/// use up the gateway's limit on concurrent calls.
const MAX_WAITING_CALLS: usize = 256;

/// Verifies the credentials of one cluster, and caches the results.
pub struct Verifier {
    cluster_token: ClusterToken,
    /// The name that a participant token's `aud` must contain if the token has one.
    audience: Option<String>,
    providers: conclave_oidc::Verifier,
    audience_log: AudienceLog,
    waiting: Semaphore,
    cache: Mutex<Cache>,
}

/// The result of verifying a credential.
#[derive(Debug)]
pub enum Verified {
    Caller(Arc<Identity>),
    /// A room key with a valid signature. The caller must still look up the key's participant and permissions in the
    /// key's room; see [`Identity::of_room_key`].
    RoomKey(RoomKeyId),
}

impl Verifier {
    pub fn new(cluster_token: ClusterToken, audience: Option<String>) -> Self {
        Verifier {
            cluster_token,
            audience,
            providers: conclave_oidc::Verifier::new(),
            audience_log: AudienceLog::default(),
            waiting: Semaphore::new(MAX_WAITING_CALLS),
            cache: Mutex::default(),
        }
    }

    /// Verifies a credential against `table`. An empty string counts as a missing credential. `now` is the wall clock.
    /// Waits only if the public keys of an identity provider must be fetched.
    pub async fn verify(&self, credential: &str, table: &ClusterTable, now: Timestamp) -> Result<Verified, ApiError> {
        if credential.is_empty() {
            return Err(ApiError::token_missing());
        }
        if credential.len() > MAX_CREDENTIAL_BYTES {
            return Err(ApiError::token_invalid());
        }
        // The cache only saves work. Revocations are checked on every call. If a cached credential fails that check, it
        // is verified from scratch, so the answer is the same as on a gateway that has not cached it.
        let cached = self.cache.lock().get(credential).filter(|entry| entry.cluster == table.cluster);
        if let Some(entry) = cached.filter(|entry| now < entry.until && entry.identity.check(table, now).is_ok()) {
            return Ok(Verified::Caller(entry.identity));
        }
        let root = self.cluster_token.keyring(table);
        if let Some(id) = RoomKeyId::verify(&root, credential) {
            return Ok(Verified::RoomKey(id));
        }
        let (identity, until) = if let Some(parts) = api_key::split(credential) {
            (verify_api_key(parts, table, &root).ok_or_else(ApiError::token_invalid)?, NEVER)
        } else if let Some(kid) = Unverified::read(credential).ok_or_else(ApiError::token_invalid)?.kid {
            let keys = SigningKeys { table, root: &root, audience: self.audience.as_deref() };
            (verify_token(credential, kid, &keys, now)?, NEVER)
        } else {
            let identity = Box::pin(self.verify_provider_token(credential, table, now)).await?;
            (identity, now.plus_ms(PROVIDER_TOKEN_CACHED_MS))
        };
        identity.check(table, now)?;
        let identity = Arc::new(identity);
        // An operator token or console token ends with its cluster token, which only the check of its signature notices.
        if !(identity.is_operator()
            && matches!(identity.credential, Credential::OperatorToken | Credential::Token { .. }))
        {
            self.cache.lock().insert(credential, Entry { identity: identity.clone(), until, cluster: table.cluster });
        }
        Ok(Verified::Caller(identity))
    }

    async fn verify_provider_token(
        &self,
        token: &str,
        table: &ClusterTable,
        now: Timestamp,
    ) -> Result<Identity, ApiError> {
        let (project, provider, settings) =
            find_provider_named_in_token(token, table).ok_or_else(|| self.report_unknown_provider(token, table))?;
        let mut verifying = pin!(self.providers.verify(token, project, settings, now));
        let (mut claims, rank) = match poll_fn(|context| Poll::Ready(verifying.as_mut().poll(context))).await {
            Poll::Ready(verified) => verified?,
            Poll::Pending => {
                let busy = ApiError::new(ErrorReason::ProviderUnavailable, "too many calls wait for public keys");
                let _waiting = self.waiting.try_acquire().map_err(|_| busy.with("issuer", &settings.issuer))?;
                verifying.await?
            }
        };
        let (provider, settings) = (provider.to_owned(), settings.clone());
        let credential = Credential::ProviderToken { provider, settings, id: TokenId::of(token), rank };
        // Only the standard claim counts, because users can often choose a provider's other claims.
        let iat = &unverified_claims(token)["iat"];
        let issued = issue_time::of(&json!({"iat": iat}));
        claims.issued_for = IssuedFor::of(&claims.rooms, time_of_iat(iat, now));
        Ok(Identity { claims: claims.into(), credential, bounds: Bounds { issued, ..Bounds::default() } })
    }

    /// Returns the error for a token that matches no provider. Only the log tells whether the issuer is known.
    fn report_unknown_provider(&self, token: &str, table: &ClusterTable) -> ApiError {
        let Some(token) = UnverifiedToken::parse(token) else { return ApiError::token_invalid() };
        let Some(issuer) = token.issuer() else { return ApiError::token_invalid() };
        if let Some(&(_, _, provider)) = table.access.providers_of_issuer(issuer).first() {
            self.audience_log.warn(&token, provider);
        }
        let message = "the token matches no identity provider: check the settings issuer, audience and audience_claim";
        ApiError::new(ErrorReason::TokenInvalid, message)
    }
}

/// Finds the identity provider that an unverified token names by its issuer and audience. Tries the values of `aud` in
/// their order, and then the providers that read the audience from another claim.
pub(crate) fn find_provider_named_in_token<'a>(
    token: &str,
    table: &'a ClusterTable,
) -> Option<(&'a ProjectId, &'a str, &'a Arc<IdentityProvider>)> {
    let token = UnverifiedToken::parse(token)?;
    let issuer = token.issuer()?;
    let mut by_aud = token.audiences("aud").into_iter().filter_map(|audience| table.access.provider(issuer, audience));
    by_aud
        .find(|found| token.names(found.2))
        .or_else(|| table.access.providers_of_issuer(issuer).into_iter().find(|found| token.names(found.2)))
}

fn verify_token(token: &str, kid: String, keys: &SigningKeys<'_>, now: Timestamp) -> Result<Identity, ApiError> {
    let mut claims = conclave_auth::verify(token, keys, now)?;
    if kid == OPERATOR_TOKEN_KID {
        return Ok(Identity::new(claims, Credential::OperatorToken));
    }
    let delegators = delegators_of(token)?;
    let mut bounds = Bounds::of_token(token, &kid)?;
    bounds.note_disabling(token, &claims, keys.table);
    // A tether names the room's uid, which needs no clock.
    claims.issued_for.take_if(|_| !bounds.tethers.is_empty());
    Ok(Identity {
        claims: claims.into(),
        credential: Credential::Token { kid, id: TokenId::of(token), delegators },
        bounds,
    })
}

fn verify_api_key(parts: ApiKeyParts<'_>, table: &ClusterTable, root: &RootKey) -> Option<Identity> {
    let ApiKeyParts { kid, secret, project: uuid } = parts;
    let (project, key) = table.access.key(&kid).filter(|(_, key)| key.format() != ApiKeyFormat::BuiltIn)?;
    let root = root.at(key.token_generation)?;
    if !root.is_signing_secret(&secret_name(key), secret)
        || uuid.is_some_and(|uuid| uuid != api_key::project_uuid(project))
    {
        return None;
    }
    let (rights, credential) = match key.scopes.as_slice() {
        [] => (Rights::owner(), Credential::ApiKey { kid: kid.clone(), operator: key.operator }),
        scopes => (Rights::from_scopes(scopes).ok()?, Credential::NarrowKey { kid: kid.clone() }),
    };
    let claims = Claims {
        project: project.clone(),
        participant: format!("key-{}", kid.get(..8)?).parse().ok()?,
        role: Role::default(),
        rooms: AccessibleRooms::of_field(&key.room).ok()?,
        rights,
        expires: NEVER,
        makers: Vec::new(),
        issued_for: None,
    };
    Some(Identity::new(claims, credential))
}
