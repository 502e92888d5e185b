//! The part of the cluster table that decides which credentials each project accepts: API keys, revocations and
//! identity providers. It holds no secret.

mod change;
mod deletions;
mod difference;
mod etags;
pub(crate) mod generations;
mod later;
mod revocations;
mod settings;
mod shared_space;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use conclave_proto::internal::v1::{self as wire, ApiKeyRecord};
use conclave_proto::v1::{IdentityProvider, PoolSettings, Quota};
use conclave_types::{FeatureLevel, ProjectId, QueueName, Timestamp};

use crate::table::{TableError, wire::project};
pub(crate) use change::apply;
pub use change::{AccessRefusal, ChangeAccess};
pub use deletions::Deletion;
pub use revocations::{Revocation, Revocations};
pub use settings::TrashSettings;

/// The level from which each project's access is stored by itself, and has limits of its own.
pub(crate) const SEPARATE_ACCESS_LEVEL: FeatureLevel = FeatureLevel(5);

/// The subject of the quota for a whole project.
pub const PROJECT_QUOTA: &str = "project";
/// The subject under which the cluster's own project keeps the quota with which new projects start.
pub const STARTING_QUOTA: &str = "new-projects";
/// The level from which a cluster can have a [`STARTING_QUOTA`].
pub const STARTING_QUOTA_LEVEL: FeatureLevel = FeatureLevel(5);

/// Returns the project that holds the cluster's own rooms and the [`STARTING_QUOTA`]. It need not be in the table.
pub fn cluster_project() -> ProjectId {
    conclave_types::system::CLUSTER_PROJECT.parse().expect("a valid name")
}

/// The credentials, quotas and settings of all projects. A project without any has no entry. A project in the trash has
/// its entry under the id of its [`Deletion`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Access {
    projects: BTreeMap<ProjectId, Arc<ProjectAccess>>,
    /// The project of each key id. Computed from `projects`.
    key_owners: Arc<BTreeMap<String, ProjectId>>,
    /// Maps an OIDC issuer and audience to the identity provider that has them, given as its project and its id.
    /// Computed from `projects`.
    provider_owners: Arc<ProviderOwners>,
}

type ProviderOwners = BTreeMap<(String, String), (ProjectId, String)>;

/// The credentials of one project.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct ProjectAccess {
    /// API keys by their ids, including keys that have recently stopped being valid.
    pub keys: BTreeMap<String, ApiKeyRecord>,
    pub revocations: Revocations,
    /// Identity providers by their ids.
    pub providers: BTreeMap<String, Arc<IdentityProvider>>,
    /// Quotas by their subjects.
    pub quotas: BTreeMap<String, Quota>,
    /// Settings of pools by their resource names. Each has at least one setting.
    pub pools: BTreeMap<String, PoolSettings>,
    /// True if the project cannot be deleted.
    pub locked: bool,
    pub trash: TrashSettings,
    /// Set in the entry of a project in the trash.
    pub deletion: Option<Deletion>,
    /// True while workers move or remove the project's data. The project then accepts no credential.
    pub deleting: bool,
    /// Start of the project's present life; 0 if that was before feature level 4.
    pub created: Timestamp,
}

// The protobuf messages do not implement `Eq`, but they contain no floating-point numbers.
impl Eq for ProjectAccess {}

static EMPTY: LazyLock<ProjectAccess> = LazyLock::new(ProjectAccess::default);

/// Time for which a repeated request finds the key that it has created.
const REQUEST_KEPT_MS: u64 = 10 * 60 * 1_000;

/// True if the request with this digest has created the key, and may still be repeated.
pub fn is_key_of_request(key: &ApiKeyRecord, digest: &str, now: Timestamp) -> bool {
    !digest.is_empty() && key.request_digest == digest && now.0 < key.created_ms.saturating_add(REQUEST_KEPT_MS)
}

/// True if the key was revoked, or if it expires at or before `now`.
pub fn is_revoked_or_expired(key: &ApiKeyRecord, now: Timestamp) -> bool {
    key.revoked || key.ends_ms.is_some_and(|end| end <= now.0)
}

