//! Tests projects in the trash.

use anyhow::{Result, ensure};
use conclave_proto::v1::ConsumePoolRequest;
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::{DAY, HOUR, MINUTE, PROJECT, TestCluster, advance, run_for, until};

const SECOND: std::time::Duration = std::time::Duration::from_secs(1);

impl TestCluster {
    /// Makes a request as the owner of `shop`, which must succeed.
    pub(super) async fn in_shop(&self, line: &str, body: Value) -> Result<Value> {
        let (status, answer) = self.ask(&self.owner_token("shop")?, line, body).await?;
        ensure!(status == 200, "{line}: {answer}");
        Ok(answer)
    }

    /// Waits until the trash has projects in exactly these states, the newest first.
    pub(super) async fn wait_for_trash(&self, states: &[&str]) -> Result<Vec<Value>> {
        until("the trash", async || {
            let listed = self.get("deletedProjects").await?["deletedProjects"].as_array().cloned().unwrap_or_default();
            let found: Vec<_> = listed.iter().map(|deleted| deleted["state"].as_str().unwrap()).collect();
            ensure!(found == states, "{found:?}");
            Ok(listed)
        })
        .await
    }

    async fn open_shop(&self, content: &str) -> Result<()> {
        self.add_project("shop").await?;
        self.in_shop("POST rooms/lab", Value::Null).await?;
        self.in_shop("PUT rooms/lab/files/a", json!(content)).await.map(drop)
    }

    async fn refusal(&self, credential: &str, line: &str, body: Value) -> Result<String> {
        let (status, answer) = self.ask(credential, line, body).await?;
        ensure!(status != 200, "{line} was accepted");
        Ok(answer["reason"].as_str().map_or_else(|| answer.to_string(), Into::into))
    }

    async fn operators_refusal(&self, line: &str, body: Value) -> Result<String> {
        self.refusal(&self.owner_token(PROJECT)?, line, body).await
    }

    async fn credential(&self, path: &str, body: Value, field: &str) -> Result<String> {
        Ok(self.in_shop(&format!("POST {path}"), body).await?[field].as_str().unwrap().into())
    }
}

#[tokio::test]
async fn deleted_project_refuses_all_credentials_and_its_keys_return_only_with_the_switch() -> Result<()> {
    let cluster = TestCluster::start().await?;
    cluster.open_shop("first").await?;
    cluster.in_shop("PUT rooms/lab/secrets/a", json!({"text": "hidden"})).await?;
    let secret = cluster.in_shop("GET rooms/lab/secrets/a", Value::Null).await?["value"].take();
    let file = "rooms/lab/files/a";
    let key = cluster.credential("projects/shop/apiKeys", json!({}), "key").await?;
    let guest = json!({"participant": "guest", "scopes": ["files"]});
    let room_key = cluster.credential("rooms/lab/keys", guest, "key").await?;
    let mut tokens = Vec::new();
    for name in ["ada", "revoked"] {
        let request = json!({"participant": name, "room": "lab", "scopes": ["files"]});
        tokens.push(cluster.ask(&key, "POST projects/shop/tokens", request).await?.1["token"].take());
    }
    cluster.in_shop("POST projects/shop/participants:revoke", json!({"participant": "revoked"})).await?;
    let operators = cluster.owner_token("shop")?;
    let credentials = [&key, tokens[0].as_str().unwrap(), &room_key, tokens[1].as_str().unwrap(), &operators];
    let statuses =
        async || futures::future::try_join_all(credentials.map(|credential| cluster.status(credential, file))).await;
    assert_eq!(statuses().await?, [200, 200, 200, 401, 200]);

    for (with_keys, expected) in [(true, [200, 200, 200, 401, 401]), (false, [401, 401, 200, 401, 401])] {
        cluster.must("DELETE projects/shop", Value::Null).await?;
        assert_eq!(statuses().await?, [401; 5]);
        cluster.wait_for_trash(&["STATE_KEPT"]).await?;
        assert_eq!(statuses().await?, [401; 5]);
        cluster.must("POST projects/shop:restore", json!({"withKeys": with_keys})).await?;
        assert_eq!(statuses().await?, [401; 5]);
        cluster.wait_for_trash(&[]).await?;
        assert_eq!(statuses().await?, expected);
        assert_eq!(cluster.in_shop(&format!("GET {file}"), Value::Null).await?, "first");
        assert_eq!(cluster.in_shop("GET rooms/lab/secrets/a", Value::Null).await?["value"], secret);
    }
    Ok(())
}

