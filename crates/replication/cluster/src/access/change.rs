//! Applies a change of a project's credentials to the cluster table.
//!
//! Every replica must compute the same table from the same command. The limits and time periods in this module may
//! therefore change only with a new feature level.

use std::sync::Arc;

use conclave_proto::internal::v1::change_access::Change;
use conclave_proto::internal::v1::{self as wire, ApiKeyRecord, EndKey, ProviderRecord};
use conclave_proto::time::timestamp;
use conclave_proto::v1::{ApiKeyFormat, PoolSettings, Quota};
use conclave_types::limits::{MAX_API_KEYS, MAX_IDENTITY_PROVIDERS, MAX_REVOCATION_BYTES};
use conclave_types::{FeatureLevel, ProjectId, Timestamp};

use super::{
    Access, PROJECT_QUOTA, ProjectAccess, Revocation, SEPARATE_ACCESS_LEVEL, STARTING_QUOTA, STARTING_QUOTA_LEVEL,
    cluster_project, deletions, etags, is_key_of_request, is_revoked_or_expired, revocation_in_room,
    revoked_token_from_wire, settings, shared_space,
};
use crate::apply::MetaRefusal;
use crate::table::{ClusterTable, KeyId, TableError, wire::project};

const HOUR_MS: u64 = 60 * 60 * 1_000;
/// Time for which an expired or revoked API key stays in the cluster table, so that its users get an error that says
/// why the key is refused.
const ENDED_KEY_KEPT_MS: u64 = 30 * 24 * HOUR_MS;
/// Time for which a token's revocation stays in the table after the token expires. A gateway whose clock is behind
/// would otherwise accept the token again.
const EXPIRED_TOKEN_KEPT_MS: u64 = HOUR_MS;
/// Maximum number of a project's quotas of rooms and participants.
const MAX_QUOTAS: usize = 64;
/// Maximum number of a project's pools that have settings. Every node keeps them in memory.
const MAX_POOL_SETTINGS: usize = 256;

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
    #[error("project {0} is locked against deletion: unlock it with `conclave projects unlock {0}`")]
    Locked(ProjectId),
    #[error("the trash has no such project {0}, or its period has ended: see `conclave projects list --deleted`")]
    NotInTrash(ProjectId),
    #[error("another project is called {0} now: delete it first, and then restore this one by its id")]
    NameTaken(ProjectId),
    #[error("project {0} is being restored: wait until `conclave projects list` no longer shows that")]
    Restoring(ProjectId),
    #[error("another project has taken the issuer and audience of an identity provider: restore without the keys")]
    ProviderTakenSinceDeletion,
    #[error("the record has changed since this etag was read: read it again")]
    EtagMismatch,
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
    if matches!(change, Change::Deletion(_) | Change::Settings(_)) && table.feature_level < SEPARATE_ACCESS_LEVEL {
        return Err(TableError::new("feature_level", "must be at least 5 for this change").into());
    }
    if let Change::Conditional(conditional) = change {
        return etags::apply(table, command, conditional);
    }
    if let Change::Deletion(change) = change {
        return deletions::apply(table, project, *now, change);
    }
    if matches!(change, Change::CreateProject(_)) && !table.projects.insert(project.clone()) {
        return Ok(());
    }
    if !table.projects.contains(project) && !changes_starting_quota(table, command) {
        return Err(AccessRefusal::UnknownProject(project.clone()).into());
    }
    let mut access = table.access.of(project).clone();
    match change {
        Change::BeginDeletion(_) if table.feature_level < FeatureLevel(3) => {
            return Err(TableError::new("feature_level", "must be at least 3 to delete a project").into());
        }
        // Only a gateway with an old table asks for a final deletion that the trash or a lock would prevent.
        Change::BeginDeletion(_) if access.locked => return Err(AccessRefusal::Locked(project.clone()).into()),
        Change::BeginDeletion(_) | Change::FinishDeletion(_) if table.access.moving(project).is_some() => {}
        Change::BeginDeletion(_) => {
            table.token_keys.retain(|_, key| key.project != *project);
            access = ProjectAccess { deleting: true, ..ProjectAccess::default() };
        }
        Change::FinishDeletion(_) if access.deleting => {
            table.projects.remove(project);
            access = ProjectAccess::default();
        }
        Change::FinishDeletion(_) => {}
        _ if access.deleting => return Err(AccessRefusal::UnknownProject(project.clone()).into()),
        Change::CreateProject(is_new) => {
            access.created = *now;
            let quota = table.access.starting_quota().filter(|_| *is_new && *project != cluster_project());
            let quota = quota.map(|quota| Quota { update_time: Some(timestamp(*now)), ..quota });
            access.quotas.extend(quota.map(|quota| (quota.subject.clone(), quota)));
        }
        Change::RevokeInRoom(record) => {
            access.revocations.put(revocation_in_room(record), Timestamp(record.revoked_ms))
        }
        Change::RestoreInRoom(record) => access.revocations.remove(revocation_in_room(record)),
        Change::CreateKey(key) => create_key(table, &mut access, key)?,
        Change::EndKey(end) => expire_or_revoke_key(table, &mut access, command, end)?,
        Change::RevokeToken(record) => {
            let (id, expires) = revoked_token_from_wire(record)?;
            access.revocations.put(Revocation::Token(id), expires);
        }
        Change::RestoreToken(id) => {
            if table.feature_level < FeatureLevel(3) {
                return Err(TableError::new("feature_level", "must be at least 3 to restore a token").into());
            }
            let id: [u8; 16] = crate::table::wire::uuid("token_id", id)?;
            access.revocations.remove(Revocation::Token(id));
        }
        Change::RevokeParticipant(name) => access.revocations.put(Revocation::Participant(name.clone()), Timestamp(0)),
        Change::RestoreParticipant(name) => access.revocations.remove(Revocation::Participant(name.clone())),
        Change::AddRevocations(_) if table.feature_level < SEPARATE_ACCESS_LEVEL => {
            return Err(TableError::new("feature_level", "must be at least 5 for this change").into());
        }
        Change::AddRevocations(added) => {
            for record in &added.revocations {
                let (revocation, time) = Revocation::from_wire(record.clone())?;
                access.revocations.put(revocation, time.unwrap_or_default());
            }
        }
        Change::Maker(_) | Change::Pool(_) if table.feature_level < SEPARATE_ACCESS_LEVEL => {
            return Err(TableError::new("feature_level", "must be at least 5 for this change").into());
        }
        Change::Maker(maker) => {
            if let Some(change) = maker.together_with.as_ref().and_then(|command| command.change.clone()) {
                apply(table, &ChangeAccess { project: project.clone(), now: *now, change })?;
                access = table.access.of(project).clone();
            }
            change_maker(&mut access, maker, *now);
        }
        Change::Pool(pool) => change_pool(&mut access, pool),
        Change::Settings(change) => settings::apply(&mut access, change),
        Change::Deletion(_) | Change::Conditional(_) => unreachable!("handled above"),
        Change::PutProvider(provider) => put_provider(&table.access, &mut access, project, provider)?,
        Change::DeleteProvider(id) => drop(access.providers.remove(id)),
        Change::PutQuota(_) | Change::DeleteQuota(_) if table.feature_level < FeatureLevel(3) => {
            return Err(TableError::new("feature_level", "must be at least 3 to change a quota").into());
        }
        Change::PutQuota(quota) => drop(access.quotas.insert(quota.subject.clone(), quota.clone())),
        Change::DeleteQuota(subject) => drop(access.quotas.remove(subject)),
    }
    store(table, command, access)
}

