//! Implements `conclave webhooks incoming …`.

use anyhow::Result;
use conclave_client::Client;
use conclave_proto::v1::incoming_webhook_settings::Sender;
use conclave_proto::v1::{self, IncomingWebhook, IncomingWebhookSettings, UpdateIncomingWebhookRequest};
use serde_json::{Value, json};

use super::read_secret;
use crate::flags::ClientFlags;
use crate::flags::webhooks::{ArrivalArgs, IncomingArgs, IncomingCommand, WebhookSender};
use crate::verbs::access_output::{self, optional, time};
use crate::verbs::print;
use crate::verbs::service_records::{mask, parent, print_deleted, print_details, row, word};

const COLUMNS: [&str; 6] = ["room", "id", "queue", "sender", "paused", "url"];
const ARRIVAL_COLUMNS: [&str; 8] =
    ["id", "time", "status", "event_id", "size_bytes", "duplicate", "replay_time", "error"];

pub async fn run(client: &Client, flags: &ClientFlags, command: IncomingCommand) -> Result<()> {
    let paused = matches!(command, IncomingCommand::Pause(_));
    let webhook = match command {
        IncomingCommand::Create { target, queue, sender, secret_file } => {
            let settings = Some(IncomingWebhookSettings { queue, sender: kind(sender).into(), ..Default::default() });
            let secret = read_secret(secret_file)?;
            let is_random = secret.is_empty();
            let created = client
                .call(v1::CreateIncomingWebhookRequest { name: name(&target), settings, secret, ..Default::default() })
                .await?;
            let more = if is_random { vec![("secret", json!(created.secret))] } else { Vec::new() };
            let row = record(flags, created.incoming_webhook.unwrap_or_default());
            return print_details(flags.output, &COLUMNS, row, more);
        }
        IncomingCommand::List { room } => return list(client, flags, parent(room.as_ref())).await,
        IncomingCommand::Arrivals { target, limit } => return arrivals(client, flags, name(&target), limit).await,
        IncomingCommand::Body(target) => return print_body(client, arrival_name(&target)).await,
        IncomingCommand::Replay(target) => {
            let replayed = client
                .call(v1::ReplayWebhookArrivalRequest { name: arrival_name(&target), ..Default::default() })
                .await?;
            return access_output::one(
                flags.output,
                &ARRIVAL_COLUMNS,
                arrival_record(replayed.arrival.unwrap_or_default()),
            );
        }
        IncomingCommand::Get(target) => {
            client.call(v1::GetIncomingWebhookRequest { name: name(&target) }).await?.incoming_webhook
        }
        IncomingCommand::Update { target, queue, secret_file } => {
            let update = UpdateIncomingWebhookRequest {
                name: name(&target),
                update_mask: mask(&[("queue", queue.is_some())]),
                settings: queue.map(|queue| IncomingWebhookSettings { queue, ..Default::default() }),
                secret: read_secret(secret_file)?,
                ..Default::default()
            };
            client.call(update).await?.incoming_webhook
        }
        IncomingCommand::Pause(target) | IncomingCommand::Resume(target) => {
            let update = UpdateIncomingWebhookRequest {
                name: name(&target),
                update_mask: mask(&[("paused", true)]),
                settings: Some(IncomingWebhookSettings { paused, ..Default::default() }),
                secret: String::new(),
                ..Default::default()
            };
            client.call(update).await?.incoming_webhook
        }
        IncomingCommand::Delete(target) => {
            client.call(v1::DeleteIncomingWebhookRequest { name: name(&target), ..Default::default() }).await?;
            return print_deleted(flags.output, &target.id);
        }
    };
    access_output::one(flags.output, &COLUMNS, record(flags, webhook.unwrap_or_default()))
}

async fn list(client: &Client, flags: &ClientFlags, parent: String) -> Result<()> {
    let request = v1::ListIncomingWebhooksRequest { parent, ..Default::default() };
    let records = client
        .list_all(request, |page| page.incoming_webhooks.into_iter().map(|webhook| record(flags, webhook)).collect())
        .await?;
    access_output::list(flags.output, &COLUMNS, records)
}

async fn arrivals(client: &Client, flags: &ClientFlags, parent: String, limit: usize) -> Result<()> {
    let mut request = v1::ListWebhookArrivalsRequest { parent, ..Default::default() };
    let mut arrivals = Vec::new();
    while arrivals.len() <= limit {
        let page = client.call(request.clone()).await?;
        arrivals.extend(page.arrivals);
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() {
            break;
        }
    }
    if arrivals.len() > limit {
        eprintln!("There are more than {limit} requests: raise --limit to see them.");
    }
    access_output::list(flags.output, &ARRIVAL_COLUMNS, arrivals.into_iter().take(limit).map(arrival_record))
}

async fn print_body(client: &Client, name: String) -> Result<()> {
    let mut offset = 0;
    loop {
        let found = client.call(v1::GetWebhookArrivalRequest { name: name.clone(), offset }).await?;
        let arrival = found.arrival.unwrap_or_default();
        anyhow::ensure!(arrival.verified, "the body of a request without a valid proof is not kept");
        print::bytes(&found.body)?;
        offset += found.body.len() as u64;
        if offset >= arrival.size_bytes {
            return Ok(());
        }
    }
}

fn arrival_name(arguments: &ArrivalArgs) -> String {
    format!("{}/arrivals/{}", name(&arguments.target), arguments.arrival)
}

fn arrival_record(arrival: v1::WebhookArrival) -> Vec<Value> {
    vec![
        json!(access_output::id(&arrival.name)),
        time(arrival.receive_time),
        json!(arrival.status),
        optional(&arrival.event_id),
        json!(arrival.size_bytes),
        json!(arrival.duplicate),
        time(arrival.replay_time),
        optional(&arrival.error),
    ]
}

fn kind(sender: WebhookSender) -> Sender {
    match sender {
        WebhookSender::Standard => Sender::Standard,
        WebhookSender::Github => Sender::Github,
        WebhookSender::Stripe => Sender::Stripe,
        WebhookSender::Slack => Sender::Slack,
        WebhookSender::Meta => Sender::Meta,
        WebhookSender::MicrosoftGraph => Sender::MicrosoftGraph,
        WebhookSender::Bearer => Sender::Bearer,
    }
}

fn name(target: &IncomingArgs) -> String {
    format!("rooms/{}/incomingWebhooks/{}", target.room, target.id)
}

fn record(flags: &ClientFlags, webhook: IncomingWebhook) -> Vec<Value> {
    let settings = webhook.settings.unwrap_or_default();
    let url = format!("{}{}", flags.address.trim_end_matches('/'), webhook.path);
    let sender = word(settings.sender().as_str_name());
    row(&webhook.name, vec![json!(settings.queue), sender, json!(settings.paused), json!(url)])
}
