//! Checks that commits work once all hosts are upgraded.

use anyhow::{Context, Result, bail, ensure};
use conclave_client::{Client, UpdateKind};
use conclave_proto::v1::commit_write::Kind as Write;
use conclave_proto::v1::{
    CommitRequest, CommitWrite, NewMessage, PostMessageRequest, PutEntryRequest, Topic, WatchRoomRequest,
};

/// Commits two writes in a room that was created before the upgrade, and checks that a watcher can read their events
/// from storage.
pub async fn check_commit_works(client: &Client, room: &str) -> Result<()> {
    let put = PutEntryRequest { name: "state/result".into(), value: "42".into(), ..Default::default() };
    let message = NewMessage { body: "finished".into(), ..Default::default() };
    let post = PostMessageRequest { message: Some(message), ..Default::default() };
    let writes = [Write::PutEntry(put), Write::PostMessage(post)].map(|kind| CommitWrite { kind: Some(kind) }).into();
    let committed = client.commit(CommitRequest { parent: room.to_owned(), writes, ..Default::default() }).await?;
    let (first, last) = (committed.first_revision, committed.revision);

    let topics = vec![Topic::State.into(), Topic::Messages.into()];
    let watch = WatchRoomRequest { name: room.to_owned(), after_revision: first - 1, topics };
    let update = client.watch_room(watch).await?.next().await.context("the watch ended")??;
    let UpdateKind::Events(batch) = update.kind else { bail!("the watch began with {update:?}") };
    let events: Vec<_> = batch.events()?.iter().map(|event| (event.revision, event.commit_revision)).collect();
    ensure!(events == [(first, last), (last, last)], "the watcher got {events:?} for {committed:?}");
    Ok(())
}
