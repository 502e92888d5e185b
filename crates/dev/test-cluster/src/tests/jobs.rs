//! Runs one story with every kind of job, undisturbed and disturbed, and expects the same end.
//!
//! The jobs that need a container engine or an object store are disturbed in the suites `containers` and `files`.

use std::collections::BTreeSet;

use std::sync::Arc;

use anyhow::{Result, ensure};
use conclave_client::ClientError;
use conclave_worker::{Attempt, Handler, Next};
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::{DAY, HOUR, MINUTE, TestCluster, WebServer, advance, until};

/// The run of a repeated job whose result is acknowledged.
#[derive(Clone, Copy)]
enum Acknowledged {
    /// A paused worker finishes its attempt late.
    First,
    /// The first acknowledgement is lost.
    Second,
}

/// Interrupts the handler at each of its awaits, and then runs it twice.
async fn disturb(handler: Handler, attempt: Attempt, acknowledged: Acknowledged) -> Result<Next, ClientError> {
    let [first, second] = conclave_worker::disturb(handler, attempt, |limit| limit + 1).await;
    match acknowledged {
        Acknowledged::First => first,
        Acknowledged::Second => second,
    }
}

/// Waits until the answer for `path` has `expected` at a JSON pointer.
async fn expect(cluster: &TestCluster, path: &str, pointer: &str, expected: Value) -> Result<()> {
    until(path, async || {
        let answer = cluster.get(path).await?;
        ensure!(*answer.pointer(pointer).unwrap_or(&Value::Null) == expected, "{pointer} in {answer}");
        Ok(())
    })
    .await
}

async fn story(cluster: &TestCluster) -> Result<()> {
    let silent = WebServer::start().await?;
    cluster.add_room("lab").await?;
    let spec = json!({"metadata": {"name": "a"}, "external": {"url": silent.url}}).to_string();
    for (path, body) in [
        ("/schedules/a", json!({"settings": {"queue": "ticks", "interval": "3600s", "once": true}})),
        ("/schedules/b", json!({"settings": {"queue": "other", "cron": "@yearly"}})),
        ("/schedules/c", json!({"settings": {"queue": "other", "time": "2040-01-01T00:30:00Z"}})),
        ("/webhooks/a", json!({"settings": {"url": silent.url, "events": ["file.written"]}})),
        ("/incomingWebhooks/a", json!({"settings": {"queue": "hooks", "sender": "SENDER_BEARER"}})),
        ("/mailboxes", json!({"address": "a@example.test", "queue": "mail"})),
        ("/routes", json!({"domain": "a.localhost", "rules": [{"port": 80}]})),
        ("/services", json!({"source": {"text": spec}})),
        ("/participants", json!({})),
    ] {
        cluster.must(&format!("POST rooms/lab{path}"), body).await?;
    }
    cluster.must("PUT rooms/lab/files/a", json!("content")).await?;
    expect(cluster, "rooms/lab/services/a", "/service/status/state", json!("STATE_RUNNING")).await?;
    expect(cluster, "rooms/lab/services/a", "/service/status/restartCount", json!(0)).await?;
    expect(cluster, "rooms/lab/webhooks/a/deliveries", "/deliveries/0/state", json!("STATE_FAILED")).await?;
    expect(cluster, "rooms/lab/webhooks/a/deliveries", "/deliveries/0/attemptCount", json!(2)).await?;
    expect(cluster, "rooms/lab/runs", "/runs/1", Value::Null).await?;

    cluster.must("POST rooms/copy/imports", json!({"source": "rooms/lab"})).await?;
    expect(cluster, "rooms/copy/files/a", "", json!("content")).await?;

    cluster.limit_trash(4 << 10).await?;
    for number in 0..8 {
        cluster.add_room(&format!("brief-{number}")).await?;
        cluster.must(&format!("DELETE rooms/brief-{number}"), Value::Null).await?;
    }
    expect(cluster, "rooms/-/trash", "/entries/4", Value::Null).await?;
    expect(cluster, "rooms/-/trash", "/entries/3/room", json!("rooms/brief-4")).await?;
    cluster.limit_trash(1 << 30).await?;

    advance(HOUR + MINUTE).await;
    expect(cluster, "rooms/lab/schedules/a", "/schedule/settings/paused", json!(true)).await?;
    advance(HOUR).await;
    expect(cluster, "rooms/lab/runs?active=true", "/runs", json!([])).await?;
    expect(cluster, "rooms/lab/schedules/a", "/schedule/lastRun/number", json!("1")).await?;
    assert_eq!(cluster.get("rooms/lab/queues/ticks/items").await?["items"].as_array().map(Vec::len), Some(1));

    cluster.add_project("shop").await?;
    cluster.in_shop("POST rooms/lab", Value::Null).await?;
    cluster.in_shop("POST rooms/lab/mailboxes", json!({"address": "b@example.test", "queue": "mail"})).await?;
    cluster.must("DELETE projects/shop", Value::Null).await?;
    cluster.wait_for_trash(&["STATE_KEPT"]).await?;
    cluster.must("POST projects/shop:restore", json!({})).await?;
    until("the mailbox", async || cluster.in_shop("GET rooms/lab/mailboxes/b@example.test", Value::Null).await).await?;
    cluster.in_shop("DELETE rooms/lab", Value::Null).await?;
    cluster.in_shop("PATCH projects/shop", json!({"settings": {"trashPeriod": "864000s"}})).await?;
    cluster.must("DELETE projects/shop", Value::Null).await?;
    cluster.must("DELETE rooms/lab", Value::Null).await?;
    expect(cluster, "projects", "/projects/1", Value::Null).await?;
    advance(8 * DAY).await;
    for list in ["schedules", "webhooks", "incomingWebhooks", "mailboxes", "routes", "services"] {
        expect(cluster, &format!("rooms/lab/{list}"), &format!("/{list}"), json!([])).await?;
    }
    advance(3 * DAY).await;
    cluster.wait_for_trash(&[]).await?;
    expect(cluster, "rooms/copy/files/a", "", json!("content")).await
}

