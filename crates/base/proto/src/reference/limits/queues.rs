//! The rows of `docs/limits.md` about queues, jobs and streams.

use conclave_types::job::*;
use conclave_types::limits::*;

use super::units::{bytes, count, range, time, to};
use super::{Limit, limit};
use crate::v1::ErrorReason;

pub(super) fn queues() -> Vec<Limit> {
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

pub(super) fn items() -> Vec<Limit> {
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

pub(super) fn jobs_and_streams() -> Vec<Limit> {
    let size = |what, constant, most: usize| limit(what, constant, to(bytes(most as u64)));
    let number =
        |what, constant, most: u32| limit(what, constant, to(count(most.into()))).refused(ErrorReason::RecordLimit);
    vec![
        size("result of a job or of a step", "MAX_RESULT_BYTES", MAX_RESULT_BYTES),
        size("progress of a job", "MAX_PROGRESS_BYTES", MAX_PROGRESS_BYTES),
        size("name of a step", "MAX_STEP_NAME_BYTES", MAX_STEP_NAME_BYTES),
        size("one append, or one JSON value of a stream", "MAX_APPEND_BYTES", MAX_APPEND_BYTES),
        limit("`keep_result`, and a stream's `ttl`", "KEEP_RANGE_MS", range(KEEP_RANGE_MS, time))
            .refused(ErrorReason::FieldInvalid),
        limit("open streams of a job", "MAX_JOB_STREAMS", to(count(MAX_JOB_STREAMS as u64)))
            .refused(ErrorReason::RecordLimit),
        number("open waits and children of a job", "MAX_OPEN_WAITS", MAX_OPEN_WAITS),
        number("waits and children in a job's life", "MAX_WAITS", MAX_WAITS),
        number("ancestors of a job", "MAX_CHILD_DEPTH", MAX_CHILD_DEPTH),
        number("signals that a job has not waited for yet, with 256 KiB in all", "MAX_KEPT_SIGNALS", MAX_KEPT_SIGNALS),
        limit("spared failures of an item", "MAX_SPARED_ATTEMPTS", to(count(MAX_SPARED_ATTEMPTS.into())))
            .then("further ones count as attempts"),
        limit("default `keep_result` of a child", "CHILD_KEEP_RESULT_MS", time(CHILD_KEEP_RESULT_MS))
            .then("only its parent keeps the result"),
        limit("streams of a room, and its jobs, each", "MAX_ROOM_OUTPUT_BYTES", to(bytes(MAX_ROOM_OUTPUT_BYTES)))
            .refused(ErrorReason::RecordLimit),
    ]
}
