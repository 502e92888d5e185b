//! Ends credentials with the life of their project, and within single rooms.

use std::sync::Arc;
use std::time::Duration;

use conclave_auth::tether::Tether;
use conclave_auth::token::unverified_claims;
use conclave_auth::{AccessibleRooms, Claims, issue_time};
use conclave_cluster::ClusterTable;
use conclave_cluster::access::ProjectAccess;
use conclave_proto::status::ApiError;
use conclave_proto::v1::{ApiKeyFormat, ErrorReason};
use conclave_types::limits::MAX_EXCLUDED_ROOMS;
use conclave_types::{ProjectId, Timestamp};

use crate::signing_keys::{is_console_key, is_operator_signing_key};
use crate::{Credential, Identity};

/// The `version` in the tokens that release 0.3.0 signed for containers. They last a year, and would outlive their
/// service, because they have no tether. Tokens for people have Conclave's version instead.
const VERSION_OF_UNTETHERED_SERVICES: &str = "0.56.0";

/// The limits of a credential that only gateways apply.
#[derive(Debug, Clone, Default)]
pub struct Bounds {
    /// See [`issue_time::of`].
    pub issued: Timestamp,
    pub tethers: Vec<Tether>,
    /// The limit of a link for uploads.
    pub max_file_bytes: Option<u64>,
    /// The makers of a room key.
    pub makers: Vec<String>,
    /// True if the credential ends while MeshAgent's API has disabled its room.
    pub may_be_disabled: bool,
}

/// Returns the time to write into a new token. It is later than `now` if the signer's clock is behind that of the gateway
/// which has just created the project or revoked the room's tokens.
pub fn issue_time(table: &ClusterTable, project: &ProjectId, rooms: &AccessibleRooms, now: Timestamp) -> Timestamp {
    let access = table.access.of(project);
    let revoked = access.room_tokens_end(&rooms.to_string());
    now.max(access.created).max(revoked.map_or(now, |end| end.plus_ms(1)))
}

impl Bounds {
    /// Reads the bounds of a verified participant token.
    pub(crate) fn of_token(token: &str, kid: &str) -> Result<Bounds, ApiError> {
        let json = unverified_claims(token);
        let mut bounds = Bounds { issued: issue_time::of(&json), ..Bounds::default() };
        // Only Conclave has this key, so no tenant can make up tethers for the gateway to check.
        if !is_operator_signing_key(kid) {
            return Ok(bounds);
        }
        bounds.tethers.extend(Tether::of(&json)?);
        if bounds.tethers.is_empty() && json["version"] == VERSION_OF_UNTETHERED_SERVICES {
            let message = "the token is of a container from before release 0.4.0: pause and resume its service";
            return Err(ApiError::new(ErrorReason::TokenInvalid, message));
        }
        Ok(bounds)
    }

    /// Sets `may_be_disabled`. The check costs a read of the room in each second, so only users of MeshAgent get it.
    pub(crate) fn note_disabling(&mut self, token: &str, claims: &Claims, table: &ClusterTable) {
        // A container cannot get a new token, and must be able to save its files.
        if !matches!(claims.rooms, AccessibleRooms::One(_)) || self.tethers.iter().any(Tether::is_of_container) {
            return;
        }
        let has_meshagent_form = || {
            let json = unverified_claims(token);
            let mut grants = json["grants"].as_array().into_iter().flatten();
            json["sub"] != claims.project.as_str()
                && json["version"].is_string()
                && grants.all(|grant| grant["scope"]["rooms"].is_null())
        };
        let mut keys = table.access.of(&claims.project).keys.values();
        self.may_be_disabled = keys.any(|key| key.format() == ApiKeyFormat::Meshagent) || has_meshagent_form();
    }
}

impl Identity {
    /// Returns the identity without the rooms in which its participant is revoked.
    pub fn without_revoked_rooms(mut self: Arc<Self>, table: &ClusterTable) -> Arc<Identity> {
        let revoked: Vec<String> = self.revoked_rooms(table.access.of(&self.claims.project)).cloned().collect();
        if !revoked.is_empty() {
            let claims = Arc::make_mut(&mut Arc::make_mut(&mut self).claims);
            claims.rooms = claims.rooms.clone().without(revoked);
        }
        self
    }

    /// Ends the open streams of a credential that has lost one of its rooms. Those of the other rooms come back.
    pub fn check_has_all_its_rooms(&self, table: &ClusterTable) -> Result<(), ApiError> {
        match self.revoked_rooms(table.access.of(&self.claims.project)).next() {
            Some(_) => Err(ApiError::draining().retry_after(Duration::ZERO)),
            None => Ok(()),
        }
    }

    pub(crate) fn check_life(&self, access: &ProjectAccess) -> Result<(), ApiError> {
        // The other keys are stored, and so end with their project.
        if let Credential::Token { kid, .. } = &self.credential
            && (is_operator_signing_key(kid) || is_console_key(kid))
            && self.bounds.issued < access.created
        {
            return Err(ApiError::token_revoked("project"));
        }
        let AccessibleRooms::One(room) = &self.claims.rooms else {
            return match self.revoked_rooms(access).nth(MAX_EXCLUDED_ROOMS) {
                None => Ok(()),
                Some(_) => Err(too_many_revoked_rooms()),
            };
        };
        if self.revoked_rooms(access).next().is_some() {
            return Err(ApiError::token_revoked("participant"));
        }
        let is_token = matches!(self.credential, Credential::Token { .. } | Credential::ProviderToken { .. });
        let has_ended = access.room_tokens_end(room.as_str()).is_some_and(|end| self.bounds.issued <= end);
        // A container cannot get a new token.
        if is_token && has_ended && !self.bounds.tethers.iter().any(Tether::is_of_container) {
            return Err(ApiError::token_revoked("token"));
        }
        Ok(())
    }

    /// Returns the covered rooms in which the participant, or one that has passed its rights on, is revoked.
    fn revoked_rooms<'a>(&'a self, access: &'a ProjectAccess) -> impl Iterator<Item = &'a String> {
        let own = self.claims.participant.as_str();
        let (own, delegators) = match &self.credential {
            Credential::Token { delegators, .. } => (Some(own), delegators.as_slice()),
            Credential::ProviderToken { .. } | Credential::RoomKey(_) => (Some(own), &[][..]),
            _ => (None, &[][..]),
        };
        let names = own.into_iter().chain(delegators.iter().map(|delegator| delegator.participant.as_str()));
        let (prefix, at_most) = match &self.claims.rooms {
            // A name sorts before all that begin with it.
            AccessibleRooms::One(room) => (room.as_str(), 1),
            AccessibleRooms::Matching { prefix, .. } => (prefix.as_str(), usize::MAX),
            AccessibleRooms::All | AccessibleRooms::System => ("", usize::MAX),
        };
        let rooms = names.flat_map(move |name| access.revocations.rooms_of(name, prefix).take(at_most));
        rooms.filter(|room| self.claims.rooms.include(room))
    }
}

fn too_many_revoked_rooms() -> ApiError {
    let message = format!(
        "the participant is revoked in more than {MAX_EXCLUDED_ROOMS} of this credential's rooms: use a credential for \
         one room, or for a narrower pattern"
    );
    ApiError { message, ..ApiError::token_revoked("participant") }.with("limit", MAX_EXCLUDED_ROOMS)
}
