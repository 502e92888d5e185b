//! The sample requests of the services for schedules and webhooks.

use anyhow::{Context, Result};
use conclave_client::Client;
use conclave_proto::v1::*;
use conclave_tests::worker::Worker;
use conclave_workload::patience::eventually;

use super::{Sample, sample};
use crate::access::fixture::Fixture;

pub async fn schedules(client: &Client, room: &str) -> Result<Vec<Sample>> {
    let name = &format!("{room}/schedules/a");
    let timing = schedule_settings::Timing::Cron("@yearly".into());
    let settings = request!(ScheduleSettings { queue: "q", timing: timing });
    client
        .call(CreateScheduleRequest { name: name.clone(), settings: Some(settings.clone()), ..Default::default() })
        .await?;
    Ok(vec![
        sample(CreateScheduleRequest { name: format!("{name}2"), settings: Some(settings), ..Default::default() }),
        sample(request!(ListSchedulesRequest { parent: room })).not_needing_existing_room(),
        sample(request!(GetScheduleRequest { name: name })).naming_record(),
        sample(request!(UpdateScheduleRequest { name: name })).naming_record(),
        sample(request!(DeleteScheduleRequest { name: name })).naming_record(),
        sample(request!(RunScheduleRequest { name: name })).naming_record(),
        sample(request!(ListScheduleRunsRequest { parent: name })).naming_record(),
    ])
}

pub async fn webhooks(fixture: &Fixture, client: &Client, method: &str, room: &str) -> Result<Vec<Sample>> {
    let name = &format!("{room}/webhooks/a");
    // The name of the test's own gateway. Each attempt fails at the address rule, and is recorded.
    let url = &fixture.cluster.address().replace("127.0.0.1", "localhost");
    let settings = request!(WebhookSettings { url: url, events: ["run.started".to_owned()] });
    client.call(request!(CreateWebhookRequest { name: name, settings: settings.clone() })).await?;
    let deliveries = request!(ListWebhookDeliveriesRequest { parent: name });
    if matches!(method, "GetWebhookDelivery" | "RedeliverWebhook") {
        client.call(request!(StartRunRequest { parent: room })).await?;
        let _worker = Worker::start(&fixture.cluster, &[("CONCLAVE_WORKER_LEASE", "1s")])?;
        let first = || async { client.call(deliveries.clone()).await?.deliveries.pop().context("none yet") };
        let name = eventually("a delivery", first).await?.name;
        let get = sample(GetWebhookDeliveryRequest { name: name.clone() });
        return Ok(vec![
            get.naming_record(),
            sample(RedeliverWebhookRequest { name, ..Default::default() }).naming_record(),
        ]);
    }
    Ok(vec![
        sample(request!(CreateWebhookRequest { name: format!("{name}2"), settings: settings })),
        sample(request!(ListWebhooksRequest { parent: room })).not_needing_existing_room(),
        sample(request!(GetWebhookRequest { name: name })).naming_record(),
        sample(request!(UpdateWebhookRequest { name: name })).naming_record(),
        sample(request!(DeleteWebhookRequest { name: name })).naming_record(),
        sample(deliveries).naming_record(),
        sample(request!(RecoverWebhookRequest { name: name })).naming_record(),
        sample(request!(SendRoomCallRequest { parent: room, url: url, token: "a" })),
    ])
}

pub async fn incoming_webhooks(fixture: &Fixture, client: &Client, room: &str) -> Result<Vec<Sample>> {
    let name = &format!("{room}/incomingWebhooks/a");
    let settings = request!(IncomingWebhookSettings { queue: "q", sender: incoming_webhook_settings::Sender::Bearer });
    let created =
        client.call(request!(CreateIncomingWebhookRequest { name: name, settings: settings.clone() })).await?;
    let web = conclave_tests::web::Web::new(&fixture.cluster.address(), &created.secret);
    web.send(web.request("POST", &created.incoming_webhook.unwrap_or_default().path), "{}".into()).await?;
    let arrivals = request!(ListWebhookArrivalsRequest { parent: name });
    let first = || async { client.call(arrivals.clone()).await?.arrivals.pop().context("none yet") };
    let arrival = &eventually("an arrival", first).await?.name;
    Ok(vec![
        sample(arrivals).naming_record(),
        sample(request!(GetWebhookArrivalRequest { name: arrival })).naming_record(),
        sample(request!(ReplayWebhookArrivalRequest { name: arrival })).naming_record(),
        sample(request!(CreateIncomingWebhookRequest { name: format!("{name}2"), settings: settings })),
        sample(request!(ListIncomingWebhooksRequest { parent: room })).not_needing_existing_room(),
        sample(request!(GetIncomingWebhookRequest { name: name })).naming_record(),
        sample(request!(UpdateIncomingWebhookRequest { name: name })).naming_record(),
        sample(request!(DeleteIncomingWebhookRequest { name: name })).naming_record(),
    ])
}
