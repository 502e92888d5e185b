//! The signed link that gives one signal to one job.

use anyhow::{Result, ensure};
use http::Request;
use serde_json::{Value, json};

use crate::{DAY, MINUTE, PROJECT, TestCluster, advance, until};

const SIGN: &str = "POST rooms/lab/jobs/q-1:sign";
const BUTTON: &str = r#"<form method="post"><button>"#;

fn approval(answer: &str) -> Value {
    json!({"signal": "approval", "value": {"text": json!(answer).to_string(), "contentType": "application/json"}})
}

impl TestCluster {
    /// Starts a cluster with the job `q-1` of the participant `ada`.
    async fn with_approval() -> Result<TestCluster> {
        let cluster = TestCluster::start().await?;
        cluster.add_room("lab").await?;
        let ada = cluster.scoped_token("ada", "lab", &["queues.submit=q"])?;
        cluster.ask(&ada, "POST rooms/lab/queues/q/items", json!({"items": [{"keepResult": "60s"}]})).await?;
        cluster.must("POST rooms/lab/queues/q:receive", json!({})).await?;
        cluster
            .must("POST rooms/lab/jobs/q-1:wait", json!({"attempt": 1, "step": "ask", "signal": "approval"}))
            .await?;
        cluster.must("POST rooms/lab/jobs/q-1:park", json!({"attempt": 1, "steps": ["ask"]})).await?;
        Ok(cluster)
    }

    async fn signal_link(&self, credential: &str, request: Value) -> Result<String> {
        let (status, answer) = self.ask(credential, SIGN, request).await?;
        ensure!(status == 200, "{answer}");
        Ok(answer["path"].as_str().unwrap().to_owned())
    }

    async fn owners_link(&self, request: Value) -> Result<String> {
        self.signal_link(&self.owner_token(PROJECT)?, request).await
    }

    /// Requests a link without a credential. The page must have this status and text.
    async fn expect_page(&self, method: &str, link: &str, status: u16, text: &str) -> Result<String> {
        let response = self.gateways[0].http(Request::builder().method(method).uri(link).body("")?).await?;
        let page = String::from_utf8(response.body().to_vec())?;
        ensure!(response.status() == status && page.contains(text), "{method}: {} {page}", response.status());
        let header = |name: &str| response.headers()[name].to_str().unwrap();
        assert_eq!([header("cache-control"), header("referrer-policy")], ["no-store", "no-referrer"]);
        assert!(header("content-security-policy").starts_with("default-src 'none'"));
        Ok(page)
    }

    async fn expect_dead_link(&self, link: &str, status: u16, text: &str) -> Result<()> {
        for method in ["GET", "POST"] {
            let page = self.expect_page(method, link, status, text).await?;
            ensure!(!page.contains(BUTTON) && !page.contains("approval"), "{page}");
        }
        Ok(())
    }

    async fn state_of_job(&self) -> Result<Value> {
        Ok(self.get("rooms/lab/jobs/q-1").await?["job"]["state"].take())
    }
}

