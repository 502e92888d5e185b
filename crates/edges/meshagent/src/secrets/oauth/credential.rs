//! Keeps OAuth tokens in a secret, and refreshes them.
//!
//! Providers revoke an authorization whose refresh token is used twice. A gateway therefore writes a lease into the
//! secret before it refreshes, and other requests wait for its result.

use std::collections::BTreeSet;
use std::time::Duration;

use conclave_edge::{Edge, to_json};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use super::client::{Client, Tokens};
use crate::error::{Code, Error, Result};
use crate::secrets::store::{Secret, Store};

/// Time before its expiry at which a token is replaced, so that its receiver can still use it.
const EXPIRY_MARGIN_SECONDS: u64 = 60;
/// Lifetime of a token that can be refreshed and does not state one. Salesforce allows sessions as short.
const ASSUMED_SECONDS: u64 = 15 * 60;
/// Length of the lease, which covers two requests to the provider.
const LEASE_SECONDS: u64 = 30;
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The value of a secret of the type `oauth`. Times are seconds since 1970.
#[derive(Serialize, Deserialize)]
pub struct Credential {
    /// The settings of the authorization, so that a delegate cannot send the refresh token elsewhere.
    client: Client,
    /// The scopes that the user was asked for. Those in `client` are the granted ones.
    #[serde(default)]
    requested_scopes: BTreeSet<String>,
    pub access_token: String,
    refresh_token: Option<String>,
    usable_until: Option<u64>,
    refreshing_until: Option<u64>,
}

/// A search for a stored token.
pub struct Lookup<'a> {
    pub store: &'a Store,
    pub id: String,
    /// If set, this participant must have given the authorization.
    pub provided_by: Option<&'a str>,
    pub scopes: &'a [String],
}

impl Credential {
    pub fn new(
        mut client: Client,
        Tokens { access_token, refresh_token, lifetime_seconds, scopes }: Tokens,
        now_seconds: u64,
    ) -> Credential {
        let requested_scopes = client.scopes().iter().cloned().collect();
        if let Some(granted) = scopes {
            // Providers grant these scopes without repeating them, or under longer names.
            let is_implied =
                |scope: &&String| matches!(scope.as_str(), "openid" | "profile" | "email" | "offline_access");
            client.scopes = Some(
                client
                    .scopes()
                    .iter()
                    .filter(is_implied)
                    .cloned()
                    .chain(granted)
                    .collect::<BTreeSet<_>>()
                    .into_iter()
                    .collect(),
            );
        }
        let lifetime_seconds = lifetime_seconds.or(refresh_token.as_ref().map(|_| ASSUMED_SECONDS));
        let usable = lifetime_seconds.map(|lifetime| lifetime - EXPIRY_MARGIN_SECONDS.min(lifetime / 2));
        let usable_until = usable.map(|usable| now_seconds.saturating_add(usable));
        Credential { client, requested_scopes, access_token, refresh_token, usable_until, refreshing_until: None }
    }

    fn refreshed(self, tokens: Tokens, now_seconds: u64) -> Credential {
        Credential { requested_scopes: self.requested_scopes, ..Credential::new(self.client, tokens, now_seconds) }
    }

    /// True if all scopes were granted, or if the token is the answer to the same request. A provider may leave out a
    /// scope that another includes, as GitHub does.
    fn serves(&self, scopes: &[String]) -> bool {
        let wanted = BTreeSet::from_iter(scopes);
        wanted.is_subset(&self.client.scopes().iter().collect()) || wanted.into_iter().eq(&self.requested_scopes)
    }
}

