//! Answers reads of a room's key-value state.
//!
//! A state entry counts as expired only when the timestamp of the last applied log entry (the applied clock) has passed
//! its expiry time. The leader's own clock cannot decide expiry, for two reasons:
//!
//! - A write that renews the state entry, stamped before the expiry time, may not be applied yet.
//! - The next leader's clock may be behind, so an entry that was reported as expired would reappear.
//!
//! A read may find a state entry that has expired by the leader's clock, but not yet by the timestamp of the last
//! applied log entry. The leader then commits a log entry with its current time
//! ([`commit_log_entry_with_current_time`]), and reads again. This way, once one reader has seen a state entry as
//! expired, all later reads and conditional writes do too.

use conclave_proto::v1;
use conclave_proto::v1::ErrorReason;
use conclave_room::read::{EntryPage, ReadLimits, StateView, skipped_revisions};
use conclave_room::{Advance, Command, Entry, Origin};
use conclave_room_wire::entries;
use conclave_types::{EntryKey, KeyPrefix, KeySelector, Revision, RoomName, RoomUid};

use crate::events::commits::CommitLookup;
use crate::faults::{self, Fault};
use crate::fields;
use crate::shard::leadership::LeaderState;
use crate::shard::tables::SnapshotTables;
use crate::shard::{Shard, broken};

/// Total size of the listed state entries or changes at which a response page is full.
const PAGE_BYTES: usize = 1 << 20;

/// A room whose shard this host leads.
#[derive(Clone, Copy)]
pub struct RoomOnLeader<'a> {
    pub shard: &'a Shard,
    pub leading: &'a LeaderState,
    pub room: RoomUid,
    pub room_name: &'a RoomName,
}

/// Opens the room's key-value state for reading from the snapshot `tables`. Fails if the room was deleted.
pub fn view<'a>(at: RoomOnLeader<'_>, tables: &'a SnapshotTables) -> Result<StateView<'a, SnapshotTables>, Fault> {
    let view = StateView::open(tables, at.shard.id(), at.room).map_err(broken)?;
    view.ok_or_else(|| faults::room_not_found(at.room_name))
}

/// Refuses a cursor from an earlier room with the same name, or from writes that a recovery lost. The reason is that of
/// a cursor beyond the room's revision, because the remedy is the same.
pub fn check_revision_was_not_skipped(at: RoomOnLeader<'_>, after: Revision) -> Result<(), Fault> {
    if after == Revision(0)
        || !skipped_revisions(&at.shard.tables(), at.shard.id(), at.room).map_err(broken)?.contains(after)
    {
        return Ok(());
    }
    let message = format!(
        "this room never had revision {after}: it comes from a deleted room, or from writes that a restore lost"
    );
    Err(Fault::new(ErrorReason::CursorAhead, message)
        .with("field", "after_revision")
        .with("after_revision", after.0)
        .with("revision", at.shard.room_revision(at.room)?.0))
}

/// Commits a log entry with the leader's current time. Once the log entry is applied, state entries that expire by that
/// time count as expired.
async fn commit_log_entry_with_current_time(at: RoomOnLeader<'_>) -> Result<(), Fault> {
    let command = Command { origin: Origin::Host, operation: Advance { limit: 1 }.into() };
    // Report every failure as "not leader". The client only asked for a read, so an "outcome unknown" error about this
    // internal write would mislead the client.
    at.leading.proposer.propose_when_queue_has_space(command).await.map(drop).map_err(|_| at.shard.not_leader_error())
}

/// If a key-value entry may have expired by now, commits a log entry that advances the shard's clock to the leader's
/// current time. Snapshots that are taken afterwards omit the expired key-value entries.
pub async fn commit_time_if_expiry_due(at: RoomOnLeader<'_>) -> Result<(), Fault> {
    let header = view(at, &at.shard.snapshot_tables())?.header().map_err(broken)?;
    if header.may_have_expired_entries_at(at.leading.time.stamp()) {
        commit_log_entry_with_current_time(at).await
    } else {
        Ok(())
    }
}