#[tokio::test]
async fn only_the_button_gives_the_signal_and_the_first_answer_counts() -> Result<()> {
    let cluster = TestCluster::with_approval().await?;
    let boss = cluster.scoped_token("boss", "lab", &["queues.signal=q"])?;
    let yes = cluster.signal_link(&boss, approval("yes")).await?;
    let no = cluster.signal_link(&boss, approval("no")).await?;
    let revision = cluster.get("rooms/lab/jobs/q-1").await?["revision"].take();
    cluster.expect_page("GET", &no, 200, BUTTON).await?;
    cluster.expect_page("GET", &yes, 200, "<dd>yes</dd>").await?;
    cluster.expect_page("HEAD", &no, 200, "").await?;
    for method in ["PUT", "DELETE", "OPTIONS"] {
        cluster.expect_page(method, &no, 405, "browser").await?;
    }
    assert_eq!(cluster.get("rooms/lab/jobs/q-1").await?["revision"], revision);
    assert_eq!(cluster.state_of_job().await?, "JOB_STATE_PARKED");

    cluster.expect_page("POST", &format!("{yes}&value=no&signal=other"), 200, "was sent").await?;
    for link in [&yes, &no] {
        cluster.expect_page("POST", link, 409, "already answered").await?;
    }
    let step = cluster.get("rooms/lab/jobs/q-1:step?step=ask&values=text").await?;
    assert_eq!([&step["result"]["text"], &step["step"]["signaller"]], [r#""yes""#, "boss"], "{step}");
    assert_eq!(cluster.state_of_job().await?, "JOB_STATE_WAITING");

    let late = cluster.signal_link(&boss, json!({"signal": "other"})).await?;
    cluster.must("POST rooms/lab/jobs/q-1:cancel", json!({})).await?;
    cluster.expect_page("POST", &late, 410, "has ended").await?;
    cluster.must("DELETE rooms/lab/jobs/q-1", Value::Null).await?;
    cluster.expect_page("POST", &late, 410, "has ended").await.map(drop)
}

#[tokio::test]
async fn only_a_caller_that_may_signal_the_job_gets_a_link() -> Result<()> {
    let cluster = TestCluster::with_approval().await?;
    for (participant, room, scopes, reason) in [
        ("ada", "lab", &["read", "queues.receive", "queues.signal=other"][..], "SCOPE_MISSING"),
        ("ada", "hall", &["admin"], "SCOPE_MISSING"),
        ("eve", "lab", &["queues.submit"], "JOB_NOT_FOUND"),
        ("eve", "lab", &["queues.send", "queues.read"], "SCOPE_MISSING"),
    ] {
        let token = cluster.scoped_token(participant, room, scopes)?;
        let (_, answer) = cluster.ask(&token, SIGN, approval("yes")).await?;
        assert_eq!(answer["reason"], reason, "{participant} {scopes:?}: {answer}");
        let (status, _) = cluster.ask(&token, "POST rooms/lab/jobs/q-1:signal", approval("yes")).await?;
        assert!([403, 404].contains(&status), "{participant} {scopes:?} signals with {status}");
    }
    let link = cluster.signal_link(&cluster.scoped_token("ada", "lab", &["queues.submit=q"])?, approval("yes")).await?;
    cluster.expect_page("POST", &link, 200, "was sent").await.map(drop)
}

#[tokio::test]
async fn signature_is_good_for_nothing_else_and_only_whole() -> Result<()> {
    let cluster = TestCluster::with_approval().await?;
    let link = cluster.owners_link(approval("yes")).await?;
    let (page, signature) = link.split_once('=').unwrap();
    for credential in [signature.to_owned(), format!("file.{signature}")] {
        for line in [SIGN, "POST rooms/lab/jobs/q-1:signal", "POST rooms/lab/jobs/q-1:cancel", "PUT rooms/lab/files/a"]
        {
            assert_eq!(cluster.ask(&credential, line, json!({})).await?.0, 401, "{line}");
        }
    }
    let of_file = cluster.must("POST rooms/lab/files/a:sign", json!({})).await?["signature"].take();
    let of_file = of_file.as_str().unwrap().trim_start_matches("file.");
    let changed =
        format!("{}{}{}", &signature[..40], if &signature[40..41] == "A" { "B" } else { "A" }, &signature[41..]);
    for other in ["", &signature[..signature.len() - 4], &changed, of_file, &cluster.owner_token(PROJECT)?] {
        cluster.expect_dead_link(&format!("{page}={other}"), 400, "not valid").await?;
    }
    assert_eq!(cluster.state_of_job().await?, "JOB_STATE_PARKED");
    Ok(())
}

#[tokio::test]
async fn link_ends_with_its_time_and_with_its_signers_credential() -> Result<()> {
    let cluster = TestCluster::with_approval().await?;
    let for_a_day = cluster.scoped_token("boss", "lab", &["queues.signal"])?;
    let short = cluster.signal_link(&for_a_day, json!({"signal": "approval", "ttl": "30s"})).await?;
    let long = cluster.signal_link(&for_a_day, approval("yes")).await?;
    let key = cluster.must("POST projects/default/apiKeys", json!({})).await?;
    let of_key = cluster.signal_link(key["key"].as_str().unwrap(), approval("yes")).await?;
    let token = cluster.admin_token("bob", "lab").await?;
    let of_token = cluster.signal_link(&token, approval("yes")).await?;
    let room_key = json!({"participant": "cy", "scopes": ["queues.signal=q"]});
    let room_key = cluster.must("POST rooms/lab/keys", room_key).await?;
    let of_room_key = cluster.signal_link(room_key["key"].as_str().unwrap(), approval("yes")).await?;

    advance(MINUTE).await;
    cluster.expect_dead_link(&short, 410, "has expired").await?;
    for (link, revocation, body) in [
        (&of_token, "POST projects/default/tokens:revoke".to_owned(), json!({"token": token})),
        (&of_room_key, format!("DELETE {}", room_key["name"].as_str().unwrap()), Value::Null),
    ] {
        until("the link", async || cluster.expect_page("GET", link, 200, BUTTON).await).await?;
        cluster.must(&revocation, body).await?;
        until("the revocation", async || cluster.expect_page("GET", link, 410, "").await).await?;
        cluster.expect_dead_link(link, 410, "withdrawn").await?;
    }

    advance(2 * DAY).await;
    cluster.expect_dead_link(&long, 410, "has expired").await?;
    until("the key's link", async || cluster.expect_page("GET", &of_key, 200, BUTTON).await).await?;
    cluster.must(&format!("DELETE {}", key["apiKey"]["name"].as_str().unwrap()), Value::Null).await?;
    until("the revocation", async || cluster.expect_page("GET", &of_key, 410, "").await).await?;
    cluster.expect_dead_link(&of_key, 410, "withdrawn").await?;
    assert_eq!(cluster.state_of_job().await?, "JOB_STATE_PARKED");
    Ok(())
}

#[tokio::test]
async fn link_ends_with_its_room() -> Result<()> {
    let cluster = TestCluster::with_approval().await?;
    let link = cluster.owners_link(approval("yes")).await?;
    cluster.must("DELETE rooms/lab", Value::Null).await?;
    let (_, answer) = cluster.ask(&cluster.owner_token(PROJECT)?, SIGN, approval("yes")).await?;
    assert_eq!(answer["reason"], "ROOM_NOT_FOUND");
    cluster.add_room("lab").await?;
    cluster.expect_dead_link(&link, 410, "withdrawn").await
}

#[tokio::test]
async fn signers_text_stays_text_in_the_page() -> Result<()> {
    let cluster = TestCluster::with_approval().await?;
    let markup = "</dd><script>a&amp;b</script>";
    let escaped = "<dd>&lt;/dd&gt;&lt;script&gt;a&amp;amp;b&lt;/script&gt;</dd>";
    for (request, shown) in [
        (json!({"signal": markup}), escaped),
        (json!({"signal": "a", "value": {"text": markup, "contentType": "text/html"}}), escaped),
        (approval(markup), escaped),
        (json!({"signal": "b", "value": {"data": "/wA="}}), "<dd>2 bytes of data</dd>"),
    ] {
        let link = cluster.owners_link(request).await?;
        for method in ["GET", "POST"] {
            assert!(!cluster.expect_page(method, &link, 200, shown).await?.contains("<script"));
        }
    }
    Ok(())
}
