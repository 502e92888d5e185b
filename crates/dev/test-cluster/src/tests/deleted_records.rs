//! Tests the schedules, webhooks, routes, mailboxes, services and runs of rooms and projects in the trash.

use anyhow::{Context, Result, ensure};
use http::Request;
use serde_json::{Value, json};

use crate::{DAY, HOUR, MINUTE, TestCluster, advance, run_for, until};

const KINDS: [&str; 6] = ["schedules", "webhooks", "incomingWebhooks", "mailboxes", "routes", "services"];
const SECRET: &str = "the-secret-of-the-sender";
/// No event of these tests is delivered, and no service is called.
const NOWHERE: &str = "http://127.0.0.1:9/unused";

/// A project `shop` with a room `lab`.
async fn start() -> Result<TestCluster> {
    let cluster = TestCluster::with_settings(&[("CONCLAVE_GATEWAY_ROUTE_DOMAINS", "*.localhost")]).await?;
    cluster.add_project("shop").await?;
    cluster.equip("lab", "first", "a").await?;
    Ok(cluster)
}

impl TestCluster {
    /// Creates a room with one record of each kind. `mark` shows in the records, and `unique` in the unique names.
    async fn equip(&self, room: &str, mark: &str, unique: &str) -> Result<()> {
        let spec = json!({"metadata": {"name": "a", "description": mark}, "external": {"url": NOWHERE}}).to_string();
        let hook = json!({"url": format!("{NOWHERE}/{mark}"), "events": ["item.dead_lettered"]});
        for (path, body) in [
            ("", Value::Null),
            ("/schedules/a", json!({"settings": {"queue": mark, "interval": "3600s"}, "replace": true})),
            ("/webhooks/a", json!({"settings": hook})),
            ("/incomingWebhooks/a", json!({"settings": {"queue": mark, "sender": "SENDER_BEARER"}, "secret": SECRET})),
            ("/mailboxes", json!({"address": format!("{unique}@example.test"), "queue": mark})),
            ("/routes", json!({"domain": format!("{unique}.localhost"), "rules": [{"queue": mark}]})),
            ("/services", json!({"source": {"text": spec}})),
        ] {
            self.in_shop(&format!("POST rooms/{room}{path}"), body).await?;
        }
        Ok(())
    }

    /// Waits until each kind's records of `lab` are as `expected`: empty for none, or their mark and their state.
    async fn expect_records(&self, expected: [&str; 6]) -> Result<()> {
        until("the records", async || {
            let mut found = Vec::new();
            for kind in KINDS {
                let listed = self.in_shop(&format!("GET rooms/lab/{kind}"), Value::Null).await?[kind].to_string();
                let words = [("first", "first"), ("second", "second"), ("\"paused\":true", " paused")];
                found.push(String::from_iter(words.iter().filter(|word| listed.contains(word.0)).map(|word| word.1)));
            }
            ensure!(found == expected, "{found:?}");
            Ok(())
        })
        .await
    }

    async fn post_to_hook(&self) -> Result<u16> {
        let request = Request::post("/hooks/shop/lab/a").header("authorization", format!("Bearer {SECRET}"));
        Ok(self.gateways[0].http(request.body("{}")?).await?.status().as_u16())
    }

    async fn count_items(&self) -> Result<usize> {
        let (_, page) = self.ask(&self.owner_token("shop")?, "GET rooms/lab/queues/first/items", Value::Null).await?;
        Ok(page["items"].as_array().map_or(0, Vec::len))
    }

    /// Checks that the first room's records are back and do nothing, and that they work once they are resumed.
    async fn resume(&self) -> Result<()> {
        self.expect_records(["first paused"; 6]).await?;
        advance(2 * HOUR).await;
        run_for(MINUTE / 60).await;
        assert!(self.post_to_hook().await? >= 400);
        assert_eq!(self.count_items().await?, 0);
        let settings = json!({"settings": {"paused": false}, "updateMask": "paused"});
        for path in ["schedules/a", "webhooks/a", "incomingWebhooks/a"] {
            self.in_shop(&format!("PATCH rooms/lab/{path}"), settings.clone()).await?;
        }
        self.in_shop("PATCH rooms/lab/services/a", json!({"paused": false})).await?;
        assert!(self.post_to_hook().await? < 300);
        until("the schedule", async || (self.count_items().await? > 1).then_some(()).context("it has not run")).await
    }

    /// Returns the number of records and secrets that `shop` keeps for deleted rooms.
    async fn count_kept(&self) -> Result<usize> {
        let mut count = 0;
        for purpose in ["schedules", "webhooks", "incoming-webhooks", "mailboxes", "routes", "services"] {
            let room = self.workers[0].edge.project_room("shop", &format!("trash-{purpose}"));
            let secrets = room.call(conclave_proto::v1::ListSecretsRequest { parent: room.path() }).await?.secrets;
            count += room.list("", true, usize::MAX).await?.len() + secrets.len();
        }
        Ok(count)
    }

