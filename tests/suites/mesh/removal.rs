//! Checks that an owner can remove all that a meshwork holds.

use anyhow::{Result, ensure};
use conclave_proto::v1::PutEntryRequest;
use conclave_tests::mesh::Window;
use serde_json::json;

use crate::mesh::fixture::{Fixture, PendingWaitCall, expect_messages, receive, send, text};
use crate::mesh::keys::{invite, join};

pub async fn removed_agent_leaves_only_its_tasks(fixture: &Fixture) -> Result<()> {
    let [lead, typo, spare] = fixture.team("shrinking", ["lead", "typo", "spare"]).await?;
    let guest = Window::new(&fixture.cluster.address(), text(&join(fixture, "shrinking", "typo").await?["key"])?);
    let unused = invite(fixture, "shrinking", "typo", "draws").await?;
    for title in ["held", "assigned"] {
        lead.call("add_task", json!({"title": title, "assignee": "typo"})).await?;
    }
    typo.call("claim_task", json!({})).await?;
    typo.call("remember", json!({"key": "k", "value": "v"})).await?;
    receive(&typo, 2).await?;
    let wait = PendingWaitCall::begin(&fixture.copy_using_second_gateway(&typo)).await?;

    for found in [true, false] {
        ensure!(lead.call("remove_agent", json!({"name": "typo"})).await?["found"] == found);
    }
    wait.assert_ends_with_error("agent_unknown").await?;
    expect_messages(&spare, &["held", "assigned"]).await?;
    lead.call("add_agent", json!({"name": "typo", "role": "begins anew"})).await?;
    ensure!(typo.call("recall", json!({})).await?["count"] == 0);
    guest.get("/me").await?.expect_status(401)?;
    guest.post("/join", json!({"invite": unused})).await?.expect_status(410).map(drop)
}

pub async fn entries_links_and_meshworks_can_be_removed(fixture: &Fixture) -> Result<()> {
    let [alice] = fixture.team("old", ["alice"]).await?;
    let [bob] = fixture.team("neighbour", ["bob"]).await?;
    // Setting the counter saves 999 writes.
    let client = fixture.cluster.connect(&fixture.cluster.token("administrator").await?).await?;
    let name = "rooms/old/state/board/counters/pad".to_owned();
    client.put_entry(PutEntryRequest { name, value: "999".into(), ..Default::default() }).await?;
    alice.call("scratchpad_set", json!({"key": "plan", "value": "v"})).await?;
    let one_more = json!({"key": "next", "value": "v"});
    alice.refused("scratchpad_set", one_more.clone(), "limit_reached").await?;
    for found in [true, false] {
        ensure!(alice.call("scratchpad_delete", json!({"key": "plan"})).await?["found"] == found);
    }
    alice.call("scratchpad_set", one_more).await?;
    alice.call("link", json!({"target_meshwork": "neighbour"})).await?;
    send(&bob, "old/alice", "hello").await?;
    fixture.owner.delete("/meshworks/old/links/neighbour").await?.expect_status(200)?;
    bob.refused("send", json!({"to": "old/alice", "text": "still there?"}), "not_linked").await?;
    fixture.owner.delete("/meshworks/old").await?.expect_status(200)?;
    fixture.owner.get("/meshworks/old/board").await?.expect_status(404).map(drop)
}
