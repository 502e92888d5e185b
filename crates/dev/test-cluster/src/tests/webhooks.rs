use anyhow::{Context, Result};
use conclave_client::Client;
use conclave_proto::v1::webhook_delivery::State;
use conclave_proto::v1::{CreateWebhookRequest, ListWebhookDeliveriesRequest, WebhookSettings};
use http::{HeaderMap, Response};

use crate::{HOUR, PROJECT, TestCluster, WebServer, advance, in_real_time, until};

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
