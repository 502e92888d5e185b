//! Applies a change of a project's credentials to the cluster table.
//!
//! Every replica must compute the same table from the same command. The limits and time periods in this module may
//! therefore change only with a new feature level.

use std::sync::Arc;

use conclave_proto::internal::v1::change_access::Change;
use conclave_proto::internal::v1::{self as wire, ApiKeyRecord, EndKey, ProviderRecord};
use conclave_proto::v1::ApiKeyFormat;
use conclave_types::limits::{
    MAX_ACCESS_BYTES, MAX_API_KEYS, MAX_IDENTITY_PROVIDERS, MAX_REVOKED_PARTICIPANTS, MAX_REVOKED_TOKENS,
};
use conclave_types::{FeatureLevel, ProjectId, Timestamp};
use prost::Message;

use super::{Access, PROJECT_QUOTA, ProjectAccess, is_key_of_request, is_revoked_or_expired, revoked_token_from_wire};
use crate::apply::MetaRefusal;
use crate::table::{ClusterTable, KeyId, TableError, wire::project};

const HOUR_MS: u64 = 60 * 60 * 1_000;
/// Time for which an expired or revoked API key stays in the cluster table, so that its users get an error that says
/// why the key is refused.
const ENDED_KEY_KEPT_MS: u64 = 30 * 24 * HOUR_MS;
/// Time for which a token's revocation stays in the table after the token expires. A gateway whose clock is behind
/// would otherwise accept the token again.
const EXPIRED_TOKEN_KEPT_MS: u64 = HOUR_MS;
/// Size in bytes up to which API keys and identity providers may fill the cluster table's credentials.
const MAX_KEY_AND_PROVIDER_BYTES: usize = MAX_ACCESS_BYTES / 4 * 3;
/// Maximum number of rooms in which one participant is revoked. Their names must fit the header with its claims.
const MAX_ROOMS_OF_PARTICIPANT: usize = 64;

/// Maximum number of a project's quotas of rooms and participants.
const MAX_QUOTAS: usize = 64;
/// Size in bytes up to which such quotas may fill the cluster table. The quota of a whole project always fits.
const MAX_QUOTA_BYTES: usize = MAX_ACCESS_BYTES / 4;

/// A command that changes the credentials of one project.
#[derive(Debug, Clone, PartialEq)]
pub struct ChangeAccess {
    pub project: ProjectId,
    /// Wall-clock time on the node that proposed the command.
    pub now: Timestamp,
    pub change: Change,
}

// The protobuf messages do not implement `Eq`, but they contain no floating-point numbers.
impl Eq for ChangeAccess {}

/// Reason why a project's credentials cannot be changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AccessRefusal {
    #[error("project {0} does not exist")]
    UnknownProject(ProjectId),
    #[error("the project has no key {0}, or the key has ended")]
    UnknownKey(String),
    #[error("another identity provider already has this issuer and audience")]
    ProviderTaken,
    #[error("the limit of {limit} {what} is reached")]
    Full { what: &'static str, limit: usize },
}

impl ChangeAccess {
    pub(crate) fn to_wire(&self) -> wire::ChangeAccess {
        wire::ChangeAccess { project: self.project.to_string(), now_ms: self.now.0, change: Some(self.change.clone()) }
    }

    pub(crate) fn from_wire(command: wire::ChangeAccess) -> Result<Self, TableError> {
        let change = command.change.ok_or_else(|| TableError::new("change", "is missing or unknown"))?;
        Ok(ChangeAccess { project: project(&command.project)?, now: Timestamp(command.now_ms), change })
    }
}

