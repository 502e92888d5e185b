//! Checks an update that is part of a commit, before the leader proposes the commit.
//!
//! Unlike a single update, an update in a commit is never refused here for missing content. The state machine refuses
//! it instead, and only if the commit's conditions and earlier writes succeed.

use conclave_room::operation::PushUpdate;
use conclave_types::{DocumentPath, RoomUid};

use super::admission::{InFlightUpdate, PushRequest, check_stored_size, record_if_clocks_fit, validate};
use super::paths::Documents;
use crate::faults::Fault;
use crate::shard::Shard;

/// The result that the leader expects for a commit, apart from the commit's document updates.
#[derive(Debug, Clone, Copy)]
pub enum CommitOutlook {
    LikelyApplied,
    LikelyRefused,
    /// An earlier attempt of the commit may have been applied.
    Retry,
}

/// An update in a proposed commit.
pub enum UpdateInCommit {
    /// The leader's state vector of the document includes the update.
    Recorded(InFlightUpdate),
    /// The leader does not expect the update to be applied, and has left its state vector unchanged.
    Unrecorded(RoomUid, DocumentPath),
}

impl UpdateInCommit {
    pub fn record_as_applied(self, documents: &Documents) {
        match self {
            UpdateInCommit::Recorded(update) => update.record_as_applied(),
            UpdateInCommit::Unrecorded(room, path) => documents.forget(room, &path),
        }
    }
}

impl Documents {
    pub async fn admit_in_commit(
        &self,
        shard: &Shard,
        mut request: PushRequest,
        outlook: CommitOutlook,
    ) -> Result<(PushUpdate, UpdateInCommit), Fault> {
        if let CommitOutlook::Retry = outlook {
            // The first attempt may have created a document that has since been deleted. The retry must get the original
            // response, and not be refused as a copy of the deleted document.
            request.create = request.create.or(Some(true));
        }
        let push = validate(shard, request).await?;
        let in_flight = match outlook {
            CommitOutlook::LikelyApplied => record_if_clocks_fit(shard, self.at(push.room, &push.path), &push).await?,
            CommitOutlook::LikelyRefused | CommitOutlook::Retry => {
                check_stored_size(shard, &push).await?;
                None
            }
        };
        let unrecorded = || UpdateInCommit::Unrecorded(push.room, push.path.clone());
        let update = in_flight.map_or_else(unrecorded, UpdateInCommit::Recorded);
        Ok((push, update))
    }
}