/// Tells the story, and returns the kinds of jobs that it has not run.
async fn tell(disturbance: Option<Acknowledged>) -> Result<BTreeSet<&'static str>> {
    let settings = [
        ("CONCLAVE_WORKER_WEBHOOK_RETRIES", "1s"),
        ("CONCLAVE_WORKER_WEBHOOK_TIMEOUT", "1s"),
        ("CONCLAVE_GATEWAY_ROUTE_DOMAINS", "*.localhost"),
    ];
    let mut cluster = TestCluster::with_settings(&settings).await?;
    cluster.workers.remove(0).stop().await?;
    let unused = Arc::new(Mutex::new(BTreeSet::new()));
    cluster.add_adapted_worker(|worker| {
        worker.wrap_handlers(|kind, handler| {
            let unused = unused.clone();
            unused.lock().insert(kind.name);
            Arc::new(move |attempt| {
                unused.lock().remove(kind.name);
                match disturbance {
                    Some(acknowledged) => Box::pin(disturb(handler.clone(), attempt, acknowledged)),
                    None => handler(attempt),
                }
            })
        });
    })?;
    crate::run_for(MINUTE / 10).await;
    story(&cluster).await?;
    Ok(unused.lock().clone())
}

#[tokio::test]
async fn story_runs_every_kind_of_job() -> Result<()> {
    // Only a cluster below feature level 5 deletes a project without the trash.
    assert_eq!(tell(None).await?, BTreeSet::from(["delete-project"]));
    Ok(())
}

#[tokio::test]
async fn jobs_that_are_interrupted_and_finish_twice_leave_the_same_state() -> Result<()> {
    tell(Some(Acknowledged::First)).await.map(drop)
}

#[tokio::test]
async fn jobs_that_are_interrupted_and_lose_their_acknowledgement_leave_the_same_state() -> Result<()> {
    tell(Some(Acknowledged::Second)).await.map(drop)
}
