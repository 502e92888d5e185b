//! Validates the fields of requests to `StateService`, and builds the operations of writes.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use conclave_auth::Claims;
use conclave_proto::items::MAX_HEADERS_BYTES;
use conclave_proto::time::ms_of_duration;
use conclave_proto::v1;
use conclave_proto::v1::entry_condition::Kind;
use conclave_room::EntryCondition;
use conclave_room::operation::UpdateStateLimits;
use conclave_types::limits::{
    ENTRY_TTL_RANGE_MS, MAX_CHANGES_RANGE, MAX_ENTRIES_RANGE, MAX_ENTRY_BYTES, STATE_BYTES_RANGE,
};
use conclave_types::{EntryKey, KeyPrefix, KeySelector, NameError, Revision, RoomUid};

use super::reads::{self, RoomOnLeader};
use crate::faults::Fault;
use crate::{fields, scope};

const PREFIX_FIELD: &str = "condition.unchanged.prefix";

pub fn check_entry_value_and_headers(value: &[u8], headers: &BTreeMap<String, String>) -> Result<(), Fault> {
    if value.len() > MAX_ENTRY_BYTES {
        return Err(Fault::too_large("value", MAX_ENTRY_BYTES, value.len()));
    }
    fields::labels("headers", headers)?;
    match headers.iter().map(|(key, value)| key.len() + value.len()).sum() {
        0..=MAX_HEADERS_BYTES => Ok(()),
        actual => Err(Fault::too_large("headers", MAX_HEADERS_BYTES, actual)),
    }
}

pub fn ttl_ms(ttl: Option<prost_types::Duration>) -> Result<Option<u64>, Fault> {
    let Some(ttl) = ttl else { return Ok(None) };
    match ms_of_duration(&ttl) {
        Some(ms) if ENTRY_TTL_RANGE_MS.contains(&ms) => Ok(Some(ms)),
        _ => {
            Err(Fault::field_invalid("ttl", "must be 1 ms to 366 days; leave it out for an entry that does not expire"))
        }
    }
}

/// Parses a field that holds a key or is empty.
pub fn optional_key(text: &str, field: &'static str) -> Result<Option<EntryKey>, Fault> {
    match text {
        "" => Ok(None),
        key => Ok(Some(key.parse::<EntryKey>().map_err(|error| NameError { field, ..error })?)),
    }
}

/// Parses the `prefix` and `key` fields of a request, of which at most one may be set.
pub fn selector(prefix: &str, key: &str) -> Result<KeySelector, Fault> {
    match (prefix, key) {
        (prefix, "") => Ok(KeySelector::Prefix(prefix.parse()?)),
        ("", key) => Ok(KeySelector::Key(key.parse()?)),
        _ => Err(Fault::field_invalid("key", "must be empty if `prefix` is set")),
    }
}

/// Validates the fields of a write's condition. The state machine evaluates the condition later. Evaluating the
/// condition here would wrongly fail the retry of a write that already succeeded, because only the state machine can
/// recognise a retry.
pub async fn condition(
    at: RoomOnLeader<'_>,
    claims: &Claims,
    asked: Option<v1::EntryCondition>,
) -> Result<Option<EntryCondition>, Fault> {
    let Some(asked) = asked else { return Ok(None) };
    let kind = asked.kind.ok_or_else(|| Fault::field_invalid("condition", "must set revision, absent or unchanged"))?;
    Ok(Some(match kind {
        Kind::Revision(0) | Kind::Absent(true) => EntryCondition::Absent,
        Kind::Absent(false) => EntryCondition::Present,
        Kind::Revision(revision) => EntryCondition::Revision(Revision(revision)),
        Kind::Unchanged(unchanged) => {
            let (prefix, since) = unchanged_prefix(at, claims, unchanged, PREFIX_FIELD).await?;
            EntryCondition::Unchanged { prefix, since }
        }
    }))
}

/// Validates the write condition "no key under this prefix has changed", and checks that the caller may read the
/// prefix. Returns the prefix and the revision after which the state machine must look for changes. An error about the
/// prefix names `field` as the faulty request field.
pub async fn unchanged_prefix(
    at: RoomOnLeader<'_>,
    claims: &Claims,
    v1::UnchangedPrefix { prefix, since_revision }: v1::UnchangedPrefix,
    field: &'static str,
) -> Result<(KeyPrefix, Revision), Fault> {
    let prefix: KeyPrefix = prefix.parse().map_err(|error| NameError { field, ..error })?;
    scope::check_may_read_prefix(claims, &prefix, field)?;
    let since = reads::latest_revision_before_prefix_change(at, &prefix, Revision(since_revision)).await?;
    Ok((prefix, since))
}

pub fn update_limits(room: RoomUid, limits: Option<v1::StateLimits>) -> Result<UpdateStateLimits, Fault> {
    let limits = limits.ok_or_else(|| Fault::field_invalid("limits", "must be given"))?;
    let checked = |field: &str, asked: u64, range: RangeInclusive<u64>, rule: &str| match asked {
        0 => Ok(None),
        _ if range.contains(&asked) => Ok(Some(asked)),
        _ => Err(Fault::field_invalid(field, rule)),
    };
    let bytes = |field, asked| checked(field, asked, STATE_BYTES_RANGE, "must be 1 MiB to 16 GiB");
    Ok(UpdateStateLimits {
        room,
        max_entries: checked("limits.max_entries", limits.max_entries, MAX_ENTRIES_RANGE, "must be 1 to 10,000,000")?,
        max_bytes: bytes("limits.max_bytes", limits.max_bytes)?,
        max_changes: checked("limits.max_changes", limits.max_changes, MAX_CHANGES_RANGE, "must be 1 to 100,000")?,
        max_change_bytes: bytes("limits.max_change_bytes", limits.max_change_bytes)?,
    })
}
