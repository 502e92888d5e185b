//! Tests the HTTP API under `/v1`, and the gateway's handling of plain HTTP requests.

mod bad_input;
mod openapi;
mod streams;

use std::process::Command;

use anyhow::{Result, ensure};
use conclave_tests::claims::within;
use conclave_tests::cluster::{CLUSTER_TOKEN, Cluster};
use conclave_tests::web::Web;
use conclave_workload::patience::eventually;
use serde_json::json;

/// Starts a cluster with the room `lab`, and returns it with an admin's token once the gateway serves every method.
pub async fn start() -> Result<(Cluster, String)> {
    let cluster = Cluster::start(1, 2).await?;
    cluster.client_with_room("ada", "lab").await?;
    let create = ["token", "create", "--name", "ada", "--scope", "admin", "--scope", "keys", "--scope", "secrets"];
    let operator = ["--hosts", cluster.host_address(0), "--cluster-token", CLUSTER_TOKEN];
    let token = cluster.run(&[&create[..], &operator[..]].concat())?.trim().to_owned();
    let web = Web::new(&cluster.address(), &token);
    eventually("the latest feature level", || web.get("/v1/rooms/lab/messages")).await?;
    Ok((cluster, token))
}

#[tokio::test]
async fn calls_and_streams_work_and_bad_requests_get_problem_details() -> Result<()> {
    within(async {
        let (mut cluster, token) = start().await?;
        let web = Web::new(&cluster.address(), &token);
        repeated_write_has_one_effect_and_large_integers_stay_exact(&web).await?;
        bad_input::check(&cluster, &web).await?;
        streams::resume_after_the_gateway_dies(&mut cluster, &token).await?;
        assert_eq!(cluster.panics(), [""; 0]);
        Ok(())
    })
    .await
}

async fn repeated_write_has_one_effect_and_large_integers_stay_exact(web: &Web) -> Result<()> {
    for _ in 0..2 {
        let request = web.request("POST", "/v1/rooms/lab/state/big:add").header("idempotency-key", "once");
        let answer = web.send(request, "\u{feff}{\"delta\": 9007199254740993}".into()).await?;
        assert_eq!(answer.expect_status(200)?["sum"], "9007199254740993");
    }
    let read =
        web.call("POST", "/v1/StateService/GetEntry?values=json", &json!({"name": "rooms/lab/state/big"})).await?;
    assert_eq!(read["entry"]["json"], 9_007_199_254_740_993_u64);
    assert_eq!(read["entry"]["writer"], "ada");
    Ok(())
}

#[tokio::test]
async fn curl_sends_unencoded_queries_on_one_tls_connection() -> Result<()> {
    let (cluster, certificates) = Cluster::start_with_tls(1, 1)?;
    cluster.client_with_room("ada", "lab").await?;
    let authorization = format!("authorization: Bearer {}", cluster.token("ada").await?);
    let ca = certificates.ca.file.display().to_string();
    let curl = |arguments: &[&str]| {
        let common = ["-sSg", "--noproxy", "*", "--max-time", "60", "--cacert", &ca, "-H", &authorization];
        let output = Command::new("curl").args(common).args(arguments).output()?;
        ensure!(output.status.success(), "{output:?}");
        Ok(String::from_utf8(output.stdout)?)
    };
    let url = |room| format!("{}/v1/rooms/{room}?metadata[if]=1<2>\"3\"", cluster.address());
    let body = r#"{"annotations": {"line": "GET /?a>b"}}"#;
    let printed = curl(&["--http1.1", "-w", "connects=%{num_connects}\n", "-d", body, &url("a"), &url("b")])?;
    let stored = r#""metadata":{"if":"1<2>\"3\""},"annotations":{"line":"GET /?a>b"}"#;
    ensure!(printed.matches(stored).count() == 2 && printed.contains("connects=0"), "{printed}");
    let printed = curl(&["--http2", "-w", "version=%{http_version}", &format!("{}/v1/rooms/b", cluster.address())])?;
    ensure!(printed.contains(stored) && printed.contains("version=2"), "{printed}");
    Ok(())
}
