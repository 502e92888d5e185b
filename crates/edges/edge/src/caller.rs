//! Finds out whose credential a request carries.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use conclave_auth::delegation::{DELEGATORS_CLAIM, Delegator, delegators_of};
use conclave_auth::issued_for::{ORIGIN_CLAIM, time_of_iat, time_of_token};
use conclave_auth::token::unverified_claims;
use conclave_auth::{AccessibleRooms, EdgeGrant, Rights, TokenId};
use conclave_budget::Footprint;
use conclave_client::ClientError;
use conclave_proto::status::ApiError;
use conclave_proto::v1::{CredentialKind, GetCallerRequest};
use prost_types::Timestamp;
use serde_json::Value;
use tokio::sync::watch;

use crate::{Actor, Edge};

/// The owner of a credential that the gateway has verified.
#[derive(Clone)]
pub struct Caller {
    /// Invites and operator tokens are verified too, although they give no access to rooms.
    pub kind: CredentialKind,
    /// The project's id, without `projects/`.
    pub project: String,
    /// The participant's name.
    pub name: String,
    /// `user`, `agent` or `tool`.
    pub role: String,
    /// The only room that the credential covers, without `rooms/`. `None` if it [covers](Self::covers) several.
    pub room: Option<String>,
    /// The permissions, as `conclave token create --scope` takes them.
    pub scopes: Vec<String>,
    /// The resource name of the API key, identity provider or room key behind the credential.
    pub source: String,
    pub expires: Option<Timestamp>,
    /// Changes whenever the credential may have been revoked since it was verified.
    pub revocations: watch::Receiver<()>,
    /// True if the caller may manage all projects.
    pub operator: bool,
    rooms: AccessibleRooms,
    pub(crate) actor: Actor,
    /// The room that replaces the credential's rooms; see [`Caller::moved_to`].
    other_room: Option<String>,
}

impl Edge {
    /// Verifies a credential of any kind. A bad one fails with `Unauthenticated`, or with `InvalidArgument` if it
    /// cannot be the value of a header. The memory of the current request then counts for the caller.
    pub async fn authenticate(&self, credential: &str) -> Result<Caller, ClientError> {
        let mut revocations = self.0.environment.revocations.clone();
        revocations.mark_unchanged();
        let caller = self.call(credential, GetCallerRequest {}).await?.caller.unwrap_or_default();
        let project = last_path_segment(&caller.project);
        Footprint::current().assign(&project, &caller.participant);
        let rooms = AccessibleRooms::of_field(&last_path_segment(&caller.room)).map_err(crate::refusal)?;
        Ok(Caller {
            kind: caller.credential(),
            actor: Actor {
                edge: self.clone(),
                project: project.as_str().into(),
                credential: credential.trim().into(),
                peer: Some(crate::Peer::current()),
            },
            project,
            name: caller.participant,
            role: caller.role,
            room: matches!(rooms, AccessibleRooms::One(_)).then(|| rooms.to_string()),
            rooms: rooms.without(caller.excluded_rooms),
            scopes: caller.scopes,
            source: caller.source,
            expires: caller.expire_time,
            revocations,
            operator: caller.operator,
            other_room: None,
        })
    }
}

impl Caller {
    /// Acts with the caller's own credential, so that the hosts check its permissions.
    pub fn actor(&self) -> Actor {
        if self.other_room.is_some() { self.actor_with_scopes(&self.scopes) } else { self.actor.clone() }
    }

    /// Returns a caller that has its permissions in `room` instead of its own rooms. The edge must have checked that
    /// the credential's room is another name for `room`.
    pub fn moved_to(self, room: &str) -> Caller {
        Caller { room: Some(room.to_owned()), other_room: Some(room.to_owned()), ..self }
    }

