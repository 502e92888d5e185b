//! Tests that a deletion ends the tokens for only that room.

use std::time::Duration;

use anyhow::Result;
use conclave_auth::api_key;
use conclave_client::Session;
use conclave_proto::v1::{ConsumePoolRequest, ErrorReason, FollowMessagesRequest};
use http::Request;
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::{MINUTE, TestCluster, run_for, until};

impl TestCluster {
    async fn make_lab_again(&self) -> Result<()> {
        self.must("DELETE rooms/lab", Value::Null).await?;
        self.add_room("lab").await.map(drop)
    }

    async fn key_of(&self, project: &str) -> Result<String> {
        Ok(self.must(&format!("POST projects/{project}/apiKeys"), json!({})).await?["key"].as_str().unwrap().into())
    }

    /// Signs a token for `lab` as a backend does, with `more` claims.
    fn signed_for_lab(&self, key: &str, more: Value) -> String {
        let parts = api_key::split(key).unwrap();
        let grants = json!([{"name": "room", "scope": "lab"}, {"name": "api", "scope": {"state": {}}}]);
        let exp = self.now().0 / 1_000 + 3_600;
        let mut claims = json!({"sub": "default", "name": "ada", "kid": parts.kid, "exp": exp, "grants": grants});
        claims.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        parts.sign(&claims)
    }
}

#[tokio::test]
async fn old_token_opens_no_door_of_the_new_room_and_the_others_open_all() -> Result<()> {
    let cluster = TestCluster::start().await?;
    let old = cluster.admin_token("ada", "lab").await?;
    let pattern = cluster.admin_token("ada", "la*").await?;
    let doors = async |token: &str| {
        let mut answers = Vec::new();
        for (line, body) in [
            ("GET rooms/lab", Value::Null),
            ("PUT rooms/lab/state/a", json!({})),
            ("PUT rooms/lab/files/a", json!(1)),
            ("POST rooms/lab/files/a:sign", json!({})),
            ("GET rooms/lab/schedules", Value::Null),
            ("POST rooms/lab:export", json!({})),
            ("GET pools/q", Value::Null),
            ("GET caller", Value::Null),
        ] {
            answers.push((line, cluster.ask(token, line, body).await?.0));
        }
        for path in ["/mesh/v1/meshworks", "/parc/rooms/lab"] {
            let request = Request::get(path).header("authorization", format!("Bearer {token}")).body("")?;
            let is_refused = cluster.gateways[0].http(request).await?.status() == 401;
            answers.push((path, if is_refused { 401 } else { 200 }));
        }
        let client = cluster.gateways[0].client(token)?;
        let follow = FollowMessagesRequest { parent: "rooms/lab".into(), ..Default::default() };
        let pool = ConsumePoolRequest { name: "pools/q".into(), ..Default::default() };
        for (door, error) in [
            ("session", Session::open(&client, "rooms/lab").await.err()),
            ("stream", client.follow_messages(follow).await.err()),
            ("pool", client.stream(pool).await.err().map(Into::into)),
        ] {
            answers.push((
                door,
                error.map_or(200, |error| if error.reason == Some(ErrorReason::TokenRevoked) { 401 } else { 500 }),
            ));
        }
        anyhow::Ok(answers)
    };
    let expect = async |token: &str, status: u16| {
        let answers = doors(token).await?;
        assert!(answers.iter().all(|(_, answer)| *answer == status), "{answers:?} instead of {status}");
        anyhow::Ok(())
    };
    cluster.add_room("lab").await?;
    expect(&old, 200).await?;

    // The clock stands still, so these tokens and the deletion have the same millisecond.
    let last = cluster.admin_token("ada", "lab").await?;
    cluster.make_lab_again().await?;
    let new = cluster.admin_token("ada", "lab").await?;
    for (token, status) in [(&old, 401), (&last, 401), (&new, 200), (&pattern, 200)] {
        expect(token, status).await?;
    }
    cluster.make_lab_again().await?;
    expect(&new, 401).await
}

#[tokio::test]
async fn token_that_deletes_its_room_can_neither_create_nor_import_the_next() -> Result<()> {
    let cluster = TestCluster::start().await?;
    let token = cluster.admin_token("ada", "lab").await?;
    for (line, status) in [
        ("POST rooms/lab", 200),
        ("DELETE rooms/lab", 200),
        ("GET rooms/lab", 404),
        ("POST rooms/lab", 401),
        ("POST rooms/lab/imports", 401),
    ] {
        assert_eq!(cluster.ask(&token, line, Value::Null).await?.0, status, "{line}");
    }
    assert_eq!(cluster.ask(&cluster.admin_token("ada", "lab").await?, "POST rooms/lab", Value::Null).await?.0, 200);
    Ok(())
}

