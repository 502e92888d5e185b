//! Decides who the [makers](conclave_auth::maker) of a new key or webhook are, how long a new key may last, and whether
//! a revocation has ended a made thing.
//!
//! A **lineage** is an API key with all its rotations. It is one maker.

use conclave_auth::{NEVER, Rights, maker};
use conclave_cluster::ClusterTable;
use conclave_cluster::access::{ProjectAccess, is_revoked_or_expired};
use conclave_proto::internal::v1::ApiKeyRecord;
use conclave_proto::status::ApiError;
use conclave_proto::time::timestamp;
use conclave_proto::v1::{ApiKeyFormat, ErrorReason};
use conclave_types::{ProjectId, Timestamp};

use crate::signing_keys::is_console_key;
use crate::{Credential, Identity};

/// Maximum number of makers of one thing. Their names must fit the header with the claims.
const MAX_MAKERS: usize = 16;

/// True if one of `makers` has ended what it made, in the whole project or in `room`.
pub fn is_ended(access: &ProjectAccess, makers: &[String], room: Option<&str>) -> bool {
    let has = |name: &str| access.revocations.has_maker(name);
    makers.iter().any(|name| has(name) || room.is_some_and(|room| has(&maker::in_room(name, room))))
}

/// Returns the name under which things record the maker that a request names.
pub fn resolve(table: &ClusterTable, project: &ProjectId, name: &str) -> String {
    let key = name.strip_prefix("apiKeys/").and_then(|kid| table.access.of(project).keys.get(kid));
    key.map_or_else(|| name.to_owned(), name_of)
}

/// False if a credential with these rights can make neither keys, nor guests, nor webhooks.
pub(crate) fn can_make(rights: &Rights) -> bool {
    rights.admin || rights.keys || rights.mesh || rights.manage != Default::default()
}

pub(crate) fn lineage(key: &ApiKeyRecord) -> &str {
    if key.lineage.is_empty() { &key.kid } else { &key.lineage }
}

pub(crate) fn name_of(key: &ApiKeyRecord) -> String {
    maker::api_key(lineage(key))
}

/// Returns the keys of `key`'s lineage, including itself.
pub(crate) fn rotations<'a>(
    access: &'a ProjectAccess,
    key: &'a ApiKeyRecord,
) -> impl Iterator<Item = &'a ApiKeyRecord> {
    access.keys.values().filter(|other| lineage(other) == lineage(key))
}

/// Returns those whose revocation ends `key`.
pub(crate) fn of_key(key: &ApiKeyRecord) -> impl Iterator<Item = &String> {
    key.makers.iter().chain(&key.rotators)
}

/// True if a key of `project` has expired, is revoked, or has ended with a maker or with the key that it stands in for.
pub(crate) fn has_key_ended(table: &ClusterTable, project: &ProjectId, key: &ApiKeyRecord, now: Timestamp) -> bool {
    let has_maker_ended = |name: &String| match maker::split_project(name) {
        None => table.access.of(project).revocations.has_maker(name),
        Some((home, name)) => home.parse().ok().is_none_or(|home| {
            // A deleted project takes its revocations along, so its deletion counts as one.
            let access = table.access.of(&home);
            let is_gone = access.deleting || !table.projects.contains(&home) || access.created.0 > key.created_ms;
            is_gone || access.revocations.has_maker(name)
        }),
    };
    let has_original_ended = || {
        let original = table.access.key(&key.stands_in_for);
        original.is_none_or(|(home, original)| has_key_ended(table, home, original, now))
    };
    is_revoked_or_expired(key, now)
        || of_key(key).any(has_maker_ended)
        || (!key.stands_in_for.is_empty() && has_original_ended())
}

impl Identity {
    /// Returns the makers to record in what this caller makes for a project, the direct maker last. What an operator
    /// makes has none.
    pub fn makers(&self, table: &ClusterTable, now: Timestamp) -> Result<Vec<String>, ApiError> {
        if self.is_operator() {
            return Ok(Vec::new());
        }
        let key = self.key(table).filter(|key| !key.operator && key.stands_in_for.is_empty());
        self.chain(table, key, now)
    }

    /// Returns the makers to record in an operator key of `project`.
    pub(crate) fn makers_of_operator_key(
        &self,
        table: &ClusterTable,
        project: &ProjectId,
        now: Timestamp,
    ) -> Result<Vec<String>, ApiError> {
        let own = &self.claims.project;
        let seen_from_project = |name: String| {
            let (home, name) = maker::split_project(&name).unwrap_or((own.as_str(), &name));
            if home == project.as_str() { name.to_owned() } else { maker::of_project(home, name) }
        };
        Ok(self.chain(table, self.key(table), now)?.into_iter().map(seen_from_project).collect())
    }

