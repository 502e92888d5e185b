//! Tests requests to `StateService` that fail because of the room's state, and unusual input that must work.

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use conclave_client::{EventStream, FromResponse, Session, UpdateKind};
use conclave_proto::methods::Framed;
use conclave_proto::v1::event::Kind;
use conclave_proto::v1::{
    ErrorReason as Reason, ListEntriesRequest, ListEntryChangesRequest, PutEntryRequest, StateLimits,
    WatchEntriesRequest,
};
use conclave_types::limits::MAX_ENTRY_BYTES;
use prost_types::Duration;
use tonic::Code;

use super::Scenario;
use crate::bad_input::calls::state::{
    DAY_SECONDS, MAX_KEY_BYTES, add, delete, get, history, list, put, unchanged, update_limits, watch,
};
use crate::bad_input::expected::{Expected, refused};
use crate::bad_input::place::{Fixture, make_room};

pub fn all(place: &Fixture) -> Vec<(&'static str, Scenario<'_>)> {
    vec![
        ("adding to a value that is not an integer", Box::pin(add_to_a_non_integer_is_refused(place))),
        ("a sum beyond 64 bits", Box::pin(add_that_would_overflow_is_refused(place))),
        ("a revision that is no longer kept", Box::pin(too_old_revision_is_refused_but_a_watch_gets_a_gap(place))),
        ("more entries than a room may hold", Box::pin(put_beyond_the_entry_limit_is_refused(place))),
        ("unusual but valid keys", Box::pin(check_unusual_keys_are_stored_unchanged_and_do_not_collide(place))),
        ("values and times to live at their limits", Box::pin(values_and_ttl_at_their_limits_are_accepted(place))),
    ]
}

/// Creates a room, and opens a session in it.
pub async fn session_in_new_room(place: &Fixture, room: &str) -> Result<Session> {
    make_room(&place.client, room).await?;
    Ok(Session::open(&place.client, room).await?)
}

/// Checks that a request gets the expected error both as a unary call and as a frame of the session.
pub async fn check_refused<R>(place: &Fixture, session: &Session, request: R, expected: &Expected) -> Result<()>
where
    R: Framed<Response: FromResponse> + Clone,
{
    expected.check(&place.client.call(request.clone()).await.err().context("the call succeeded")?)?;
    expected.check(&session.call(request).await.err().context("the frame was served")?)
}

async fn value_of(place: &Fixture, room: &str, key: &str) -> Result<Bytes> {
    Ok(place.client.get_entry(get(room, key)).await?.entry.context("no entry")?.value)
}

async fn next_update(stream: &mut EventStream<WatchEntriesRequest>) -> Result<UpdateKind> {
    Ok(stream.next().await.context("the watch ended")??.kind)
}

/// Reads a snapshot that has a single part, and returns its keys.
async fn snapshot_keys(stream: &mut EventStream<WatchEntriesRequest>) -> Result<Vec<String>> {
    let UpdateKind::Events(batch) = next_update(stream).await? else { anyhow::bail!("no events") };
    match batch.events()?.pop().and_then(|event| event.kind) {
        Some(Kind::EntrySnapshot(part)) if !part.more => Ok(part.entries.into_iter().map(|entry| entry.key).collect()),
        other => anyhow::bail!("{other:?} instead of a whole snapshot"),
    }
}

async fn add_to_a_non_integer_is_refused(place: &Fixture) -> Result<()> {
    let room = "rooms/non-integers";
    let session = session_in_new_room(place, room).await?;
    let expected = refused(Code::FailedPrecondition, Reason::NotAnInteger).with("field", "name");
    let values: [&[u8]; 7] = [b"lobby", b"", b"1.5", b"1e3", b"1 2", b"9223372036854775808", b"\xff\xfe"];
    for value in values {
        session.put_entry(put(room, "counter", value)).await?;
        let checked = check_refused(place, &session, add(room, "counter", 1), &expected).await;
        checked.with_context(|| format!("the value {}", value.escape_ascii()))?;
        ensure!(value_of(place, room, "counter").await? == value, "a refused add changed the value");
    }
    // `add_to_entry` must accept a stored number with a trailing newline, because values written with `echo` end in a
    // newline.
    session.put_entry(put(room, "counter", "41\n")).await?;
    ensure!(session.add_to_entry(add(room, "counter", 1)).await?.sum == 42, "the sum is not 42");
    session.close().await;
    Ok(())
}

async fn add_that_would_overflow_is_refused(place: &Fixture) -> Result<()> {
    let room = "rooms/overflows";
    let session = session_in_new_room(place, room).await?;
    let expected = refused(Code::OutOfRange, Reason::IntegerOverflow).with("field", "delta");
    for (key, extreme, beyond) in [("highest", i64::MAX, 1), ("lowest", i64::MIN, -1)] {
        ensure!(session.add_to_entry(add(room, key, extreme)).await?.sum == extreme, "the sum is not {extreme}");
        check_refused(place, &session, add(room, key, beyond), &expected).await?;
        ensure!(value_of(place, room, key).await? == extreme.to_string(), "a refused add changed the value");
    }
    session.close().await;
    Ok(())
}