#[tokio::test]
async fn signed_token_needs_a_later_iat_unless_it_has_meshagents_form() -> Result<()> {
    let cluster = TestCluster::start().await?;
    let key = cluster.key_of("default").await?;
    let ask =
        async |more: Value| cluster.ask(&cluster.signed_for_lab(&key, more), "GET rooms/lab/state", Value::Null).await;
    cluster.add_room("lab").await?;
    assert_eq!(ask(json!({})).await?.0, 200);
    run_for(Duration::from_millis(1_500 - cluster.now().0 % 1_000)).await;
    let (second, exact) = (cluster.now().0 / 1_000, cluster.now().0 as f64 / 1_000.0);
    cluster.make_lab_again().await?;

    let uuid = api_key::project_uuid(&"default".parse()?).to_string();
    for (more, status) in [
        (json!({"iat": second}), 200),
        (json!({"iat": second - 1}), 401),
        (json!({"iat": exact - 0.05}), 200),
        (json!({"iat": exact - 0.2}), 401),
        (json!({"iat": second * 1_000}), 401),
        (json!({"jti": (second * 1_000).to_string(), "version": "0.4.0"}), 401),
        (json!({"jti": (second * 1_000 + 999).to_string(), "version": "0.4.0"}), 200),
        (json!({"version": "0.56.0"}), 401),
        (json!({"version": "0.56.0", "sub": uuid}), 200),
        (json!({"version": "0.56.0", "sub": uuid, "iat": second - 1}), 401),
    ] {
        assert_eq!(ask(more.clone()).await?.0, status, "{more}");
    }
    let refusal = ask(json!({})).await?.1.to_string();
    assert!(refusal.contains("TOKEN_REVOKED") && refusal.contains("sign one with `iat`"), "{refusal}");
    Ok(())
}

#[tokio::test]
async fn worker_of_the_old_room_is_dismissed_and_leases_nothing_of_the_new_one() -> Result<()> {
    let cluster = TestCluster::start().await?;
    cluster.add_room("lab").await?;
    let client = cluster.gateways[0].client(&cluster.admin_token("ada", "lab").await?)?;
    let mut worker = client.stream(ConsumePoolRequest { name: "pools/q".into(), ..Default::default() }).await?;
    cluster.make_lab_again().await?;
    cluster.must("POST rooms/lab/queues/q/items", json!({"items": [{"text": "of the next customer"}]})).await?;

    let end = loop {
        match timeout(MINUTE, worker.message()).await? {
            Ok(response) => assert_eq!(response.unwrap().deliveries, []),
            Err(status) => break status,
        }
    };
    assert_eq!(end.code(), tonic::Code::Unauthenticated);
    assert_eq!(cluster.get("pools/q").await?["total"]["readyCount"], "1");
    Ok(())
}

#[tokio::test]
async fn link_from_before_the_first_room_ends_with_it_without_a_worker() -> Result<()> {
    let mut cluster = TestCluster::start().await?;
    cluster.workers.remove(0).stop().await?;
    let link = cluster.must("POST rooms/lab/files/a:sign", json!({"write": true})).await?["signature"].take();
    let put = async || cluster.ask(link.as_str().unwrap(), "PUT rooms/lab/files/a", json!(1)).await;
    cluster.add_room("lab").await?;
    assert_eq!(put().await?.0, 200);
    cluster.make_lab_again().await?;
    assert_eq!(put().await?.0, 401);
    Ok(())
}

#[tokio::test]
async fn deleted_project_leaves_no_deletion_of_a_room_behind() -> Result<()> {
    let cluster = TestCluster::start().await?;
    let create_with_undated_token = async || {
        cluster.add_project("shop").await?;
        let key = cluster.key_of("shop").await?;
        assert_eq!(cluster.ask(&key, "POST rooms/lab", Value::Null).await?.0, 200);
        cluster.status(&cluster.signed_for_lab(&key, json!({"sub": "shop"})), "rooms/lab/state").await
    };
    assert_eq!(create_with_undated_token().await?, 200);
    cluster.must("DELETE projects/shop", Value::Null).await?;
    until("the project's end", async || {
        anyhow::ensure!(!cluster.get("projects").await?.to_string().contains("shop"));
        Ok(())
    })
    .await?;
    assert_eq!(create_with_undated_token().await?, 200);
    Ok(())
}