#[tokio::test]
async fn name_is_free_at_once_and_each_life_keeps_its_own_rooms_trash_and_jobs() -> Result<()> {
    let cluster = TestCluster::start().await?;
    cluster.open_shop("first").await?;
    cluster.in_shop("POST rooms/old", Value::Null).await?;
    cluster.in_shop("DELETE rooms/old", Value::Null).await?;
    // The shard's leader learns the room's project from a pool, and an item becomes ready while the room is deleted.
    let pool = ConsumePoolRequest { name: "pools/jobs".into(), ..Default::default() };
    let items = json!({"items": [{"text": "now"}, {"text": "later", "delay": "20s"}]});
    cluster.in_shop("POST rooms/lab/queues/jobs/items", items).await?;
    let mut deliveries = cluster.owner("shop")?.stream(pool.clone()).await?;
    while deliveries.message().await?.is_some_and(|message| message.deliveries.is_empty()) {}
    let first = cluster.must("DELETE projects/shop", Value::Null).await?["deletedProject"]["id"].take();
    cluster.wait_for_trash(&["STATE_KEPT"]).await?;

    let second = cluster.add_project("shop").await?;
    assert_eq!(cluster.in_shop("GET rooms", Value::Null).await?["rooms"], json!([]));
    assert_eq!(cluster.in_shop("GET rooms/-/trash", Value::Null).await?["entries"], json!([]));
    let mut deliveries = second.stream(pool).await?;
    let delivery = async {
        while let Some(message) = deliveries.message().await? {
            ensure!(message.deliveries.is_empty(), "the new project got {message:?}");
        }
        Ok(())
    };
    timeout(MINUTE / 2, delivery).await.unwrap_or(Ok(()))?;
    cluster.open_shop("second").await?;
    let token_of_second = cluster.owner_token("shop")?;
    assert_eq!(cluster.operators_refusal("POST projects/shop:restore", json!({})).await?, "CONDITION_FAILED");

    cluster.must("DELETE projects/shop", Value::Null).await?;
    cluster.wait_for_trash(&["STATE_KEPT"; 2]).await?;
    cluster.must("POST projects/shop:restore", json!({"id": first, "withKeys": true})).await?;
    cluster.wait_for_trash(&["STATE_KEPT"]).await?;
    assert_eq!(cluster.status(&token_of_second, "rooms/lab").await?, 401);
    cluster.must("POST projects/shop:purge", json!({})).await?;
    cluster.wait_for_trash(&[]).await?;
    assert_eq!(cluster.in_shop("GET rooms/lab/files/a", Value::Null).await?, "first");
    cluster.in_shop("POST rooms/old:undelete", json!({})).await.map(drop)
}

#[tokio::test]
async fn project_is_erased_when_its_period_ends_unless_its_return_has_begun() -> Result<()> {
    let mut cluster = TestCluster::start().await?;
    cluster.open_shop("first").await?;
    cluster.in_shop("PATCH projects/shop", json!({"settings": {"trashPeriod": "3600s"}})).await?;
    cluster.must("DELETE projects/shop", Value::Null).await?;
    cluster.wait_for_trash(&["STATE_KEPT"]).await?;
    cluster.workers.remove(0).stop().await?;
    advance(HOUR - MINUTE).await;
    let restore = async |body| cluster.ask(&cluster.owner_token(PROJECT)?, "POST projects/shop:restore", body).await;
    let (one, other) = tokio::try_join!(restore(json!({})), restore(json!({})))?;
    assert_eq!((one.0, &one.1), (200, &other.1));
    for (line, body) in [
        ("POST projects/shop:restore", json!({"withKeys": true})),
        ("POST projects/shop:purge", json!({})),
        ("POST projects/shop", Value::Null),
        ("DELETE projects/shop", Value::Null),
    ] {
        assert_eq!(cluster.operators_refusal(line, body).await?, "CONDITION_FAILED", "{line}");
    }
    advance(HOUR).await;
    cluster.add_worker()?;
    cluster.wait_for_trash(&[]).await?;
    assert_eq!(cluster.in_shop("GET rooms/lab/files/a", Value::Null).await?, "first");

    cluster.in_shop("PUT rooms/lab/state/a", json!({"text": "the-content-of-the-shop"})).await?;
    cluster.must("DELETE projects/shop", Value::Null).await?;
    cluster.wait_for_trash(&["STATE_KEPT"]).await?;
    assert!(cluster.stores("the-content-of-the-shop"));
    cluster.workers.remove(0).stop().await?;
    advance(HOUR).await;
    assert_eq!(cluster.operators_refusal("POST projects/shop:restore", json!({})).await?, "TRASH_ENTRY_NOT_FOUND");
    cluster.add_worker()?;
    cluster.wait_for_trash(&[]).await?;
    run_for(SECOND).await;
    assert!(!cluster.stores("the-content-of-the-shop"));
    Ok(())
}

#[tokio::test]
async fn disk_that_nears_its_reserve_erases_the_oldest_project_first() -> Result<()> {
    let cluster = TestCluster::start().await?;
    for (project, states) in [("older", &["STATE_KEPT"][..]), ("newer", &["STATE_KEPT"; 2])] {
        cluster.add_project(project).await?;
        cluster.must(&format!("DELETE projects/{project}"), Value::Null).await?;
        cluster.wait_for_trash(states).await?;
    }
    run_for(SECOND).await;
    cluster.set_free_bytes((1 << 30) + (1 << 20));
    run_for(3 * SECOND).await;
    advance(MINUTE).await;
    assert_eq!(cluster.wait_for_trash(&["STATE_KEPT"]).await?[0]["name"], "projects/newer");
    Ok(())
}