async fn too_old_revision_is_refused_but_a_watch_gets_a_gap(place: &Fixture) -> Result<()> {
    let room = "rooms/short-history";
    let session = session_in_new_room(place, room).await?;
    session.update_state_limits(update_limits(room, StateLimits { max_changes: 1, ..Default::default() })).await?;
    let old = session.put_entry(put(room, "a", "")).await?.revision;
    let dropped = session.put_entry(put(room, "b", "")).await?.revision;
    session.put_entry(put(room, "c", "")).await?;

    let too_old = |field: &str| {
        refused(Code::OutOfRange, Reason::RevisionTooOld).with("field", field).with("kept_after_revision", dropped)
    };
    let conditional = PutEntryRequest { condition: Some(unchanged("game/", old)), ..put(room, "d", "") };
    check_refused(place, &session, conditional, &too_old("condition.unchanged.since_revision")).await?;
    let changes = ListEntryChangesRequest { after_revision: old, ..history(room, "", "") };
    check_refused(place, &session, changes, &too_old("after_revision")).await?;

    let request = WatchEntriesRequest { after_revision: old, ..watch(room, "", "") };
    let mut stream = place.client.watch_entries(request).await?;
    let first = next_update(&mut stream).await?;
    ensure!(matches!(&first, UpdateKind::Gap(gap) if gap.from_revision == old), "{first:?} instead of a gap");
    let keys = snapshot_keys(&mut stream).await?;
    ensure!(keys == ["a", "b", "c"], "the snapshot has {keys:?}");
    session.close().await;
    Ok(())
}

async fn put_beyond_the_entry_limit_is_refused(place: &Fixture) -> Result<()> {
    let room = "rooms/full-state";
    let session = session_in_new_room(place, room).await?;
    session.update_state_limits(update_limits(room, StateLimits { max_entries: 1, ..Default::default() })).await?;
    session.put_entry(put(room, "first", "")).await?;
    let full = refused(Code::ResourceExhausted, Reason::StateFull).with("field", "max_entries").with("limit", 1);
    check_refused(place, &session, put(room, "second", ""), &full).await?;
    session.close().await;
    Ok(())
}

async fn check_unusual_keys_are_stored_unchanged_and_do_not_collide(place: &Fixture) -> Result<()> {
    let room = "rooms/unusual-keys";
    let session = session_in_new_room(place, room).await?;
    let (longest, longest_beyond_ascii) = ("k".repeat(MAX_KEY_BYTES), "ä".repeat(MAX_KEY_BYTES / 2));
    let mut keys = vec!["a b", " a ", " ", "grüße/日本語/🎲", "a/b", "/a/b", "a/b/", "a//b", "/", ".", "..", "a/../b"];
    keys.extend(["100%", "a%2Fb", "a?b#c", "a*", "7.false.a", "x/documents/y", &longest, &longest_beyond_ascii]);
    keys.sort_unstable();
    for key in &keys {
        place.client.put_entry(put(room, key, (*key).to_owned())).await.with_context(|| format!("put {key:?}"))?;
    }

    // List one entry per page, so that every key but the last is also encoded in a page token.
    let mut page_token = String::new();
    for key in &keys {
        let page = place.client.list_entries(ListEntriesRequest { page_size: 1, page_token, ..list(room, "") }).await?;
        let entry = session.get_entry(get(room, key)).await?.entry.context("no entry")?;
        ensure!(entry.key == *key && entry.value == *key, "{key:?} reads as {entry:?}");
        ensure!(page.entries == [entry], "{:?} is listed instead of {key:?}", page.entries);
        let watched = snapshot_keys(&mut place.client.watch_entries(watch(room, "", key)).await?).await?;
        ensure!(watched == [*key], "a watch of {key:?} shows {watched:?}");
        page_token = page.next_page_token;
    }
    ensure!(page_token.is_empty(), "more keys are listed than were written");

    for key in &keys {
        ensure!(session.delete_entry(delete(room, key)).await?.deleted, "{key:?} was not deleted");
    }
    session.close().await;
    Ok(())
}

async fn values_and_ttl_at_their_limits_are_accepted(place: &Fixture) -> Result<()> {
    let room = "rooms/extreme-values";
    let session = session_in_new_room(place, room).await?;
    let ttl = Some(Duration { seconds: 366 * DAY_SECONDS, nanos: 0 });
    let largest: Bytes = (0..=u8::MAX).cycle().take(MAX_ENTRY_BYTES).collect();
    for value in [largest, Bytes::new()] {
        place.client.put_entry(PutEntryRequest { ttl, ..put(room, "by-call", value.clone()) }).await?;
        session.put_entry(put(room, "by-frame", value.clone())).await?;
        ensure!(value_of(place, room, "by-frame").await? == value, "a value of {} bytes changed", value.len());
        let entry = session.get_entry(get(room, "by-call")).await?.entry.context("no entry")?;
        ensure!(entry.value == value && entry.expire_time.is_some(), "an entry of {} bytes changed", value.len());
    }
    session.close().await;
    Ok(())
}