pub(crate) fn apply(table: &mut ClusterTable, command: &ChangeAccess) -> Result<(), MetaRefusal> {
    let ChangeAccess { project, now, change } = command;
    if table.feature_level < FeatureLevel(2) {
        return Err(TableError::new("feature_level", "must be at least 2 to change credentials").into());
    }
    let is_of_level_4 = matches!(change, Change::CreateProject(_) | Change::RevokeInRoom(_) | Change::RestoreInRoom(_));
    if is_of_level_4 && table.feature_level < FeatureLevel(4) {
        return Err(TableError::new("feature_level", "must be at least 4 for this change").into());
    }
    if matches!(change, Change::CreateProject(_)) && !table.projects.insert(project.clone()) {
        return Ok(());
    }
    if !table.projects.contains(project) {
        return Err(AccessRefusal::UnknownProject(project.clone()).into());
    }
    let mut access = table.access.of(project).clone();
    let mut max_bytes = MAX_KEY_AND_PROVIDER_BYTES;
    match change {
        Change::BeginDeletion(_) if table.feature_level < FeatureLevel(3) => {
            return Err(TableError::new("feature_level", "must be at least 3 to delete a project").into());
        }
        Change::BeginDeletion(_) => {
            table.token_keys.retain(|_, key| key.project != *project);
            access = ProjectAccess { deleting: true, ..ProjectAccess::default() };
            max_bytes = usize::MAX;
        }
        Change::FinishDeletion(_) if access.deleting => {
            table.projects.remove(project);
            access = ProjectAccess::default();
        }
        Change::FinishDeletion(_) => {}
        _ if access.deleting => return Err(AccessRefusal::UnknownProject(project.clone()).into()),
        Change::CreateProject(_) => (access.created, max_bytes) = (*now, usize::MAX),
        Change::RevokeInRoom(record) => {
            revoke_in_room(&mut access, record)?;
            max_bytes = MAX_ACCESS_BYTES;
        }
        Change::RestoreInRoom(record) => {
            access.room_revocations.entry(record.participant.clone()).or_default().remove(&record.room);
            access.room_revocations.retain(|_, rooms| !rooms.is_empty());
        }
        Change::CreateKey(key) => create_key(table, &mut access, key)?,
        Change::EndKey(end) => {
            expire_or_revoke_key(table, &mut access, command, end)?;
            if end.successor.is_none() {
                max_bytes = usize::MAX;
            }
        }
        Change::RevokeToken(record) => {
            let (id, expires) = revoked_token_from_wire(record)?;
            let kept_until = access.revoked_tokens.entry(id).or_insert(expires);
            *kept_until = expires.max(*kept_until);
            max_bytes = MAX_ACCESS_BYTES;
        }
        Change::RestoreToken(id) => {
            if table.feature_level < FeatureLevel(3) {
                return Err(TableError::new("feature_level", "must be at least 3 to restore a token").into());
            }
            let id: [u8; 16] = crate::table::wire::uuid("token_id", id)?;
            access.revoked_tokens.remove(&id);
        }
        Change::RevokeParticipant(name) => {
            access.revoked_participants.insert(name.clone());
            max_bytes = MAX_ACCESS_BYTES;
        }
        Change::RestoreParticipant(name) => drop(access.revoked_participants.remove(name)),
        Change::PutProvider(provider) => put_provider(&table.access, &mut access, project, provider)?,
        Change::DeleteProvider(id) => drop(access.providers.remove(id)),
        Change::PutQuota(_) | Change::DeleteQuota(_) if table.feature_level < FeatureLevel(3) => {
            return Err(TableError::new("feature_level", "must be at least 3 to change a quota").into());
        }
        Change::PutQuota(quota) => {
            access.quotas.insert(quota.subject.clone(), quota.clone());
            max_bytes = if quota.subject == PROJECT_QUOTA { usize::MAX } else { MAX_QUOTA_BYTES };
        }
        Change::DeleteQuota(subject) => drop(access.quotas.remove(subject)),
    }
    store(table, command, access, max_bytes)
}

