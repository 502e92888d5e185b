//! Jobs that wait, through the HTTP API.

use anyhow::Result;
use serde_json::{Value, json};

use crate::{HOUR, PROJECT, TestCluster, advance};

impl TestCluster {
    /// Starts a cluster whose room `lab` has the job `q-1` of the sender `ada` in its first attempt. Returns her token.
    async fn with_running_job() -> Result<(TestCluster, String)> {
        let cluster = TestCluster::start().await?;
        cluster.add_room("lab").await?;
        let ada = cluster.scoped_token("ada", "lab", &["queues.submit"])?;
        cluster.expect(&ada, [("POST queues/q/items", json!({"items": [{"keepResult": "60s"}]}), "firstItem")]).await?;
        cluster.must("POST rooms/lab/queues/q:receive", json!({})).await?;
        Ok((cluster, ada))
    }

    /// Follows the pages of a list, each of one element, and returns the names.
    async fn names_in_pages(&self, token: &str, path: &str, field: &str) -> Result<Vec<String>> {
        let (mut names, mut page_token) = (Vec::new(), String::new());
        loop {
            let line = format!("GET rooms/lab/{path}?pageSize=1&pageToken={page_token}");
            let (_, page) = self.ask(token, &line, Value::Null).await?;
            let listed = page[field].as_array().unwrap_or_else(|| panic!("{page}"));
            names.extend(listed.iter().map(|step| step["name"].as_str().unwrap().to_owned()));
            page_token = page["nextPageToken"].as_str().unwrap_or_default().to_owned();
            if page_token.is_empty() {
                return Ok(names);
            }
        }
    }
}

#[tokio::test]
async fn job_parks_for_a_signal_a_time_and_a_child() -> Result<()> {
    let (cluster, ada) = TestCluster::with_running_job().await?;
    let worker = cluster.scoped_token("worker", "lab", &["queues.receive", "queues.submit=kids"])?;
    let park = |attempt: u32, step: &str| json!({"attempt": attempt, "steps": [step]});
    let receive = || json!({"wait": "20s"});
    let rows = [
        ("POST jobs/q-1:wait", json!({"attempt": 1, "step": "ask", "signal": "approval"}), r#""stepNumber":0"#),
        ("POST jobs/q-1:wait", json!({"attempt": 1, "step": "nap", "timeout": "1800s"}), r#""stepNumber":0"#),
        ("POST jobs/q-1:spawn", json!({"attempt": 1, "step": "kid", "queue": "q", "item": {}}), "SCOPE_MISSING"),
        ("POST jobs/q-1:spawn", json!({"attempt": 1, "step": "kid", "queue": "kids", "item": {}}), "kids-1"),
        ("POST jobs/q-1:park", park(1, "ask"), r#""parked":true"#),
        ("POST jobs/q-1:signal", json!({"signal": "approval"}), "SCOPE_MISSING"),
    ];
    cluster.expect(&worker, rows).await?;
    let rows = [
        ("GET jobs/q-1", Value::Null, "JOB_STATE_PARKED"),
        ("GET jobs/q-1", Value::Null, r#""signal":"approval""#),
        ("GET jobs/q-1/steps", Value::Null, "SCOPE_MISSING"),
        ("POST jobs/kids-1:signal", json!({"signal": "approval"}), "JOB_NOT_FOUND"),
        ("POST jobs/q-1:signal", json!({"signal": "approval", "value": {"text": "yes"}}), "revision"),
    ];
    cluster.expect(&ada, rows).await?;
    let rows = [
        ("POST queues/q:receive", receive(), r#""uncountedAttempts":1"#),
        ("GET jobs/q-1:step?step=ask&values=text", Value::Null, r#""yes""#),
        ("POST jobs/q-1:park", park(2, "ask"), r#""parked":false"#),
        ("POST jobs/q-1:park", park(2, "nap"), r#""parked":true"#),
    ];
    cluster.expect(&worker, rows).await?;
    advance(HOUR).await;
    let rows = [
        ("POST queues/q:receive", receive(), r#""uncountedAttempts":2"#),
        ("POST jobs/q-1:park", park(3, "kid"), r#""parked":true"#),
        ("POST queues/kids:receive", receive(), r#""keepsResult":true"#),
        (
            "POST queues/kids:nack",
            json!({"deliveries": [{"item": 1, "attempt": 1}], "reject": true, "reason": "no"}),
            "ACKED",
        ),
        ("POST queues/q:receive", receive(), r#""uncountedAttempts":3"#),
        ("GET jobs/q-1:step?step=kid&values=text", Value::Null, "STATE_FAILED"),
        ("GET jobs/q-1:step?step=kid&values=text", Value::Null, r#""no""#),
    ];
    cluster.expect(&worker, rows).await
}

#[tokio::test]
async fn lists_page_through_steps_and_waits_and_leave_out_foreign_queues() -> Result<()> {
    let (cluster, _) = TestCluster::with_running_job().await?;
    let must = async |line: &str, body| cluster.must(&line.replacen(' ', " rooms/lab/", 1), body).await;
    for queue in ["p", "r"] {
        must("POST jobs/q-1:spawn", json!({"attempt": 1, "step": queue, "queue": queue, "item": {}})).await?;
        must(&format!("POST queues/{queue}:receive"), json!({})).await?;
        must(&format!("POST jobs/{queue}-1:wait"), json!({"attempt": 1, "step": format!("of-{queue}"), "signal": "s"}))
            .await?;
    }
    for step in ["z", "a"] {
        must("PATCH jobs/q-1", json!({"attempt": 1, "step": step, "result": {}})).await?;
    }
    must("PATCH jobs/q-1", json!({"attempt": 1, "result": {"text": "not a step"}})).await?;
    let owner = cluster.owner_token(PROJECT)?;
    assert_eq!(cluster.names_in_pages(&owner, "jobs/q-1/steps", "steps").await?, ["a", "z", "p", "r"]);
    assert_eq!(cluster.names_in_pages(&owner, "waits", "waits").await?, ["of-p", "p", "r", "of-r"]);
    let reader = cluster.scoped_token("reader", "lab", &["queues.read=p", "queues.read=r"])?;
    assert_eq!(cluster.names_in_pages(&reader, "waits", "waits").await?, ["of-p", "of-r"]);
    must("POST queues/q:nack", json!({"deliveries": [{"item": 1, "attempt": 1}], "reject": true})).await?;
    assert_eq!(cluster.names_in_pages(&owner, "waits", "waits").await?, ["of-p", "of-r"]);
    Ok(())
}

#[tokio::test]
async fn sender_reads_the_reason_of_a_rejection_but_no_exception() -> Result<()> {
    let (cluster, ada) = TestCluster::with_running_job().await?;
    cluster.must("PATCH rooms/lab/queues/q", json!({"settings": {"maxAttempts": 1}})).await?;
    for (attempt, reject, seen) in [(1, false, "the job has failed"), (2, true, "secret")] {
        let nack = json!({"deliveries": [{"item": 1, "attempt": attempt}], "reject": reject, "reason": "secret"});
        cluster.must("POST rooms/lab/queues/q:nack", nack).await?;
        assert_eq!(cluster.ask(&ada, "GET rooms/lab/jobs/q-1", Value::Null).await?.1["job"]["error"], seen);
        assert_eq!(cluster.must("GET rooms/lab/jobs/q-1", Value::Null).await?["job"]["error"], "secret");
        cluster.must("POST rooms/lab/queues/q.dead:redrive", json!({})).await?;
        cluster.must("POST rooms/lab/queues/q:receive", json!({})).await?;
    }
    Ok(())
}
