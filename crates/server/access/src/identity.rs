//! Defines the type for a caller whose credential was verified, and checks whether that credential is still valid.

use std::sync::Arc;

use conclave_auth::delegation::Delegator;
use conclave_auth::{AccessibleRooms, Claims, IssuedFor, NEVER, Rank, Rights, Role, RoomKeyId, TokenId};
use conclave_cluster::ClusterTable;
use conclave_proto::internal::v1::RoomKeyGrant;
use conclave_proto::methods::{Call, Kind, Method};
use conclave_proto::status::ApiError;
use conclave_proto::v1::{AttachParticipantRequest, GetCallerRequest, IdentityProvider, RedeemInviteRequest};
use conclave_types::Timestamp;

use crate::manage::parse_name_field;
use crate::signing_keys::{check_project_exists, is_console_key, is_valid_operator_key};
use crate::{Bounds, makers};

/// A caller whose credential was verified.
#[derive(Debug, Clone)]
pub struct Identity {
    pub claims: Arc<Claims>,
    pub credential: Credential,
    pub bounds: Bounds,
}

/// The kind of a verified credential, with the details needed to check whether it has been revoked. Contains no secret.
#[derive(Debug, Clone)]
pub enum Credential {
    /// A participant token, signed by the key `kid`.
    Token {
        kid: String,
        id: TokenId,
        delegators: Vec<Delegator>,
    },
    ApiKey {
        kid: String,
        operator: bool,
    },
    /// An API key that has only its scopes.
    NarrowKey {
        kid: String,
    },
    /// A token of the identity provider `provider`. `settings` holds the provider's settings at the time when the token
    /// was verified.
    ProviderToken {
        provider: String,
        settings: Arc<IdentityProvider>,
        id: TokenId,
        rank: Rank,
    },
    /// A room key or an invite. The revocation of such a key is recorded only in its room, and not in the cluster
    /// table.
    RoomKey(RoomKeyId),
    /// A token from [`operator_token`](crate::operator_token). Its claims have no meaning, apart from the expiry.
    OperatorToken,
    /// The word of one of the gateway's edges, which has authenticated the participant itself. It cannot be revoked.
    Edge,
}

impl Credential {
    /// Returns the value of `AuditEvent.credential`.
    pub fn audit_name(&self) -> String {
        match self {
            Credential::Token { kid, .. } | Credential::ApiKey { kid, .. } | Credential::NarrowKey { kid } => {
                ["apiKeys/", kid].concat()
            }
            Credential::ProviderToken { provider, .. } => ["identityProviders/", provider].concat(),
            Credential::RoomKey(key) => format!("keys/{}", key.number),
            Credential::OperatorToken => "operator".into(),
            Credential::Edge => String::new(),
        }
    }
}

impl Identity {
    pub fn new(claims: Claims, credential: Credential) -> Identity {
        Identity { claims: claims.into(), credential, bounds: Bounds::default() }
    }

    /// Builds the identity of a caller that presented a room key or invite. `grant` is the record of that key, as the
    /// room's leader returned it.
    pub fn of_room_key(id: RoomKeyId, grant: &RoomKeyGrant) -> Result<Identity, ApiError> {
        if !grant.found {
            return Err(ApiError::token_revoked(if id.is_invite { "invite" } else { "room key" }));
        }
        let (rights, expires) = match (id.is_invite, grant.awaits_invite) {
            (true, _) => (Some(Rights::default()), Timestamp(grant.invite_expires_ms)),
            (false, true) => return Err(ApiError::token_invalid()),
            (false, false) => {
                let expires = if grant.expires_ms == 0 { NEVER } else { Timestamp(grant.expires_ms) };
                (Rights::from_scopes(&grant.scopes).ok(), expires)
            }
        };
        let claims = rights.and_then(|rights| {
            Some(Claims {
                project: grant.project.parse().ok()?,
                participant: grant.participant.parse().ok()?,
                role: grant.role.parse().unwrap_or_default(),
                rooms: AccessibleRooms::One(grant.room.parse().ok()?),
                rights,
                expires,
                makers: Vec::new(),
                issued_for: None,
            })
        });
        // `claims` is `None` if this gateway cannot parse the stored room key. That happens only if a host of a later
        // version stored the key.
        let mut identity = Identity::new(claims.ok_or_else(ApiError::token_invalid)?, Credential::RoomKey(id));
        identity.bounds.makers.clone_from(&grant.makers);
        Ok(identity)
    }

    /// Builds the identity for [`EdgeGrant::Owner`](conclave_auth::EdgeGrant::Owner).
    pub fn of_edge(project: &str, participant: &str, table: &ClusterTable) -> Result<Identity, ApiError> {
        let claims = Claims {
            project: parse_name_field("project", project)?,
            participant: parse_name_field("participant", participant)?,
            role: Role::default(),
            rooms: AccessibleRooms::All,
            rights: Rights::owner(),
            expires: NEVER,
            makers: Vec::new(),
            issued_for: None,
        };
        check_project_exists(table, &claims.project)?;
        Ok(Identity::new(claims, Credential::Edge))
    }

    /// Returns the same identity with `scopes` in place of its permissions.
    pub fn with_scopes(&self, scopes: &[String]) -> Result<Identity, ApiError> {
        let rights =
            Rights::from_scopes(scopes).map_err(|error| ApiError::field_invalid("scopes", &error.to_string()))?;
        Ok(Identity { claims: Claims { rights, ..(*self.claims).clone() }.into(), ..self.clone() })
    }

