//! Converts entries and their changes from the API's messages to history records.

use conclave_proto::time::timestamp_from_protobuf;
use conclave_proto::v1;
use conclave_proto::v1::entry_change::Kind;

use crate::history::{ChangeKind, Entry, EntryChange};

pub fn entry(entry: &v1::Entry) -> Entry {
    Entry {
        key: entry.key.clone(),
        value: str::from_utf8(&entry.value).ok().and_then(|text| text.parse().ok()),
        revision: entry.revision,
        create_revision: entry.create_revision,
        version: entry.version,
        expire_time_ms: entry.expire_time.as_ref().and_then(timestamp_from_protobuf).map(|time| time.0),
    }
}

/// Returns `None` if the event is not a well-formed change of an entry.
pub fn change(event: &v1::Event) -> Option<EntryChange> {
    let Some(v1::event::Kind::EntryChange(change)) = &event.kind else { return None };
    let kind = match (change.kind(), &change.entry) {
        (Kind::Written, Some(written)) => ChangeKind::Written(entry(written)),
        (Kind::Deleted, None) => ChangeKind::Deleted,
        (Kind::Expired, None) => ChangeKind::Expired,
        _ => return None,
    };
    let time_ms = timestamp_from_protobuf(event.time.as_ref()?)?.0;
    Some(EntryChange { revision: event.revision, time_ms, key: change.key.clone(), kind })
}
