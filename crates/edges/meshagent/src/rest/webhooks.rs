//! Translates a project's webhooks. They are native webhooks for all rooms, in MeshAgent's format.

use conclave_edge::{Actor, last_path_segment};
use conclave_proto::v1::{self, MeshAgentFormat, Webhook, WebhookSettings};
use futures::FutureExt;
use serde::Deserialize;
use serde_json::{Value, json};
use uuid::Uuid;

use super::{DELETE, GET, POST, PUT, Request, Result, Route};

pub const ROUTES: &[Route] = &[
    (POST, "webhooks", "webhooks.create", |request| create(request).boxed()),
    (GET, "webhooks", "webhooks.list", |request| list(request).boxed()),
    (GET, "webhooks/{id}", "webhooks.get", |request| get(request).boxed()),
    (PUT, "webhooks/{id}", "webhooks.update", |request| update(request).boxed()),
    (DELETE, "webhooks/{id}", "webhooks.delete", |request| delete(request).boxed()),
];

const PREFIX: &str = "rooms/-/webhooks/";
/// An update also resumes a paused webhook, because MeshAgent's clients have no other way.
const UPDATED: [&str; 5] = ["url", "events", "paused", "annotations", "meshagent"];

#[derive(Deserialize)]
struct Fields {
    name: String,
    description: Option<String>,
    url: String,
    events: Vec<String>,
    action: Option<String>,
    payload: Option<Value>,
    secret: Option<String>,
}

/// Acts so that a webhook is paused when the caller's key is revoked. What an operator makes belongs to the project.
fn maker(request: &Request) -> Actor {
    let caller = &request.account.caller;
    if caller.operator { request.actor() } else { caller.actor() }
}

async fn create(request: &Request) -> Result<Value> {
    let (settings, secret) = settings_and_secret(request)?;
    let name = format!("{PREFIX}{}", Uuid::new_v4());
    let created = maker(request)
        .call(v1::CreateWebhookRequest { name, settings: Some(settings), secret, ..Default::default() })
        .await?;
    let mut description = describe(created.webhook.unwrap_or_default());
    description["secret"] = json!(created.secret);
    Ok(description)
}

/// Lists all webhooks, whose number the cluster limits.
async fn list(request: &Request) -> Result<Value> {
    let mut webhooks = Vec::new();
    let mut listing = v1::ListWebhooksRequest { parent: "rooms/-".into(), ..Default::default() };
    loop {
        let page = request.actor().call(listing.clone()).await?;
        webhooks.extend(page.webhooks.into_iter().filter(is_shown).map(describe));
        if page.next_page_token.is_empty() {
            return Ok(json!({"webhooks": webhooks}));
        }
        listing.page_token = page.next_page_token;
    }
}

async fn get(request: &Request) -> Result<Value> {
    let found = request.actor().call(v1::GetWebhookRequest { name: resource(request) }).await?;
    Ok(describe(found.webhook.unwrap_or_default()))
}

async fn update(request: &Request) -> Result<Value> {
    let (settings, secret) = settings_and_secret(request)?;
    let name = resource(request);
    let mut update =
        v1::UpdateWebhookRequest { name, settings: Some(settings), update_mask: None, secret, ..Default::default() };
    update.update_mask.get_or_insert_default().paths = UPDATED.map(String::from).into();
    Ok(describe(maker(request).call(update).await?.webhook.unwrap_or_default()))
}

async fn delete(request: &Request) -> Result<Value> {
    request.actor().call(v1::DeleteWebhookRequest { name: resource(request), ..Default::default() }).await?;
    Ok(json!({}))
}

fn settings_and_secret(request: &Request) -> Result<(WebhookSettings, String)> {
    let Fields { name, description, url, events, action, payload, secret } = request.json()?;
    let format = MeshAgentFormat {
        rooms_url: request.base_url().replacen("http", "ws", 1) + "/rooms/",
        action: action.unwrap_or_default(),
        // The SDK's default is an empty text.
        extra_data: payload.filter(|data| data.as_str() != Some("")).map(|data| data.to_string()).unwrap_or_default(),
    };
    let annotations = [("name".to_owned(), name), ("description".to_owned(), description.unwrap_or_default())].into();
    let settings = WebhookSettings { url, events, paused: false, annotations, meshagent: Some(format) };
    Ok((settings, secret.unwrap_or_default()))
}

fn is_shown(webhook: &Webhook) -> bool {
    webhook.name.starts_with(PREFIX) && webhook.settings.as_ref().is_some_and(|settings| settings.meshagent.is_some())
}

fn describe(webhook: Webhook) -> Value {
    let settings = webhook.settings.unwrap_or_default();
    let format = settings.meshagent.unwrap_or_default();
    json!({
        "id": last_path_segment(&webhook.name),
        "name": settings.annotations.get("name"),
        "description": settings.annotations.get("description"),
        "url": settings.url,
        "events": settings.events,
        "action": format.action,
        "payload": serde_json::from_str::<Value>(&format.extra_data).ok(),
    })
}

fn resource(request: &Request) -> String {
    format!("{PREFIX}{}", request.parameter("id"))
}