fn has_expired_by_leader_clock(at: RoomOnLeader<'_>, entry: &Entry) -> bool {
    entry.expire_time.is_some() && entry.is_expired_at(at.leading.time.stamp())
}

pub async fn get_entry(
    at: RoomOnLeader<'_>,
    key: &EntryKey,
    request: v1::GetEntryRequest,
) -> Result<v1::GetEntryResponse, Fault> {
    at.shard.wait_for_read_consistency(request.consistency).await?;
    if request.for_update {
        at.leading.turns.wait_for_turn_to_update_key(at.room, key).await;
    }
    let read = || {
        let tables = at.shard.snapshot_tables();
        let view = view(at, &tables)?;
        Ok::<_, Fault>((view.entry(key).map_err(broken)?, view.revision.0))
    };
    let (mut entry, mut revision) = read()?;
    if entry.as_ref().is_some_and(|entry| has_expired_by_leader_clock(at, entry)) {
        commit_log_entry_with_current_time(at).await?;
        (entry, revision) = read()?;
    }
    match entry {
        Some(entry) => Ok(v1::GetEntryResponse { entry: Some(entries::entry(key, entry)), revision }),
        None => {
            let message = format!("the room has no entry with the key {key}");
            Err(Fault::new(ErrorReason::EntryNotFound, message).with("revision", revision))
        }
    }
}

/// Contents of the page token of `ListEntries`: where the previous page ended.
struct ListEntriesPageToken {
    /// The room's revision when the previous page was read.
    revision: Revision,
    changed: bool,
    after: EntryKey,
}

impl ListEntriesPageToken {
    fn parse(token: &str) -> Option<ListEntriesPageToken> {
        let (revision, rest) = token.split_once('.')?;
        let (changed, after) = rest.split_once('.')?;
        Some(ListEntriesPageToken {
            revision: Revision(revision.parse().ok()?),
            changed: changed.parse().ok()?,
            after: after.parse().ok()?,
        })
    }

    fn format(&self) -> String {
        format!("{}.{}.{}", self.revision, self.changed, self.after)
    }
}

fn invalid_page_token() -> Fault {
    Fault::field_invalid("page_token", "is not one that a list returned")
}

pub async fn list_entries(
    at: RoomOnLeader<'_>,
    prefix: KeyPrefix,
    request: v1::ListEntriesRequest,
) -> Result<v1::ListEntriesResponse, Fault> {
    let limits = ReadLimits { count: fields::page_size(request.page_size)?, bytes: PAGE_BYTES };
    let start = super::requests::optional_key(&request.start_key, "start_key")?;
    let token = match request.page_token.as_str() {
        "" => None,
        token => Some(ListEntriesPageToken::parse(token).ok_or_else(invalid_page_token)?),
    };
    at.shard.wait_for_read_consistency(request.consistency).await?;
    commit_time_if_expiry_due(at).await?;
    let tables = at.shard.snapshot_tables();
    let view = view(at, &tables)?;
    let changed = match &token {
        None => false,
        Some(token) if token.changed => true,
        Some(token) => {
            revision_before_first_prefix_change(&view, &prefix, token.revision).await? != Some(view.revision)
                || view.may_have_expired_under(&prefix).map_err(broken)?
        }
    };
    let after = token.map(|token| token.after);
    let selector = KeySelector::Prefix(prefix);
    let page = match request.reverse {
        true => view.entries_back_from(&selector, start.as_ref(), after.as_ref(), limits),
        false => view.entries_from(&selector, start.as_ref(), after.as_ref(), limits),
    };
    let EntryPage { entries, continue_after } = page.map_err(broken)?;
    let convert = |(key, entry): (EntryKey, Entry)| match request.keys_only {
        true => entries::entry(&key, Entry { value: Default::default(), headers: Default::default(), ..entry }),
        false => entries::entry(&key, entry),
    };
    let next = continue_after.map(|after| ListEntriesPageToken { revision: view.revision, changed, after });
    Ok(v1::ListEntriesResponse {
        entries: entries.into_iter().map(convert).collect(),
        next_page_token: next.map(|token| token.format()).unwrap_or_default(),
        revision: view.revision.0,
        changed,
        range_applied: request.reverse || start.is_some(),
    })
}

