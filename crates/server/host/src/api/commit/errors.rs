//! Builds the errors of a commit. Each error names the condition or write that caused it.

use base64::prelude::{BASE64_STANDARD, Engine};
use conclave_proto::v1;
use conclave_proto::v1::{ErrorReason, commit_condition, commit_write};
use conclave_room::{CommitCondition, ConditionOrWriteIndex, FileRefusal, Refusal};
use conclave_room_wire::refusal::refused;
use conclave_types::{EntryKey, Revision};

use crate::api::context::Context;
use crate::faults::{self, Fault};
use crate::rooms;
use crate::state::reads;

/// Maximum size of an entry's value that is included in the error for a failed condition. The limit is low because
/// errors travel in gRPC trailers, which common clients limit to 8 KiB. The value also grows on the way, as it is
/// encoded in base64 twice.
const MAX_REPORTED_VALUE_BYTES: usize = 1 << 10;

/// The path of a condition or write in the request, such as `writes[2].put_entry`.
#[derive(Debug, Clone, Copy)]
pub(super) struct ConditionOrWritePath {
    list: &'static str,
    pub index: usize,
    /// Name of the `oneof` field that is set in the condition or write, such as `put_entry`; `None` if no known field
    /// is set.
    kind: Option<&'static str>,
}

impl ConditionOrWritePath {
    pub fn of_condition(index: usize, condition: &v1::CommitCondition) -> ConditionOrWritePath {
        let kind = condition.kind.as_ref().map(|kind| match kind {
            commit_condition::Kind::Entry(_) => "entry",
            commit_condition::Kind::Created(_) => "created",
            commit_condition::Kind::Unchanged(_) => "unchanged",
            commit_condition::Kind::Delivery(_) => "delivery",
            commit_condition::Kind::Document(_) => "document",
            commit_condition::Kind::Etag(_) => "etag",
            commit_condition::Kind::File(_) => "file",
        });
        ConditionOrWritePath { list: "conditions", index, kind }
    }

    pub fn of_write(index: usize, write: &v1::CommitWrite) -> ConditionOrWritePath {
        let kind = write.kind.as_ref().map(|kind| match kind {
            commit_write::Kind::PutEntry(_) => "put_entry",
            commit_write::Kind::AddToEntry(_) => "add_to_entry",
            commit_write::Kind::DeleteEntry(_) => "delete_entry",
            commit_write::Kind::SendItems(_) => "send_items",
            commit_write::Kind::AckDeliveries(_) => "ack_deliveries",
            commit_write::Kind::NackDeliveries(_) => "nack_deliveries",
            commit_write::Kind::PostMessage(_) => "post_message",
            commit_write::Kind::PushUpdate(_) => "push_update",
            commit_write::Kind::EditBlocks(_) => "edit_blocks",
            commit_write::Kind::PutFile(_) => "put_file",
            commit_write::Kind::FinishUpload(_) => "finish_upload",
            commit_write::Kind::MoveFile(_) => "move_file",
            commit_write::Kind::DeleteFile(_) => "delete_file",
            commit_write::Kind::AppendToStream(_) => "append_to_stream",
            commit_write::Kind::CloseStream(_) => "close_stream",
            commit_write::Kind::UpdateJob(_) => "update_job",
            commit_write::Kind::AddToTrash(_) => "add_to_trash",
            commit_write::Kind::TakeFromTrash(_) => "take_from_trash",
        });
        ConditionOrWritePath { list: "writes", index, kind }
    }

    /// Makes an error name the condition or write that caused it. Prefixes this path to the error's message and to its
    /// metadata value `field`, and sets the metadata value `index`.
    pub fn locate(self, mut fault: Fault) -> Fault {
        if faults::ends_session_stream(&fault) {
            return fault;
        }
        let path = match self.kind {
            Some(kind) => format!("{}[{}].{kind}", self.list, self.index),
            None => format!("{}[{}]", self.list, self.index),
        };
        fault.message = format!("{path}: {}", fault.message);
        let field = match fault.metadata.remove("field") {
            Some(field) if Some(&*field) != self.kind => format!("{path}.{field}"),
            _ => path,
        };
        fault.with("field", field).with("index", self.index)
    }
}

