//! Finds the key with which a token is signed: a project's built-in key, an API key, or a key that the cluster derives
//! for operators.

use std::time::Duration;

use conclave_auth::{AccessibleRooms, KeyKind, KeyLookup, NewTokenContents, Rights, Role, RootKey, TokenKey};
use conclave_cluster::{ClusterTable, ClusterToken};
use conclave_proto::internal::v1::ApiKeyRecord;
use conclave_proto::status::ApiError;
use conclave_proto::v1::{ApiKeyFormat, ErrorReason};
use conclave_types::{ProjectId, Timestamp};

/// Id of the key that signs operator tokens. The id of a stored key never contains a dot, so it cannot collide with
/// this id.
pub(crate) const OPERATOR_TOKEN_KID: &str = "cluster.operator";
/// Prefix of the id of the key with which operators sign a project's participant tokens. The full key id is this prefix
/// followed by the project's id, and after a change of the cluster token by a dot and the token's generation.
const OPERATORS_KID_PREFIX: &str = "operator.";
/// Prefix of the id of the key that signs a [`console_token`]. The project's id follows it.
const CONSOLE_KID_PREFIX: &str = "cluster.console.";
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
        if let Some(project) = kid.strip_prefix(CONSOLE_KID_PREFIX) {
            return Some(derived_key(self.root, kid, self.table.projects.get(&project.parse().ok()?)?));
        }
        if let Some((project, generation)) = parse_operator_kid(kid) {
            let project = self.table.projects.get(&project.parse().ok()?)?;
            return Some(derived_key(&self.root.at(generation)?, kid, project));
        }
        match self.table.access.key(kid) {
            Some((_, key)) if !key.scopes.is_empty() => None,
            Some((project, key)) if key.format() != ApiKeyFormat::BuiltIn => {
                Some(derived_key(&self.root.at(key.token_generation)?, kid, project))
            }
            _ => built_in_key(self.table.token_key(&kid.parse().ok()?)?, self.root),
        }
    }

    fn kind(&self, kid: &str) -> KeyKind {
        match self.table.access.key(kid).map(|(_, key)| key.format()) {
            Some(ApiKeyFormat::Meshagent) => KeyKind::MeshAgent,
            None if is_operator_signing_key(kid) => KeyKind::Operator,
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
    conclave_auth::mint(&operator_token_key(&cluster_token.keyring(table)), &spec, now)
}

/// Returns a participant token that also has the scopes `project` and `operator`. It ends with the cluster token.
pub fn console_token(
    table: &ClusterTable,
    cluster_token: &ClusterToken,
    project: &ProjectId,
    spec: &NewTokenContents,
    now: Timestamp,
) -> String {
    let key = derived_key(&cluster_token.keyring(table), &format!("{CONSOLE_KID_PREFIX}{project}"), project);
    conclave_auth::mint(&key, spec, crate::issue_time(table, project, &spec.rooms, now))
}

/// Returns the name from which an API key's secret derives. Issued keys depend on it, so it must not change.
pub(crate) fn secret_name(key: &ApiKeyRecord) -> String {
    if key.scopes.is_empty() { key.kid.clone() } else { format!("narrow.{}", key.kid) }
}

pub(crate) fn is_console_key(kid: &str) -> bool {
    kid.starts_with(CONSOLE_KID_PREFIX)
}

/// Returns the key with which an operator signs a project's participant tokens. It derives from the cluster's root key.
pub fn signing_key_for_operator(
    table: &ClusterTable,
    cluster_token: &ClusterToken,
    project: &ProjectId,
) -> Result<TokenKey, ApiError> {
    check_project_exists(table, project)?;
    let root = cluster_token.keyring(table);
    Ok(derived_key(&root, &operator_kid(project.as_str(), &root), project))
}

/// Returns the key `kid` if it signs participant tokens of `project`. It may have been revoked. The id `operator`
/// stands for the key that operators derive from the cluster token in force.
pub fn signing_key(table: &ClusterTable, cluster_token: &ClusterToken, project: &str, kid: &str) -> Option<TokenKey> {
    let root = cluster_token.keyring(table);
    let kid = if kid == "operator" { operator_kid(project, &root) } else { kid.to_owned() };
    let key = SigningKeys { table, root: &root, audience: None }.key(&kid)?;
    (kid != OPERATOR_TOKEN_KID && !is_console_key(&kid) && key.project.as_str() == project).then_some(key)
}

pub(crate) fn check_project_exists(table: &ClusterTable, project: &ProjectId) -> Result<(), ApiError> {
    match table.projects.contains(project) && !table.access.of(project).deleting {
        true => Ok(()),
        false => Err(ApiError::new(ErrorReason::ProjectNotFound, format!("project {project} does not exist"))),
    }
}

/// True if `kid` names a key with which operators sign participant tokens. Such a key never expires.
pub(crate) fn is_operator_signing_key(kid: &str) -> bool {
    kid.starts_with(OPERATORS_KID_PREFIX)
}

/// True if `kid` names a key of operators that derives from a cluster token whose credentials are not revoked.
pub(crate) fn is_valid_operator_key(table: &ClusterTable, kid: &str) -> bool {
    parse_operator_kid(kid).is_some_and(|(_, generation)| generation >= table.token_history.first_valid_generation)
}

fn operator_kid(project: &str, root: &RootKey) -> String {
    match root.generation() {
        0 => format!("{OPERATORS_KID_PREFIX}{project}"),
        generation => format!("{OPERATORS_KID_PREFIX}{project}.{generation}"),
    }
}

/// Returns the project and the generation of the cluster token.
fn parse_operator_kid(kid: &str) -> Option<(&str, u32)> {
    let rest = kid.strip_prefix(OPERATORS_KID_PREFIX)?;
    match rest.split_once('.') {
        Some((project, generation)) => Some((project, generation.parse().ok()?)),
        None => Some((rest, 0)),
    }
}

fn derived_key(root: &RootKey, kid: &str, project: &ProjectId) -> TokenKey {
    TokenKey { kid: kid.to_owned(), project: project.clone(), secret: root.signing_secret(kid).into_bytes().into() }
}

fn operator_token_key(root: &RootKey) -> TokenKey {
    derived_key(root, OPERATOR_TOKEN_KID, &"operator".parse().expect("a valid project id"))
}

fn built_in_key(key: &conclave_cluster::TokenKey, root: &RootKey) -> Option<TokenKey> {
    let secret = key.plain_secret(root)?.bytes().into();
    Some(TokenKey { kid: key.kid.to_string(), project: key.project.clone(), secret })
}
