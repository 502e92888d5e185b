//! The part of the cluster table that decides which credentials each project accepts: API keys, revocations and
//! identity providers. It holds no secret.

mod change;
pub(crate) mod generations;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use conclave_proto::internal::v1::{self as wire, ApiKeyRecord};
use conclave_proto::v1::{IdentityProvider, Quota};
use conclave_types::{ProjectId, Timestamp};

use crate::table::{TableError, wire::project};
pub(crate) use change::apply;
pub use change::{AccessRefusal, ChangeAccess};

/// The subject of the quota for a whole project.
pub const PROJECT_QUOTA: &str = "project";

/// The credentials and quotas of all projects. A project without any has no entry.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Access {
    projects: BTreeMap<ProjectId, Arc<ProjectAccess>>,
    /// The project of each key id. Computed from `projects`.
    key_owners: BTreeMap<String, ProjectId>,
    /// Maps an OIDC issuer and audience to the identity provider that has them, given as its project and its id.
    /// Computed from `projects`.
    provider_owners: BTreeMap<(String, String), (ProjectId, String)>,
}

// The protobuf messages do not implement `Eq`, but they contain no floating-point numbers.
impl Eq for Access {}

/// The credentials of one project.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct ProjectAccess {
    /// API keys by their ids, including keys that have recently stopped being valid.
    pub keys: BTreeMap<String, ApiKeyRecord>,
    pub revoked_participants: BTreeSet<String>,
    /// The expiry time of each revoked token, by token id.
    pub revoked_tokens: BTreeMap<[u8; 16], Timestamp>,
    /// Identity providers by their ids.
    pub providers: BTreeMap<String, Arc<IdentityProvider>>,
    /// Quotas by their subjects.
    pub quotas: BTreeMap<String, Quota>,
    /// True while workers remove the project's data. The project then accepts no credential.
    pub deleting: bool,
    /// Start of the project's present life; 0 if that was before feature level 4.
    pub created: Timestamp,
    /// The time of each revocation within a room, by participant and room. An empty name stands for all tokens.
    pub room_revocations: BTreeMap<String, BTreeMap<String, Timestamp>>,
}

static EMPTY: ProjectAccess = ProjectAccess {
    keys: BTreeMap::new(),
    revoked_participants: BTreeSet::new(),
    revoked_tokens: BTreeMap::new(),
    providers: BTreeMap::new(),
    quotas: BTreeMap::new(),
    deleting: false,
    created: Timestamp(0),
    room_revocations: BTreeMap::new(),
};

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
        self.projects.get(project).map_or(&EMPTY, |access| access)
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
        projects.retain(|_, access| **access != EMPTY);
        let (mut key_owners, mut provider_owners) = (BTreeMap::new(), BTreeMap::new());
        for (project, access) in &projects {
            key_owners.extend(access.keys.keys().map(|kid| (kid.clone(), project.clone())));
            for (id, provider) in &access.providers {
                let tokens = (provider.issuer.clone(), provider.audience.clone());
                provider_owners.insert(tokens, (project.clone(), id.clone()));
            }
        }
        Access { projects, key_owners, provider_owners }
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
        self.room_revocations.get("")?.get(room).copied()
    }

    /// Returns the revocations within rooms, sorted by room and participant.
    pub fn room_revocation_records(&self) -> Vec<wire::RoomRevocationRecord> {
        let mut records = Vec::new();
        for (participant, rooms) in &self.room_revocations {
            records.extend(rooms.iter().map(|(room, time)| wire::RoomRevocationRecord {
                room: room.clone(),
                participant: participant.clone(),
                revoked_ms: time.0,
            }));
        }
        records.sort_by(|a, b| a.room.cmp(&b.room));
        records
    }

    fn to_wire(&self, project: &ProjectId) -> wire::ProjectAccess {
        let token = |(id, expires): (&[u8; 16], &Timestamp)| wire::RevokedTokenRecord {
            token_id: Bytes::copy_from_slice(id),
            expires_ms: expires.0,
        };
        let provider = |(id, settings): (&String, &Arc<IdentityProvider>)| wire::ProviderRecord {
            id: id.clone(),
            settings: Some((**settings).clone()),
        };
        wire::ProjectAccess {
            project: project.to_string(),
            keys: self.keys.values().cloned().collect(),
            revoked_participants: self.revoked_participants.iter().cloned().collect(),
            revoked_tokens: self.revoked_tokens.iter().map(token).collect(),
            providers: self.providers.iter().map(provider).collect(),
            quotas: self.quotas.values().cloned().collect(),
            deleting: self.deleting,
            created_ms: self.created.0,
            room_revocations: self.room_revocation_records(),
        }
    }

    fn from_wire(access: wire::ProjectAccess) -> Result<ProjectAccess, TableError> {
        let provider = |record: wire::ProviderRecord| (record.id, Arc::new(record.settings.unwrap_or_default()));
        let mut room_revocations = BTreeMap::<_, BTreeMap<_, _>>::new();
        for record in access.room_revocations {
            room_revocations.entry(record.participant).or_default().insert(record.room, Timestamp(record.revoked_ms));
        }
        Ok(ProjectAccess {
            keys: access.keys.into_iter().map(|key| (key.kid.clone(), key)).collect(),
            revoked_participants: access.revoked_participants.into_iter().collect(),
            revoked_tokens: access.revoked_tokens.iter().map(revoked_token_from_wire).collect::<Result<_, _>>()?,
            providers: access.providers.into_iter().map(provider).collect(),
            quotas: access.quotas.into_iter().map(|quota| (quota.subject.clone(), quota)).collect(),
            deleting: access.deleting,
            created: Timestamp(access.created_ms),
            room_revocations,
        })
    }
}

fn revoked_token_from_wire(record: &wire::RevokedTokenRecord) -> Result<([u8; 16], Timestamp), TableError> {
    Ok((crate::table::wire::uuid("token_id", &record.token_id)?, Timestamp(record.expires_ms)))
}
