//! Admits edges and workers to the system rooms, and ranks callers for native services.

use conclave_auth::{AccessibleRooms, Claims, NEVER, Rank, Rights, Role};
use conclave_cluster::ClusterTable;
use conclave_proto::methods::{Call, Method};
use conclave_proto::status::ApiError;
use conclave_proto::v1::ReceiveOutboxEventsRequest;
use conclave_types::ProjectId;
use conclave_types::system::{CLUSTER_PROJECT, DELETION_PARTICIPANT, PROJECT_TRASH_PARTICIPANT};

use crate::manage::parse_name_field;
use crate::signing_keys::{check_project_exists, is_console_key};
use crate::{Credential, Identity};

impl Identity {
    pub(crate) fn is_system(&self) -> bool {
        self.claims.rooms == AccessibleRooms::System
    }

    /// True for the worker that removes the data of a deleted project.
    pub(crate) fn is_deletion(&self) -> bool {
        self.is_system() && self.claims.participant.as_str() == DELETION_PARTICIPANT
    }

    /// Builds the identity for [`EdgeGrant::System`](conclave_auth::EdgeGrant::System).
    pub fn of_system(project: &str, participant: &str, table: &ClusterTable) -> Result<Identity, ApiError> {
        // An older replica would stop at a log entry that names a system room.
        let needed = Method { name: "this feature", ..ReceiveOutboxEventsRequest::METHOD };
        if table.feature_level < needed.feature_level {
            return Err(ApiError::not_yet_available(&needed, &[]));
        }
        let claims = Claims {
            project: parse_name_field("project", project)?,
            participant: parse_name_field("participant", participant)?,
            role: Role::default(),
            rooms: AccessibleRooms::System,
            rights: Rights::owner(),
            expires: NEVER,
            makers: Vec::new(),
            issued_for: None,
        };
        if project != CLUSTER_PROJECT && only_participant(table, &claims.project) != Some(participant) {
            check_project_exists(table, &claims.project)?;
            if [DELETION_PARTICIPANT, PROJECT_TRASH_PARTICIPANT].contains(&participant) {
                let reason = conclave_proto::v1::ErrorReason::ConditionFailed;
                return Err(ApiError::new(reason, "the project is not being deleted"));
            }
        }
        Ok(Identity::new(claims, Credential::Edge))
    }

    /// True if the caller may manage the credentials of its project.
    pub(crate) fn manages_project(&self) -> bool {
        self.rank() >= Rank::Project && !matches!(self.credential, Credential::Edge)
    }

    /// Returns the authority that the credential has beyond its scopes.
    pub fn rank(&self) -> Rank {
        match &self.credential {
            Credential::OperatorToken | Credential::ApiKey { operator: true, .. } => Rank::Operator,
            Credential::Token { kid, .. } if is_console_key(kid) => Rank::Operator,
            Credential::ProviderToken { rank, .. } => *rank,
            Credential::ApiKey { .. } | Credential::Edge => Rank::Project,
            _ => Rank::Participant,
        }
    }
}

/// Returns the worker that alone reaches a project while its data is moved or removed.
fn only_participant(table: &ClusterTable, project: &ProjectId) -> Option<&'static str> {
    let worker =
        || if table.access.moving(project).is_some() { PROJECT_TRASH_PARTICIPANT } else { DELETION_PARTICIPANT };
    table.access.of(project).deleting.then(worker)
}
