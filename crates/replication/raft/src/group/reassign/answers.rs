//! Answers the calls with which the leader of a reassignment's source drives it.

use conclave_faults::{Bug, planted};
use conclave_proto::internal::v1 as proto;
use conclave_storage::WriteBatch;
use conclave_types::Generation;
use openraft::async_runtime::watch::WatchReceiver as _;

use crate::PeerError;
use crate::group::{Group, Replica};
use crate::handler::stopped;
use crate::ownership::{GroupStep, wire};
use crate::wire::WireError;

impl Group {
    pub(crate) async fn answer_prepare(&self, request: proto::PrepareReleaseRequest) -> Result<(), PeerError> {
        let target = self.0.node.replica(wire::group(request.target_group)?);
        let target = target.filter(|target| target.id.0 == request.target_replica);
        let target = target.ok_or_else(|| PeerError::Refused("the target's replica is not in this store".into()))?;
        tokio::try_join!(self.0.purge_first_entry(), target.purge_first_entry())?;
        self.sync_store().await
    }

    pub(crate) async fn answer_confirm(&self, request: proto::ConfirmReleaseRequest) -> Result<(), PeerError> {
        let number = Generation(request.number);
        let mut records = self.watch_record();
        let applied = records.wait_for(|record| record.released().is_some_and(|released| released.number == number));
        applied.await.map(drop).map_err(stopped)?;
        if planted(Bug::ConfirmWithoutSync) { Ok(()) } else { self.sync_store().await }
    }

    /// Returns the first decision of this group, which may differ from the wish.
    pub(crate) async fn answer_decide(&self, wish: proto::GroupStep) -> Result<proto::ReassignmentDecision, PeerError> {
        let wish = GroupStep::from_wire(wish)?;
        let number = match &wish {
            GroupStep::Adopt(release) if release.reassignment.target == self.id() => release.reassignment.number,
            GroupStep::Refuse(number) => *number,
            _ => return Err(WireError::Invalid("step").into()),
        };
        if !self.record().has_decided(number) || planted(Bug::DecideTwice) {
            self.commit_step(&wish).await.map_err(|error| PeerError::Refused(error.to_string()))?;
        }
        let decision = self.record().decided.filter(|decided| decided.number == number);
        Ok(decision.ok_or_else(|| PeerError::Refused("the reassignment has ended".into()))?.to_wire())
    }

    async fn sync_store(&self) -> Result<(), PeerError> {
        self.0.node.queue.write_durably(WriteBatch::new(), None).await.map_err(stopped)
    }
}

impl Replica {
    /// Returns once the purge is in the log writer's queue.
    pub(super) async fn purge_first_entry(&self) -> Result<(), PeerError> {
        if planted(Bug::SkipFirstPurge) {
            return Ok(());
        }
        let mut metrics = self.raft.data_metrics();
        while metrics.borrow_watched().last_applied.is_none() {
            metrics.changed().await.map_err(stopped)?;
        }
        if metrics.borrow_watched().purged.is_none() {
            self.first_purge.notify_one();
        }
        while metrics.borrow_watched().purged.is_none() {
            metrics.changed().await.map_err(stopped)?;
        }
        Ok(())
    }
}