impl Lookup<'_> {
    /// Returns a valid token, or `None` if a new authorization is needed.
    pub async fn access_token(&self, edge: &Edge) -> Result<Option<String>> {
        let deadline = Instant::now() + Duration::from_secs(2 * LEASE_SECONDS);
        while Instant::now() < deadline {
            let Some((secret, mut credential)) = self.read().await? else { return Ok(None) };
            if credential.usable_until.map_or(credential.refresh_token.is_none(), |end| edge.now_seconds() < end) {
                return Ok(Some(credential.access_token));
            }
            if credential.refresh_token.is_none() {
                return Ok(None);
            }
            if credential.refreshing_until.is_none_or(|end| end <= edge.now_seconds()) {
                let _turn = edge.outgoing_turn(self.store.project()).await;
                credential.refreshing_until = Some(edge.now_seconds() + LEASE_SECONDS);
                if let Some(version) = self.replace(&secret, &credential).await? {
                    return self.refresh(edge, Secret { version, ..secret }, credential).await;
                }
            }
            sleep(POLL_INTERVAL).await;
        }
        Err(Error::new(Code::Timeout, "another request is still refreshing the token: try again"))
    }

    async fn read(&self) -> Result<Option<(Secret, Credential)>> {
        let Some(secret) = self.store.get(&self.id).await? else { return Ok(None) };
        let Ok(credential) = serde_json::from_slice::<Credential>(&secret.value) else { return Ok(None) };
        let has_provider = self.provided_by.is_none() || self.provided_by == secret.label.provided_by.as_deref();
        Ok((has_provider && credential.serves(self.scopes)).then_some((secret, credential)))
    }

    /// Refreshes the token, and ends the lease. Forgets a refresh token that the provider has revoked.
    async fn refresh(&self, edge: &Edge, secret: Secret, mut credential: Credential) -> Result<Option<String>> {
        let refresh_token = credential.refresh_token.clone().unwrap_or_default();
        let grant = [("grant_type", "refresh_token"), ("refresh_token", &refresh_token)];
        credential.refreshing_until = None;
        let result = match credential.client.redeem(edge.outgoing(), &grant).await {
            Ok(Some(mut tokens)) => {
                tokens.refresh_token.get_or_insert(refresh_token);
                credential = credential.refreshed(tokens, edge.now_seconds());
                Ok(Some(credential.access_token.clone()))
            }
            Ok(None) => {
                (credential.refresh_token, credential.usable_until) = (None, Some(0));
                Ok(None)
            }
            Err(error) => Err(error),
        };
        self.replace(&secret, &credential).await?;
        result
    }

    /// Writes the credential unless the secret was changed or deleted meanwhile. Returns the new version.
    async fn replace(&self, secret: &Secret, credential: &Credential) -> Result<Option<u64>> {
        self.store.put(&self.id, &secret.label, &to_json(credential), Some(secret.version)).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scopes(text: &str) -> Vec<String> {
        text.split_whitespace().map(str::to_owned).collect()
    }

    #[test]
    fn same_request_finds_its_token_although_the_provider_has_dropped_a_scope() {
        let tokens = || Tokens {
            access_token: "a".into(),
            refresh_token: None,
            lifetime_seconds: None,
            scopes: Some(scopes("user")),
        };
        let client = Client { scopes: Some(scopes("user user:email")), ..Default::default() };
        let stored = to_json(&Credential::new(client, tokens(), 0).refreshed(tokens(), 1));
        let credential: Credential = serde_json::from_slice(&stored).unwrap();
        let requests = ["user:email user", "user", "", "user:email", "user user:email repo"];
        assert_eq!(requests.map(|request| credential.serves(&scopes(request))), [true, true, true, false, false]);
    }

    #[test]
    fn credential_without_requested_scopes_serves_its_granted_ones() {
        let stored = r#"{"client": {"scopes": ["user"]}, "access_token": "a", "refresh_token": null}"#;
        let credential: Credential = serde_json::from_str(stored).unwrap();
        assert!(credential.serves(&scopes("user")) && !credential.serves(&scopes("repo")));
    }

    #[test]
    fn token_without_a_lifetime_expires_only_if_it_can_be_refreshed() {
        let usable_until = |refresh_token| {
            let tokens = Tokens { access_token: "a".into(), refresh_token, lifetime_seconds: None, scopes: None };
            Credential::new(Client::default(), tokens, 0).usable_until
        };
        assert_eq!([usable_until(None), usable_until(Some("r".into()))], [None, Some(14 * 60)]);
    }
}