    async fn expect_kept(&self, expected: usize) -> Result<()> {
        until("the kept records", async || {
            let count = self.count_kept().await?;
            ensure!(count == expected, "{count} instead of {expected}");
            Ok(())
        })
        .await
    }
}

/// Only the outgoing webhook stays in its list, for the room's last events.
const DELETED: [&str; 6] = ["", "first", "", "", "", ""];

#[tokio::test]
async fn records_of_a_deleted_room_do_nothing_and_return_paused_also_after_another_room() -> Result<()> {
    let cluster = start().await?;
    let first = cluster.in_shop("DELETE rooms/lab", Value::Null).await?["trashId"].take();
    assert_eq!(cluster.post_to_hook().await?, 404);
    cluster.expect_records(DELETED).await?;
    advance(2 * HOUR).await;
    cluster.equip("lab", "second", "a").await?;
    cluster.expect_records(["second"; 6]).await?;
    cluster.in_shop("DELETE rooms/lab", Value::Null).await?;
    cluster.in_shop("POST rooms/lab:undelete", json!({"trashId": first})).await?;
    cluster.resume().await?;

    cluster.expect_kept(8).await?;
    cluster.in_shop("POST rooms/-/trash:purge", json!({"filter": {}})).await?;
    cluster.expect_kept(0).await?;
    cluster.expect_records(["first", "first", "first", "first paused", "first paused", "first"]).await
}

#[tokio::test]
async fn records_are_paused_if_the_room_returns_before_a_worker_has_seen_its_deletion() -> Result<()> {
    let mut cluster = start().await?;
    cluster.workers.remove(0).stop().await?;
    cluster.in_shop("DELETE rooms/lab", Value::Null).await?;
    cluster.in_shop("POST rooms/lab:undelete", json!({})).await?;
    cluster.add_worker()?;
    cluster.resume().await?;
    cluster.expect_kept(0).await
}

#[tokio::test]
async fn unique_name_that_was_taken_meanwhile_is_left_out_and_expiry_removes_the_records() -> Result<()> {
    let cluster = start().await?;
    cluster.in_shop("DELETE rooms/lab", Value::Null).await?;
    cluster.expect_records(DELETED).await?;
    cluster.equip("other", "other", "a").await?;
    cluster.in_shop("POST rooms/lab:undelete", json!({})).await?;
    cluster.expect_records(["first paused", "first paused", "first paused", "", "", "first paused"]).await?;
    until("the audit", async || {
        let events = cluster.in_shop("GET projects/shop/auditEvents", Value::Null).await?.to_string();
        ensure!(events.contains("rooms/lab/routes/a.localhost") && events.contains("LeaveOutRecord"));
        Ok(())
    })
    .await?;

    cluster.in_shop("DELETE rooms/lab", Value::Null).await?;
    cluster.expect_kept(4).await?;
    advance(7 * DAY).await;
    cluster.expect_kept(0).await?;
    cluster.expect_records([""; 6]).await
}

#[tokio::test]
async fn records_of_a_project_free_their_names_and_return_paused_and_its_run_has_ended() -> Result<()> {
    let cluster = start().await?;
    cluster.equip("expiring", "other", "b").await?;
    cluster.in_shop("DELETE rooms/expiring", Value::Null).await?;
    cluster.expect_kept(6).await?;
    cluster.in_shop("PATCH projects/shop", json!({"settings": {"trashPeriod": "2592000s"}})).await?;
    cluster.in_shop("POST rooms/runner", Value::Null).await?;
    cluster.in_shop("POST rooms/runner/runs", json!({})).await?;
    cluster.must("DELETE projects/shop", Value::Null).await?;
    assert_eq!(cluster.post_to_hook().await?, 404);
    cluster.wait_for_trash(&["STATE_KEPT"]).await?;
    cluster.add_room("lab").await?;
    cluster.must("POST rooms/lab/mailboxes", json!({"address": "a@example.test", "queue": "mail"})).await?;
    cluster.must("DELETE rooms/lab/mailboxes/a@example.test", Value::Null).await?;
    advance(8 * DAY).await;
    run_for(MINUTE / 10).await;

    cluster.must("POST projects/shop:restore", json!({})).await?;
    cluster.wait_for_trash(&[]).await?;
    cluster.expect_records(["first paused"; 6]).await?;
    assert_eq!(cluster.in_shop("GET rooms/-/runs?active=true", Value::Null).await?["runs"], json!([]));
    cluster.expect_kept(0).await?;
    cluster.resume().await
}

#[tokio::test]
async fn records_are_paused_if_the_project_returns_before_a_worker_has_seen_its_deletion() -> Result<()> {
    let mut cluster = start().await?;
    cluster.workers.remove(0).stop().await?;
    cluster.must("DELETE projects/shop", Value::Null).await?;
    cluster.must("POST projects/shop:restore", json!({})).await?;
    cluster.add_worker()?;
    cluster.wait_for_trash(&[]).await?;
    cluster.resume().await
}
