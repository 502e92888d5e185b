//! Tokens, and the rights that they give.
//!
//! A token is a room key without scopes, so it opens nothing in Conclave's own API. It counts only while a record of
//! the room holds the key's number. Replacing a token is therefore part of a commit.

use conclave_edge::{Caller, Edge, last_path_segment};
use conclave_proto::v1::{CreateRoomKeyRequest, CredentialKind, RevokeRoomKeyRequest};
use tonic::Code;

use crate::draft::Draft;
use crate::error::{Error, Result};
use crate::records::{AGENTS, Agent, ROOM, Room, SHARED, key};

/// The grant that makes an agent an administrator.
pub const ALL_SCOPES: &str = "*";
/// The name of the room token's holder, for hosts and in the audit log.
pub const ADMIN: &str = "admin";
/// A Conclave credential with this scope counts as a room token. It could change every record anyway.
const OWNER_SCOPE: &str = "admin";

/// A verified token, before it is compared with the room's records.
#[derive(Debug, Clone)]
pub enum Credential {
    None,
    Key { participant: String, number: u64 },
    ProjectOwner,
}

impl Credential {
    pub fn of(caller: Option<&Caller>, room: &str) -> Result<Credential> {
        match caller {
            None => Ok(Credential::None),
            Some(caller) if !caller.covers(room) => Err(Error::invalid_token()),
            Some(caller) if is_owner(caller) => Ok(Credential::ProjectOwner),
            Some(caller) if caller.kind == CredentialKind::RoomKey => {
                Ok(Credential::Key { participant: caller.name.clone(), number: key_number(&caller.source)? })
            }
            Some(_) => Err(Error::invalid_token().message("a Conclave token needs the scope admin here")),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Role {
    Anonymous,
    Viewer,
    Owner,
    Agent { id: String, grants: Vec<String> },
}

/// A caller in a room.
#[derive(Debug, Clone)]
pub struct Identity {
    pub room_id: String,
    pub role: Role,
}

impl Identity {
    pub fn of(draft: &Draft, credential: &Credential) -> Result<Identity> {
        let room: Room = draft.get(ROOM).ok_or_else(Error::room_not_found)?;
        let role = match credential {
            Credential::None => Role::Anonymous,
            Credential::ProjectOwner => Role::Owner,
            Credential::Key { number, .. } if *number == room.room_key => Role::Owner,
            Credential::Key { number, .. } if *number == room.view_key => Role::Viewer,
            Credential::Key { participant, number } => {
                let agent = draft.get::<Agent>(&key(AGENTS, participant)).filter(|agent| agent.key == *number);
                Role::Agent { id: participant.clone(), grants: agent.ok_or_else(Error::invalid_token)?.grants }
            }
        };
        Ok(Identity { room_id: room.id, role })
    }

    pub fn agent(&self) -> Option<&str> {
        match &self.role {
            Role::Agent { id, .. } => Some(id),
            _ => None,
        }
    }

    pub fn default_scope(&self) -> &str {
        self.agent().unwrap_or(SHARED)
    }

    /// Returns the scopes that the caller may write directly.
    pub fn grants(&self) -> Vec<&str> {
        match &self.role {
            Role::Owner => vec![ALL_SCOPES],
            Role::Agent { id, grants } => {
                [id].into_iter().chain(grants.iter().filter(|grant| *grant != id)).map(String::as_str).collect()
            }
            Role::Anonymous | Role::Viewer => Vec::new(),
        }
    }

    pub fn is_admin(&self) -> bool {
        self.grants().contains(&ALL_SCOPES)
    }

    pub fn sees_all(&self) -> bool {
        self.role == Role::Viewer || self.is_admin()
    }

    /// True if the caller may register, replace and delete the actions and views of a scope.
    pub fn controls(&self, scope: &str) -> bool {
        scope == SHARED || self.agent() == Some(scope) || self.is_admin()
    }

    pub fn require_admin(&self) -> Result<()> {
        match self.role {
            Role::Anonymous => Err(Error::authentication_required()),
            _ if self.is_admin() => Ok(()),
            _ => Err(Error::new(403, "room_token_required").message("send the room token, or get the grant \"*\"")),
        }
    }

    pub fn require_writer(&self) -> Result<()> {
        match self.role {
            Role::Anonymous => Err(Error::authentication_required()),
            Role::Viewer => {
                Err(Error::new(403, "read_only_token").message("the view token only reads; join as an agent"))
            }
            Role::Owner | Role::Agent { .. } => Ok(()),
        }
    }

    pub fn require_grant(&self, scope: &str) -> Result<()> {
        if self.is_admin() || self.grants().contains(&scope) {
            return Ok(());
        }
        let message = format!("the scope {scope:?} needs a grant from the room token, or an action that writes it");
        Err(Error::new(403, "scope_denied").message(message).with("scope", scope).with("grants", self.grants()))
    }

    /// Returns the agent for which a request acts, given the agent that it names.
    pub fn acting_as(&self, claimed: Option<&str>) -> Result<Option<String>> {
        match claimed {
            Some(claimed) if self.role != Role::Owner && self.agent() != Some(claimed) => {
                let refusal = Error::new(403, "identity_mismatch").message("only the room token acts for other agents");
                Err(refusal.with("authenticated_as", self.agent()).with("claimed", claimed))
            }
            claimed => Ok(claimed.or(self.agent()).map(str::to_owned)),
        }
    }
}

pub fn is_owner(caller: &Caller) -> bool {
    caller.scopes.iter().any(|scope| scope == OWNER_SCOPE)
}

pub async fn authenticate(edge: &Edge, token: Option<&str>) -> Result<Option<Caller>> {
    let Some(token) = token else { return Ok(None) };
    edge.authenticate(token).await.map(Some).map_err(|error| match error.code {
        Code::Unauthenticated | Code::InvalidArgument | Code::PermissionDenied => Error::invalid_token(),
        _ => error.into(),
    })
}

/// A new room key.
pub struct Token {
    pub text: String,
    pub number: u64,
}

pub enum Holder<'a> {
    Owner,
    Viewer,
    Agent(&'a str),
}

pub async fn issue(room: &conclave_edge::Room, holder: Holder<'_>) -> Result<Token> {
    let (prefix, participant, role) = match holder {
        Holder::Owner => ("room_", ADMIN, "user"),
        Holder::Viewer => ("view_", "viewer", "user"),
        Holder::Agent(id) => ("as_", id, "agent"),
    };
    let request = CreateRoomKeyRequest {
        parent: room.path(),
        participant: participant.into(),
        role: role.into(),
        prefix: prefix.into(),
        short: true,
        ..Default::default()
    };
    let created = room.call(request).await?;
    Ok(Token { number: key_number(&created.name)?, text: created.key })
}

/// Frees the place of a key that no record names. The key gives no rights, so a failure does no harm.
pub async fn discard(room: &conclave_edge::Room, number: u64) {
    let request = RevokeRoomKeyRequest { name: format!("{}/keys/{number}", room.path()), ..Default::default() };
    if let Err(error) = room.call(request).await {
        tracing::debug!(room = &*room.name, number, %error, "an unused room key was not revoked");
    }
}

fn key_number(name: &str) -> Result<u64> {
    last_path_segment(name).parse().map_err(|_| Error::invalid_token())
}
