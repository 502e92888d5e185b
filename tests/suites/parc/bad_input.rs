//! Requests that are wrong, too large or merely unusual.

use anyhow::{Context, Result, ensure};
use conclave_tests::cluster::Cluster;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::client::{Member, create, refused, text};

const SET: &str = "/actions/_set_state/invoke";

pub async fn is_refused_with_its_limit(cluster: &Cluster) -> Result<()> {
    let admin = Member::create_room(&cluster.address()).await?;
    let set = |params: Value| json!({"params": params}).to_string();
    let eval = |expression: &str| json!({"expr": expression}).to_string();
    let hungry = "['ab']".to_owned() + &".map(x,[x,x].join())".repeat(40);
    let many_entries: Value = (0..200).map(|number| (number.to_string(), 1)).collect();
    for (path, body, status, part) in [
        (SET, " ".repeat(2 << 20), 413, "1048576 bytes"),
        (SET, set(json!({"key": "k", "value": "x".repeat(300_000)})), 413, "262144 bytes"),
        (SET, set(json!({"key": "k".repeat(300), "value": 1})), 413, "256 bytes"),
        (SET, format!("{{\"params\":{}{}}}", "[".repeat(100), "]".repeat(100)), 413, "64 nested"),
        (SET, "[".repeat(100_000), 400, "invalid JSON"),
        (SET, "[]".into(), 400, "must be an object"),
        (SET, set(json!(7)), 400, "params must be an object"),
        (SET, set(json!({"key": ["k"], "value": 1})), 400, "key must be a string"),
        (SET, set(json!({"key": "k", "value": 1, "timer": {"ms": 1e300, "effect": "delete"}})), 400, "timer.ms"),
        (SET, set(json!({"key": "k", "value": 1, "if": hungry})), 400, "1000000 steps"),
        ("/eval", eval(&hungry), 400, "1000000 steps"),
        ("/eval", eval(&("[".repeat(400) + &"]".repeat(400))), 400, "64 nested"),
        ("/eval", eval(&"1+".repeat(5_000)), 400, "4096 bytes"),
        ("/agents", json!({"id": "*"}).to_string(), 400, "id must not"),
        ("/agents", json!({"id": "_shared"}).to_string(), 400, "id must not"),
        ("/agents", json!({"state": many_entries}).to_string(), 413, "126 changed records"),
    ] {
        refused(admin.send("POST", path, body).await?, status, part)?;
    }
    refused(admin.send("GET", &format!("/wait?condition={hungry}"), "").await?, 400, "1000000 steps")?;
    refused(admin.send("GET", "/context?messages_after=-1", "").await?, 400, "messages_after")?;
    for path in ["", "/agents", "/agents/x", "/context", "/wait", "/poll", "/eval", SET, "/import", "/nothing"] {
        refused(admin.send("PUT", path, "{}").await?, 404, "not found")?;
        let preflight = admin.with_token("").send("OPTIONS", path, "").await?;
        ensure!(preflight.status == 204 && preflight.headers["access-control-allow-origin"] == "*", "{preflight:?}");
    }
    admin.expect("[state._shared.map(key, key), size(agents)]", json!([["_dashboard"], 0])).await
}

/// Checks the order of the answers, which does not depend on the machine's speed.
pub async fn other_requests_overtake_slow_expressions(cluster: &Cluster) -> Result<()> {
    const SLOW_REQUESTS: usize = 60;
    let busy = Member::create_room(&cluster.address()).await?;
    let quiet = Member::create_room(&cluster.address()).await?;
    let body = json!({"expr": "[0,1,2,3,4,5,6,7,8,9].all(x,".repeat(9) + "x>=0" + &")".repeat(9)});
    let mut slow = JoinSet::new();
    for _ in 0..SLOW_REQUESTS {
        let (busy, body) = (busy.clone(), body.clone());
        slow.spawn(async move { busy.send("POST", "/eval", body).await });
    }
    refused(slow.join_next().await.context("no request")???, 400, "1000000 steps")?;
    for room in [&quiet, &busy] {
        room.invoke("_set_state", json!({"key": "k", "value": 1})).await?;
        room.expect("state._shared.k", json!(1)).await?;
    }
    while slow.try_join_next().is_some() {}
    ensure!(!slow.is_empty(), "the other requests waited for all slow expressions");
    Ok(())
}

pub async fn unusual_input_is_kept_exactly(cluster: &Cluster) -> Result<()> {
    let created = create(&cluster.address(), "", json!({"id": "My Room/é"})).await?.expect_status(201)?;
    let token = text(&created, "token")?;
    ensure!(Member::new(&cluster.address(), "", token).get("").await?[0]["id"] == "My Room/é");
    let admin = Member::new(&cluster.address(), "My%20Room%2F%C3%A9", token);

    let with_byte_order_mark = "\u{feff}{\"params\": {\"key\": \"../a\\n%\", \"value\": 9007199254740993}}\r\n";
    admin.send("POST", SET, with_byte_order_mark).await?.expect_status(200)?;
    admin.invoke("_set_state", json!({"key": "../a\n%", "increment": 2})).await?;
    let context = admin.get("/context").await?;
    ensure!(context["state"]["_shared"]["../a\n%"] == 9_007_199_254_740_995u64, "{context}");
    Ok(())
}
