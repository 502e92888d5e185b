//! The one switch that holds back all effects outside the cluster, such as webhooks, mail and the deletion of objects.
//!
//! A copy of a cluster has the jobs of the original, and must not repeat their effects.

use conclave_client::ClientError;
use conclave_proto::v1::{ErrorReason, GetEntryRequest, ListEntriesRequest};
use conclave_types::system::{EFFECTS_PURPOSE, HOLD_KEY, RUNNING_BACKUPS_PREFIX};

use crate::{Edge, Transaction, unavailable};

impl Edge {
    /// Fails with `Unavailable` while effects are held back. Call it before each effect; a job then waits.
    pub async fn require_effects(&self) -> Result<(), ClientError> {
        let room = self.cluster_room(EFFECTS_PURPOSE);
        let request = GetEntryRequest { name: format!("{}/state/{HOLD_KEY}", room.path()), ..Default::default() };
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

    /// Fails with `Unavailable` while a backup runs, which may still have to copy released objects.
    pub async fn require_no_backup(&self) -> Result<(), ClientError> {
        let room = self.cluster_room(EFFECTS_PURPOSE);
        let prefix = RUNNING_BACKUPS_PREFIX.into();
        match room.actor.call(ListEntriesRequest { parent: room.path(), prefix, ..Default::default() }).await {
            Ok(running) if !running.entries.is_empty() => Err(unavailable("objects stay while a backup runs")),
            Err(error) if error.reason != Some(ErrorReason::RoomNotFound) => Err(error),
            _ => Ok(()),
        }
    }

    /// Holds back the effects of all gateways and workers. Effects that have begun go on.
    pub async fn hold_effects(&self, reason: &str) -> Result<(), ClientError> {
        let mut transaction = Transaction::default();
        transaction.put(HOLD_KEY, &reason);
        transaction.commit(&self.cluster_room(EFFECTS_PURPOSE)).await.map(drop)
    }

    /// Ends a hold. Waiting jobs go on at their next retry.
    pub async fn release_effects(&self) -> Result<(), ClientError> {
        let mut transaction = Transaction::default();
        transaction.delete(HOLD_KEY);
        transaction.commit(&self.cluster_room(EFFECTS_PURPOSE)).await.map(drop)
    }
}
