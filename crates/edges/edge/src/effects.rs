//! The one switch that holds back all effects outside the cluster, such as webhooks, mail and the deletion of objects.
//!
//! A copy of a cluster has the jobs of the original, and must not repeat their effects.

use conclave_client::ClientError;
use conclave_proto::v1::{ErrorReason, GetEntryRequest};

use crate::{Edge, Transaction, unavailable};

const PURPOSE: &str = "effects";
/// Key of the entry that exists while effects are held back. Its value is the reason.
const HOLD: &str = "hold";

impl Edge {
    /// Fails with `Unavailable` while effects are held back. Call it before each effect; a job then waits.
    pub async fn require_effects(&self) -> Result<(), ClientError> {
        let room = self.cluster_room(PURPOSE);
        let request = GetEntryRequest { name: format!("{}/state/{HOLD}", room.path()), ..Default::default() };
        match room.actor.call(request).await {
            Ok(found) => {
                let entry = found.entry.unwrap_or_default();
                let reason = String::from_utf8_lossy(&entry.value);
                Err(unavailable(format!("effects outside the cluster wait until an operator allows them: {reason}")))
            }
            Err(ClientError { reason: Some(ErrorReason::EntryNotFound | ErrorReason::RoomNotFound), .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Holds back the effects of all gateways and workers. Effects that have begun go on.
    pub async fn hold_effects(&self, reason: &str) -> Result<(), ClientError> {
        let mut transaction = Transaction::default();
        transaction.put(HOLD, &reason);
        transaction.commit(&self.cluster_room(PURPOSE)).await.map(drop)
    }

    /// Ends a hold. Waiting jobs go on at their next retry.
    pub async fn release_effects(&self) -> Result<(), ClientError> {
        let mut transaction = Transaction::default();
        transaction.delete(HOLD);
        transaction.commit(&self.cluster_room(PURPOSE)).await.map(drop)
    }
}
