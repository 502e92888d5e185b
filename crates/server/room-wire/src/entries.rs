//! Converts the entries of a room's key-value state, and changes to those entries, into public API messages.

use conclave_proto::time::timestamp;
use conclave_proto::v1;
use conclave_proto::v1::entry_change::Kind;
use conclave_room::read::StoredEntryChange;
use conclave_room::{Entry, EntryChange, StateLimits};
use conclave_types::EntryKey;

pub fn entry(key: &EntryKey, entry: Entry) -> v1::Entry {
    v1::Entry {
        key: key.to_string(),
        value: entry.value,
        headers: entry.headers,
        revision: entry.revision.0,
        create_revision: entry.create_revision.0,
        version: entry.version,
        writer: entry.writer.to_string(),
        update_time: Some(timestamp(entry.update_time)),
        expire_time: entry.expire_time.map(timestamp),
    }
}

pub fn change(key: &EntryKey, change: EntryChange) -> v1::event::Kind {
    let (kind, entry) = match change {
        EntryChange::Written(written) => (Kind::Written, Some(entry(key, *written))),
        EntryChange::Deleted => (Kind::Deleted, None),
        EntryChange::Expired => (Kind::Expired, None),
    };
    v1::event::Kind::EntryChange(v1::EntryChange { kind: kind.into(), key: key.to_string(), entry })
}

pub fn event(stored: StoredEntryChange) -> v1::Event {
    v1::Event {
        commit_revision: 0,
        revision: stored.revision.0,
        time: Some(timestamp(stored.time)),
        participant: stored.participant.map(|participant| participant.to_string()).unwrap_or_default(),
        kind: Some(change(&stored.key, stored.change)),
    }
}

pub fn limits(StateLimits { max_entries, max_bytes, max_changes, max_change_bytes }: StateLimits) -> v1::StateLimits {
    v1::StateLimits { max_entries, max_bytes, max_changes, max_change_bytes }
}