    /// Returns the same identity with `room` in place of its rooms.
    pub fn in_room(mut self, room: &str) -> Result<Identity, ApiError> {
        let claims = Arc::make_mut(&mut self.claims);
        claims.rooms = AccessibleRooms::One(parse_name_field("room", room)?);
        claims.issued_for = claims.issued_for.take().and_then(|issued| IssuedFor::of(&claims.rooms, Some(issued.time)));
        Ok(self)
    }

    /// Returns the same identity, which ends in `room` when a token with this time does.
    pub fn for_token(mut self, room: &str, issued_ms: u64) -> Result<Identity, ApiError> {
        let issued = IssuedFor { room: parse_name_field("room", room)?, time: Timestamp(issued_ms) };
        Arc::make_mut(&mut self.claims).issued_for = Some(issued);
        Ok(self)
    }

    /// Checks that the credential has neither expired nor been revoked in the cluster table.
    pub fn check(&self, table: &ClusterTable, now: Timestamp) -> Result<(), ApiError> {
        if now >= self.claims.expires {
            return Err(ApiError::token_expired());
        }
        self.check_revocation(table, now).map(drop)
    }

    /// Fails if the credential is revoked according to the cluster table. Otherwise returns the time at which the key
    /// behind the credential stops being valid, if such a time is set.
    pub fn check_revocation(&self, table: &ClusterTable, now: Timestamp) -> Result<Option<Timestamp>, ApiError> {
        self.find_end(table, now).map_err(|error| self.attribute(error))
    }

    /// Adds the credential's owner to a refusal, for the audit.
    pub fn attribute(&self, error: ApiError) -> ApiError {
        let Claims { project, participant, .. } = &*self.claims;
        error.with("project", project).with("participant", participant).with("credential", self.credential.audit_name())
    }

    fn find_end(&self, table: &ClusterTable, now: Timestamp) -> Result<Option<Timestamp>, ApiError> {
        let access = table.access.of(&self.claims.project);
        let key_end = |kid: &str| match access.keys.get(kid) {
            Some(key) if !makers::has_key_ended(table, &self.claims.project, key, now) => {
                let original = table.access.key(&key.stands_in_for).and_then(|(_, original)| original.ends_ms);
                Ok(key.ends_ms.into_iter().chain(original).min().map(Timestamp))
            }
            None if is_console_key(kid) => Ok(None),
            None if is_valid_operator_key(table, kid) || table.token_keys.keys().any(|known| known.as_str() == kid) => {
                Ok(None)
            }
            _ => Err(ApiError::token_revoked("key")),
        };
        let is_revoked = |delegator: &Delegator| {
            access.revocations.has_token(&delegator.token_id)
                || access.revocations.has_participant(delegator.participant.as_str())
        };
        let (end, token) = match &self.credential {
            Credential::OperatorToken | Credential::Edge => return Ok(None),
            _ if access.deleting || !table.projects.contains(&self.claims.project) => {
                return Err(ApiError::token_revoked("project"));
            }
            Credential::ApiKey { kid, .. } | Credential::NarrowKey { kid } => return key_end(kid),
            Credential::Token { delegators, .. } if delegators.iter().any(is_revoked) => {
                return Err(ApiError::token_revoked("token of the participant that called this service"));
            }
            Credential::Token { kid, id, .. } => (key_end(kid)?, Some(id)),
            Credential::ProviderToken { provider, settings, id, .. } => match access.providers.get(provider) {
                Some(present) if Arc::ptr_eq(present, settings) || present == settings => (None, Some(id)),
                _ => return Err(ApiError::token_revoked("identity provider's permission")),
            },
            Credential::RoomKey(_)
                if makers::is_ended(access, &self.bounds.makers, Some(&self.claims.rooms.to_string())) =>
            {
                return Err(ApiError::token_revoked("maker of this room key"));
            }
            Credential::RoomKey(_) => (None, None),
        };
        if token.is_some_and(|id| access.revocations.has_token(&id.0)) {
            return Err(ApiError::token_revoked("token"));
        }
        if access.revocations.has_participant(self.claims.participant.as_str()) {
            return Err(ApiError::token_revoked("participant"));
        }
        self.check_life(access)?;
        Ok(end)
    }

    /// True if the caller may manage all projects.
    pub fn is_operator(&self) -> bool {
        self.rank() == Rank::Operator
    }

    /// Restricts invites, operator tokens and the accounts of meshworks to the methods that they are meant for.
    /// Checking the credential's scopes (permissions) would not be enough, because some methods need no scope.
    pub fn check_may_call(&self, method: &Method) -> Result<(), ApiError> {
        let allowed = match self.credential {
            Credential::OperatorToken if method.path.starts_with("/conclave.v1.UsageService/") => true,
            Credential::OperatorToken if method.path.starts_with("/conclave.v1.ModelService/") => true,
            Credential::OperatorToken if method.path.starts_with("/conclave.v1.ClusterService/") => true,
            Credential::OperatorToken => method.kind == Kind::Project,
            Credential::RoomKey(RoomKeyId { is_invite: true, .. }) => {
                [GetCallerRequest::METHOD.path, RedeemInviteRequest::METHOD.path].contains(&method.path)
            }
            // Attaching needs no scope, and starts the room's services.
            _ if self.claims.rights.open_only_meshworks() => {
                method.kind != Kind::Session && method.path != AttachParticipantRequest::METHOD.path
            }
            _ => true,
        };
        if allowed { Ok(()) } else { Err(ApiError::scope_missing("a participant's token or key")) }
    }
}
