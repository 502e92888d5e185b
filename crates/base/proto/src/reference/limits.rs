//! Generates `docs/limits.md`. For each constant of `conclave_types::limits`, the page names the component that
//! enforces the limit and the effect of exceeding the limit.

mod calls;
mod files;

use std::ops::RangeInclusive;

use conclave_types::job::*;
use conclave_types::limits::*;

use super::{head, row};
use crate::v1::ErrorReason;

const INTRODUCTION: &str = "\
# Limits

Generated from [limits.rs](../crates/base/types/src/limits.rs) and [file.rs](../crates/base/types/src/file.rs) by a test; edit the constants there.

A session gets its limits from `Welcome`, and other clients from `GetLimits`. Use those values instead of hard-coding them.
The configured limits of a queue or a room are fields of that resource.
A request that exceeds a limit gets the [error](errors.md) named here. For size limits, the error's metadata has \
`field`, `limit` and `actual`.
A limit without a default is the same for all clients.
";

/// One row of a table in `docs/limits.md`.
struct Limit {
    what: &'static str,
    /// Names of the constants that define the limit, separated by spaces.
    constants: &'static str,
    default: String,
    range: String,
    by: &'static str,
    beyond: String,
    /// Path of the API field that reports the limit, starting with a message name; empty if there is none.
    reported_in: &'static str,
}

/// Creates a limit that hosts enforce by returning TOO_LARGE.
fn limit(what: &'static str, constants: &'static str, range: String) -> Limit {
    let beyond = reason(ErrorReason::TooLarge);
    Limit { what, constants, default: String::new(), range, by: "host", beyond, reported_in: "" }
}

impl Limit {
    fn default(self, default: String) -> Limit {
        Limit { default, ..self }
    }

    fn by(self, by: &'static str) -> Limit {
        Limit { by, ..self }
    }

    fn refused(self, with: ErrorReason) -> Limit {
        Limit { beyond: reason(with), ..self }
    }

    /// Sets the text that says what happens when the limit is exceeded. Used where exceeding the limit causes no error.
    fn then(self, happens: &str) -> Limit {
        Limit { beyond: happens.to_owned(), ..self }
    }

    fn with_reporting_api_field(self, reported_in: &'static str) -> Limit {
        Limit { reported_in, ..self }
    }
}

pub fn page() -> String {
    let mut page = INTRODUCTION.to_owned();
    for (title, limits) in groups() {
        page += &format!("\n## {title}\n\n");
        page += &head(["limit", "default", "range", "enforced by", "when exceeded", "reported in"]);
        for limit in limits {
            let reported_in =
                if limit.reported_in.is_empty() { String::new() } else { format!("`{}`", limit.reported_in) };
            page += &row([limit.what, &limit.default, &limit.range, limit.by, &limit.beyond, &reported_in]);
        }
    }
    page
}