/// Puts the project's changed credentials into the table, if they are within the limits.
fn store(
    table: &mut ClusterTable,
    command: &ChangeAccess,
    mut access: ProjectAccess,
    max_bytes: usize,
) -> Result<(), MetaRefusal> {
    let ChangeAccess { project, now, change } = command;
    remove_obsolete_records(table, &mut access, *now);
    check_project_limits(table.access.of(project), &access, *now)?;
    let space = Space::of(change, table.feature_level);
    let bytes_before = space.used_bytes(&table.access);
    let mut projects = std::mem::take(&mut table.access.projects);
    projects.insert(project.clone(), Arc::new(access));
    table.access = Access::new(projects);
    if space.used_bytes(&table.access) > max_bytes.max(bytes_before) {
        return Err(AccessRefusal::Full { what: space.description(), limit: max_bytes }.into());
    }
    Ok(())
}

fn revoke_in_room(access: &mut ProjectAccess, record: &wire::RoomRevocationRecord) -> Result<(), AccessRefusal> {
    let rooms = access.room_revocations.entry(record.participant.clone()).or_default();
    let time = rooms.entry(record.room.clone()).or_default();
    time.0 = time.0.max(record.revoked_ms);
    if !record.participant.is_empty() && rooms.len() > MAX_ROOMS_OF_PARTICIPANT {
        return Err(AccessRefusal::Full {
            what: "rooms in which one participant is revoked",
            limit: MAX_ROOMS_OF_PARTICIPANT,
        });
    }
    Ok(())
}

fn create_key(table: &ClusterTable, access: &mut ProjectAccess, key: &ApiKeyRecord) -> Result<(), MetaRefusal> {
    let kid: KeyId = key.kid.parse()?;
    // Key ids are random. If the project already has a key with this id, an earlier attempt of the same command created
    // it.
    if access.keys.contains_key(&key.kid) {
        return Ok(());
    }
    let is_repeat = |other| is_key_of_request(other, &key.request_digest, Timestamp(key.created_ms));
    if access.keys.values().any(is_repeat)
        || table.token_keys.contains_key(&kid)
        || table.access.key(&key.kid).is_some()
    {
        return Err(MetaRefusal::KeyTaken(kid));
    }
    access.keys.insert(key.kid.clone(), key.clone());
    Ok(())
}

fn expire_or_revoke_key(
    table: &ClusterTable,
    access: &mut ProjectAccess,
    command: &ChangeAccess,
    end: &EndKey,
) -> Result<(), MetaRefusal> {
    let unknown = || AccessRefusal::UnknownKey(end.kid.clone());
    let built_in = table.built_in_keys(&command.project).find(|key| key.kid == end.kid);
    let mut key = access.keys.get(&end.kid).cloned().or(built_in).ok_or_else(unknown)?;
    if let Some(successor) = &end.successor {
        if is_revoked_or_expired(&key, command.now) && !access.keys.contains_key(&successor.kid) {
            return Err(unknown().into());
        }
        create_key(table, access, successor)?;
    }
    key.ends_ms = Some(key.ends_ms.unwrap_or(u64::MAX).min(end.ends_ms));
    key.revoked |= end.ends_ms <= command.now.0;
    access.keys.insert(key.kid.clone(), key);
    Ok(())
}

fn put_provider(
    all: &Access,
    access: &mut ProjectAccess,
    project: &ProjectId,
    provider: &ProviderRecord,
) -> Result<(), AccessRefusal> {
    let settings = provider.settings.clone().unwrap_or_default();
    let holder = all.provider(&settings.issuer, &settings.audience);
    if holder.is_some_and(|(owner, id, _)| (owner, id) != (project, &provider.id)) {
        return Err(AccessRefusal::ProviderTaken);
    }
    access.providers.insert(provider.id.clone(), Arc::new(settings));
    Ok(())
}

