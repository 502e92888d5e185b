//! Identifies the account or guest that a key belongs to, and decides which meshworks that caller may open.

use std::sync::Arc;

use conclave_client::ClientError;
use conclave_proto::v1::{self, CredentialKind, GetCallerRequest};
use prost_types::Timestamp;
use tokio::sync::watch;

use crate::error::{Code, Error, Result};
use crate::meshwork::{self, Meshwork};
use crate::room::Room;
use crate::shared::Shared;

pub(crate) struct Caller {
    pub shared: Arc<Shared>,
    key: String,
    pub project: String,
    /// The participant's name. If the caller has an account and is not a guest, this is also the owner name of the
    /// caller's meshworks.
    pub name: String,
    /// The only meshwork that the key covers, if it is limited to one.
    pub only: Option<String>,
    /// The id of the caller's `Member` record, if the caller is an invited guest. `None` if the caller is an account.
    pub member: Option<String>,
    pub expires: Option<Timestamp>,
    /// Notified whenever a key or token may have been revoked. The caller's key must then be verified again.
    pub revocations: watch::Receiver<()>,
}

/// Asks the gateway to identify the owner of the credential `key`.
pub(crate) async fn identify(shared: &Shared, key: &str) -> std::result::Result<v1::Caller, ClientError> {
    Ok(shared.call(key, GetCallerRequest {}).await?.caller.unwrap_or_default())
}

/// Returns the last part of a resource name.
pub(crate) fn last_path_segment(resource: &str) -> String {
    resource.rsplit('/').next().unwrap_or_default().to_owned()
}

fn refusal(error: ClientError) -> Error {
    match error.code {
        tonic::Code::Unauthenticated | tonic::Code::InvalidArgument => {
            Error::new(Code::Unauthorized, format!("the key is not accepted: {}", error.message))
        }
        _ => error.into(),
    }
}

impl Caller {
    pub async fn authenticate(shared: Arc<Shared>, key: String) -> Result<Caller> {
        let mut revocations = shared.credentials.revocations();
        revocations.mark_unchanged();
        let caller = identify(&shared, &key).await.map_err(refusal)?;
        let is_account = caller.scopes.iter().any(|scope| scope == "mesh" || scope == "admin");
        let member = match caller.credential() {
            CredentialKind::Invite => {
                return Err(Error::new(Code::Unauthorized, "this is an invite; redeem it with `conclave mesh join`"));
            }
            _ if is_account => None,
            CredentialKind::RoomKey => Some(last_path_segment(&caller.source)),
            _ => {
                let remedy = "the key lacks the scope `mesh`; make one with `conclave token create --scope mesh`";
                return Err(Error::new(Code::Forbidden, remedy));
            }
        };
        Ok(Caller {
            shared,
            key,
            project: last_path_segment(&caller.project),
            name: caller.participant,
            only: (!caller.room.is_empty()).then(|| last_path_segment(&caller.room)),
            member,
            expires: caller.expire_time,
            revocations,
        })
    }

    /// Verifies the caller's key again, because the key may be revoked during a long-running call.
    pub async fn check_key(&self) -> Result<()> {
        match identify(&self.shared, &self.key).await.map_err(refusal) {
            Err(error) if error.code == Code::Unauthorized => Err(Error::revoked()),
            other => other.map(drop),
        }
    }

    pub fn is_guest(&self) -> bool {
        self.member.is_some()
    }

    /// Returns `guest` or `owner`, as shown for this caller in responses.
    pub fn kind(&self) -> &'static str {
        if self.is_guest() { "guest" } else { "owner" }
    }

    pub fn require_account(&self) -> Result<()> {
        match self.member {
            None => Ok(()),
            Some(_) => Err(Error::new(Code::Forbidden, "a guest cannot do this; ask the meshwork's owner")),
        }
    }

    pub fn covers(&self, meshwork: &str) -> bool {
        self.only.as_ref().is_none_or(|only| only == meshwork)
    }

    pub fn room(&self, name: &str) -> Room {
        Room::new(&self.shared, &self.project, name)
    }

    /// Opens a meshwork, if the caller is its owner or one of its guests.
    pub async fn open(&self, name: &str) -> Result<Meshwork> {
        if !self.covers(name) {
            return Err(meshwork::unknown(name));
        }
        let (meshwork, identity) = Meshwork::open(self.room(name)).await?;
        match self.member {
            Some(_) => self.agent_assigned_to_guest(&meshwork).map(|_| meshwork),
            None if identity.owner == self.name => Ok(meshwork),
            None => Err(meshwork::unknown(name)),
        }
    }

    /// Returns the only agent as which a guest may act, or `None` if the caller is an account and not a guest.
    pub fn agent_assigned_to_guest(&self, meshwork: &Meshwork) -> Result<Option<String>> {
        let agent_of = |member| meshwork.read(|board| Some(board.members.get(member)?.value.agent.clone()));
        self.member.as_ref().map(|member| agent_of(member).ok_or_else(Error::revoked)).transpose()
    }
}
