//! Checks commits on a cluster of real processes. The tests cover exactly-once effects while processes are killed,
//! commits to a document that editors are changing at the same time, and commits in a room that has reached its limits.
//!
//! `cargo xtask long chain --items N` runs the test in [`chain`] with N items.

mod chain;
mod limits;
mod typing;

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use conclave_client::Client;
use conclave_proto::v1::commit_write::Kind;
use conclave_proto::v1::{CommitRequest, CommitWrite, DeleteEntryRequest};
use conclave_tests::site::{Layout, Site};
use conclave_workload::patience::{READY_WITHIN, eventually};
use tokio::time::timeout;

const HOSTS: usize = 3;
/// Id and resource name of the room that every test uses.
const ROOM_ID: &str = "commits";
const ROOM: &str = "rooms/commits";
/// Base time limit of a test, far above its normal duration. A test with a configurable amount of work adds to this
/// limit.
const WITHIN: Duration = Duration::from_secs(180);

/// Starts a cluster of one shard, and runs a test once [`ROOM`] accepts commits. Afterwards, requires that every
/// replica runs and has applied the whole log. Prints the end of the nodes' logs if the test fails.
async fn with_room(limit: Duration, test: impl AsyncFnOnce(&mut Site, &Client) -> Result<()>) {
    let mut site = Site::start(Layout::plain(HOSTS, 1)).expect("the cluster starts");
    let run = Box::pin(async {
        let client = site.cluster().client_with_room("tester", ROOM_ID).await?;
        let harmless = Kind::DeleteEntry(DeleteEntryRequest { name: "state/absent".to_owned(), ..Default::default() });
        let first = commit_of([harmless]);
        eventually("the first commit", || async { Ok(client.commit(first.clone()).await?) }).await?;
        test(&mut site, &client).await?;
        site.wait_until_replicated(READY_WITHIN).await?;
        let (ended, panics) = (site.endings(), site.cluster().panics());
        ensure!(ended.is_empty() && panics.is_empty(), "hosts exited or nodes panicked: {ended:?} {panics:?}");
        Ok(())
    });
    if let Err(error) = timeout(limit, run).await.context("the test took too long").and_then(|result| result) {
        panic!("{error:#}\n{}", site.cluster().last_lines(40));
    }
}

/// Builds a commit without conditions in [`ROOM`].
fn commit_of(writes: impl IntoIterator<Item = Kind>) -> CommitRequest {
    let writes = writes.into_iter().map(|kind| CommitWrite { kind: Some(kind) }).collect();
    CommitRequest { parent: ROOM.to_owned(), writes, ..Default::default() }
}
