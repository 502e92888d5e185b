//! Commits a job's writes, and takes turns with the writers of other gateways.
//!
//! A gateway whose commit has succeeded plans its next one before a rival learns of its conflict, so it would win for
//! as long as it has writers. A writer that keeps losing therefore asks for *precedence*, and the others pause.

use std::time::Duration;

use conclave_client::ClientError;
use conclave_edge::{Committed, Mirror, Transaction};
use conclave_proto::v1::ErrorReason;
use serde_json::Value;
use tokio::time::timeout;

use super::{Job, Lane, Visit};
use crate::error::{Error, Result};
use crate::identity::discard;
use crate::live::Records;
use crate::records::{PRECEDENCE, ROOT};
use crate::snapshot::Snapshot;

/// The member in which the job of [`Visit::change_keys`] returns the number of the key that it has replaced.
pub const REPLACED_KEY: &str = "replaced_key";
/// Number of conflicts after which a writer asks for precedence.
const MAX_CONFLICTS: usize = 8;
/// Maximum time for which others pause, in case the writer's gateway has died.
const PRECEDENCE_TIME: Duration = Duration::from_secs(1);

enum Failure {
    Plan(Error),
    Commit(ClientError),
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Failure {
        Failure::Commit(error)
    }
}

impl Visit {
    /// Runs a job as if no other writer of the room ran at the same time, and commits its writes.
    pub async fn change(&self, job: &Job) -> Result<(Value, Committed)> {
        let _turn = self.mirror.turn().await?;
        let mut attempts = 0;
        let plan = || {
            attempts += 1;
            let conflicts = attempts - 1;
            async move { self.plan(job, conflicts).await.map_err(Failure::Plan) }
        };
        match Box::pin(self.mirror.change_without_turn(&self.room, plan)).await {
            Ok((result, committed)) => Ok((result?, committed)),
            Err(Failure::Plan(error)) => Err(error),
            Err(Failure::Commit(error)) => Err(Error::of_write(error)),
        }
    }

    /// Commits a job that puts new room keys to use. Revokes the key that it replaces, or the new keys if it fails.
    pub async fn change_keys(&self, job: &Job, new_keys: &[u64]) -> Result {
        let mut result = self.change(job).await.map(|(reply, _)| reply);
        let unused: Vec<u64> = match &mut result {
            Ok(reply) => {
                reply.as_object_mut().and_then(|reply| reply.remove(REPLACED_KEY)?.as_u64()).into_iter().collect()
            }
            Err(_) => new_keys.into(),
        };
        for number in unused {
            discard(&self.room, number).await;
        }
        result
    }

    async fn plan(&self, job: &Job, conflicts: usize) -> Result<(Transaction, Result)> {
        if conflicts < MAX_CONFLICTS {
            let is_free = |_: &Records| !self.mirror.snapshot().records.contains_key(PRECEDENCE);
            let _ = timeout(PRECEDENCE_TIME, self.mirror.wait_until(is_free)).await;
        } else if conflicts.is_multiple_of(MAX_CONFLICTS) {
            self.ask_for_precedence().await?;
        }
        let run = self.run(snapshot_for_change(&self.mirror), job, Lane::Change).await?;
        let mut transaction = if run.result.is_ok() { run.transaction } else { Transaction::default() };
        if conflicts >= MAX_CONFLICTS {
            transaction.delete(PRECEDENCE);
        }
        Ok((transaction, run.result))
    }

    async fn ask_for_precedence(&self) -> Result<()> {
        let mut transaction = Transaction::default();
        transaction.put_with_ttl(PRECEDENCE, &true, PRECEDENCE_TIME);
        match transaction.commit(&self.room).await {
            Err(ClientError { reason: Some(ErrorReason::StateFull), .. }) => Ok(()),
            committed => Ok(self.mirror.catch_up(committed?.unwrap_or_default().last_change_under(ROOT)).await?),
        }
    }
}

/// Returns the latest snapshot with the latest revision at which it is valid. Hosts cannot check a condition on a
/// revision that has left the room's history.
pub fn snapshot_for_change(mirror: &Mirror<Records>) -> Snapshot {
    mirror.read(|_| {
        let snapshot = mirror.snapshot();
        Snapshot { revision: snapshot.revision.max(mirror.revision()), ..snapshot }
    })
}
