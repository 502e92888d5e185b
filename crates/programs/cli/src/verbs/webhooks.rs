//! Implements `conclave webhooks …`.

mod incoming;

use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use conclave_client::Client;
use conclave_proto::time::ms_of_duration;
use conclave_proto::v1::{self, Webhook, WebhookAttempt, WebhookDelivery, WebhookSettings};
use conclave_types::limits::MAX_PAGE_SIZE;
use conclave_types::text::trim_invisible;
use serde_json::{Value, json};

use super::access_output::{self, optional, time};
use super::payload;
use super::service_records::{mask, parent, print_deleted, print_details, row, word};
use crate::flags::webhooks::{RoomCallArgs, WebhookArgs, WebhookChange, WebhookDeliveryArgs, WebhooksCommand};
use crate::flags::{ClientFlags, Output};

const COLUMNS: [&str; 7] = ["room", "id", "url", "events", "paused", "failing_since_time", "pause_reason"];
const DELIVERY_COLUMNS: [&str; 7] = ["id", "time", "room", "type", "state", "attempts", "next_attempt_time"];
const ATTEMPT_COLUMNS: [&str; 4] = ["start_time", "duration_ms", "status", "error"];

pub async fn run(flags: &ClientFlags, command: WebhooksCommand) -> Result<()> {
    let client = flags.connect().await?;
    let output = flags.output;
    let paused = matches!(command, WebhooksCommand::Pause(_));
    let webhook = match command {
        WebhooksCommand::Create(change) => {
            let v1::UpdateWebhookRequest { name, settings, secret, authorization, .. } = update_of(change)?;
            let authorization = authorization.unwrap_or_default();
            let created = client
                .call(v1::CreateWebhookRequest { name, settings, secret, authorization, ..Default::default() })
                .await?;
            let secret = vec![("secret", json!(created.secret))];
            return print_details(output, &COLUMNS, record(created.webhook.unwrap_or_default()), secret);
        }
        WebhooksCommand::Get(target) => client.call(v1::GetWebhookRequest { name: name(&target) }).await?.webhook,
        WebhooksCommand::Update { change, secret_overlap, no_authorization } => {
            let mut update = update_of(change)?;
            update.secret_overlap = secret_overlap.map(TryInto::try_into).transpose()?;
            update.authorization = update.authorization.or(no_authorization.then(String::new));
            client.call(update).await?.webhook
        }
        WebhooksCommand::Recover { target, since, include_succeeded } => {
            let request = v1::RecoverWebhookRequest {
                name: name(&target),
                start_time: since,
                include_succeeded,
                ..Default::default()
            };
            return recover(&client, output, request).await;
        }
        WebhooksCommand::Pause(target) | WebhooksCommand::Resume(target) => {
            let settings = Some(WebhookSettings { paused, ..Default::default() });
            let update_mask = mask(&[("paused", true)]);
            let update = v1::UpdateWebhookRequest {
                name: name(&target),
                settings,
                update_mask,
                secret: String::new(),
                ..Default::default()
            };
            client.call(update).await?.webhook
        }
        WebhooksCommand::Delete(target) => {
            client.call(v1::DeleteWebhookRequest { name: name(&target), ..Default::default() }).await?;
            return print_deleted(output, &target.id);
        }
        WebhooksCommand::Attempts(target) => {
            let found = client.call(v1::GetWebhookDeliveryRequest { name: delivery_name(&target) }).await?;
            let attempts = found.delivery.unwrap_or_default().attempts;
            return access_output::list(output, &ATTEMPT_COLUMNS, attempts.iter().map(attempt_record));
        }
        WebhooksCommand::Redeliver(target) => {
            let pending = client
                .call(v1::RedeliverWebhookRequest { name: delivery_name(&target), ..Default::default() })
                .await?
                .delivery;
            return access_output::one(output, &DELIVERY_COLUMNS, delivery_record(pending.unwrap_or_default()));
        }
        WebhooksCommand::List { room } => return list(&client, output, parent(room.as_ref())).await,
        WebhooksCommand::Deliveries { target, limit } => return deliveries(&client, output, &target, limit).await,
        WebhooksCommand::Call(arguments) => return call(&client, flags, arguments).await,
        WebhooksCommand::Incoming(command) => return incoming::run(&client, flags, command).await,
    };
    access_output::one(output, &COLUMNS, record(webhook.unwrap_or_default()))
}

async fn list(client: &Client, output: Output, parent: String) -> Result<()> {
    let request = v1::ListWebhooksRequest { parent, ..Default::default() };
    let records = client.list_all(request, |page| page.webhooks.into_iter().map(record).collect()).await?;
    access_output::list(output, &COLUMNS, records)
}

