//! Posts to an incoming webhook, with signatures from the reference library of Standard Webhooks.

use std::time::UNIX_EPOCH;

use anyhow::Result;
use conclave_proto::time::duration_of_ms;
use conclave_proto::v1::{QueueSettings, UpdateQueueRequest};
use conclave_tests::web::Web;
use futures::future::try_join_all;
use serde_json::json;
use standardwebhooks::Webhook;

use super::{Stage, text};

pub(super) async fn check(stage: &Stage) -> Result<()> {
    stage.run("rooms create door").await?;
    let created = stage.run("webhooks incoming create door bell --queue q --sender standard").await?;
    let web = Web::new(text(&created["url"])?, "");
    let signer = Webhook::new(text(&created["secret"])?)?;
    assert_eq!(try_join_all((0..4).map(|_| post(&web, &signer, "first", "1"))).await?, [200; 4]);

    // A repeat is also dropped if the queue remembers nothing.
    let settings = Some(QueueSettings { deduplication_window: Some(duration_of_ms(0)), ..Default::default() });
    stage
        .client
        .call(UpdateQueueRequest { name: "rooms/door/queues/q".into(), settings, ..Default::default() })
        .await?;
    for _ in 0..2 {
        assert_eq!(post(&web, &signer, "second", "2").await?, 200);
    }
    assert_eq!(post(&web, &Webhook::from_bytes(vec![7; 24])?, "other secret", "3").await?, 401);
    assert_eq!(post(&web, &signer, "not JSON", "{").await?, 400);
    assert_eq!(post(&web, &signer, "large", &"1".repeat((25 << 20) + 1)).await?, 413);
    stage.run("webhooks incoming pause door bell").await?;
    assert_eq!(post(&web, &signer, "paused", "4").await?, 503);
    let items = stage.take("door", "q").await?;
    assert_eq!(items.iter().map(|item| item.headers["webhook-id"].as_str()).collect::<Vec<_>>(), ["first", "second"]);

    stage.run("webhooks incoming resume door bell").await?;
    stage.run("rooms delete door").await?;
    stage.run("rooms create door").await?;
    assert_ne!(post(&web, &signer, "late", "5").await?, 200);
    stage.wait_for("webhooks incoming list", "", json!([])).await?;
    assert_eq!(post(&web, &signer, "late", "5").await?, 404);
    Ok(())
}

/// Returns the status of the answer.
async fn post(web: &Web, signer: &Webhook, id: &str, body: &str) -> Result<u16> {
    let now = UNIX_EPOCH.elapsed()?.as_secs() as i64;
    let request = web.request("POST", "").header("content-type", "application/json").header("webhook-id", id);
    let signature = signer.sign(id, now, body.as_bytes())?;
    let request = request.header("webhook-timestamp", now).header("webhook-signature", signature);
    Ok(web.send(request, body.to_owned().into()).await?.status)
}