/// Removes the revocations of expired tokens, and the records of API keys that stopped being valid long ago. Also
/// removes the stored secret of a built-in signing key that is no longer valid.
fn remove_obsolete_records(table: &mut ClusterTable, access: &mut ProjectAccess, now: Timestamp) {
    access.revoked_tokens.retain(|_, expires| expires.0.saturating_add(EXPIRED_TOKEN_KEPT_MS) > now.0);
    let ended = access.keys.values().filter(|key| is_revoked_or_expired(key, now));
    let mut ended: Vec<(u64, String)> = ended.map(|key| (key.ends_ms.unwrap_or_default(), key.kid.clone())).collect();
    ended.sort_unstable();
    for (newer, (end, kid)) in ended.iter().rev().enumerate() {
        table.token_keys.retain(|built_in, _| built_in.as_str() != kid);
        if newer >= MAX_API_KEYS || end.saturating_add(ENDED_KEY_KEPT_MS) <= now.0 {
            access.keys.remove(kid);
        }
    }
}

/// Refuses a change that takes the project above its limit on API keys, revoked tokens, revoked participants or
/// identity providers.
fn check_project_limits(before: &ProjectAccess, after: &ProjectAccess, now: Timestamp) -> Result<(), AccessRefusal> {
    let counts = |access: &ProjectAccess| {
        let is_counted =
            |key: &&ApiKeyRecord| !is_revoked_or_expired(key, now) && key.format() != ApiKeyFormat::BuiltIn;
        [
            ("API keys", MAX_API_KEYS, access.keys.values().filter(is_counted).count()),
            ("revoked tokens", MAX_REVOKED_TOKENS, access.revoked_tokens.len()),
            ("revoked participants", MAX_REVOKED_PARTICIPANTS, access.revoked_participants.len()),
            (
                "revocations within rooms",
                MAX_REVOKED_PARTICIPANTS,
                access.room_revocations.values().map(|rooms| rooms.len()).sum(),
            ),
            ("identity providers", MAX_IDENTITY_PROVIDERS, access.providers.len()),
            ("quotas", MAX_QUOTAS, access.quotas.keys().filter(|subject| *subject != PROJECT_QUOTA).count()),
        ]
    };
    for ((_, _, before), (what, limit, after)) in counts(before).into_iter().zip(counts(after)) {
        if after > limit.max(before) {
            return Err(AccessRefusal::Full { what, limit });
        }
    }
    Ok(())
}

/// The records that count against a change's size limit.
#[derive(Clone, Copy)]
enum Space {
    /// All records, as at feature level 2.
    Shared,
    KeysAndProviders,
    Revocations,
    Quotas,
}

impl Space {
    fn of(change: &Change, level: FeatureLevel) -> Space {
        match change {
            _ if level < FeatureLevel(3) => Space::Shared,
            Change::RevokeToken(_) | Change::RevokeParticipant(_) | Change::RevokeInRoom(_) => Space::Revocations,
            Change::PutQuota(_) | Change::DeleteQuota(_) => Space::Quotas,
            _ => Space::KeysAndProviders,
        }
    }

    fn used_bytes(self, access: &Access) -> usize {
        let counted = |all: wire::ProjectAccess| match self {
            Space::Shared => all,
            Space::KeysAndProviders => wire::ProjectAccess {
                revoked_participants: vec![],
                revoked_tokens: vec![],
                room_revocations: vec![],
                quotas: vec![],
                ..all
            },
            Space::Revocations => wire::ProjectAccess { keys: vec![], providers: vec![], quotas: vec![], ..all },
            Space::Quotas => wire::ProjectAccess { quotas: all.quotas, ..Default::default() },
        };
        access.to_wire().into_iter().map(|project| counted(project).encoded_len()).sum()
    }

    fn description(self) -> &'static str {
        match self {
            Space::Shared => "bytes of credentials in the cluster",
            Space::KeysAndProviders => "bytes of keys and identity providers in the cluster",
            Space::Revocations => "bytes of revocations in the cluster",
            Space::Quotas => "bytes of quotas in the cluster",
        }
    }
}
