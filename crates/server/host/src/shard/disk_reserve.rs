//! Refuses writes that add data while the disk of one of the shard's replicas is below its reserve. Shortly
//! before, refuses those of the [largest projects](crate::disk_shares).
//!
//! The leader decides before it proposes a write, so free space never affects how a log entry applies.

use conclave_auth::{AccessibleRooms, Claims};
use conclave_raft::{DiskClaim, VoterDisk};
use conclave_room::{Configure, Operation, TableError};

use super::{Shard, broken};
use crate::faults::Fault;

/// Size and time to live up to which an entry of Conclave's own can be a lease.
const MAX_LEASE_BYTES: usize = 32;
const MAX_LEASE_MS: u64 = 60 * 60 * 1_000;

impl Shard {
    /// Sets disk space aside for an operation, or fails with `DISK_FULL`. `was_applied` tells whether the operation is
    /// a retry of one that has taken effect. Such a retry adds nothing, and must get its first result.
    pub fn claim_disk_space(
        &self,
        claims: &Claims,
        operation: &Operation,
        was_applied: impl FnOnce() -> Result<bool, TableError>,
    ) -> Result<Option<DiskClaim>, Fault> {
        if !adds_data(operation) || (claims.rooms == AccessibleRooms::System && serves_deletions(operation)) {
            return Ok(None);
        }
        let claim = || self.group.claim_disk_space(operation.payload_bytes()).map_err(|disk| self.disk_full(&disk));
        let claimed = self.check_disk_share(claims, operation).and_then(|()| claim());
        claimed.or_else(|fault| was_applied().map_err(broken)?.then_some(None).ok_or(fault))
    }

    fn check_disk_share(&self, claims: &Claims, operation: &Operation) -> Result<(), Fault> {
        let Some(verdict) = self.parts.disk_shares.verdict(&self.group, &self.disk_verdict) else { return Ok(()) };
        // Native services keep their records, such as usage and audit, with system claims.
        let may_finish = continues_job(operation) || claims.rooms == AccessibleRooms::System;
        if may_finish && verdict.lets_work_finish() { Ok(()) } else { verdict.check(&claims.project) }
    }

    /// Fails with `DISK_FULL` while the shard takes no new data.
    pub fn check_disk_space(&self) -> Result<(), Fault> {
        self.group.claim_disk_space(0).map(drop).map_err(|disk| self.disk_full(&disk))
    }

    fn disk_full(&self, disk: &VoterDisk) -> Fault {
        Fault::disk_full(&self.parts.disk_shares.public_name(disk), disk.space.reserve_bytes, disk.space.free_bytes)
    }
}

/// True for the writes that need the lease of a job.
fn continues_job(operation: &Operation) -> bool {
    match operation {
        Operation::UpdateJob(_) | Operation::AckDeliveries(_) => true,
        Operation::BeginJobWait(_) | Operation::SpawnJob(_) => true,
        Operation::AppendToStream(append) => append.writer.is_some(),
        Operation::Commit(commit) => commit.writes.iter().any(continues_job),
        _ => false,
    }
}

/// True for the writes without which nobody could delete a database: a table server's lease, its claim of a room, and
/// the deletion with its receipt.
fn serves_deletions(operation: &Operation) -> bool {
    match operation {
        Operation::PutEntry(put) => {
            let is_brief = put.ttl_ms.is_some_and(|ttl_ms| ttl_ms <= MAX_LEASE_MS);
            put.value.len() <= MAX_LEASE_BYTES && (is_brief || put.write.condition.is_some())
        }
        Operation::Commit(commit) => commit.writes.iter().any(|write| matches!(write, Operation::AddToTrash(_))),
        _ => false,
    }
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
        | Operation::BeginJobWait(_)
        | Operation::SpawnJob(_)
        | Operation::SignalJob(_)
        | Operation::PutSecret(_)
        | Operation::ImportRecords(_)
        | Operation::CreateRoomKey(_)
        | Operation::RedeemInvite(_) => true,
        Operation::UpdateRoom(update) => update.metadata.is_some() || update.annotations.is_some(),
        Operation::ConfigureQueue(configure) => matches!(configure.how, Configure::Create),
        // Even an editor that only reads sends an update with the deletions that it knows, when it connects.
        Operation::PushUpdate(push) => !push.clocks.added.is_empty(),
        Operation::Commit(commit) => commit.writes.iter().any(adds_data),
        Operation::Conditional(conditional) => adds_data(&conditional.operation),
        Operation::DeleteRoom(_)
        | Operation::LockRoom(_)
        | Operation::ChangeTrash(_)
        | Operation::ResumeRoomLife(_)
        | Operation::ForgetRoomLives(_)
        | Operation::MoveProject(_)
        | Operation::AttachSession(_)
        | Operation::LeaseItems(_)
        | Operation::AckDeliveries(_)
        | Operation::NackDeliveries(_)
        | Operation::ExtendLeases(_)
        | Operation::RecordStreamEventCommand(_)
        | Operation::InheritRetries(_)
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
        | Operation::AddToTrash(_)
        | Operation::TakeFromTrash(_)
        | Operation::DeleteFile(_)
        | Operation::UpdateFileLimits(_)
        | Operation::KeepFileVersion(_)
        | Operation::CloseStream(_)
        | Operation::DeleteStream(_)
        | Operation::CancelJob(_)
        | Operation::ParkJob(_)
        | Operation::DeleteSecret(_)
        | Operation::RevokeRoomKey(_)
        | Operation::UpdateOutbox(_)
        | Operation::Advance(_)
        | Operation::AdvanceInTurns(_) => false,
    }
}