/// Speeds up the write condition "nothing under `prefix` changed after `since`". Scans the stored changes before the
/// write is proposed, and returns a revision at or after `since` up to which nothing under `prefix` changed. The caller
/// can use that revision in place of `since`. The condition then has the same result, but the state machine has far
/// fewer changes to scan.
pub async fn latest_revision_before_prefix_change(
    at: RoomOnLeader<'_>,
    prefix: &KeyPrefix,
    since: Revision,
) -> Result<Revision, Fault> {
    let tables = at.shard.snapshot_tables();
    Ok(revision_before_first_prefix_change(&view(at, &tables)?, prefix, since).await?.unwrap_or(since))
}

/// Finds the first change of a key under `prefix` after the revision `since`, and returns the revision just before that
/// change. If there is no such change, returns the view's revision. Returns `None` if the view does not have all
/// changes after `since`.
async fn revision_before_first_prefix_change(
    view: &StateView<'_, SnapshotTables>,
    prefix: &KeyPrefix,
    since: Revision,
) -> Result<Option<Revision>, Fault> {
    if since > view.revision || !view.has_all_changes_after(since).map_err(broken)? {
        return Ok(None);
    }
    let mut read_to = since;
    while read_to < view.revision {
        let page =
            view.changes(read_to, |key| prefix.matches(key), ReadLimits { count: 1, bytes: 0 }).map_err(broken)?;
        if let Some(change) = page.changes.first() {
            return Ok(Some(Revision(change.revision.0 - 1)));
        }
        read_to = page.read_to;
        tokio::task::yield_now().await;
    }
    Ok(Some(read_to))
}

pub async fn list_changes(
    at: RoomOnLeader<'_>,
    selector: KeySelector,
    request: v1::ListEntryChangesRequest,
) -> Result<v1::ListEntryChangesResponse, Fault> {
    let count = fields::page_size(request.page_size)?;
    let after = Revision(match request.page_token.as_str() {
        "" => request.after_revision,
        token => token.parse().map_err(|_| invalid_page_token())?,
    });
    at.shard.read_barrier().await?;
    let tables = at.shard.snapshot_tables();
    let view = view(at, &tables)?;
    let kept_after = view.header().map_err(broken)?.trimmed_to;
    if after > view.revision {
        return Err(Fault::cursor_ahead(after.0, view.revision.0));
    }
    check_revision_was_not_skipped(at, after)?;
    if after != Revision(0) && after < kept_after {
        let field = if request.page_token.is_empty() { "after_revision" } else { "page_token" };
        return Err(Fault::revision_too_old(field, kept_after.0));
    }
    // A read may find no change to the requested keys. Keep reading until one is found, so that only the last page of
    // the listing can be empty.
    let (mut events, mut read_to) = (Vec::new(), after.max(kept_after));
    let mut commits = CommitLookup::new(at.shard, &tables, at.room);
    while events.is_empty() && read_to < view.revision {
        (events, read_to) =
            commits.read_entry_change_events(&view, &selector, read_to, ReadLimits { count, bytes: PAGE_BYTES })?;
        tokio::task::yield_now().await;
    }
    Ok(v1::ListEntryChangesResponse {
        events,
        next_page_token: if read_to < view.revision { read_to.to_string() } else { String::new() },
        revision: view.revision.0,
        kept_after_revision: kept_after.0,
    })
}

pub async fn describe(
    at: RoomOnLeader<'_>,
    request: v1::DescribeStateRequest,
) -> Result<v1::DescribeStateResponse, Fault> {
    at.shard.wait_for_read_consistency(request.consistency).await?;
    let tables = at.shard.snapshot_tables();
    let view = view(at, &tables)?;
    let header = view.header().map_err(broken)?;
    Ok(v1::DescribeStateResponse {
        entry_count: header.entries,
        size_bytes: header.bytes,
        change_count: header.changes,
        kept_after_revision: header.trimmed_to.0,
        limits: Some(entries::limits(header.limits)),
        limits_etag: header.limits.etag().to_string(),
        revision: view.revision.0,
    })
}
