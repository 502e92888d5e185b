//! Converts a refusal of the state machine into an error of the public API.

use conclave_proto::status::ApiError;
use conclave_proto::v1::ErrorReason;
use conclave_room::Refusal;
use conclave_types::Revision;
use conclave_types::limits::{MAX_ROOM_KEYS, MAX_SECRETS};

const SINCE_FIELD: &str = "condition.unchanged.since_revision";

/// Returns the error that a client gets for a refusal.
pub fn refused(refusal: Refusal) -> ApiError {
    let (reason, message) = match refusal {
        Refusal::RoomNotFound => (ErrorReason::RoomNotFound, "the room does not exist"),
        Refusal::RoomExists => (ErrorReason::RoomExists, "a room of this name exists"),
        Refusal::ArchiveInconsistent => {
            (ErrorReason::ArchiveInvalid, "the archive's records contradict each other: export the room again")
        }
        Refusal::EtagMismatch => (ErrorReason::EtagMismatch, "it has changed since this etag was read: read it again"),
        Refusal::RoomLocked => (ErrorReason::DeletionLocked, "the room is locked against deletion: unlock it first"),
        Refusal::TrashEntryNotFound => {
            (ErrorReason::TrashEntryNotFound, "the trash has no such entry: it has expired, or was restored or purged")
        }
        Refusal::QueueNotFound => (ErrorReason::QueueNotFound, "the queue does not exist"),
        Refusal::QueueLimit => (ErrorReason::QueueLimit, "the room holds as many queues as it may"),
        Refusal::QueueExists => (ErrorReason::QueueExists, "a queue of this name exists: update it instead"),
        Refusal::QueueClosed => (ErrorReason::QueueClosed, "the queue is closed and takes no items"),
        Refusal::QueueFull => (ErrorReason::QueueFull, "the queue holds as many items or bytes as it may"),
        Refusal::QueueNotEmpty => (ErrorReason::QueueNotEmpty, "the queue holds items: purge it first"),
        Refusal::SameQueue => return ApiError::field_invalid("destination", "must be another queue"),
        Refusal::DeliveryUnknown { index } => {
            let message = format!("deliveries[{index}] was never issued by this queue");
            return ApiError::new(ErrorReason::DeliveryUnknown, message).with("index", index);
        }
        Refusal::DeliveryStale { .. } => {
            return delivery_ended_error("the lease has expired, or the item was delivered again", "STALE");
        }
        Refusal::DeliveryAlreadyDone { .. } => {
            return delivery_ended_error("the delivery was already acknowledged", "ALREADY_DONE");
        }
        Refusal::DocumentDiffers { revision: Revision(0) } => {
            return write_condition_failed_error("the document is absent", Revision(0));
        }
        Refusal::DocumentDiffers { revision } => {
            return write_condition_failed_error(&format!("the document exists and has revision {revision}"), revision);
        }
        Refusal::DocumentNotFound => (ErrorReason::DocumentNotFound, "the document does not exist"),
        Refusal::DocumentExists => return ApiError::document_exists(),
        Refusal::DocumentLimit => return ApiError::too_many_documents(),
        Refusal::VersionNotFound => (ErrorReason::VersionNotFound, "the document has no such version"),
        Refusal::VersionLimit => {
            (ErrorReason::VersionLimit, "the document has as many versions, or bytes of them, as it may: delete some")
        }
        Refusal::NeedSync => return ApiError::need_sync(),
        Refusal::EntryDiffers { revision: Revision(0) } => {
            return write_condition_failed_error("the entry is absent", Revision(0));
        }
        Refusal::EntryDiffers { revision } => {
            return write_condition_failed_error(&format!("the entry exists and has revision {revision}"), revision);
        }
        Refusal::PrefixChanged { revision: Revision(0) } => {
            return write_condition_failed_error("an entry under the prefix may have just expired", Revision(0));
        }
        Refusal::PrefixChanged { revision } => {
            return write_condition_failed_error(
                &format!("an entry under the prefix changed at revision {revision}"),
                revision,
            );
        }
        Refusal::RevisionTooOld { kept_after } => return ApiError::revision_too_old(SINCE_FIELD, kept_after.0),
        Refusal::RevisionAhead { revision } => {
            return ApiError::field_invalid(SINCE_FIELD, &format!("must not be above the room's revision {revision}"));
        }
        Refusal::TooManyEntries { limit } => return key_value_state_full_error("max_entries", limit),
        Refusal::StateTooLarge { limit } => return key_value_state_full_error("max_bytes", limit),
        Refusal::NotAnInteger => {
            let message = "the entry's value is not a decimal 64-bit integer: put a value such as 0, or delete it";
            return ApiError::new(ErrorReason::NotAnInteger, message).with("field", "name");
        }
        Refusal::IntegerOverflow => {
            let message = "with this delta, the sum would not fit into a signed 64-bit integer";
            return ApiError::new(ErrorReason::IntegerOverflow, message).with("field", "delta");
        }
        Refusal::SecretDiffers { version: Revision(0) } => {
            return write_condition_failed_error("the secret is absent", Revision(0)).with("field", "if_version");
        }
        Refusal::SecretDiffers { version } => {
            let found = format!("the secret exists and has version {version}");
            return write_condition_failed_error(&found, version).with("field", "if_version");
        }
        Refusal::SecretLimit => {
            let message = format!("the room has reached its limit of {MAX_SECRETS} secrets: delete some");
            return ApiError::new(ErrorReason::SecretLimit, message).with("limit", MAX_SECRETS);
        }
        Refusal::RoomKeyLimit => {
            let message = format!("the room has reached its limit of {MAX_ROOM_KEYS} keys and invites: revoke some");
            return ApiError::new(ErrorReason::RoomKeyLimit, message).with("limit", MAX_ROOM_KEYS);
        }
        Refusal::InviteNotFound => {
            (ErrorReason::KeyNotFound, "the room has no such invite, or the invite has ended: ask for a new one")
        }
        Refusal::InviteUsed => (ErrorReason::InviteUsed, "the invite was already exchanged: ask for a new one"),
        Refusal::Output(refusal) => return crate::output::refused(refusal),
        Refusal::File(refusal) => return crate::files::refused(refusal),
        Refusal::Superseded => (ErrorReason::Superseded, "a newer attachment of this session exists"),
        Refusal::SessionExpired => {
            (ErrorReason::SessionExpired, "the session expired with frames whose outcome is not known any more")
        }
        Refusal::SessionForeign => return ApiError::resume_token_invalid(),
        Refusal::NotApplied => {
            (ErrorReason::NotApplied, "the frame was refused before it reached the log and had no effect")
        }
        Refusal::RequestIdReused => {
            return ApiError::field_invalid("request_id", "must not be used again for another request");
        }
    };
    ApiError::new(reason, message)
}

pub(crate) fn write_condition_failed_error(found: &str, revision: Revision) -> ApiError {
    let error = ApiError::new(ErrorReason::ConditionFailed, format!("the condition does not hold: {found}"));
    error.with("field", "condition").with("revision", revision)
}

fn delivery_ended_error(found: &str, result: &str) -> ApiError {
    let message = format!("{found}: discard the work for this delivery");
    ApiError::new(ErrorReason::ConditionFailed, message).with("delivery", result)
}

fn key_value_state_full_error(field: &str, limit: u64) -> ApiError {
    let message = format!("the room's state would exceed its {field} of {limit}: delete entries, or raise the limit");
    ApiError::new(ErrorReason::StateFull, message).with("field", field).with("limit", limit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn document_refusals_map_to_the_matching_api_errors() {
        for (refusal, error) in [
            (Refusal::DocumentExists, ApiError::document_exists()),
            (Refusal::DocumentLimit, ApiError::too_many_documents()),
            (Refusal::NeedSync, ApiError::need_sync()),
        ] {
            assert_eq!(refused(refusal), error);
        }
        let reason = refused(Refusal::DocumentNotFound).reason;
        assert_eq!(reason, ApiError::document_not_found("notes/a").reason);
    }
}
