//! Handlers of `WebhookService`.

use conclave_edge::{ServiceContext, Services, Transaction, last_path_segment, refusal};
use conclave_proto::status::ApiError;

use conclave_proto::v1::{self, ErrorReason, Webhook, WebhookDelivery, WebhookSettings};
use conclave_records::fields::{check_labels, check_size, invalid, time_of, unknown_path};
use conclave_records::trash::give_way;
use conclave_records::{ALL_ROOMS, Result, Versioned, etag, mask, rooms};
use serde_json::{Map, Value};
use uuid::Uuid;

use super::post::{MAX_URL_BYTES, check_url};
use super::trash::Webhooks;
use super::{
    WEBHOOKS, credentials, deliveries_prefix, etag_of, events, makers, open, redeliver, remove, room_call, with_etag,
};
use crate::SERVICE;
use crate::secrets::{self, Form};

const MAX_ACTION_BYTES: usize = 256;
const MAX_EXTRA_DATA_BYTES: usize = 4 << 10;

pub fn add_methods(services: &mut Services) {
    services.add(SERVICE, create);
    services.add(SERVICE, get);
    services.add(SERVICE, list);
    services.add(SERVICE, update);
    services.add(SERVICE, delete);
    services.add(SERVICE, list_deliveries);
    services.add(SERVICE, get_delivery);
    services.add(SERVICE, redeliver::one);
    services.add(SERVICE, redeliver::since);
    room_call::add_method(services);
}

/// Parses a field that holds a JSON object or nothing.
pub fn json_object(field: &str, limit_bytes: usize, text: &str) -> Result<Map<String, Value>> {
    check_size(field, limit_bytes, text.len())?;
    serde_json::from_str(if text.is_empty() { "{}" } else { text }).map_err(|_| invalid(field, "must be a JSON object"))
}

async fn create(ctx: ServiceContext, request: v1::CreateWebhookRequest) -> Result<v1::CreateWebhookResponse> {
    let room = WEBHOOKS.parse(&request.name)?.room;
    let settings = request.settings.unwrap_or_default();
    check_url(&ctx.edge, "settings.url", &settings.url)?;
    check(&settings)?;
    let secret = secrets::choose(request.secret, secret_form(&settings))?;
    let room_uid = if room == ALL_ROOMS { String::new() } else { rooms::get(&ctx.actor(), room).await?.uid };
    let mut webhook = Webhook {
        name: request.name.clone(),
        uid: Uuid::new_v4().to_string(),
        room_uid,
        create_time: Some(time_of(ctx.edge.now_ms())),
        settings: Some(settings),
        creator: ctx.claims.participant.to_string(),
        scopes: scopes_of(&ctx),
        sends_authorization: credentials::check_authorization(&ctx, &request.authorization)?,
        ..Default::default()
    };
    makers::record(&ctx, &mut webhook);
    let store = open(&ctx.edge, ctx.project());
    // The webhook of a deleted room gives way to one of the room that has its name now.
    if let Some(Versioned { value: former, .. }) = store.get(&webhook.name).await?
        && former.room_uid != webhook.room_uid
        && rooms::find(&ctx.actor(), room, &former.room_uid).await?.is_none()
    {
        give_way::<Webhooks>(&ctx.edge, ctx.project(), room, &former.room_uid).await?;
    }
    store.create(&webhook.name, &webhook, Transaction::default()).await?;
    credentials::store(&store.room, &webhook, &secret, webhook.sends_authorization.then_some(&request.authorization))
        .await?;
    Ok(v1::CreateWebhookResponse { webhook: Some(with_etag(webhook)), secret })
}

async fn get(ctx: ServiceContext, request: v1::GetWebhookRequest) -> Result<v1::GetWebhookResponse> {
    Ok(v1::GetWebhookResponse { webhook: Some(makers::shown(&ctx, find(&ctx, &request.name).await?.value).await?) })
}

async fn list(ctx: ServiceContext, request: v1::ListWebhooksRequest) -> Result<v1::ListWebhooksResponse> {
    let store = open(&ctx.edge, ctx.project());
    let (webhooks, next_page_token) = store.list(&request.parent, request.page_size, request.page_token).await?;
    let is_visible = rooms::visible_lives(&ctx, &last_path_segment(&request.parent)).await?;
    let visible: Vec<_> = webhooks.into_iter().filter(|webhook| is_visible(&webhook.room_uid)).collect();
    let mut webhooks = Vec::new();
    for webhook in visible {
        webhooks.push(makers::shown(&ctx, webhook).await?);
    }
    Ok(v1::ListWebhooksResponse { webhooks, next_page_token })
}

