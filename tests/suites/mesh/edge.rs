//! The parts that the mesh edge shares with all edges: acting for a caller, metrics, and the budget of mirrors.

use anyhow::{Result, ensure};
use conclave_proto::v1::{ListEntriesRequest, PutEntryRequest, RevokeParticipantRequest};
use conclave_tests::mesh::wait_until_gateway_lists_meshworks;
use http::Method;

use crate::mesh::fixture::{Fixture, expect_messages, send};
use crate::mesh::keys::operator;

pub async fn hosts_record_the_caller_and_revoking_the_name_of_the_edge_stops_nothing(fixture: &Fixture) -> Result<()> {
    let revoke = RevokeParticipantRequest {
        parent: "projects/default".into(),
        participant: "conclave-mesh".into(),
        keep_made: false,
    };
    operator(fixture).await?.revoke_participant(revoke).await?;
    let [alice, bob] = fixture.team("writers", ["alice", "bob"]).await?;
    send(&alice, "bob", "hello").await?;
    expect_messages(&bob, &["hello"]).await?;
    let client = fixture.cluster.connect(&fixture.cluster.token("administrator").await?).await?;
    let list = ListEntriesRequest { parent: "rooms/writers".into(), ..Default::default() };
    let entries = client.list_entries(list).await?.entries;
    ensure!(!entries.is_empty() && entries.iter().all(|entry| entry.writer == "owner"), "{entries:?}");
    Ok(())
}

pub async fn meshwork_over_the_mirror_budget_is_refused_and_counted_as_failed(fixture: &Fixture) -> Result<()> {
    let gateway = fixture.cluster.start_extra_gateway_with_flags(&["--mirror-mib=1".into(), "--metrics".into()])?;
    wait_until_gateway_lists_meshworks(&gateway.address, &fixture.key).await?;
    let owner = fixture.owner.through(&gateway.address);
    fixture.team("large", ["alice"]).await?;
    owner.get("/meshworks/large/board").await?.expect_status(200)?;
    let client = fixture.cluster.connect(&fixture.cluster.token("administrator").await?).await?;
    for number in 0..5 {
        let name = format!("rooms/large/state/board/filler/{number}");
        client.put_entry(PutEntryRequest { name, value: vec![0; 250 << 10].into(), ..Default::default() }).await?;
    }
    let refusal = owner.get("/meshworks/large/board").await?.expect_status(503)?;
    ensure!(refusal.to_string().contains("gateway.mirror_mib"), "{refusal}");
    fixture.owner.get("/meshworks/large/board").await?.expect_status(200)?;

    let metrics = owner.http(Method::GET, "/metrics", String::new()).await?.text;
    for outcome in ["ok", "failed"] {
        let series = format!(r#"duration_seconds_count{{edge="mesh",operation="api.board",outcome="{outcome}"}} 1"#);
        ensure!(metrics.lines().any(|line| line.ends_with(&series)), "{series} is not in {metrics}");
    }
    Ok(())
}
