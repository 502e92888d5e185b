//! Makes calls under a participant's name, so that hosts record the right writer.

use std::sync::Arc;

use conclave_auth::EdgeGrant;
use conclave_client::{Client, ClientError};
use conclave_proto::methods::Call;

use crate::{Edge, Peer, Room};

/// An edge together with the credential for its calls. Clones are cheap.
#[derive(Clone)]
pub struct Actor {
    pub edge: Edge,
    pub project: Arc<str>,
    pub(crate) credential: Arc<str>,
    /// Set if the actor belongs to one client. Others work for the peer of their task.
    pub(crate) peer: Option<Peer>,
}

impl Edge {
    /// Acts as `participant`, with every permission in every room of the project. The edge must itself authenticate
    /// that participant and check its permissions: the credential neither expires nor can be revoked.
    ///
    /// Calls fail if the project does not exist, or if the name is not 1 to 128 bytes without `/` and control
    /// characters.
    pub fn actor(&self, project: &str, participant: &str) -> Actor {
        self.actor_with(project, &EdgeGrant::Owner { project: project.into(), participant: participant.into() })
    }

    /// Like [`Self::actor`], on behalf of a token with this room and time. The room may be deleted and created again
    /// after the token was verified.
    pub(crate) fn actor_for_token(
        &self,
        project: &str,
        participant: &str,
        issued: Option<(&str, conclave_types::Timestamp)>,
    ) -> Actor {
        let Some((room, time)) = issued else { return self.actor(project, participant) };
        let (participant, room) = (participant.into(), room.into());
        self.actor_with(
            project,
            &EdgeGrant::OwnerForToken { project: project.into(), participant, room, issued_ms: time.0 },
        )
    }

    /// Acts as `conclave-EDGE`, for work that no single caller has asked for.
    pub fn own_actor(&self, project: &str) -> Actor {
        self.actor(project, &format!("conclave-{}", self.0.name))
    }

    pub(crate) fn actor_with(&self, project: &str, grant: &EdgeGrant) -> Actor {
        Actor {
            edge: self.clone(),
            project: project.into(),
            credential: self.0.environment.key.sign(grant).into(),
            peer: None,
        }
    }
}

impl Actor {
    /// Returns a client for streams and sessions.
    pub fn client(&self) -> Result<Client, ClientError> {
        self.peer().enter(|| self.edge.client(&self.credential))
    }

    /// Returns the actor as a verified caller, for a request to another edge in this process.
    pub async fn caller(&self) -> Result<crate::Caller, ClientError> {
        self.edge.authenticate(&self.credential).await
    }

    /// Makes one unary call; see [`Edge::call`].
    pub async fn call<R: Call>(&self, request: R) -> Result<R::Response, ClientError> {
        self.peer().scope(self.edge.call_for(Some(self.project.clone()), &self.credential, request)).await
    }

    pub(crate) fn peer(&self) -> Peer {
        self.peer.unwrap_or_else(Peer::current)
    }

    /// Returns a handle for a room of the project, which need not exist. `name` has no prefix `rooms/`.
    pub fn room(&self, name: &str) -> Room {
        Room { actor: self.clone(), name: name.into(), history: None }
    }
}
