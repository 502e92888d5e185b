use anyhow::{Context, Result};
use conclave_client::Client;
use conclave_proto::v1::webhook_delivery::State;
use conclave_proto::v1::{CreateWebhookRequest, GetWebhookRequest, ListWebhookDeliveriesRequest, WebhookSettings};
use http::{HeaderMap, Response};

use crate::{HOUR, MINUTE, PROJECT, TestCluster, WebServer, advance, in_real_time, until};

const WEBHOOK: &str = "rooms/-/webhooks/audit";

/// Answers the attempt `number` of the only delivery. Returns the request's headers and the delivery's new state.
async fn answer(server: &WebServer, owner: &Client, number: u32, status: u16) -> Result<(HeaderMap, State)> {
    let request = server.answer(Response::builder().status(status).body("")?).await?;
    let list = ListWebhookDeliveriesRequest { parent: WEBHOOK.into(), ..Default::default() };
    let recorded = until("the record of the attempt", async || {
        let delivery = owner.call(list.clone()).await?.deliveries.pop();
        delivery.filter(|delivery| delivery.attempt_count == number).context("it is not there")
    });
    Ok((request.headers().clone(), recorded.await?.state()))
}

#[tokio::test]
async fn failed_delivery_is_repeated_hours_later_with_its_id_and_a_new_timestamp() -> Result<()> {
    let cluster = TestCluster::with_settings(&[("CONCLAVE_WORKER_WEBHOOK_RETRIES", "5h")]).await?;
    let server = WebServer::start().await?;
    let owner = cluster.owner(PROJECT)?;
    let settings =
        WebhookSettings { url: server.url.clone(), events: vec!["room.created".into()], ..Default::default() };
    owner.call(CreateWebhookRequest { name: WEBHOOK.into(), settings: Some(settings), ..Default::default() }).await?;
    cluster.add_room("lab").await?;
    let (first, state) = in_real_time(answer(&server, &owner, 1, 503)).await?;
    assert_eq!(state, State::Pending);

    advance(6 * HOUR).await;
    let (second, state) = in_real_time(answer(&server, &owner, 2, 204)).await?;
    assert_eq!(state, State::Succeeded);
    assert_eq!(second["webhook-id"], first["webhook-id"]);
    let seconds = |headers: &HeaderMap| headers["webhook-timestamp"].to_str().unwrap().parse::<u64>().unwrap();
    assert_eq!((seconds(&second) - seconds(&first)) / HOUR.as_secs(), 6);
    Ok(())
}

#[tokio::test]
async fn retry_after_holds_back_the_other_events_too() -> Result<()> {
    let cluster = TestCluster::with_settings(&[("CONCLAVE_WORKER_WEBHOOK_RETRIES", "5h")]).await?;
    let server = WebServer::start().await?;
    let owner = cluster.owner(PROJECT)?;
    let settings =
        WebhookSettings { url: server.url.clone(), events: vec!["room.created".into()], ..Default::default() };
    owner.call(CreateWebhookRequest { name: WEBHOOK.into(), settings: Some(settings), ..Default::default() }).await?;
    cluster.add_room("first").await?;
    let refusal = Response::builder().status(429).header("retry-after", "1200").body("")?;
    let refused = in_real_time(server.answer(refusal)).await?;
    let get = GetWebhookRequest { name: WEBHOOK.into() };
    let noted =
        async || owner.call(get.clone()).await?.webhook.and_then(|hook| hook.retry_after_time).context("no time");
    in_real_time(until("the wait", noted)).await?;

    cluster.add_room("second").await?;
    advance(19 * MINUTE).await;
    let list = ListWebhookDeliveriesRequest { parent: WEBHOOK.into(), ..Default::default() };
    let attempts: u32 = owner.call(list).await?.deliveries.iter().map(|delivery| delivery.attempt_count).sum();
    assert_eq!(attempts, 1);
    advance(2 * MINUTE).await;
    let next = in_real_time(server.answer(Response::new(""))).await?;
    assert_ne!(next.headers()["webhook-id"], refused.headers()["webhook-id"]);
    Ok(())
}
