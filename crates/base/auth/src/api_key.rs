//! Writes and reads API keys, in Conclave's format and in MeshAgent's.

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use conclave_types::ProjectId;
use jsonwebtoken::Header;
use serde_json::Value;
use sha2::{Digest, Sha256};
use uuid::Uuid;

/// Start of an API key in Conclave's format.
pub const PREFIX: &str = "ck_";
/// Prefix of an API key in the format of MeshAgent, another product whose keys and tokens Conclave supports.
const MESHAGENT_PREFIX: &str = "ma-";

/// The parts of an API key, parsed from its text but not yet verified.
pub struct ApiKeyParts<'a> {
    pub kid: String,
    pub secret: &'a str,
    /// The project's UUID; only MeshAgent's format contains it.
    pub project: Option<Uuid>,
}

impl ApiKeyParts<'_> {
    /// Signs a JWT, as the holder of the key would. Does not check the claims.
    pub fn sign(&self, claims: &Value) -> String {
        let header = Header { kid: Some(self.kid.clone()), ..Header::default() };
        crate::token::sign_with(self.secret.as_bytes(), &header, claims)
    }
}

/// Formats an API key as `ck_{key id}_{secret}`.
pub fn write(kid: Uuid, secret: &str) -> String {
    format!("{PREFIX}{kid}_{secret}")
}

/// Writes a key as `ma-{key id}-{project id}-{secret}`.
pub fn format_as_meshagent_key(kid: Uuid, project: &ProjectId, secret: &str) -> String {
    // Hyphens separate the parts of the key, so replace each hyphen in a base64-encoded id with a dot.
    let short = |id: Uuid| BASE64_URL_SAFE_NO_PAD.encode(id).replace('-', ".");
    format!("{MESHAGENT_PREFIX}{}-{}-{secret}", short(kid), short(project_uuid(project)))
}

/// Splits an API key of either format. Returns `None` for any other text.
pub fn split(text: &str) -> Option<ApiKeyParts<'_>> {
    if let Some(rest) = text.strip_prefix(PREFIX) {
        let (kid, secret) = rest.split_once('_')?;
        return Some(ApiKeyParts { kid: kid.to_owned(), secret, project: None });
    }
    let mut parts = text.strip_prefix(MESHAGENT_PREFIX)?.splitn(3, '-');
    let mut next_id = || Uuid::from_slice(&BASE64_URL_SAFE_NO_PAD.decode(parts.next()?.replace('.', "-")).ok()?).ok();
    let (kid, project) = (next_id()?, next_id()?);
    Some(ApiKeyParts { kid: kid.to_string(), secret: parts.next()?, project: Some(project) })
}

/// Returns a UUID for the project, for clients that require a project id in UUID form. A project whose id is a UUID
/// keeps that id.
pub fn project_uuid(project: &ProjectId) -> Uuid {
    Uuid::try_parse(project.as_str()).unwrap_or_else(|_| {
        let hash: [u8; 32] =
            Sha256::new().chain_update("conclave project ").chain_update(project.as_bytes()).finalize().into();
        uuid::Builder::from_custom_bytes(std::array::from_fn(|index| hash[index])).into_uuid()
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn api_key_in_either_format_parses_back_to_its_id_secret_and_project(kid: u128, secret in "[a-z0-9_-]{1,64}") {
            let (kid, project) = (Uuid::from_u128(kid), "acme".parse().unwrap());
            let meshagent = format_as_meshagent_key(kid, &project, &secret);
            for (key, uuid) in [(write(kid, &secret), None), (meshagent, Some(project_uuid(&project)))] {
                let parts = split(&key).unwrap();
                prop_assert_eq!((parts.kid, parts.secret, parts.project), (kid.to_string(), &secret[..], uuid));
            }
        }
    }

    #[test]
    fn meshagent_format_writes_hyphens_in_ids_as_dots() {
        let project = "00000000-0000-0000-0000-000000000000".parse().unwrap();
        let key = format_as_meshagent_key(Uuid::from_bytes([0xfb; 16]), &project, "s-t");
        assert_eq!(key, "ma-._v7._v7._v7._v7._v7.w-AAAAAAAAAAAAAAAAAAAAAA-s-t");
    }

    #[test]
    fn split_returns_none_for_a_jwt_or_an_incomplete_api_key() {
        for text in
            ["", "ck_", "ck_abc", "ma-", "ma-a-b-c", "ma-AAAAAAAAAAAAAAAAAAAAAA-AAAAAAAAAAAAAAAAAAAAAA", "ey.e.e"]
        {
            assert!(split(text).is_none(), "{text}");
        }
    }
}