async fn update(ctx: ServiceContext, request: v1::UpdateWebhookRequest) -> Result<v1::UpdateWebhookResponse> {
    let (new, paths) = mask::changes(request.settings.clone(), request.update_mask.as_ref(), |new| {
        [
            ("url", !new.url.is_empty()),
            ("events", !new.events.is_empty()),
            ("paused", new.paused),
            ("annotations", !new.annotations.is_empty()),
            ("meshagent", new.meshagent.is_some()),
        ]
    })?;
    let found = find(&ctx, &request.name).await?;
    let resumes = paths.contains(&"paused") && !new.paused;
    let takes_over = resumes && makers::have_ended(&ctx.edge, ctx.project(), &found.value).await?;
    let change = |webhook: &mut Webhook, _: &mut Transaction| -> Result<()> {
        etag::check(&request.etag, &etag_of(webhook))?;
        let before = webhook.settings.clone().unwrap_or_default();
        let settings = webhook.settings.get_or_insert_default();
        for path in &paths {
            match *path {
                "url" => {
                    check_url(&ctx.edge, "settings.url", &new.url)?;
                    settings.url.clone_from(&new.url);
                }
                "events" => settings.events.clone_from(&new.events),
                "paused" => settings.paused = new.paused,
                "annotations" => settings.annotations.clone_from(&new.annotations),
                "meshagent" if settings.meshagent.is_some() == new.meshagent.is_some() => {
                    settings.meshagent.clone_from(&new.meshagent);
                }
                other => return Err(unknown_path(other)),
            }
        }
        if settings.url != before.url || settings.events != before.events {
            webhook.scopes = scopes_of(&ctx);
        }
        webhook.failing_since_time = None;
        webhook.retry_after_time = None;
        secrets::check(&request.secret, secret_form(settings))?;
        check(settings)?;
        if !settings.paused {
            webhook.pause_reason.clear();
        }
        if takes_over || settings.url != before.url || !webhook.makers_recorded {
            makers::record(&ctx, webhook);
        }
        credentials::plan_update(&ctx, webhook, &before.url, &request)
    };
    let store = open(&ctx.edge, ctx.project());
    let webhook = store.change(&request.name, found, &change).await?;
    credentials::store(&store.room, &webhook, &request.secret, request.authorization.as_deref()).await?;
    Ok(v1::UpdateWebhookResponse { webhook: Some(makers::shown(&ctx, webhook).await?) })
}

async fn delete(ctx: ServiceContext, request: v1::DeleteWebhookRequest) -> Result<v1::DeleteWebhookResponse> {
    let store = open(&ctx.edge, ctx.project());
    remove(&store, &request.name, &find(&ctx, &request.name).await?.value.uid, &request.etag).await?;
    Ok(v1::DeleteWebhookResponse {})
}

async fn list_deliveries(
    ctx: ServiceContext,
    request: v1::ListWebhookDeliveriesRequest,
) -> Result<v1::ListWebhookDeliveriesResponse> {
    if v1::webhook_delivery::State::try_from(request.state).is_err() {
        return Err(invalid("state", "must be a state of a delivery, or absent for all"));
    }
    let store = open(&ctx.edge, ctx.project());
    let prefix = deliveries_prefix(&find(&ctx, &request.parent).await?.value.uid);
    let (mut deliveries, next_page_token) = store.read_page(prefix, request.page_size, request.page_token).await?;
    let is_wanted = |delivery: &WebhookDelivery| request.state == 0 || delivery.state == request.state;
    deliveries.retain(|delivery| is_wanted(delivery) && may_read(&ctx, delivery));
    Ok(v1::ListWebhookDeliveriesResponse { deliveries, next_page_token })
}

async fn get_delivery(
    ctx: ServiceContext,
    request: v1::GetWebhookDeliveryRequest,
) -> Result<v1::GetWebhookDeliveryResponse> {
    let (_, delivery) = find_delivery(&ctx, &request.name).await?;
    Ok(v1::GetWebhookDeliveryResponse { delivery: Some(delivery.value) })
}

/// Reads a webhook, unless it is one of a deleted room that the caller may not see.
pub async fn find(ctx: &ServiceContext, name: &str) -> Result<Versioned<Webhook>> {
    let found = open(&ctx.edge, ctx.project()).find(name).await?;
    let is_visible = rooms::visible_lives(ctx, WEBHOOKS.parse(name)?.room).await?;
    if is_visible(&found.value.room_uid) { Ok(found) } else { Err(WEBHOOKS.not_found()) }
}

/// Returns the value of `Webhook.scopes`.
fn scopes_of(ctx: &ServiceContext) -> Vec<String> {
    if ctx.claims.rights.admin { Vec::new() } else { ctx.claims.rights.to_scopes() }
}

pub fn may_read(ctx: &ServiceContext, delivery: &WebhookDelivery) -> bool {
    events::is_readable(&ctx.claims.rights, &events::from_message(delivery.event.clone().unwrap_or_default()))
}

pub async fn find_delivery(ctx: &ServiceContext, name: &str) -> Result<(Webhook, Versioned<WebhookDelivery>)> {
    let rule = "must be rooms/{room}/webhooks/{webhook}/deliveries/{delivery}";
    let (parent, id) = name.rsplit_once("/deliveries/").ok_or_else(|| invalid("name", rule))?;
    let webhook = find(ctx, parent).await?.value;
    let delivery = open(&ctx.edge, ctx.project()).read(&(deliveries_prefix(&webhook.uid) + id)).await?;
    let delivery = delivery.filter(|delivery| may_read(ctx, &delivery.value));
    let missing = ApiError::new(ErrorReason::RecordNotFound, "the delivery was not found: list the deliveries");
    Ok((webhook, delivery.ok_or_else(|| refusal(missing))?))
}

fn check(settings: &WebhookSettings) -> Result<()> {
    events::check_patterns(settings)?;
    check_labels("settings.annotations", &settings.annotations)?;
    let Some(format) = &settings.meshagent else { return Ok(()) };
    check_size("settings.meshagent.rooms_url", MAX_URL_BYTES, format.rooms_url.len())?;
    check_size("settings.meshagent.action", MAX_ACTION_BYTES, format.action.len())?;
    json_object("settings.meshagent.extra_data", MAX_EXTRA_DATA_BYTES, &format.extra_data).map(drop)
}

fn secret_form(settings: &WebhookSettings) -> Form {
    if settings.meshagent.is_some() { Form::Text } else { Form::Standard }
}
