//! Asks the gateway whether a revocation has ended a made thing.

use conclave_auth::EdgeGrant;
use conclave_client::ClientError;
use conclave_proto::v1::{ErrorReason, GetCallerRequest};

use crate::Edge;

impl Edge {
    /// True if one of `makers` has ended what it made in the room with this name and uid. Both are empty for a thing of
    /// the whole project.
    pub async fn has_maker_ended(
        &self,
        project: &str,
        makers: &[String],
        room: &str,
        uid: &str,
    ) -> Result<bool, ClientError> {
        if makers.is_empty() {
            return Ok(false);
        }
        let grant =
            EdgeGrant::Made { project: project.into(), makers: makers.into(), room: room.into(), uid: uid.into() };
        match Box::pin(self.actor_with(project, &grant).call(GetCallerRequest {})).await {
            Err(error) if error.reason == Some(ErrorReason::ConditionFailed) => Ok(true),
            other => other.map(|_| false),
        }
    }
}