/// For each condition and write of a proposed commit: its path in the request, such as `writes[2]`, and the key of the
/// state entry that it refers to, if any.
#[derive(Default)]
pub(super) struct Parts {
    conditions: Vec<(ConditionOrWritePath, Option<EntryKey>)>,
    writes: Vec<(ConditionOrWritePath, Option<EntryKey>)>,
}

impl Parts {
    pub fn add_condition(&mut self, name: ConditionOrWritePath, condition: &CommitCondition) {
        let key = if let CommitCondition::Entry { key, .. } = condition { Some(key.clone()) } else { None };
        self.conditions.push((name, key));
    }

    pub fn add_write(&mut self, name: ConditionOrWritePath, key: Option<EntryKey>) {
        self.writes.push((name, key));
    }

    pub fn error_for_refusal(&self, ctx: &Context, part: ConditionOrWriteIndex, refusal: Refusal) -> Fault {
        let (found, fault) = match part {
            ConditionOrWriteIndex::Condition(index) => {
                (self.conditions.get(index as usize), condition_error(ctx, refusal))
            }
            ConditionOrWriteIndex::Write(index) => (self.writes.get(index as usize), fault_for_refused_write(refusal)),
        };
        let Some((name, key)) = found else { return fault };
        let value = match (refusal, key) {
            (Refusal::EntryDiffers { revision }, Some(key)) => value_to_include_in_error(ctx, key, revision),
            _ => None,
        };
        name.locate(value.into_iter().fold(fault, |fault, value| fault.with("value", value)))
    }
}

fn condition_error(ctx: &Context, refusal: Refusal) -> Fault {
    let mut fault = refused(refusal);
    // The error from `refused` names a field of a single write request, outside a commit. A commit's condition has no
    // such field, so remove the field name from the error.
    fault.metadata.remove("field");
    match refusal {
        Refusal::RevisionTooOld { kept_after } => Fault::revision_too_old("since_revision", kept_after.0),
        Refusal::RevisionAhead { revision } => {
            Fault::field_invalid("since_revision", &format!("must not be above the room's revision {revision}"))
        }
        Refusal::DeliveryUnknown { .. } => {
            Fault::new(ErrorReason::DeliveryUnknown, "the queue never issued this delivery").with("field", "id")
        }
        Refusal::EtagMismatch => {
            let etag = ctx.shard.room(ctx.room).ok().flatten().map(|room| rooms::format_room_etag(room.uid, room.etag));
            Fault::new(ErrorReason::ConditionFailed, fault.message).with("etag", etag.unwrap_or_default())
        }
        _ => fault,
    }
}

fn fault_for_refused_write(refusal: Refusal) -> Fault {
    let mut fault = refused(refusal);
    match refusal {
        Refusal::DeliveryUnknown { index }
        | Refusal::DeliveryStale { index }
        | Refusal::DeliveryAlreadyDone { index } => fault.with("field", format!("deliveries[{index}]")),
        // Remove the metadata key `field` from these errors. Here its value is the name of a limit of the room, and not
        // the name of a field of the write.
        Refusal::TooManyEntries { .. } | Refusal::StateTooLarge { .. } | Refusal::File(FileRefusal::Full { .. }) => {
            fault.metadata.remove("field");
            fault
        }
        _ => fault,
    }
}

/// Returns an entry's value in base64, if the value is small and the entry still has `revision`.
fn value_to_include_in_error(ctx: &Context, key: &EntryKey, revision: Revision) -> Option<String> {
    let tables = ctx.shard.snapshot_tables();
    let entry = reads::view(ctx.room_on_leader(), &tables).ok()?.entry(key).ok()??;
    let is_reported = entry.revision == revision && entry.value.len() <= MAX_REPORTED_VALUE_BYTES;
    is_reported.then(|| BASE64_STANDARD.encode(entry.value))
}