fn changes_starting_quota(table: &ClusterTable, command: &ChangeAccess) -> bool {
    let (Change::PutQuota(Quota { subject, .. }) | Change::DeleteQuota(subject)) = &command.change else {
        return false;
    };
    subject == STARTING_QUOTA && command.project == cluster_project() && table.feature_level >= STARTING_QUOTA_LEVEL
}

/// Puts the project's changed credentials into the table, if they are within the limits.
fn store(table: &mut ClusterTable, command: &ChangeAccess, mut access: ProjectAccess) -> Result<(), MetaRefusal> {
    let ChangeAccess { project, now, change } = command;
    remove_obsolete_records(table, &mut access, *now);
    check_project_limits(table.access.of(project), &access, *now)?;
    if table.feature_level >= SEPARATE_ACCESS_LEVEL {
        check_revocation_bytes(change, table.access.of(project), &access)?;
        table.access.set(project, access);
        return Ok(());
    }
    shared_space::check_counts(change, table.access.of(project), &access)?;
    let before = table.access.clone();
    table.access.set(project, access);
    Ok(shared_space::check_bytes(change, table.feature_level, &before, &table.access)?)
}

/// Revoking a key is never refused, although it may add a record. A project that is full gets no new key instead.
fn check_revocation_bytes(change: &Change, before: &ProjectAccess, after: &ProjectAccess) -> Result<(), AccessRefusal> {
    let bytes = after.revocations.encoded_bytes();
    let may_be_refused = match change {
        Change::EndKey(_) | Change::Maker(_) => false,
        Change::CreateKey(_) => true,
        _ => bytes > before.revocations.encoded_bytes(),
    };
    match may_be_refused && bytes > MAX_REVOCATION_BYTES {
        true => Err(AccessRefusal::Full { what: "bytes of revocations in the project", limit: MAX_REVOCATION_BYTES }),
        false => Ok(()),
    }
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

fn change_maker(access: &mut ProjectAccess, change: &wire::ChangeMaker, now: Timestamp) {
    if !change.ended {
        return access.revocations.remove(Revocation::Maker(change.maker.clone()));
    }
    access.revocations.put(Revocation::Maker(change.maker.clone()), Timestamp(0));
    // Nothing undoes the revocation of a key, so the keys that it made give up their places.
    let together_with = change.together_with.as_ref().and_then(|command| command.change.as_ref());
    if matches!(together_with, Some(Change::EndKey(_))) {
        for key in access.keys.values_mut().filter(|key| !is_revoked_or_expired(key, now)) {
            if key.makers.contains(&change.maker) || key.rotators.contains(&change.maker) {
                (key.revoked, key.ends_ms) = (true, Some(now.0));
            }
        }
    }
}

fn change_pool(access: &mut ProjectAccess, change: &wire::ChangePool) {
    let Some(asked) = &change.settings else { return };
    let stored = access.pools.remove(&asked.name);
    let mut settings = stored.unwrap_or_else(|| PoolSettings { name: asked.name.clone(), ..Default::default() });
    settings.update(asked, &change.fields);
    if !settings.set_fields().is_empty() {
        access.pools.insert(asked.name.clone(), settings);
    }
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
    access.revocations.remove_tokens(|expires| expires.0.saturating_add(EXPIRED_TOKEN_KEPT_MS) <= now.0);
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

/// Refuses a change that takes the project above its limit on API keys, identity providers, quotas or pools.
fn check_project_limits(before: &ProjectAccess, after: &ProjectAccess, now: Timestamp) -> Result<(), AccessRefusal> {
    let counts = |access: &ProjectAccess| {
        let is_counted =
            |key: &&ApiKeyRecord| !is_revoked_or_expired(key, now) && key.format() != ApiKeyFormat::BuiltIn;
        [
            ("API keys", MAX_API_KEYS, access.keys.values().filter(is_counted).count()),
            ("identity providers", MAX_IDENTITY_PROVIDERS, access.providers.len()),
            ("quotas", MAX_QUOTAS, access.quotas.keys().filter(|subject| *subject != PROJECT_QUOTA).count()),
            ("pools with settings", MAX_POOL_SETTINGS, access.pools.len()),
        ]
    };
    for ((_, _, before), (what, limit, after)) in counts(before).into_iter().zip(counts(after)) {
        if after > limit.max(before) {
            return Err(AccessRefusal::Full { what, limit });
        }
    }
    Ok(())
}
