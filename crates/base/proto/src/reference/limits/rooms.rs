//! The rows of `docs/limits.md` about rooms and their data, except queues and files.

use conclave_types::limits::*;

use super::units::{bytes, count, range, time, to};
use super::{Limit, limit};
use crate::v1::ErrorReason;

pub(super) fn rooms() -> Vec<Limit> {
    vec![
        limit("entries in metadata, annotations or headers", "MAX_LABELS", to(count(MAX_LABELS as u64))),
        limit("the key of such an entry", "MAX_LABEL_KEY_BYTES", to(bytes(MAX_LABEL_KEY_BYTES as u64))),
        limit("the value of such an entry", "MAX_LABEL_VALUE_BYTES", to(bytes(MAX_LABEL_VALUE_BYTES as u64))),
        limit(
            "messages in the room's log",
            "DEFAULT_MAX_MESSAGES MAX_MESSAGES_RANGE",
            range(MAX_MESSAGES_RANGE, count),
        )
        .default(count(DEFAULT_MAX_MESSAGES))
        .then("the oldest are deleted")
        .with_reporting_api_field("Room.message_retention.max_messages"),
        limit(
            "bytes of the room's log",
            "DEFAULT_MAX_LOG_BYTES MAX_LOG_BYTES_RANGE",
            range(MAX_LOG_BYTES_RANGE, bytes),
        )
        .default(bytes(DEFAULT_MAX_LOG_BYTES))
        .then("the oldest are deleted")
        .with_reporting_api_field("Room.message_retention.max_bytes"),
        limit("age of a message in the room's log", "LOG_AGE_RANGE_MS", range(LOG_AGE_RANGE_MS, time))
            .default("no limit".to_owned())
            .then("the oldest are deleted")
            .with_reporting_api_field("Room.message_retention.max_age"),
        limit(
            "document name changes kept for resuming watchers",
            "MAX_DOCUMENT_CHANGES",
            to(count(MAX_DOCUMENT_CHANGES)),
        )
        .then("a `Gap` reports the missing changes"),
    ]
}

pub(super) fn documents() -> Vec<Limit> {
    vec![
        limit("one update, and one patch", "MAX_UPDATE_BYTES", to(bytes(MAX_UPDATE_BYTES as u64)))
            .with_reporting_api_field("Welcome.limits.max_update_bytes"),
        limit("one write by a Yjs editor", "UPDATE_PART_BYTES", to(bytes(UPDATE_PART_BYTES as u64)))
            .by("gateway")
            .then("it is split into several updates, unless it is a single value"),
        limit("Yjs clients that one update names", "MAX_UPDATE_CLIENTS", to(count(MAX_UPDATE_CLIENTS as u64)))
            .refused(ErrorReason::UpdateInvalid),
        limit("nesting depth of an update's values", "MAX_UPDATE_NESTING", to(count(MAX_UPDATE_NESTING as u64)))
            .refused(ErrorReason::UpdateInvalid),
        limit("how long copies of a deleted document are rejected", "FORMER_DOCUMENT_MS", time(FORMER_DOCUMENT_MS))
            .then("an editor with such a copy recreates the document"),
        limit("a document", "MAX_DOCUMENT_BYTES", to(bytes(MAX_DOCUMENT_BYTES)))
            .refused(ErrorReason::DocumentTooLarge)
            .with_reporting_api_field("Welcome.limits.max_document_bytes"),
        limit("a document's JSON in one response or page", "MAX_JSON_BYTES", to(bytes(MAX_JSON_BYTES as u64))),
        limit("documents of a room", "MAX_DOCUMENTS_PER_ROOM", to(count(MAX_DOCUMENTS_PER_ROOM.into())))
            .refused(ErrorReason::DocumentLimit),
        limit("saved versions of a document", "MAX_SAVED_VERSIONS", to(count(MAX_SAVED_VERSIONS as u64)))
            .refused(ErrorReason::VersionLimit),
        limit("automatic document versions", "MAX_AUTOMATIC_VERSIONS", to(count(MAX_AUTOMATIC_VERSIONS as u64)))
            .then("some older versions are deleted"),
        limit("bytes of a document's versions", "MAX_VERSIONS_BYTES", to(bytes(MAX_VERSIONS_BYTES)))
            .refused(ErrorReason::VersionLimit),
        limit("a version's label", "MAX_VERSION_LABEL_BYTES", to(bytes(MAX_VERSION_LABEL_BYTES as u64))),
        limit("an awareness payload", "MAX_AWARENESS_BYTES", to(bytes(MAX_AWARENESS_BYTES as u64))),
        limit("how long awareness is kept for later joiners", "AWARENESS_EXPIRY_MS", time(AWARENESS_EXPIRY_MS))
            .then("the awareness is dropped"),
    ]
}

