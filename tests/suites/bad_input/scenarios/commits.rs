//! Tests that an invalid commit gets an error that names the mistake, and that none of its writes is applied.

use anyhow::{Context, Result, ensure};
use conclave_proto::v1::commit_write::Kind as Write;
use conclave_proto::v1::{CommitRequest, GetRoomRequest};
use conclave_types::limits::{MAX_BATCH_ITEMS, MAX_COMMIT_RECORDS, MAX_COMMIT_WRITES};
use prost::Message;

use super::Scenario;
use super::state::{check_refused, session_in_new_room};
use crate::bad_input::calls::commits::{COMMIT, COMMIT_ROOM, JOBS, commit, mistakes, put_entry_write, valid_write};
use crate::bad_input::calls::{receive, send};
use crate::bad_input::expected::{invalid, other_room_error};
use crate::bad_input::place::{Fixture, OTHER_ROOM, make_room};

pub fn all(place: &Fixture) -> Vec<(&'static str, Scenario<'_>)> {
    vec![
        ("commits with one mistake each", Box::pin(invalid_commit_is_refused_and_changes_nothing(place))),
        ("a write that commits do not allow", Box::pin(write_of_an_unknown_kind_is_refused(place))),
        ("a request id for two commits", Box::pin(request_id_reused_with_other_content_is_refused(place))),
        ("a commit for another room than the session's", Box::pin(frame_for_another_room_is_refused(place))),
        ("commits at their limits", Box::pin(commits_at_their_limits_are_accepted(place))),
    ]
}

async fn revision_of(place: &Fixture, room: &str) -> Result<u64> {
    Ok(place.client.get_room(GetRoomRequest { name: room.into(), ..Default::default() }).await?.revision)
}

async fn check_revision_is_still(place: &Fixture, room: &str, before: u64) -> Result<()> {
    let after = revision_of(place, room).await?;
    ensure!(after == before, "a refused commit moved {room} from revision {before} to {after}");
    Ok(())
}

async fn invalid_commit_is_refused_and_changes_nothing(place: &Fixture) -> Result<()> {
    let session = session_in_new_room(place, COMMIT_ROOM).await?;
    session.send_items(send(&format!("{COMMIT_ROOM}/{JOBS}"), 1)).await?;
    let other_room_revision = revision_of(place, OTHER_ROOM).await?;
    let mut failures = Vec::new();
    for (name, request, expected) in mistakes() {
        let before = revision_of(place, COMMIT_ROOM).await?;
        let refused = check_refused(place, &session, request, &expected).await;
        if let Err(error) = refused.and(check_revision_is_still(place, COMMIT_ROOM, before).await) {
            failures.push(format!("{name}: {error:#}"));
        }
    }
    session.close().await;
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    check_revision_is_still(place, OTHER_ROOM, other_room_revision).await
}

/// Sends a commit that has a `ReceiveItems` request as one of its writes. `CommitWrite` has no field for that request,
/// so the test uses an undefined field number.
async fn write_of_an_unknown_kind_is_refused(place: &Fixture) -> Result<()> {
    const WRITES_FIELD: u32 = 3;
    const UNDEFINED_FIELD: u32 = 99;
    let room = "rooms/unknown-write";
    make_room(&place.client, room).await?;
    let before = revision_of(place, room).await?;
    let mut write = Vec::new();
    prost::encoding::message::encode(UNDEFINED_FIELD, &receive(JOBS), &mut write);
    let mut request = commit(room, [], [valid_write()]).encode_to_vec();
    prost::encoding::bytes::encode(WRITES_FIELD, &write, &mut request);

    let status = place.admin.call(COMMIT, vec![request.into()]).await.err().context("the call succeeded")?;
    invalid("writes[1].kind").with("index", 1).check(&status.into())?;
    check_revision_is_still(place, room, before).await
}

/// Checks that a commit is refused if it reuses a request id with other content. The error has no `index` field,
/// because no single condition or write is at fault.
async fn request_id_reused_with_other_content_is_refused(place: &Fixture) -> Result<()> {
    let room = "rooms/reused-commit-id";
    make_room(&place.client, room).await?;
    let putting =
        |name| CommitRequest { request_id: "once".into(), ..commit(room, [], [valid_write(), put_entry_write(name)]) };
    let first = place.client.commit(putting("state/a")).await?;
    let error = place.client.commit(putting("state/b")).await.err().context("the second commit succeeded")?;
    invalid("request_id").check(&error)?;
    ensure!(place.client.commit(putting("state/a")).await? == first, "a retry of the first commit got another result");
    check_revision_is_still(place, room, first.revision).await
}

async fn frame_for_another_room_is_refused(place: &Fixture) -> Result<()> {
    let room = "rooms/commit-session";
    let session = session_in_new_room(place, room).await?;
    let before = (revision_of(place, room).await?, revision_of(place, OTHER_ROOM).await?);
    let error = session.commit(commit(OTHER_ROOM, [], [valid_write()])).await.err().context("the frame was served")?;
    other_room_error().check(&error)?;
    session.close().await;
    check_revision_is_still(place, room, before.0).await?;
    check_revision_is_still(place, OTHER_ROOM, before.1).await
}

async fn commits_at_their_limits_are_accepted(place: &Fixture) -> Result<()> {
    let room = "rooms/full-commits";
    let session = session_in_new_room(place, room).await?;
    let most_records = vec![Write::SendItems(send(JOBS, MAX_BATCH_ITEMS)); MAX_COMMIT_RECORDS / MAX_BATCH_ITEMS];
    for writes in [vec![valid_write(); MAX_COMMIT_WRITES], most_records] {
        let (count, request) = (writes.len(), commit(room, [], writes));
        for response in [place.client.commit(request.clone()).await?, session.commit(request).await?] {
            let revisions = response.results.iter().map(|result| result.revision);
            let is_consecutive = revisions.eq(response.first_revision..=response.revision);
            ensure!(is_consecutive && response.results.len() == count, "{count} writes have the results {response:?}");
        }
    }
    session.close().await;
    Ok(())
}
