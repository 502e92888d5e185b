use std::time::Duration;

use anyhow::Result;
use conclave_auth::api_key::project_uuid;
use conclave_auth::tether::SERVICE_TOKEN_SECONDS;
use conclave_proto::v1::ErrorReason;
use serde_json::{Value, json};

use super::revocations::follow;
use crate::{PROJECT, TestCluster, run_for};

const SETTLE: Duration = Duration::from_secs(2);

#[tokio::test]
async fn token_of_release_0_3_0_works_until_its_service_is_paused() -> Result<()> {
    let cluster = TestCluster::start().await?;
    cluster.add_room("lab").await?;
    let api = json!({"messaging": {}});
    let port = json!({"num": 80, "endpoints": [{"path": "/", "meshagent": {"identity": "courier", "api": api}}]});
    let spec = json!({"metadata": {"name": "a"}, "external": {"url": "http://127.0.0.1"}, "ports": [port]});
    cluster.must("POST rooms/lab/services", json!({"source": {"text": spec.to_string()}})).await?;
    remove_epoch(&cluster, "rooms/lab/services/a").await?;
    let sign = |name: &str, api: &Value| {
        let grants = json!([{"name": "room", "scope": "lab"}, {"name": "api", "scope": api}]);
        let (sub, exp) = (project_uuid(&PROJECT.parse()?).to_string(), cluster.now().0 / 1_000 + SERVICE_TOKEN_SECONDS);
        cluster.sign(PROJECT, &json!({"name": name, "grants": grants, "sub": sub, "version": "0.56.0", "exp": exp}))
    };
    assert_eq!(cluster.status(&sign("deleted", &api)?, "caller").await?, 401);
    assert_eq!(cluster.status(&sign("courier", &json!({"messaging": {}, "storage": {}}))?, "caller").await?, 401);

    let token = sign("courier", &api)?;
    assert_eq!(follow(&cluster, &token, "lab").await?.await, None);
    let stream = follow(&cluster, &token, "lab").await?;
    cluster.must("PATCH rooms/lab/services/a", json!({"paused": true})).await?;
    cluster.must("PATCH rooms/lab/services/a", json!({"paused": false})).await?;
    assert_eq!(tokio::time::timeout(SETTLE, stream).await?, Some(ErrorReason::TokenRevoked));
    Ok(())
}

/// Leaves the record as release 0.3.0 wrote it.
async fn remove_epoch(cluster: &TestCluster, name: &str) -> Result<()> {
    use prost::Message;

    let room = cluster.workers[0].edge.project_room(PROJECT, "services");
    let mut service = conclave_proto::v1::Service::decode(room.entry(name).await?.unwrap().value)?;
    service.token_epoch.clear();
    let name = format!("{}/state/{name}", room.path());
    room.call(conclave_proto::v1::PutEntryRequest {
        name,
        value: service.encode_to_vec().into(),
        ..Default::default()
    })
    .await?;
    Ok(())
}

#[tokio::test]
async fn links_end_with_their_room_also_if_they_were_signed_before_it_existed() -> Result<()> {
    let cluster = TestCluster::start().await?;
    let sign = async || {
        anyhow::Ok(cluster.must("POST rooms/lab/files/a:sign", json!({"write": true})).await?["signature"].clone())
    };
    let put = async |link: &Value| {
        anyhow::Ok(cluster.ask(link.as_str().unwrap(), "PUT rooms/lab/files/a", json!(1)).await?.0)
    };
    let early = sign().await?;
    cluster.add_room("lab").await?;
    let late = sign().await?;
    run_for(SETTLE).await;
    assert_eq!([put(&early).await?, put(&late).await?], [200; 2]);

    cluster.must("DELETE rooms/lab", Value::Null).await?;
    run_for(SETTLE).await;
    let between = sign().await?;
    cluster.add_room("lab").await?;
    assert_eq!([put(&early).await?, put(&late).await?, put(&between).await?], [401, 401, 200]);
    Ok(())
}
