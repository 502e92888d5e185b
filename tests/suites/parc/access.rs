//! The operator's settings, and the end of tokens.

use anyhow::{Result, ensure};
use conclave_proto::v1::{ErrorReason, ListEntriesRequest};
use conclave_tests::cluster::Cluster;
use serde_json::json;

use super::client::{Member, create, refused, text};
use super::start_gateway;

pub async fn operator_decides_who_creates_and_reads(cluster: &Cluster) -> Result<()> {
    let closed = start_gateway(cluster, &[]).await?;
    let owner = cluster.token("operator").await?;
    refused(create(&closed.address, "", json!({})).await?, 401, "parc_anyone_creates")?;
    let created = create(&closed.address, &owner, json!({"id": "closed"})).await?.expect_status(201)?;
    let admin = Member::new(&closed.address, "closed", text(&created, "token")?);
    refused(create(&closed.address, &admin.token, json!({})).await?, 401, "authentication_required")?;
    for (method, path) in [("GET", "/context"), ("GET", "/poll"), ("POST", "/eval"), ("POST", "/agents")] {
        refused(admin.with_token("").send(method, path, "").await?, 401, "authentication_required")?;
    }
    let ada = admin.with_token(&owner).join("ada").await?;
    for (method, path) in [("DELETE", ""), ("DELETE", "/agents/bob"), ("POST", "/import"), ("GET", "/poll?hidden=true")]
    {
        refused(ada.send(method, path, "").await?, 403, "room_token_required")?;
    }
    refused(ada.send("GET", "/wait?condition=true&agent=bob", "").await?, 403, "identity_mismatch")?;
    let list = ListEntriesRequest { parent: "rooms/closed".into(), ..Default::default() };
    let listed = cluster.connect(&ada.token).await?.list_entries(list).await;
    ensure!(listed.as_ref().is_err_and(|error| error.reason == Some(ErrorReason::ScopeMissing)), "{listed:?}");

    cluster.client_with_room("operator", "native").await?;
    refused(create(&cluster.address(), "", json!({"id": "native"})).await?, 409, "room_exists")?;
    refused(Member::new(&cluster.address(), "native", "").send("GET", "/context", "").await?, 404, "room not found")?;

    let limited = start_gateway(cluster, &["--parc-anyone-creates", "--parc-rooms-per-minute=1"]).await?;
    Member::create_room(&limited.address).await?;
    let second = create(&limited.address, "", json!({})).await?;
    ensure!(second.headers.contains_key("retry-after"), "{second:?}");
    refused(second, 429, "parc_rooms_per_minute")
}

pub async fn deletion_ends_tokens_and_waits(cluster: &Cluster) -> Result<()> {
    let admin = Member::create_room(&cluster.address()).await?;
    let ada = admin.join("ada").await?;
    // More records than one commit can delete.
    for _ in 0..4 {
        ada.invoke(
            "_batch_set_state",
            json!({"writes": vec![json!({"append": true, "value": 1, "public": true}); 20]}),
        )
        .await?;
    }
    let wait = ada.start_wait("false").await?;
    admin.send("DELETE", "/agents/ada", "").await?.expect_status(200)?;
    refused(wait.await??, 401, "invalid_token")?;
    let successor = admin.join("ada").await?;
    successor.expect("[state.self, views]", json!([{}, {}])).await?;

    let wait = successor.start_wait("false").await?;
    admin.send("DELETE", "", "").await?.expect_status(200)?;
    refused(wait.await??, 404, "room not found")?;
    let created = create(&cluster.address(), "", json!({"id": admin.room})).await?.expect_status(201)?;
    refused(admin.send("GET", "/context", "").await?, 401, "invalid_token")?;
    admin.with_token(text(&created, "token")?).expect("agents", json!({})).await
}