pub(super) fn state() -> Vec<Limit> {
    let oldest_are_deleted = "the oldest are deleted";
    vec![
        limit("an entry's value", "MAX_ENTRY_BYTES", to(bytes(MAX_ENTRY_BYTES as u64)))
            .with_reporting_api_field("Welcome.limits.max_entry_bytes"),
        limit("an entry's time to live", "ENTRY_TTL_RANGE_MS", range(ENTRY_TTL_RANGE_MS, time))
            .default("none".to_owned())
            .refused(ErrorReason::FieldInvalid),
        limit("entries of a room", "DEFAULT_MAX_ENTRIES MAX_ENTRIES_RANGE", range(MAX_ENTRIES_RANGE, count))
            .default(count(DEFAULT_MAX_ENTRIES))
            .refused(ErrorReason::StateFull)
            .with_reporting_api_field("DescribeStateResponse.limits.max_entries"),
        limit(
            "bytes of a room's entries",
            "DEFAULT_MAX_STATE_BYTES STATE_BYTES_RANGE",
            range(STATE_BYTES_RANGE, bytes),
        )
        .default(bytes(DEFAULT_MAX_STATE_BYTES))
        .refused(ErrorReason::StateFull)
        .with_reporting_api_field("DescribeStateResponse.limits.max_bytes"),
        limit("kept changes of entries", "DEFAULT_MAX_CHANGES MAX_CHANGES_RANGE", range(MAX_CHANGES_RANGE, count))
            .default(count(DEFAULT_MAX_CHANGES))
            .then(oldest_are_deleted)
            .with_reporting_api_field("DescribeStateResponse.limits.max_changes"),
        limit("bytes of the kept changes", "DEFAULT_MAX_CHANGE_BYTES", range(STATE_BYTES_RANGE, bytes))
            .default(bytes(DEFAULT_MAX_CHANGE_BYTES))
            .then(oldest_are_deleted)
            .with_reporting_api_field("DescribeStateResponse.limits.max_change_bytes"),
    ]
}

pub(super) fn commits() -> Vec<Limit> {
    vec![
        limit("writes of a commit", "MAX_COMMIT_WRITES", to(count(MAX_COMMIT_WRITES as u64))),
        limit("conditions of a commit", "MAX_COMMIT_CONDITIONS", to(count(MAX_COMMIT_CONDITIONS as u64))),
        limit("one commit", "MAX_COMMIT_BYTES", to(bytes(MAX_COMMIT_BYTES as u64))),
        limit("records that a commit touches", "MAX_COMMIT_RECORDS", to(count(MAX_COMMIT_RECORDS as u64))),
        limit("deliveries that a commit nacks", "MAX_COMMIT_NACKS", to(count(MAX_COMMIT_NACKS as u64))),
        limit("recent commits that are replayed whole", "MAX_STORED_COMMITS", to(count(MAX_STORED_COMMITS)))
            .then("events of older commits may be split across batches"),
    ]
}

pub(super) fn messages_and_participants() -> Vec<Limit> {
    vec![
        limit("a message's body", "MAX_MESSAGE_BYTES", to(bytes(MAX_MESSAGE_BYTES as u64)))
            .with_reporting_api_field("Welcome.limits.max_message_bytes"),
        limit("a message's type", "MAX_MESSAGE_TYPE_BYTES", to(bytes(MAX_MESSAGE_TYPE_BYTES as u64))),
        limit("named recipients of an ephemeral message", "MAX_RECEIVERS", to(count(MAX_RECEIVERS as u64))),
        limit("participants in a room", "MAX_PARTICIPANTS", to(count(MAX_PARTICIPANTS as u64)))
            .refused(ErrorReason::ParticipantLimit),
        limit("a participant's role", "MAX_ROLE_BYTES", to(bytes(MAX_ROLE_BYTES as u64))),
        limit("all attributes of a participant", "MAX_ATTRIBUTES_BYTES", to(bytes(MAX_ATTRIBUTES_BYTES as u64))),
        limit(
            "a participant's lease",
            "DEFAULT_PRESENCE_LEASE_MS PRESENCE_LEASE_RANGE_MS",
            range(PRESENCE_LEASE_RANGE_MS, time),
        )
        .default(time(DEFAULT_PRESENCE_LEASE_MS))
        .refused(ErrorReason::FieldInvalid)
        .with_reporting_api_field("AttachParticipantResponse.lease"),
    ]
}

pub(super) fn secrets_and_keys() -> Vec<Limit> {
    vec![
        limit("a secret's value", "MAX_SECRET_BYTES", to(bytes(MAX_SECRET_BYTES as u64))),
        limit("secrets of a room", "MAX_SECRETS", to(count(MAX_SECRETS as u64))).refused(ErrorReason::SecretLimit),
        limit("keys and open invites of a room", "MAX_ROOM_KEYS", to(count(MAX_ROOM_KEYS as u64)))
            .refused(ErrorReason::RoomKeyLimit),
        limit("a room key's lifetime", "ROOM_KEY_TTL_RANGE_MS", range(ROOM_KEY_TTL_RANGE_MS, time))
            .default("no limit".to_owned())
            .refused(ErrorReason::FieldInvalid),
        limit("an invite's lifetime", "DEFAULT_INVITE_TTL_MS INVITE_TTL_RANGE_MS", range(INVITE_TTL_RANGE_MS, time))
            .default(time(DEFAULT_INVITE_TTL_MS))
            .refused(ErrorReason::FieldInvalid),
        limit(
            "room keys that a gateway looks up at once",
            "MAX_ROOM_KEY_LOOKUPS",
            to(count(MAX_ROOM_KEY_LOOKUPS as u64)),
        )
        .by("gateway, host")
        .then("the rest goes into the next lookup"),
    ]
}