fn groups() -> [(&'static str, Vec<Limit>); 15] {
    [
        ("Sessions", sessions()),
        ("Calls", calls()),
        ("Rooms", rooms()),
        ("Queues", queues()),
        ("Items", items()),
        ("Jobs and streams", jobs_and_streams()),
        ("Documents", documents()),
        ("State", state()),
        ("Files", files::limits()),
        ("Commits", commits()),
        ("Messages and participants", message_and_participant_limits()),
        ("Tools", calls::limits()),
        ("Secrets and room keys", secret_and_room_key_limits()),
        ("Projects", projects()),
        ("The cluster", cluster()),
    ]
}

fn sessions() -> Vec<Limit> {
    vec![
        limit("one frame", "MAX_FRAME_BYTES", to(bytes(MAX_FRAME_BYTES as u64)))
            .by("gateway, host")
            .with_reporting_api_field("Welcome.limits.max_frame_bytes"),
        limit(
            "durable frames whose replies are not acknowledged",
            "MAX_UNACKNOWLEDGED_FRAMES",
            to(count(MAX_UNACKNOWLEDGED_FRAMES as u64)),
        )
        .refused(ErrorReason::WindowExceeded)
        .with_reporting_api_field("Welcome.limits.max_unacknowledged_frames"),
        limit("unacknowledged frame bytes", "MAX_UNACKNOWLEDGED_BYTES", to(bytes(MAX_UNACKNOWLEDGED_BYTES as u64)))
            .refused(ErrorReason::WindowExceeded)
            .with_reporting_api_field("Welcome.limits.max_unacknowledged_bytes"),
        limit("how long a session is kept after its last durable frame", "SESSION_EXPIRY_MS", time(SESSION_EXPIRY_MS))
            .refused(ErrorReason::SessionExpired)
            .with_reporting_api_field("Welcome.limits.session_expiry"),
        limit("subscriptions at once", "MAX_SUBSCRIPTIONS", to(count(MAX_SUBSCRIPTIONS as u64)))
            .refused(ErrorReason::SubscriptionLimit)
            .with_reporting_api_field("Welcome.limits.max_subscriptions"),
    ]
}

fn calls() -> Vec<Limit> {
    vec![
        limit("one unary request", "MAX_UNARY_BYTES", to(bytes(MAX_UNARY_BYTES as u64)))
            .by("gateway, host")
            .with_reporting_api_field("Welcome.limits.max_request_bytes"),
        limit("a `request_id`", "MAX_REQUEST_ID_BYTES", to(bytes(MAX_REQUEST_ID_BYTES as u64))),
        limit("how long a request's result is stored", "REQUEST_ID_EXPIRY_MS", time(REQUEST_ID_EXPIRY_MS))
            .then("the same id counts as a new request"),
        limit("resources per page", "DEFAULT_PAGE_SIZE MAX_PAGE_SIZE", to(count(MAX_PAGE_SIZE.into())))
            .default(count(DEFAULT_PAGE_SIZE.into()))
            .by("gateway, host")
            .refused(ErrorReason::FieldInvalid),
        limit("bytes per page", "MAX_PAGE_BYTES", to(bytes(MAX_PAGE_BYTES as u64)))
            .by("gateway, host")
            .then("the next page has the rest"),
    ]
}

fn rooms() -> Vec<Limit> {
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

fn jobs_and_streams() -> Vec<Limit> {
    let size = |what, constant, most: usize| limit(what, constant, to(bytes(most as u64)));
    vec![
        size("result of a job or of a step", "MAX_RESULT_BYTES", MAX_RESULT_BYTES),
        size("progress of a job", "MAX_PROGRESS_BYTES", MAX_PROGRESS_BYTES),
        size("name of a step", "MAX_STEP_NAME_BYTES", MAX_STEP_NAME_BYTES),
        size("one append, or one JSON value of a stream", "MAX_APPEND_BYTES", MAX_APPEND_BYTES),
        limit("`keep_result`, and a stream's `ttl`", "KEEP_RANGE_MS", range(KEEP_RANGE_MS, time))
            .refused(ErrorReason::FieldInvalid),
        limit("open streams of a job", "MAX_JOB_STREAMS", to(count(MAX_JOB_STREAMS as u64)))
            .refused(ErrorReason::RecordLimit),
        limit("streams of a room, and its jobs, each", "MAX_ROOM_OUTPUT_BYTES", to(bytes(MAX_ROOM_OUTPUT_BYTES)))
            .refused(ErrorReason::RecordLimit),
    ]
}

fn queues() -> Vec<Limit> {
    let setting = |limit: Limit| limit.refused(ErrorReason::FieldInvalid);
    let in_flight = (*MAX_IN_FLIGHT_RANGE.start()).into()..=(*MAX_IN_FLIGHT_RANGE.end()).into();
    vec![
        limit("queues of a room", "MAX_QUEUES_PER_ROOM", to(count(MAX_QUEUES_PER_ROOM.into())))
            .refused(ErrorReason::QueueLimit),
        limit("items of a queue", "DEFAULT_MAX_ITEMS MAX_MAX_ITEMS", to(count(MAX_MAX_ITEMS)))
            .default(count(DEFAULT_MAX_ITEMS))
            .refused(ErrorReason::QueueFull)
            .with_reporting_api_field("Queue.settings.max_items"),
        limit("bytes of a queue", "MAX_QUEUE_BYTES", to(bytes(MAX_QUEUE_BYTES)))
            .default("no limit".to_owned())
            .refused(ErrorReason::QueueFull)
            .with_reporting_api_field("Queue.settings.max_bytes"),
        setting(limit("lease of a delivery", "DEFAULT_LEASE_MS LEASE_RANGE_MS", range(LEASE_RANGE_MS, time)))
            .default(time(DEFAULT_LEASE_MS))
            .with_reporting_api_field("Queue.settings.lease"),
        limit("deliveries in flight", "DEFAULT_MAX_IN_FLIGHT MAX_IN_FLIGHT_RANGE", range(in_flight, count))
            .default(count(DEFAULT_MAX_IN_FLIGHT.into()))
            .then("receivers wait")
            .with_reporting_api_field("Queue.settings.max_in_flight"),
        limit("deliveries of an item", "DEFAULT_MAX_ATTEMPTS MAX_MAX_ATTEMPTS", to(count(MAX_MAX_ATTEMPTS.into())))
            .default(count(DEFAULT_MAX_ATTEMPTS.into()))
            .then("the item is dead-lettered")
            .with_reporting_api_field("Queue.settings.max_attempts"),
        setting(limit("longest backoff", "DEFAULT_MAX_BACKOFF_MS MAX_BACKOFF_MS", to(time(MAX_BACKOFF_MS))))
            .default(time(DEFAULT_MAX_BACKOFF_MS))
            .with_reporting_api_field("Queue.settings.max_backoff"),
        setting(limit(
            "how long a `message_id` is remembered",
            "DEFAULT_DEDUPLICATION_WINDOW_MS MAX_DEDUPLICATION_WINDOW_MS",
            to(time(MAX_DEDUPLICATION_WINDOW_MS)),
        ))
        .default(time(DEFAULT_DEDUPLICATION_WINDOW_MS))
        .with_reporting_api_field("Queue.settings.deduplication_window"),
        setting(limit("window of a consumer", "DEFAULT_WINDOW", to(count(1_000))))
            .default(count(DEFAULT_WINDOW.into())),
        setting(limit("wait of one receive", "MAX_RECEIVE_WAIT_MS", to(time(MAX_RECEIVE_WAIT_MS))))
            .default("none".to_owned()),
        setting(limit("items that one call purges", "MAX_PURGE_ITEMS", to(count(MAX_PURGE_ITEMS.into()))))
            .default(count(MAX_PURGE_ITEMS.into())),
        limit("how long an acknowledged delivery is remembered", "ACK_RETENTION_MS", time(ACK_RETENTION_MS))
            .then("a repeated acknowledgement is `STALE`"),
    ]
}

fn items() -> Vec<Limit> {
    vec![
        limit("an item's body", "MAX_ITEM_BYTES", to(bytes(MAX_ITEM_BYTES as u64)))
            .with_reporting_api_field("Welcome.limits.max_item_bytes"),
        limit("items or deliveries of one request", "MAX_BATCH_ITEMS", to(count(MAX_BATCH_ITEMS as u64)))
            .with_reporting_api_field("Welcome.limits.max_batch_items"),
        limit("priority", "MAX_PRIORITY", to(count(MAX_PRIORITY.into())))
            .default("0".to_owned())
            .refused(ErrorReason::FieldInvalid),
        limit("delay, time to live, retention", "MAX_ITEM_TIME_MS", to(time(MAX_ITEM_TIME_MS)))
            .default("none".to_owned())
            .refused(ErrorReason::FieldInvalid),
        limit("a group's name", "MAX_GROUP_BYTES", to(bytes(MAX_GROUP_BYTES as u64))),
        limit("a `message_id`", "MAX_MESSAGE_ID_BYTES", to(bytes(MAX_MESSAGE_ID_BYTES as u64))),
        limit("the reason given with a nack", "MAX_REASON_BYTES", to(bytes(MAX_REASON_BYTES as u64))),
    ]
}

fn documents() -> Vec<Limit> {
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

fn message_and_participant_limits() -> Vec<Limit> {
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

fn state() -> Vec<Limit> {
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

fn commits() -> Vec<Limit> {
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

fn secret_and_room_key_limits() -> Vec<Limit> {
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

fn projects() -> Vec<Limit> {
    let limits = [
        limit("projects of a cluster", "MAX_PROJECTS", to(count(MAX_PROJECTS as u64))),
        limit("API keys of a project that have not ended", "MAX_API_KEYS", to(count(MAX_API_KEYS as u64))),
        limit("revoked tokens of a project", "MAX_REVOKED_TOKENS", to(count(MAX_REVOKED_TOKENS as u64))),
        limit(
            "revoked participants of a project",
            "MAX_REVOKED_PARTICIPANTS",
            to(count(MAX_REVOKED_PARTICIPANTS as u64)),
        ),
        limit("identity providers of a project", "MAX_IDENTITY_PROVIDERS", to(count(MAX_IDENTITY_PROVIDERS as u64))),
        limit(
            "revocations of all projects; keys and providers may add three quarters of this",
            "MAX_ACCESS_BYTES",
            to(bytes(MAX_ACCESS_BYTES as u64)),
        ),
    ];
    limits.map(|limit| limit.refused(ErrorReason::ProjectFull)).into()
}

fn cluster() -> Vec<Limit> {
    let fixed = "the number is fixed";
    vec![
        limit("hash slots for rooms", "SLOTS", count(SLOTS.into())).by("all nodes").then(fixed),
        limit("shards of a cluster", "MAX_SHARDS", format!("a power of two {}", to(count(MAX_SHARDS.into()))))
            .default("128".to_owned())
            .by("configuration")
            .then("the host does not start"),
        limit("commands of one log entry", "MAX_BATCH_COMMANDS", to(count(MAX_BATCH_COMMANDS as u64)))
            .then("the rest goes into the next entry"),
        limit("bytes of one log entry", "MAX_BATCH_BYTES", to(bytes(MAX_BATCH_BYTES as u64)))
            .then("the rest goes into the next entry"),
    ]
}

fn reason(reason: ErrorReason) -> String {
    format!("`{}`", reason.as_str_name().trim_start_matches("ERROR_REASON_"))
}

fn to(most: String) -> String {
    format!("up to {most}")
}

fn range(range: RangeInclusive<u64>, written: fn(u64) -> String) -> String {
    format!("{} to {}", written(*range.start()), written(*range.end()))
}

/// Formats a number with thousands separators.
fn count(number: u64) -> String {
    match number {
        0..1_000 => number.to_string(),
        _ => format!("{},{:03}", count(number / 1_000), number % 1_000),
    }
}

fn bytes(bytes: u64) -> String {
    format_in_largest_unit(
        bytes,
        &[(1 << 40, "TiB"), (1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB"), (1, "bytes")],
    )
}

fn time(ms: u64) -> String {
    format_in_largest_unit(ms, &[(86_400_000, "days"), (3_600_000, "h"), (60_000, "min"), (1_000, "s"), (1, "ms")])
}

/// Formats a number in the largest unit that divides it exactly.
fn format_in_largest_unit(number: u64, units: &[(u64, &str)]) -> String {
    let (size, unit) = units.iter().find(|(size, _)| number.is_multiple_of(*size)).expect("the last unit is 1");
    format!("{} {unit}", count(number / size))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::reference::package::{Field, Holds, Kind, Package, Shape};

    #[test]
    fn every_limit_constant_is_on_the_limits_page() {
        let package = std::env::var("CARGO_MANIFEST_DIR").expect("the folder of the package");
        let read = |file| std::fs::read_to_string(format!("{package}/../types/src/{file}")).expect("the constants");
        let source = ["limits.rs", "file.rs", "job.rs"].map(read).concat();
        let declared = source.lines().filter_map(|line| line.strip_prefix("pub const ")?.split(':').next());
        let declared: BTreeSet<&str> = declared.collect();
        let groups = groups();
        let limits = groups.iter().flat_map(|(_, limits)| limits);
        let reported_in: BTreeSet<&str> = limits.flat_map(|limit| limit.constants.split_whitespace()).collect();
        assert_eq!(declared, reported_in);
    }

    #[test]
    fn limits_page_names_only_existing_api_fields_and_covers_the_whole_limits_message() {
        let package = Package::public();
        let groups = groups();
        let reported_in: BTreeSet<&str> =
            groups.iter().flat_map(|(_, limits)| limits).map(|limit| limit.reported_in).collect();
        for path in reported_in.iter().filter(|path| !path.is_empty()) {
            let mut names = path.split('.');
            let mut message = names.next().unwrap_or_default().to_owned();
            for name in names {
                let field = fields(&package, &message).iter().find(|field| field.name == name);
                let field = field.unwrap_or_else(|| panic!("{path}: {message} has no field {name}"));
                if let Holds::One(Kind::Own(next)) = &field.holds {
                    message = next.clone();
                }
            }
        }
        for field in fields(&package, "Limits") {
            assert!(
                reported_in.contains(format!("Welcome.limits.{}", field.name).as_str()),
                "{} is missing",
                field.name
            );
        }
    }

    fn fields<'a>(package: &'a Package, message: &str) -> &'a [Field] {
        match package.types.get(message).map(|declared| &declared.shape) {
            Some(Shape::Message(fields)) => fields,
            _ => panic!("{message} is no message"),
        }
    }

    #[test]
    fn numbers_are_formatted_with_separators_and_units() {
        assert_eq!([count(7), count(1_024), count(10_000_000)], ["7", "1,024", "10,000,000"]);
        assert_eq!([bytes(63), bytes(256 << 10), bytes(16 << 30)], ["63 bytes", "256 KiB", "16 GiB"]);
        assert_eq!([time(90_000), time(600_000), time(7 * 86_400_000)], ["90 s", "10 min", "7 days"]);
    }
}
