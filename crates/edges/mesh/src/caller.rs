//! Identifies the account, guest or spectator that a key belongs to, and decides which meshworks it may open.

use std::sync::Arc;
use std::time::Duration;

use conclave_client::ClientError;
pub(crate) use conclave_edge::last_path_segment;
use conclave_proto::v1::{CreateRoomKeyRequest, CreateRoomKeyResponse, CredentialKind, ErrorReason};
use tokio::time::sleep;

use crate::error::{Code, Error, Result};
use crate::meshwork::{self, Meshwork};
use crate::records::PERSON;
use crate::room::Room;
use crate::shared::Shared;

/// Time between two checks of a room key during a long call. No signal arrives when such a key is revoked.
const ROOM_KEY_CHECK_INTERVAL: Duration = Duration::from_secs(2);
pub(crate) const WATCH_SCOPE: &str = "mesh.watch";

pub(crate) struct Caller {
    pub shared: Arc<Shared>,
    pub verified: conclave_edge::Caller,
    pub usage: Arc<dyn conclave_edge::Account>,
    /// Accesses rooms under the caller's name, with every permission.
    pub access: conclave_edge::Actor,
    /// The participant's name. If the caller has an account and is not a guest, this is also the owner name of the
    /// caller's meshworks.
    pub name: String,
    /// The id of the caller's `Member` record, if the caller is an invited guest.
    pub member: Option<String>,
    /// True if the key may only watch. Only [`Caller::authenticate_reader`] returns such a caller.
    pub is_spectator: bool,
}

/// A caller's relation to one meshwork.
pub(crate) enum Membership {
    Owner,
    /// An account that the owner has added.
    Person,
    Guest {
        agent: String,
    },
    Spectator,
}

impl Membership {
    pub fn kind(&self) -> &'static str {
        match self {
            Membership::Owner => "owner",
            Membership::Person => "person",
            Membership::Guest { .. } => "guest",
            Membership::Spectator => "spectator",
        }
    }

    pub fn is_person(&self) -> bool {
        matches!(self, Membership::Owner | Membership::Person)
    }

    /// A message between two meshworks is visible only to people, and to the guest that runs its recipient.
    pub fn sees_message(&self, from: &str, to: &str) -> bool {
        let is_recipient = matches!(self, Membership::Guest { agent } if agent == to);
        self.is_person() || is_recipient || !(from.contains('/') || to.contains('/'))
    }
}

/// True if `name` has the form of an API key's participant name: `key-` and the start of the key's id.
fn is_name_of_api_key(name: &str) -> bool {
    name.strip_prefix("key-").is_some_and(|id| id.len() == 8)
}

fn refusal(error: ClientError) -> Error {
    match error.code {
        tonic::Code::Unauthenticated | tonic::Code::InvalidArgument | tonic::Code::PermissionDenied => {
            Error::new(Code::Unauthorized, format!("the key is not accepted: {}", error.message))
        }
        _ => error.into(),
    }
}

impl Caller {
    /// Verifies the key, and counts one request for the meshwork that it names. Refuses spectators.
    pub async fn authenticate(shared: Arc<Shared>, key: String, meshwork: Option<&str>) -> Result<Caller> {
        let caller = Caller::authenticate_reader(shared, key, meshwork).await?;
        if caller.is_spectator {
            let remedy = "a spectator's key can only watch; this needs the scope `mesh`";
            caller.usage.denied("mesh", "", remedy);
            return Err(Error::new(Code::Forbidden, remedy));
        }
        Ok(caller)
    }

    /// Like [`Caller::authenticate`], for the few routes that also serve spectators.
    pub async fn authenticate_reader(shared: Arc<Shared>, key: String, meshwork: Option<&str>) -> Result<Caller> {
        let caller = shared.edge.authenticate(&key).await.map_err(refusal)?;
        let usage = shared.edge.account_of(&caller, meshwork.or(caller.room.as_deref()).unwrap_or_default());
        usage.request("mesh").map_err(conclave_edge::refusal)?;
        let is_account = caller.scopes.iter().any(|scope| scope == "mesh" || scope == "admin");
        let is_spectator = !is_account && caller.scopes.iter().any(|scope| scope == WATCH_SCOPE);
        let member = match caller.kind {
            CredentialKind::Invite => {
                return Err(Error::new(Code::Unauthorized, "this is an invite; redeem it with `conclave mesh join`"));
            }
            _ if is_account || is_spectator => None,
            CredentialKind::RoomKey => Some(last_path_segment(&caller.source)),
            _ => {
                let remedy = "the key lacks the scope `mesh`; make one with `conclave token create --scope mesh`";
                usage.denied("mesh", "", remedy);
                return Err(Error::new(Code::Forbidden, remedy));
            }
        };
        let access = caller.owner_as(&caller.name);
        Ok(Caller { shared, access, name: caller.name.clone(), member, is_spectator, verified: caller, usage })
    }

    /// Admits a waiting call or an event stream. The request counts as a connection from now on.
    pub fn begin_waiting(&self) -> Result<conclave_edge::budget::Held> {
        self.usage.connect("mesh.wait").map_err(conclave_edge::refusal)?;
        Ok(self.shared.edge.acquire_wait_permit(&self.verified.project, &self.name)?)
    }

