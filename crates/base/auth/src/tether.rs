//! Ties a credential that Conclave signs itself to one life of a room or a service.
//!
//! A name can be used again, so the credential carries a **tether**, and works only while that tether holds.

use conclave_proto::status::ApiError;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::TokenError;
use crate::meter::Pending;

/// The claim with a token's tether.
pub const TETHER_CLAIM: &str = "conclave_tether";

/// The annotation of a room that MeshAgent's API has disabled.
pub const DISABLED_ANNOTATION: &str = "meshagent.disabled";

/// Lifetime of a service's token. A container cannot renew it, and may run for as long as its room is in use.
pub const SERVICE_TOKEN_SECONDS: u64 = 366 * 86_400;

/// Tokens and links contain this type as JSON, so its fields must survive upgrades.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Tether {
    /// Holds until the room is deleted.
    Room { room: String, uid: String },
    /// The same, for the token with which a container's files move.
    Mount { room: String, uid: String },
    /// Holds while the project's storage has this uid, and lets the containers of the room `guest` mount it.
    Share { uid: String, guest: String, read_only: bool },
    /// Holds until a room of this name is deleted after `since_ms`. It is for links that know no uid.
    RoomName { room: String, since_ms: u64 },
    /// Holds while the room exists, and the service runs in it with this `Service.token_epoch`.
    Service { room: String, uid: String, id: String, epoch: String },
    /// Holds while the room exists, and the user's room grant has this id. Each change gives the grant a new one.
    Grant { room: String, uid: String, user: String, id: String },
    /// Holds until the link with this id has stored a file.
    Unspent { link: String },
    /// Holds unless MeshAgent's API has disabled the room. The gateway adds it by itself, and no credential carries it.
    Enabled { room: String },
}

/// The port through which a gateway learns what only rooms and native services know.
pub trait Tethers: Send + Sync {
    fn holds<'a>(&'a self, project: &'a str, tether: &'a Tether) -> Pending<'a, Result<bool, ApiError>>;

    /// Returns a tether to the room that has this name now, or else to the next one.
    fn to_room<'a>(&'a self, project: &'a str, room: &'a str) -> Pending<'a, Result<Tether, ApiError>>;

    /// Cuts [`Tether::Unspent`]. Returns false if another call has done so.
    fn spend<'a>(&'a self, project: &'a str, link: &'a str) -> Pending<'a, Result<bool, ApiError>>;

    /// Undoes [`Self::spend`] after a refused upload.
    fn refund<'a>(&'a self, project: &'a str, link: &'a str) -> Pending<'a, ()>;
}

impl Tether {
    /// Reads the tether in the claims of a verified token.
    pub fn of(claims: &Value) -> Result<Option<Tether>, TokenError> {
        Option::deserialize(&claims[TETHER_CLAIM]).map_err(|_| TokenError::Invalid)
    }

    pub fn is_of_container(&self) -> bool {
        matches!(self, Tether::Mount { .. } | Tether::Share { .. } | Tether::Service { .. })
    }

    /// Returns the error for a credential whose tether no longer holds.
    pub fn refusal(&self) -> ApiError {
        ApiError::token_revoked(match self {
            Tether::Room { .. } | Tether::Mount { .. } | Tether::RoomName { .. } => "access to a deleted room",
            Tether::Service { .. } => "token of a deleted, paused or changed service",
            Tether::Share { .. } => "access to a project storage that no longer lists the room",
            Tether::Grant { .. } => "token of a deleted or changed room grant",
            Tether::Unspent { .. } => "used link for one upload",
            Tether::Enabled { .. } => "access to a disabled room",
        })
    }
}
