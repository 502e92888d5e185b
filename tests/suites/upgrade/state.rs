//! Checks that key-value state works once all hosts support it.

use anyhow::{Context, Result, bail, ensure};
use conclave_client::{Client, Session, UpdateKind};
use conclave_proto::v1::event::Kind;
use conclave_proto::v1::{AddToEntryRequest, GetEntryRequest, PutEntryRequest, WatchEntriesRequest};
use conclave_workload::patience::eventually;

/// Writes, reads and watches an entry in a room that the released version created.
pub async fn check_state_works(client: &Client, room: &str) -> Result<()> {
    let name = format!("{room}/state/visits");
    let put = PutEntryRequest { name: name.clone(), value: "41".into(), ..Default::default() };
    // Retry, because the gateway and the room's leader may learn of the new feature level slightly later than the test
    // does.
    let written = eventually("the first entry", async || Ok(client.put_entry(put.clone()).await?)).await?;

    let session = Session::open(client, room).await?;
    let added = session.add_to_entry(AddToEntryRequest { name: name.clone(), delta: 1, ..Default::default() }).await?;
    session.close().await;
    let entry = client.get_entry(GetEntryRequest { name, ..Default::default() }).await?.entry.context("no entry")?;
    ensure!(entry.value == "42" && entry.revision == added.revision, "{entry:?} after {added:?}");

    let watch = WatchEntriesRequest { parent: room.to_owned(), after_revision: written.revision, ..Default::default() };
    let first = client.watch_entries(watch).await?.next().await.context("the watch ended")??;
    let UpdateKind::Events(batch) = first.kind else { bail!("the watch began with {first:?}") };
    match batch.events()?.pop().and_then(|event| event.kind) {
        Some(Kind::EntryChange(change)) if change.entry == Some(entry) => Ok(()),
        other => bail!("the watcher got {other:?} instead of the addition"),
    }
}