    /// Acts with `scopes` in place of the caller's permissions. Name, role and rooms stay the caller's. Calls, streams
    /// and sessions end when the caller's credential expires or is revoked.
    pub fn actor_with_scopes(&self, scopes: &[impl AsRef<str>]) -> Actor {
        let scopes = scopes.iter().map(|scope| scope.as_ref().to_owned()).collect();
        let credential = self.actor.credential.to_string();
        let grant = match self.other_room.clone() {
            Some(room) => EdgeGrant::CallerInRoom { credential, scopes, room },
            None => EdgeGrant::Caller { credential, scopes },
        };
        Actor { peer: self.actor.peer, ..self.actor.edge.actor_with(&self.project, &grant) }
    }

    /// Like [`Edge::actor`], but opens no room that replaces the only room of the caller's token.
    pub fn owner_as(&self, participant: &str) -> Actor {
        self.actor.edge.actor_for_token(&self.project, participant, self.room.as_deref().zip(self.time_of_token()))
    }

    /// Returns the time of a token that states one.
    fn time_of_token(&self) -> Option<conclave_types::Timestamp> {
        let now = conclave_types::Timestamp(self.actor.edge.now_ms());
        match self.kind {
            CredentialKind::Token => time_of_token(&unverified_claims(&self.actor.credential), now),
            CredentialKind::ProviderToken => time_of_iat(&unverified_claims(&self.actor.credential)["iat"], now),
            _ => None,
        }
    }

    /// True if the credential covers this room.
    pub fn covers(&self, room: &str) -> bool {
        self.room.as_ref().map_or_else(|| self.rooms.include(room), |only| only == room)
    }

    /// Returns the permissions that `scopes` names.
    pub fn rights(&self) -> Rights {
        Rights::from_scopes(&self.scopes).unwrap_or_default()
    }

    /// False for the credentials that are verified, but make their holder a member of no room.
    pub fn is_member(&self) -> bool {
        !matches!(self.kind, CredentialKind::Invite | CredentialKind::OperatorToken)
            && !self.rights().open_only_meshworks()
    }

    /// Returns all claims of a participant token, also those that Conclave ignores. `None` for other credentials.
    pub fn token_claims(&self) -> Option<Value> {
        let payload = self.actor.credential.split('.').nth(1).filter(|_| self.kind == CredentialKind::Token)?;
        let mut claims = serde_json::from_slice(&URL_SAFE_NO_PAD.decode(payload).ok()?).ok()?;
        conclave_auth::token::expand_scopes(&mut claims).ok()?;
        Some(claims)
    }

    /// Returns [`Caller::token_claims`] for a new token that ends when the caller or its token is revoked.
    pub fn delegated_claims(&self) -> Option<Value> {
        let mut claims = self.token_claims().filter(Value::is_object)?;
        let mut delegators = delegators_of(&self.actor.credential).ok()?;
        delegators.push(Delegator { participant: self.name.clone(), token_id: TokenId::of(&self.actor.credential).0 });
        // A token that is passed on while its room is being deleted must not count as a later one.
        if let Some(time) = self.room.as_ref().and_then(|_| self.time_of_token()) {
            claims[ORIGIN_CLAIM] = time.0.into();
        }
        claims[DELEGATORS_CLAIM] = serde_json::to_value(delegators).ok()?;
        Some(claims)
    }

    /// Verifies the credential again. A long call does this when `revocations` changes. Only its room knows that a room
    /// key was revoked, so no signal arrives for such a key.
    pub async fn check(&self) -> Result<(), ClientError> {
        let caller = self.actor.call(GetCallerRequest {}).await?.caller.unwrap_or_default();
        let has_lost_room = caller.excluded_rooms.iter().any(|room| self.covers(room));
        if has_lost_room { Err(crate::refusal(ApiError::token_revoked("participant"))) } else { Ok(()) }
    }
}

/// Returns the last part of a resource name.
pub fn last_path_segment(resource: &str) -> String {
    resource.rsplit('/').next().unwrap_or_default().to_owned()
}