#[tokio::test]
async fn locked_room_in_any_shard_refuses_the_deletion_of_only_its_own_project() -> Result<()> {
    let cluster = TestCluster::start().await?;
    cluster.open_shop("first").await?;
    cluster.add_room("lab").await?;
    cluster.must("POST rooms/lab:lock", json!({})).await?;
    let operator = cluster.owner_token(PROJECT)?;
    let rooms = Vec::from_iter((0..12).map(|number| format!("room-{number}")));
    for room in &rooms {
        cluster.in_shop(&format!("POST rooms/{room}"), Value::Null).await?;
    }
    for room in &rooms {
        cluster.in_shop(&format!("POST rooms/{room}:lock"), json!({})).await?;
        let refusal = cluster.ask(&operator, "DELETE projects/shop", Value::Null).await?.1;
        assert_eq!(refusal["reason"], "DELETION_LOCKED");
        assert!(refusal.to_string().contains(&format!("the room {room} of project shop")), "{refusal}");
        cluster.in_shop(&format!("POST rooms/{room}:lock"), json!({"unlock": true})).await?;
    }
    cluster.wait_for_trash(&[]).await?;
    for _repeat in 0..2 {
        cluster.must("DELETE projects/shop", Value::Null).await?;
    }
    cluster.wait_for_trash(&["STATE_KEPT"]).await.map(drop)
}

#[tokio::test]
async fn lock_refuses_the_deletion_and_only_an_operator_changes_it_or_the_bound() -> Result<()> {
    let cluster = TestCluster::start().await?;
    cluster.open_shop("first").await?;
    let key = cluster.credential("projects/shop/apiKeys", json!({}), "key").await?;
    let settings = json!({"locked": true, "trashPeriod": "0s", "trashMaxBytes": "5"});
    cluster.must("PATCH projects/shop", json!({"settings": settings})).await?;
    assert_eq!(cluster.ask(&key, "GET projects/shop", Value::Null).await?.1["project"]["settings"], settings);
    assert_eq!(cluster.operators_refusal("DELETE projects/shop", Value::Null).await?, "DELETION_LOCKED");
    for (body, reason) in [
        (json!({"updateMask": "locked"}), "SCOPE_MISSING"),
        (json!({"settings": {"trashMaxBytes": "9"}}), "SCOPE_MISSING"),
        (json!({"updateMask": "name"}), "FIELD_INVALID"),
        (json!({"settings": {"trashPeriod": "-1s"}}), "FIELD_INVALID"),
        (json!({"settings": {"trashPeriod": format!("{}s", (367 * DAY).as_secs())}}), "FIELD_INVALID"),
    ] {
        assert_eq!(cluster.refusal(&key, "PATCH projects/shop", body.clone()).await?, reason, "{body}");
    }
    for (line, body, reason) in [
        ("POST projects/shop:restore", json!({}), "TRASH_ENTRY_NOT_FOUND"),
        ("POST projects/shop:purge", json!({}), "TRASH_ENTRY_NOT_FOUND"),
        ("POST projects/shop:purge", json!({"id": "shop"}), "FIELD_INVALID"),
        (&format!("POST projects/deleted-{}", "0".repeat(32)), Value::Null, "FIELD_INVALID"),
    ] {
        assert_eq!(cluster.operators_refusal(line, body).await?, reason, "{line}");
    }

    cluster.must("PATCH projects/shop", json!({"updateMask": "locked"})).await?;
    assert_eq!(cluster.must("DELETE projects/shop", Value::Null).await?["deletedProject"], Value::Null);
    assert_eq!(cluster.operators_refusal("POST projects/shop:restore", json!({})).await?, "TRASH_ENTRY_NOT_FOUND");
    cluster.wait_for_trash(&[]).await?;
    assert_eq!(cluster.get("projects").await?["projects"][1], Value::Null);
    Ok(())
}

#[tokio::test]
async fn erasure_that_the_deletion_of_its_project_overtakes_is_held_for_the_return() -> Result<()> {
    let mut cluster = TestCluster::start().await?;
    cluster.open_shop("first").await?;
    run_for(SECOND).await;
    cluster.workers.remove(0).stop().await?;
    cluster.in_shop("DELETE rooms/lab?purge=true", Value::Null).await?;
    cluster.must("DELETE projects/shop", Value::Null).await?;
    assert!(!cluster.stores("room.purged"));
    cluster.add_worker()?;
    cluster.wait_for_trash(&["STATE_KEPT"]).await?;
    until("the held event", async || {
        ensure!(cluster.stores("room.purged"));
        Ok(())
    })
    .await
}