    /// Verifies the caller's key again, because the key may be revoked during a long-running call.
    pub async fn check_key(&self) -> Result<()> {
        match self.verified.check().await.map_err(refusal) {
            Err(error) if error.code == Code::Unauthorized => Err(Error::revoked()),
            other => other,
        }
    }

    /// Runs until the caller's key is revoked, or cannot be checked after a sign that it may have been.
    pub async fn key_ends(&self) -> Error {
        let mut revocations = self.verified.revocations.clone();
        let is_room_key = self.verified.kind == CredentialKind::RoomKey;
        loop {
            let is_signalled = tokio::select! {
                Ok(()) = revocations.changed() => true,
                () = sleep(ROOM_KEY_CHECK_INTERVAL), if is_room_key => false,
                else => std::future::pending().await,
            };
            match Box::pin(self.check_key()).await {
                Err(error) if is_signalled || error.code == Code::Revoked => return error,
                _ => {}
            }
        }
    }

    /// Creates a room key that ends when the caller is revoked.
    pub async fn create_room_key(&self, request: CreateRoomKeyRequest) -> Result<CreateRoomKeyResponse> {
        self.verified.actor_with_scopes(&["keys"]).call(request).await.map_err(|error| match error.reason {
            Some(ErrorReason::FieldInvalid) => {
                let remedy = "the new key would end after your own: give it fewer days, or use a key that lasts longer";
                Error::new(Code::Forbidden, remedy)
            }
            Some(ErrorReason::ConditionFailed) => Error::new(Code::Forbidden, error.message),
            _ => error.into(),
        })
    }

    pub fn is_guest(&self) -> bool {
        self.member.is_some()
    }

    /// True if the caller may read and write the rooms of meshworks directly, and so gains nothing by joining one.
    pub fn is_admin(&self) -> bool {
        self.verified.scopes.iter().any(|scope| scope == "admin")
    }

    /// Returns `guest`, `spectator` or `owner`, as shown for this caller in responses.
    pub fn kind(&self) -> &'static str {
        match self.member {
            Some(_) => "guest",
            None if self.is_spectator => "spectator",
            None => "owner",
        }
    }

    pub fn require_account(&self) -> Result<()> {
        match self.member {
            None => Ok(()),
            Some(_) => Err(Error::new(Code::Forbidden, "a guest cannot do this; ask the meshwork's owner")),
        }
    }

    pub fn covers(&self, meshwork: &str) -> bool {
        self.verified.covers(meshwork)
    }

    pub fn room(&self, name: &str) -> Room {
        Room::new(&self.shared, self.access.room(name))
    }

    /// True if the caller is the account `name`. All API keys of a project are one account, so that a meshwork keeps
    /// its owner when a key is rotated. Each of them may do everything in the project anyway.
    pub fn is_account(&self, name: &str) -> bool {
        self.name == name || (self.verified.kind == CredentialKind::ApiKey && is_name_of_api_key(name))
    }

    /// Opens a meshwork, if the caller is its owner or one of its guests.
    pub async fn open(&self, name: &str) -> Result<Meshwork> {
        match self.open_as_member(name).await? {
            (_, Membership::Person | Membership::Spectator) => {
                Err(Error::new(Code::Forbidden, "only the meshwork's owner can do this"))
            }
            (meshwork, _) => Ok(meshwork),
        }
    }

    /// Opens a meshwork, if the caller belongs to it in any way.
    pub async fn open_as_member(&self, name: &str) -> Result<(Meshwork, Membership)> {
        if !self.covers(name) {
            return Err(meshwork::unknown(name));
        }
        let (meshwork, _) = Meshwork::open(self.room(name)).await?;
        let membership = self.membership(&meshwork)?;
        Ok((meshwork, membership))
    }

    /// Fails if the caller does not belong to the meshwork, or no longer does.
    pub fn membership(&self, meshwork: &Meshwork) -> Result<Membership> {
        match self.agent_assigned_to_guest(meshwork)? {
            Some(agent) => Ok(Membership::Guest { agent }),
            None if self.is_spectator => meshwork.identity().map(|_| Membership::Spectator),
            None if self.is_account(&meshwork.identity()?.owner) => Ok(Membership::Owner),
            None if meshwork.read(|board| board.people.contains_key(&self.name)) => Ok(Membership::Person),
            None => Err(meshwork::unknown(meshwork.name())),
        }
    }

    /// Returns the caller's name in messages and tasks. A spectator's is empty.
    pub fn name_in(&self, meshwork: &Meshwork, membership: &Membership) -> Result<String> {
        Ok(match membership {
            Membership::Owner => format!("{PERSON}{}", meshwork.identity()?.owner),
            Membership::Person => format!("{PERSON}{}", self.name),
            Membership::Guest { agent } => agent.clone(),
            Membership::Spectator => String::new(),
        })
    }

    /// Returns the only agent as which a guest may act, or `None` if the caller is an account and not a guest.
    pub fn agent_assigned_to_guest(&self, meshwork: &Meshwork) -> Result<Option<String>> {
        let agent_of = |member| meshwork.read(|board| Some(board.members.get(member)?.value.agent.clone()));
        self.member.as_ref().map(|member| agent_of(member).ok_or_else(Error::revoked)).transpose()
    }
}
