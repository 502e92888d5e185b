//! Handlers of the methods that send recorded events again.

use conclave_edge::{ServiceContext, Transaction, refusal};
use conclave_proto::status::ApiError;
use conclave_proto::v1::webhook_delivery::State;
use conclave_proto::v1::{self, ErrorReason, ListEntriesRequest, Webhook, WebhookDelivery};
use conclave_records::fields::{invalid, ms_of, time_of};
use conclave_records::{Result, Versioned, put};
use prost::Message;

use super::deliver::{FAILURE_RETENTION, Input};
use super::service::{find, find_delivery, may_read};
use super::{deliveries_prefix, events, makers, open};

/// So many deliveries with all their attempts fit one commit.
const PAGE_SIZE: u32 = 10;
const PAGES_PER_CALL: usize = 100;

pub async fn one(ctx: ServiceContext, request: v1::RedeliverWebhookRequest) -> Result<v1::RedeliverWebhookResponse> {
    let (webhook, delivery) = find_delivery(&ctx, &request.name).await?;
    let mut transaction = Transaction::default();
    let delivery = plan(&mut transaction, &webhook, delivery, ctx.edge.now_ms());
    if !open(&ctx.edge, ctx.project()).commit(transaction).await? {
        return Err(refusal(ApiError::new(
            ErrorReason::ConditionFailed,
            "the delivery has just changed: read it again",
        )));
    }
    Ok(v1::RedeliverWebhookResponse { delivery: Some(delivery) })
}

pub async fn since(ctx: ServiceContext, request: v1::RecoverWebhookRequest) -> Result<v1::RecoverWebhookResponse> {
    let start_ms = ms_of(Some(request.start_time.unwrap_or_default()))
        .ok_or_else(|| invalid("start_time", "must be after 1970"))?;
    let webhook = makers::shown(&ctx, find(&ctx, &request.name).await?.value).await?;
    if webhook.settings.as_ref().is_some_and(|settings| settings.paused) {
        return Err(refusal(ApiError::new(ErrorReason::ConditionFailed, "the webhook is paused: resume it first")));
    }
    let store = open(&ctx.edge, ctx.project());
    let prefix = deliveries_prefix(&webhook.uid);
    let mut list = ListEntriesRequest {
        parent: store.room.path(),
        start_key: format!("{prefix}{}", events::delivery_bound(start_ms)),
        prefix,
        page_size: PAGE_SIZE,
        page_token: request.page_token,
        reverse: true,
        ..Default::default()
    };
    let is_selected = |delivery: &WebhookDelivery| {
        let state = delivery.state();
        (state == State::Failed || (state == State::Succeeded && request.include_succeeded)) && may_read(&ctx, delivery)
    };
    let mut redelivered_count = 0;
    for _ in 0..PAGES_PER_CALL {
        let page = store.room.call(list.clone()).await?;
        let mut transaction = Transaction::default();
        for entry in page.entries {
            if let Some(value) = WebhookDelivery::decode(entry.value).ok().filter(is_selected) {
                plan(&mut transaction, &webhook, Versioned { value, revision: entry.revision }, ctx.edge.now_ms());
            }
        }
        let count = transaction.conditions.len() as u64;
        // After a conflict, the same page is read again.
        if store.commit(transaction).await? {
            redelivered_count += count;
            list.page_token = page.next_page_token;
            if list.page_token.is_empty() {
                break;
            }
        }
    }
    Ok(v1::RecoverWebhookResponse { redelivered_count, next_page_token: list.page_token })
}

fn plan(
    transaction: &mut Transaction,
    webhook: &Webhook,
    stored: Versioned<WebhookDelivery>,
    now_ms: u64,
) -> WebhookDelivery {
    let delivery =
        WebhookDelivery { state: State::Pending.into(), next_attempt_time: Some(time_of(now_ms)), ..stored.value };
    let input =
        Input::new(webhook, events::from_message(delivery.event.clone().unwrap_or_default()), delivery.attempt_count);
    transaction.require(&input.key(), stored.revision);
    put(transaction, &input.key(), &delivery, Some(FAILURE_RETENTION));
    transaction.send_job(input.job());
    delivery
}
