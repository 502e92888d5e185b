//! Builds requests to `StateService` for the room [`LAB`].

use bytes::Bytes;
use conclave_proto::v1;
use conclave_proto::v1::entry_condition::Kind as Condition;

use super::LAB;

fn entry_name(key: &str) -> String {
    format!("{LAB}/state/{key}")
}

pub fn put(key: &str, value: impl Into<Bytes>) -> v1::PutEntryRequest {
    v1::PutEntryRequest { name: entry_name(key), value: value.into(), ..Default::default() }
}

pub fn put_if(key: &str, value: impl Into<Bytes>, kind: Condition) -> v1::PutEntryRequest {
    v1::PutEntryRequest { condition: condition(kind), ..put(key, value) }
}

pub fn condition(kind: Condition) -> Option<v1::EntryCondition> {
    Some(v1::EntryCondition { kind: Some(kind) })
}

pub fn unchanged(prefix: &str, since_revision: u64) -> Condition {
    Condition::Unchanged(v1::UnchangedPrefix { prefix: prefix.into(), since_revision })
}

pub fn add(key: &str, delta: i64) -> v1::AddToEntryRequest {
    v1::AddToEntryRequest { name: entry_name(key), delta, ..Default::default() }
}

pub fn delete(key: &str) -> v1::DeleteEntryRequest {
    v1::DeleteEntryRequest { name: entry_name(key), ..Default::default() }
}

pub fn get(key: &str) -> v1::GetEntryRequest {
    v1::GetEntryRequest { name: entry_name(key), ..Default::default() }
}

pub fn get_for_update(key: &str) -> v1::GetEntryRequest {
    v1::GetEntryRequest { for_update: true, ..get(key) }
}

pub fn list(prefix: &str) -> v1::ListEntriesRequest {
    v1::ListEntriesRequest { parent: LAB.into(), prefix: prefix.into(), ..Default::default() }
}

pub fn history(prefix: &str) -> v1::ListEntryChangesRequest {
    v1::ListEntryChangesRequest { parent: LAB.into(), prefix: prefix.into(), ..Default::default() }
}

pub fn key_history_request(key: &str) -> v1::ListEntryChangesRequest {
    v1::ListEntryChangesRequest { key: key.into(), ..history("") }
}

pub fn watch(prefix: &str, after_revision: u64) -> v1::WatchEntriesRequest {
    v1::WatchEntriesRequest { parent: LAB.into(), prefix: prefix.into(), after_revision, ..Default::default() }
}

pub fn watch_key(key: &str, after_revision: u64) -> v1::WatchEntriesRequest {
    v1::WatchEntriesRequest { key: key.into(), ..watch("", after_revision) }
}

pub fn request_progress() -> v1::RequestProgressRequest {
    v1::RequestProgressRequest { parent: LAB.into() }
}

pub fn describe() -> v1::DescribeStateRequest {
    v1::DescribeStateRequest { parent: LAB.into(), ..Default::default() }
}

pub fn update_limits(limits: v1::StateLimits) -> v1::UpdateStateLimitsRequest {
    v1::UpdateStateLimitsRequest { parent: LAB.into(), limits: Some(limits), ..Default::default() }
}