async fn deliveries(client: &Client, output: Output, target: &WebhookArgs, limit: u32) -> Result<()> {
    let mut records = Vec::new();
    let mut page_token = String::new();
    loop {
        let page_size = (limit - records.len() as u32).min(MAX_PAGE_SIZE);
        let request =
            v1::ListWebhookDeliveriesRequest { parent: name(target), page_size, page_token, ..Default::default() };
        let page = client.call(request).await?;
        records.extend(page.deliveries.into_iter().map(delivery_record));
        if page.next_page_token.is_empty() {
            break;
        }
        if records.len() >= limit as usize {
            eprintln!("There may be more than {limit} deliveries: raise --limit to see them.");
            break;
        }
        page_token = page.next_page_token;
    }
    access_output::list(output, &DELIVERY_COLUMNS, records)
}

async fn recover(client: &Client, output: Output, mut request: v1::RecoverWebhookRequest) -> Result<()> {
    let mut count = 0;
    loop {
        let page = client.call(request.clone()).await?;
        count += page.redelivered_count;
        if page.next_page_token.is_empty() {
            return access_output::one(output, &["redelivered"], vec![json!(count)]);
        }
        eprintln!("{count} deliveries so far");
        request.page_token = page.next_page_token;
    }
}

async fn call(client: &Client, flags: &ClientFlags, arguments: RoomCallArgs) -> Result<()> {
    let request = v1::SendRoomCallRequest {
        parent: parent(Some(&arguments.room)),
        url: arguments.url,
        token: read_secret(Some(arguments.join_token_file))?,
        room_url: flags.address.clone(),
        arguments: arguments.arguments,
        secret: read_secret(arguments.secret_file)?,
        meshagent: false,
        ..Default::default()
    };
    let attempt = client.call(request).await?.attempt.unwrap_or_default();
    ensure!(attempt.error.is_empty(), "the service has not accepted the call: {}", attempt.error);
    access_output::one(flags.output, &ATTEMPT_COLUMNS, attempt_record(&attempt))
}

fn update_of(
    WebhookChange { target, url, events, secret_file, authorization_file }: WebhookChange,
) -> Result<v1::UpdateWebhookRequest> {
    let update_mask = mask(&[("url", url.is_some()), ("events", !events.is_empty())]);
    let settings = WebhookSettings { url: url.unwrap_or_default(), events, ..Default::default() };
    let settings = update_mask.is_some().then_some(settings);
    Ok(v1::UpdateWebhookRequest {
        name: name(&target),
        settings,
        update_mask,
        secret: read_secret(secret_file)?,
        authorization: Some(read_secret(authorization_file)?).filter(|header| !header.is_empty()),
        ..Default::default()
    })
}

/// Returns the file's text without the white space around it, or an empty text if no file is given.
fn read_secret(file: Option<PathBuf>) -> Result<String> {
    let Some(path) = file else { return Ok(String::new()) };
    let bytes = payload::read_file(&path).with_context(|| path.display().to_string())?;
    let secret = trim_invisible(str::from_utf8(&bytes).with_context(|| format!("{} must be UTF-8", path.display()))?);
    ensure!(!secret.is_empty(), "{} is empty", path.display());
    Ok(secret.to_owned())
}

fn name(target: &WebhookArgs) -> String {
    format!("{}/webhooks/{}", parent(target.room.as_ref()), target.id)
}

fn delivery_name(arguments: &WebhookDeliveryArgs) -> String {
    format!("{}/deliveries/{}", name(&arguments.target), arguments.delivery)
}

fn record(webhook: Webhook) -> Vec<Value> {
    let WebhookSettings { url, events, paused, .. } = webhook.settings.unwrap_or_default();
    row(
        &webhook.name,
        vec![
            json!(url),
            json!(events),
            json!(paused),
            time(webhook.failing_since_time),
            optional(&webhook.pause_reason),
        ],
    )
}

fn delivery_record(delivery: WebhookDelivery) -> Vec<Value> {
    let state = word(delivery.state().as_str_name());
    let event = delivery.event.unwrap_or_default();
    let id = json!(access_output::id(&delivery.name));
    let next = time(delivery.next_attempt_time);
    vec![id, time(event.time), json!(event.room), json!(event.r#type), state, json!(delivery.attempt_count), next]
}

fn attempt_record(attempt: &WebhookAttempt) -> Vec<Value> {
    let duration_ms = attempt.duration.as_ref().and_then(ms_of_duration);
    vec![time(attempt.start_time), json!(duration_ms), json!(attempt.status), optional(&attempt.error)]
}
