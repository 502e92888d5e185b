//! Describes providers to browsers that have no credential yet.

use conclave_proto::v1::IdentityProvider;
use serde_json::{Value, json};

use crate::url::parse_url;

const DEFAULT_SCOPE: &str = "openid profile email";

/// Returns the public settings of the providers as JSON. The rules stay private.
pub fn settings_json<'a>(providers: impl Iterator<Item = &'a IdentityProvider>) -> String {
    json!({"providers": providers.map(public_settings).collect::<Value>()}).to_string()
}

fn public_settings(provider: &IdentityProvider) -> Value {
    let IdentityProvider { name, display_name, issuer, audience, client_id, sign_in_scope, .. } = provider;
    let is_id_token = audience == client_id && matches!(provider.audience_claim.as_str(), "" | "aud");
    json!({
        "name": name,
        "project": name.split('/').nth(1),
        "display_name": if display_name.is_empty() { name.rsplit('/').next() } else { Some(display_name.as_str()) },
        "issuer": issuer,
        "audience": audience,
        "client_id": client_id,
        "scope": if sign_in_scope.is_empty() { DEFAULT_SCOPE } else { sign_in_scope.as_str() },
        "adds_offline_access": sign_in_scope.is_empty(),
        "token": if is_id_token { "id_token" } else { "access_token" },
    })
}

/// Returns the origins that a browser calls to sign in with the provider.
pub fn origins(provider: &IdentityProvider) -> impl Iterator<Item = String> {
    [&provider.issuer, &provider.token_origin].into_iter().filter_map(|url| origin(url))
}

/// Returns a URL's origin, unless it has a character that means something in a content policy, such as `;` or `*`.
pub(crate) fn origin(url: &str) -> Option<String> {
    let url = parse_url(url)?;
    let (scheme, authority) = (url.scheme_str()?, url.authority()?.as_str());
    let is_plain = authority.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-:".contains(&byte));
    is_plain.then(|| format!("{scheme}://{authority}"))
}
