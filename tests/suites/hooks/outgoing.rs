//! Sends events to receivers that work, fail, hang, or answer without end.

use anyhow::{Context, Result};
use conclave_client::Client;
use conclave_proto::v1::{
    CreateWebhookRequest, NackDeliveriesRequest, NewItem, ReceiveItemsRequest, SendItemsRequest, SendRoomCallRequest,
    WebhookSettings,
};
use conclave_tests::claims::says;
use conclave_workload::patience::eventually;
use futures::future::try_join_all;
use serde_json::json;

use super::{Stage, text};

const FILES: usize = 24;

pub(super) async fn check(stage: &Stage) -> Result<()> {
    Box::pin(bad_webhooks_are_refused(stage)).await?;
    Box::pin(receiver_that_hangs_delays_no_other(stage)).await?;
    Box::pin(failed_delivery_is_retried_recorded_and_redelivered(stage)).await?;
    Box::pin(webhook_of_a_room_gets_the_deletion_of_that_room(stage)).await?;

    let file = stage.cluster.folder().join("join-token");
    std::fs::write(&file, "ticket\n")?;
    stage.run(&format!("webhooks call lab URL/203 --join-token-file {}", file.display())).await?;
    assert_eq!(stage.receiver.wait_for("/203", 1).await?[0].json["data"]["token"], "ticket");
    Ok(())
}

async fn bad_webhooks_are_refused(stage: &Stage) -> Result<()> {
    stage.refused("webhooks create a --url URL/200 --events object.released", "file.written").await?;
    stage.refused("webhooks create a --url URL/200\r\nx:y --events *", "settings.url").await?;
    let strict = stage.cluster.start_extra_gateway()?;
    let settings = WebhookSettings { url: stage.url("200"), events: vec!["*".into()], ..Default::default() };
    let request =
        CreateWebhookRequest { name: "rooms/-/webhooks/a".into(), settings: Some(settings), ..Default::default() };
    let call = SendRoomCallRequest {
        parent: "rooms/lab".into(),
        url: stage.url("200"),
        token: "ticket".into(),
        ..Default::default()
    };
    eventually("the refusal of loopback", || async {
        let client = Client::connect(&strict.address, &stage.token).await?;
        says(&client.call(call.clone()).await.err().context("it was called")?.message, &["outgoing_allow"])?;
        says(&client.call(request.clone()).await.err().context("it was created")?.message, &["outgoing_allow"])
    })
    .await
}

async fn receiver_that_hangs_delays_no_other(stage: &Stage) -> Result<()> {
    stage.run("webhooks create slow --url URL/hang --events file.*").await?;
    let created = stage.run("webhooks create fast --room lab --url URL/201 --events file.written").await?;
    let paths: Vec<String> = (0..FILES).map(|number| format!("grüße-{number}")).collect();
    try_join_all(paths.iter().map(|path| stage.write_file(path))).await?;
    let reference = standardwebhooks::Webhook::new(text(&created["secret"])?)?;
    let requests = stage.receiver.wait_for("/201", FILES).await?;
    for path in &paths {
        let request = requests.iter().find(|request| request.json["data"]["path"] == *path).context("a lost event")?;
        reference.verify(&request.body, &request.headers)?;
    }
    assert!(stage.receiver.wait_for("/hang", 1).await?.len() <= 4, "one webhook holds too many jobs");
    stage.run("webhooks delete slow").await?;
    stage.refused("webhooks get slow", "not found").await
}

async fn failed_delivery_is_retried_recorded_and_redelivered(stage: &Stage) -> Result<()> {
    for (id, path) in [("moved", "307"), ("gone", "410"), ("endless", "endless")] {
        stage.run(&format!("webhooks create {id} --url URL/{path} --events item.dead_lettered")).await?;
    }
    dead_letter_an_item(stage).await?;
    stage.wait_for("webhooks deliveries endless", "/0/state", json!("succeeded")).await?;
    stage.wait_for("webhooks get gone", "/paused", json!(true)).await?;
    let failed = stage.wait_for("webhooks deliveries moved", "/0/state", json!("failed")).await?;
    let id = text(&failed[0]["id"])?;
    assert_eq!(stage.receiver.wait_for("/307", 3).await?.len(), 3);
    assert!(stage.receiver.wait_for("/200", 0).await?.is_empty(), "the redirect was followed");

    stage.run("webhooks update moved --url URL/202").await?;
    stage.run(&format!("webhooks redeliver moved {id}")).await?;
    let attempts = stage.wait_for(&format!("webhooks attempts moved {id}"), "/3/status", json!(202)).await?;
    says(text(&attempts[0]["error"])?, &["307", "reason"])?;
    let request = stage.receiver.wait_for("/202", 1).await?.remove(0);
    assert_eq!(request.headers["webhook-id"], id);
    assert_eq!(request.json["data"]["queue"], "work");
    Ok(())
}

async fn webhook_of_a_room_gets_the_deletion_of_that_room(stage: &Stage) -> Result<()> {
    stage.run("rooms create brief").await?;
    stage.run("webhooks create end --room brief --url URL/206 --events room.deleted").await?;
    stage.run("rooms delete brief").await?;
    let event = stage.receiver.wait_for("/206", 1).await?.remove(0).json;
    assert_eq!([&event["type"], &event["data"]["room"]], ["room.deleted", "brief"]);
    Ok(())
}

async fn dead_letter_an_item(Stage { client, .. }: &Stage) -> Result<()> {
    let parent = "rooms/lab/queues/work".to_owned();
    client
        .call(SendItemsRequest { parent: parent.clone(), items: vec![NewItem::default()], ..Default::default() })
        .await?;
    let received =
        client.call(ReceiveItemsRequest { parent: parent.clone(), max_items: 1, ..Default::default() }).await?;
    let deliveries = received.deliveries.iter().filter_map(|delivery| delivery.id).collect();
    client.call(NackDeliveriesRequest { parent, deliveries, reject: true, ..Default::default() }).await?;
    Ok(())
}