    /// Refuses a new key that would end after the key behind this credential. `end` is `None` for a lasting key.
    pub fn check_may_make_key_until(
        &self,
        table: &ClusterTable,
        field: &str,
        end: Option<Timestamp>,
    ) -> Result<(), ApiError> {
        let limit = match &self.credential {
            Credential::RoomKey(_) => self.claims.expires,
            _ => self.key(table).map_or(NEVER, |key| end_of_lineage(table, key)),
        };
        if end.unwrap_or(NEVER) <= limit {
            return Ok(());
        }
        let limit = timestamp(limit);
        let rule = format!(
            "must let the new key end by {limit}, when the caller's key does: choose a shorter lifetime, or use a key \
             that lasts longer"
        );
        Err(ApiError::field_invalid(field, &rule).with("limit", limit))
    }

    /// Returns the API key that this credential is, or that has signed it. A built-in key is the operator's.
    fn key<'a>(&self, table: &'a ClusterTable) -> Option<&'a ApiKeyRecord> {
        let (Credential::ApiKey { kid, .. } | Credential::NarrowKey { kid } | Credential::Token { kid, .. }) =
            &self.credential
        else {
            return None;
        };
        table.access.of(&self.claims.project).keys.get(kid).filter(|key| key.format() != ApiKeyFormat::BuiltIn)
    }

    fn chain(&self, table: &ClusterTable, key: Option<&ApiKeyRecord>, now: Timestamp) -> Result<Vec<String>, ApiError> {
        if table.feature_level < maker::LEVEL {
            return Ok(Vec::new());
        }
        let access = table.access.of(&self.claims.project);
        let of_keys = key.into_iter().flat_map(|key| of_key(key).cloned().chain([name_of(key)]));
        let mut names = Vec::new();
        for name in of_keys.chain(self.bounds.makers.iter().cloned()).chain(self.own_names()) {
            if !names.contains(&name) {
                names.push(name);
            }
        }
        if key.is_some_and(|key| access.revocations.has_maker(&name_of(key))) {
            let message = "the successor of the caller's key is revoked, so it makes nothing: use another key";
            return Err(ApiError::new(ErrorReason::ConditionFailed, message));
        }
        if names.len() > MAX_MAKERS {
            // These have expired, or were revoked with the switch that keeps what they made.
            let is_valid =
                |name: &str| access.keys.values().any(|key| name_of(key) == name && !is_revoked_or_expired(key, now));
            names.retain(|name| !name.starts_with("apiKeys/") || is_valid(name));
        }
        if names.len() > MAX_MAKERS {
            let message = format!(
                "the caller's credential comes from a chain of more than {MAX_MAKERS} makers: use one from nearer its start"
            );
            return Err(ApiError::new(ErrorReason::ConditionFailed, message).with("limit", MAX_MAKERS));
        }
        Ok(names)
    }

    fn own_names(&self) -> Vec<String> {
        let participant = maker::participant(self.claims.participant.as_str());
        match &self.credential {
            Credential::Token { kid, .. } if is_console_key(kid) => Vec::new(),
            Credential::Token { id, delegators, .. } => {
                let of_delegators = delegators.iter().flat_map(|delegator| {
                    [
                        maker::participant(&delegator.participant),
                        maker::token(conclave_auth::TokenId(delegator.token_id)),
                    ]
                });
                of_delegators.chain([participant, maker::token(*id)]).collect()
            }
            Credential::ProviderToken { id, .. } => vec![participant, maker::token(*id)],
            Credential::RoomKey(key) => vec![participant, maker::room_key(key.number)],
            Credential::ApiKey { .. } | Credential::NarrowKey { .. } | Credential::OperatorToken | Credential::Edge => {
                Vec::new()
            }
        }
    }
}

/// Returns the time at which the last key of the lineage expires. The overlap of a rotation does not shorten it.
fn end_of_lineage(table: &ClusterTable, key: &ApiKeyRecord) -> Timestamp {
    // A stand-in's short life is only there to tidy up.
    let Some((project, key)) = table.access.key(&key.stands_in_for).or_else(|| table.access.key(&key.kid)) else {
        return NEVER;
    };
    let end = |key: &ApiKeyRecord| key.lifetime_ms.map_or(NEVER, |ms| Timestamp(key.created_ms).plus_ms(ms));
    rotations(table.access.of(project), key).filter(|key| !key.revoked).map(end).max().unwrap_or_default()
}
