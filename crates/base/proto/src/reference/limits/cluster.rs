//! The rows of `docs/limits.md` about requests, projects and the cluster.

use conclave_types::limits::*;

use super::units::{bytes, count, time, to};
use super::{Limit, limit};
use crate::v1::ErrorReason;

pub(super) fn sessions() -> Vec<Limit> {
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

pub(super) fn calls() -> Vec<Limit> {
    vec![
        limit("one unary request", "MAX_UNARY_BYTES", to(bytes(MAX_UNARY_BYTES as u64)))
            .by("gateway, host")
            .with_reporting_api_field("Welcome.limits.max_request_bytes"),
        limit("calls in a bundle", "MAX_BUNDLED_CALLS", to(count(MAX_BUNDLED_CALLS as u64))).by("gateway"),
        limit("one request in a bundle", "MAX_BUNDLED_REQUEST_BYTES", to(bytes(MAX_BUNDLED_REQUEST_BYTES as u64)))
            .by("gateway"),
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

pub(super) fn projects() -> Vec<Limit> {
    let limits = [
        limit("projects of a cluster", "MAX_PROJECTS", to(count(MAX_PROJECTS as u64))),
        limit("projects in the trash", "MAX_DELETED_PROJECTS", to(count(MAX_DELETED_PROJECTS as u64)))
            .then("the oldest is erased"),
        limit("API keys of a project that have not ended", "MAX_API_KEYS", to(count(MAX_API_KEYS as u64))),
        limit("identity providers of a project", "MAX_IDENTITY_PROVIDERS", to(count(MAX_IDENTITY_PROVIDERS as u64))),
        limit(
            "revocations of a project, which is a million names of 25 bytes",
            "MAX_REVOCATION_BYTES",
            to(bytes(MAX_REVOCATION_BYTES as u64)),
        ),
    ];
    let excluded = limit(
        "rooms of one credential in which its participant is revoked",
        "MAX_EXCLUDED_ROOMS",
        to(count(MAX_EXCLUDED_ROOMS as u64)),
    );
    let full = limits.map(|limit| limit.refused(ErrorReason::ProjectFull));
    full.into_iter().chain([excluded.refused(ErrorReason::TokenRevoked)]).collect()
}

pub(super) fn cluster() -> Vec<Limit> {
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
