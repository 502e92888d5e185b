//! Finds the key with which a token is signed: a project's built-in key, an API key, or a key that the cluster derives
//! for operators.

use std::time::Duration;

use conclave_auth::{AccessibleRooms, KeyKind, KeyLookup, NewTokenContents, Rights, Role, RootKey, TokenKey};
use conclave_cluster::{ClusterTable, ClusterToken};
use conclave_proto::status::ApiError;
use conclave_proto::v1::{ApiKeyFormat, ErrorReason};
use conclave_types::{ProjectId, Timestamp};

/// Id of the key that signs operator tokens. The id of a stored key never contains a dot, so it cannot collide with
/// this id.
pub(crate) const OPERATOR_TOKEN_KID: &str = "cluster.operator";
/// Prefix of the id of the key with which operators sign a project's participant tokens. The full key id is this prefix
/// followed by the project's id.
const OPERATORS_KID_PREFIX: &str = "operator.";
const OPERATOR_TOKEN_LIFETIME: Duration = Duration::from_secs(5 * 60);

/// The signing keys of a cluster, including keys that are no longer valid.
pub(crate) struct SigningKeys<'a> {
    pub table: &'a ClusterTable,
    pub root: &'a RootKey,
    pub audience: Option<&'a str>,
}

impl KeyLookup for SigningKeys<'_> {
    fn key(&self, kid: &str) -> Option<TokenKey> {
        if kid == OPERATOR_TOKEN_KID {
            return Some(operator_token_key(self.root));
        }
        if let Some(project) = kid.strip_prefix(OPERATORS_KID_PREFIX) {
            return Some(derived_key(self.root, kid, self.table.projects.get(&project.parse().ok()?)?));
        }
        match self.table.access.key(kid) {
            Some((project, key)) if key.format() != ApiKeyFormat::BuiltIn => Some(derived_key(self.root, kid, project)),
            _ => self.table.token_key(&kid.parse().ok()?).map(token_key_from_cluster_table),
        }
    }

    fn kind(&self, kid: &str) -> KeyKind {
        match self.table.access.key(kid).map(|(_, key)| key.format()) {
            Some(ApiKeyFormat::Meshagent) => KeyKind::MeshAgent,
            Some(ApiKeyFormat::Conclave | ApiKeyFormat::Unspecified) => KeyKind::ApiKey,
            Some(ApiKeyFormat::BuiltIn) | None => KeyKind::BuiltIn,
        }
    }

    fn audience(&self) -> Option<&str> {
        self.audience
    }
}

/// Returns a short-lived token that may call every method of `ProjectService`.
pub fn operator_token(table: &ClusterTable, cluster_token: &ClusterToken, now: Timestamp) -> String {
    let spec = NewTokenContents {
        participant: "operator".parse().expect("a valid name"),
        role: Role::default(),
        rooms: AccessibleRooms::All,
        rights: Rights::default(),
        lifetime: OPERATOR_TOKEN_LIFETIME,
    };
    conclave_auth::mint(&operator_token_key(&RootKey::new(cluster_token.root_key(table))), &spec, now)
}

/// Returns the key with which an operator signs a project's participant tokens. Prefers the project's built-in key,
/// because gateways of version 0.1.0 know no other key. Once the built-in key is rotated or revoked, returns a key that
/// is derived from the cluster's root key.
pub fn signing_key_for_operator(
    table: &ClusterTable,
    cluster_token: &ClusterToken,
    project: &ProjectId,
) -> Result<TokenKey, ApiError> {
    check_project_exists(table, project)?;
    let mut keys = table.token_keys.values();
    Ok(match keys.find(|key| key.project == *project && table.access.key(key.kid.as_str()).is_none()) {
        Some(key) => token_key_from_cluster_table(key),
        None => {
            let root = RootKey::new(cluster_token.root_key(table));
            derived_key(&root, &format!("{OPERATORS_KID_PREFIX}{project}"), project)
        }
    })
}

/// Returns the key `kid` if it signs participant tokens of `project`. It may have been revoked.
pub fn signing_key(table: &ClusterTable, cluster_token: &ClusterToken, project: &str, kid: &str) -> Option<TokenKey> {
    let root = RootKey::new(cluster_token.root_key(table));
    let key = SigningKeys { table, root: &root, audience: None }.key(kid)?;
    (kid != OPERATOR_TOKEN_KID && key.project.as_str() == project).then_some(key)
}

pub(crate) fn check_project_exists(table: &ClusterTable, project: &ProjectId) -> Result<(), ApiError> {
    match table.projects.contains(project) {
        true => Ok(()),
        false => Err(ApiError::new(ErrorReason::ProjectNotFound, format!("project {project} does not exist"))),
    }
}

/// True if `kid` names a key with which operators sign participant tokens. Such a key never expires.
pub(crate) fn is_operator_signing_key(kid: &str) -> bool {
    kid.starts_with(OPERATORS_KID_PREFIX)
}

pub(crate) fn derived_key(root: &RootKey, kid: &str, project: &ProjectId) -> TokenKey {
    TokenKey { kid: kid.to_owned(), project: project.clone(), secret: root.signing_secret(kid).into_bytes().into() }
}

fn operator_token_key(root: &RootKey) -> TokenKey {
    derived_key(root, OPERATOR_TOKEN_KID, &"operator".parse().expect("a valid project id"))
}

fn token_key_from_cluster_table(key: &conclave_cluster::TokenKey) -> TokenKey {
    TokenKey { kid: key.kid.to_string(), project: key.project.clone(), secret: key.secret.bytes().into() }
}