impl Access {
    /// Returns a project's credentials; they are empty for an unknown project.
    pub fn of(&self, project: &ProjectId) -> &ProjectAccess {
        self.projects.get(project).map_or(&*EMPTY, |access| access)
    }

    /// Returns the quota with which new projects start, as a quota of a whole project.
    pub fn starting_quota(&self) -> Option<Quota> {
        let stored = self.of(&cluster_project()).quotas.get(STARTING_QUOTA)?;
        Some(Quota { subject: PROJECT_QUOTA.into(), ..stored.clone() })
    }

    /// Finds an API key in any project.
    pub fn key(&self, kid: &str) -> Option<(&ProjectId, &ApiKeyRecord)> {
        let project = self.key_owners.get(kid)?;
        Some((project, self.of(project).keys.get(kid)?))
    }

    /// Finds the identity provider for this issuer and audience. Returns its project, its id and its settings.
    pub fn provider(&self, issuer: &str, audience: &str) -> Option<(&ProjectId, &str, &Arc<IdentityProvider>)> {
        let (project, id) = self.provider_owners.get(&(issuer.to_owned(), audience.to_owned()))?;
        Some((project, id, self.of(project).providers.get(id)?))
    }

    /// Returns the identity providers that have this issuer, ordered by audience.
    pub fn providers_of_issuer(&self, issuer: &str) -> Vec<(&ProjectId, &str, &Arc<IdentityProvider>)> {
        let keys = self.provider_owners.range((issuer.to_owned(), String::new())..).map(|(key, _)| key);
        keys.take_while(|key| key.0 == issuer).filter_map(|key| self.provider(issuer, &key.1)).collect()
    }

    fn new(mut projects: BTreeMap<ProjectId, Arc<ProjectAccess>>) -> Access {
        projects.retain(|_, access| !access.is_empty());
        let (mut key_owners, mut provider_owners) = (BTreeMap::new(), BTreeMap::new());
        for (project, access) in projects.iter().filter(|(_, access)| access.deletion.is_none()) {
            key_owners.extend(access.keys.keys().map(|kid| (kid.clone(), project.clone())));
            for (id, provider) in &access.providers {
                let tokens = (provider.issuer.clone(), provider.audience.clone());
                provider_owners.insert(tokens, (project.clone(), id.clone()));
            }
        }
        Access { projects, key_owners: key_owners.into(), provider_owners: provider_owners.into() }
    }

    /// Replaces one project's credentials.
    fn set(&mut self, project: &ProjectId, access: ProjectAccess) {
        let needs_new_index = !access.has_settings_of(self.of(project)) || access.is_empty();
        self.projects.insert(project.clone(), Arc::new(access));
        if needs_new_index {
            *self = Access::new(std::mem::take(&mut self.projects));
        }
    }

    /// Returns the settings of a project that has none.
    pub(crate) fn empty_settings(project: &str) -> wire::ProjectAccess {
        wire::ProjectAccess { project: project.into(), ..Default::default() }
    }

    pub(crate) fn to_wire(&self) -> Vec<wire::ProjectAccess> {
        self.projects.iter().map(|(project, access)| access.to_wire(project)).collect()
    }

    pub(crate) fn from_wire(projects: Vec<wire::ProjectAccess>) -> Result<Access, TableError> {
        let read =
            |access: wire::ProjectAccess| Ok((project(&access.project)?, ProjectAccess::from_wire(access)?.into()));
        Ok(Access::new(projects.into_iter().map(read).collect::<Result<_, TableError>>()?))
    }
}

impl ProjectAccess {
    /// Returns the time up to which all tokens for only this room are revoked.
    pub fn room_tokens_end(&self, room: &str) -> Option<Timestamp> {
        self.revocations.in_room("", room)
    }

    /// Returns a pool's settings; they have only a name if the pool was never configured.
    pub fn pool(&self, queue: &QueueName) -> PoolSettings {
        let name = format!("pools/{queue}");
        self.pools.get(&name).cloned().unwrap_or(PoolSettings { name, ..Default::default() })
    }

    fn is_empty(&self) -> bool {
        *self == *EMPTY
    }

