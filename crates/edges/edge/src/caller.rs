//! Finds out whose credential a request carries, and notices when that credential ends.

use std::time::{Duration, SystemTime};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use conclave_auth::EdgeGrant;
use conclave_client::ClientError;
use conclave_proto::v1::{CredentialKind, GetCallerRequest};
use prost_types::Timestamp;
use serde_json::Value;
use tokio::sync::watch;
use tonic::Code;

use crate::slots::pause;
use crate::{Actor, Edge};

/// Interval between the checks of a room key. Only its room knows of its revocation, so no signal arrives.
const ROOM_KEY_INTERVAL: Duration = Duration::from_secs(5);
/// Shortest interval between two timed checks, which applies after a check without a result.
const MIN_INTERVAL: Duration = Duration::from_secs(1);
const MAX_INTERVAL: Duration = Duration::from_secs(60 * 60);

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
    /// The only room that the credential covers, without `rooms/`. `None` if it covers all rooms.
    pub room: Option<String>,
    /// The permissions, as `conclave token create --scope` takes them.
    pub scopes: Vec<String>,
    /// The resource name of the API key, identity provider or room key behind the credential.
    pub source: String,
    pub expires: Option<Timestamp>,
    /// Changes whenever the credential may have been revoked since it was verified.
    pub revocations: watch::Receiver<()>,
    actor: Actor,
}

impl Edge {
    /// Verifies a credential of any kind. A bad one fails with `Unauthenticated`, or with `InvalidArgument` if it
    /// cannot be the value of a header.
    pub async fn authenticate(&self, credential: &str) -> Result<Caller, ClientError> {
        let mut revocations = self.0.environment.revocations.clone();
        revocations.mark_unchanged();
        let caller = self.call(credential, GetCallerRequest {}).await?.caller.unwrap_or_default();
        let project = last_path_segment(&caller.project);
        Ok(Caller {
            kind: caller.credential(),
            actor: Actor { edge: self.clone(), project: project.as_str().into(), credential: credential.trim().into() },
            project,
            name: caller.participant,
            role: caller.role,
            room: (!caller.room.is_empty()).then(|| last_path_segment(&caller.room)),
            scopes: caller.scopes,
            source: caller.source,
            expires: caller.expire_time,
            revocations,
        })
    }
}

impl Caller {
    /// Acts with the caller's own credential, so that the hosts check its permissions.
    pub fn actor(&self) -> Actor {
        self.actor.clone()
    }

    /// Acts with `scopes` in place of the caller's permissions. Name, role and rooms stay the caller's. Calls, streams
    /// and sessions end when the caller's credential expires or is revoked.
    pub fn actor_with_scopes(&self, scopes: &[impl AsRef<str>]) -> Actor {
        let scopes = scopes.iter().map(|scope| scope.as_ref().to_owned()).collect();
        let grant = EdgeGrant::Caller { credential: self.actor.credential.to_string(), scopes };
        self.actor.edge.actor_with(&self.project, &grant)
    }

    /// True if the credential covers this room.
    pub fn covers(&self, room: &str) -> bool {
        self.room.as_ref().is_none_or(|only| only == room)
    }

    /// Returns all claims of a participant token, also those that Conclave ignores. `None` for other credentials.
    pub fn token_claims(&self) -> Option<Value> {
        let payload = self.actor.credential.split('.').nth(1).filter(|_| self.kind == CredentialKind::Token)?;
        serde_json::from_slice(&URL_SAFE_NO_PAD.decode(payload).ok()?).ok()
    }

    /// Verifies the credential again. Returns its expiry, which the rotation of a key can bring forward.
    pub async fn check(&self) -> Result<Option<Timestamp>, ClientError> {
        Ok(self.actor.call(GetCallerRequest {}).await?.caller.and_then(|caller| caller.expire_time))
    }

    /// Waits until the credential has expired or is revoked, and returns the gateway's refusal. Create the future once,
    /// outside any loop. A stream or session of the caller's [actors](Self::actor) ends by itself.
    pub async fn ended(&self) -> ClientError {
        let mut revocations = self.revocations.clone();
        let mut interval = self.time_to_next_check(self.expires);
        loop {
            tokio::select! {
                Ok(()) = revocations.changed() => {}
                () = pause(interval) => {}
            }
            interval = match Box::pin(self.check()).await {
                Ok(expires) => self.time_to_next_check(expires),
                Err(error) if error.code == Code::Unauthenticated => return error,
                Err(_) => MIN_INTERVAL,
            };
        }
    }

    fn time_to_next_check(&self, expires: Option<Timestamp>) -> Duration {
        let longest = if self.kind == CredentialKind::RoomKey { ROOM_KEY_INTERVAL } else { MAX_INTERVAL };
        let Some(Ok(expires)) = expires.map(SystemTime::try_from) else { return longest };
        expires.duration_since(SystemTime::now()).unwrap_or_default().clamp(MIN_INTERVAL, longest)
    }
}

/// Returns the last part of a resource name.
pub fn last_path_segment(resource: &str) -> String {
    resource.rsplit('/').next().unwrap_or_default().to_owned()
}
