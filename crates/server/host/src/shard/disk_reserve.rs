//! Refuses writes that add data while the disk of one of the shard's replicas is below its reserve.
//!
//! The leader decides before it proposes a write, so free space never affects how a log entry applies.

use conclave_raft::{DiskClaim, DiskShortage};
use conclave_room::{Configure, Operation, TableError};

use super::{Shard, broken};
use crate::faults::Fault;

impl Shard {
    /// Sets disk space aside for an operation, or fails with `DISK_FULL`. `was_applied` tells whether the operation is
    /// a retry of one that has taken effect. Such a retry adds nothing, and must get its first result.
    pub fn claim_disk_space(
        &self,
        operation: &Operation,
        was_applied: impl FnOnce() -> Result<bool, TableError>,
    ) -> Result<Option<DiskClaim>, Fault> {
        if !adds_data(operation) {
            return Ok(None);
        }
        match self.group.claim_disk_space(operation.payload_bytes()) {
            Ok(claim) => Ok(claim),
            Err(shortage) => was_applied().map_err(broken)?.then_some(None).ok_or_else(|| disk_full(shortage)),
        }
    }

    /// Fails with `DISK_FULL` while the shard takes no new data.
    pub fn check_disk_space(&self) -> Result<(), Fault> {
        self.group.claim_disk_space(0).map(drop).map_err(disk_full)
    }
}

fn disk_full(DiskShortage { space }: DiskShortage) -> Fault {
    Fault::disk_full(space.reserve_bytes, space.free_bytes)
}

/// False for the operations that clients need to consume data, to delete it or to limit it.
fn adds_data(operation: &Operation) -> bool {
    match operation {
        Operation::CreateRoom(_)
        | Operation::SendItems(_)
        | Operation::MergedSends(_)
        | Operation::MoveItems(_)
        | Operation::RedriveItems(_)
        | Operation::CreateDocument(_)
        | Operation::RenameDocument(_)
        | Operation::CreateVersion(_)
        | Operation::PostMessage(_)
        | Operation::PutEntry(_)
        | Operation::AddToEntry(_)
        | Operation::PutFile(_)
        | Operation::CreateUpload(_)
        | Operation::UploadPart(_)
        | Operation::MoveFile(_)
        | Operation::AppendToStream(_)
        | Operation::UpdateJob(_)
        | Operation::PutSecret(_)
        | Operation::ImportRecords(_)
        | Operation::CreateRoomKey(_)
        | Operation::RedeemInvite(_) => true,
        Operation::UpdateRoom(update) => update.metadata.is_some() || update.annotations.is_some(),
        Operation::ConfigureQueue(configure) => matches!(configure.how, Configure::Create),
        // Even an editor that only reads sends an update with the deletions that it knows, when it connects.
        Operation::PushUpdate(push) => !push.clocks.added.is_empty(),
        Operation::Commit(commit) => commit.writes.iter().any(adds_data),
        Operation::DeleteRoom(_)
        | Operation::ResumeRoomLife(_)
        | Operation::ForgetRoomLives(_)
        | Operation::AttachSession(_)
        | Operation::LeaseItems(_)
        | Operation::AckDeliveries(_)
        | Operation::NackDeliveries(_)
        | Operation::ExtendLeases(_)
        | Operation::RecordStreamEventCommand(_)
        | Operation::DeleteQueue(_)
        | Operation::CancelItems(_)
        | Operation::PurgeItems(_)
        | Operation::DeleteDocument(_)
        | Operation::DeleteVersion(_)
        | Operation::DeleteEntry(_)
        | Operation::DeleteEntries(_)
        | Operation::UpdateStateLimits(_)
        | Operation::FinishUpload(_)
        | Operation::DeleteUpload(_)
        | Operation::DeleteFile(_)
        | Operation::UpdateFileLimits(_)
        | Operation::KeepFileVersion(_)
        | Operation::CloseStream(_)
        | Operation::DeleteStream(_)
        | Operation::CancelJob(_)
        | Operation::DeleteSecret(_)
        | Operation::RevokeRoomKey(_)
        | Operation::UpdateOutbox(_)
        | Operation::Advance(_) => false,
    }
}