    /// True if all but the revocations is equal.
    fn has_settings_of(&self, other: &ProjectAccess) -> bool {
        let ProjectAccess {
            keys,
            revocations: _,
            providers,
            quotas,
            pools,
            locked,
            trash,
            deletion,
            deleting,
            created,
        } = self;
        (keys, providers, quotas, pools, deleting, created)
            == (&other.keys, &other.providers, &other.quotas, &other.pools, &other.deleting, &other.created)
            && (locked, trash, deletion) == (&other.locked, &other.trash, &other.deletion)
    }

    fn settings_to_wire(&self, project: &ProjectId) -> wire::ProjectAccess {
        let provider = |(id, settings): (&String, &Arc<IdentityProvider>)| wire::ProviderRecord {
            id: id.clone(),
            settings: Some((**settings).clone()),
        };
        wire::ProjectAccess {
            keys: self.keys.values().cloned().collect(),
            providers: self.providers.iter().map(provider).collect(),
            quotas: self.quotas.values().cloned().collect(),
            pools: self.pools.values().cloned().collect(),
            locked: self.locked,
            trash_period_ms: self.trash.chosen_period_ms,
            trash_max_bytes: self.trash.max_bytes,
            deletion: self.deletion.as_ref().map(Deletion::to_wire),
            deleting: self.deleting,
            created_ms: self.created.0,
            ..Access::empty_settings(project.as_str())
        }
    }

    fn to_wire(&self, project: &ProjectId) -> wire::ProjectAccess {
        let mut access = self.settings_to_wire(project);
        for (revocation, Timestamp(time)) in self.revocations.iter() {
            match revocation.clone() {
                Revocation::Participant(name) => access.revoked_participants.push(name),
                Revocation::Token(id) => {
                    let token_id = Bytes::copy_from_slice(&id);
                    access.revoked_tokens.push(wire::RevokedTokenRecord { token_id, expires_ms: time });
                }
                Revocation::InRoom { participant, room } => {
                    access.room_revocations.push(wire::RoomRevocationRecord { room, participant, revoked_ms: time });
                }
                Revocation::Maker(maker) => access.revoked_makers.push(maker),
            }
        }
        access.room_revocations.sort_by(|a, b| a.room.cmp(&b.room));
        access
    }

    fn from_wire(access: wire::ProjectAccess) -> Result<ProjectAccess, TableError> {
        let provider = |record: wire::ProviderRecord| (record.id, Arc::new(record.settings.unwrap_or_default()));
        let mut revocations = Revocations::default();
        let participants = access.revoked_participants.into_iter().map(Revocation::Participant);
        for revocation in participants.chain(access.revoked_makers.into_iter().map(Revocation::Maker)) {
            revocations.put(revocation, Timestamp(0));
        }
        for record in &access.revoked_tokens {
            let (id, expires) = revoked_token_from_wire(record)?;
            revocations.put(Revocation::Token(id), expires);
        }
        for record in &access.room_revocations {
            revocations.put(revocation_in_room(record), Timestamp(record.revoked_ms));
        }
        Ok(ProjectAccess {
            keys: access.keys.into_iter().map(|key| (key.kid.clone(), key)).collect(),
            revocations,
            providers: access.providers.into_iter().map(provider).collect(),
            quotas: access.quotas.into_iter().map(|quota| (quota.subject.clone(), quota)).collect(),
            pools: access.pools.into_iter().map(|pool| (pool.name.clone(), pool)).collect(),
            locked: access.locked,
            trash: TrashSettings { chosen_period_ms: access.trash_period_ms, max_bytes: access.trash_max_bytes },
            deletion: access.deletion.map(Deletion::from_wire).transpose()?,
            deleting: access.deleting,
            created: Timestamp(access.created_ms),
        })
    }
}

fn revocation_in_room(record: &wire::RoomRevocationRecord) -> Revocation {
    Revocation::InRoom { participant: record.participant.clone(), room: record.room.clone() }
}

fn revoked_token_from_wire(record: &wire::RevokedTokenRecord) -> Result<([u8; 16], Timestamp), TableError> {
    Ok((crate::table::wire::uuid("token_id", &record.token_id)?, Timestamp(record.expires_ms)))
}
