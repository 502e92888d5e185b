//! Logs the requests to incoming webhooks, and replays them. The entries of the system room `arrivals` all expire:
//!
//! ```text
//! arrivals/{uid}/{id}       WebhookArrival; the newest sorts first
//! bodies/{uid}/{id}/{part}  a part of a verified request's body
//! ```

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use conclave_edge::history::{History, Log};
use conclave_edge::{Edge, ServiceContext, Transaction, last_path_segment, refusal};
use conclave_proto::status::ApiError;
use conclave_proto::v1::{self, ErrorReason, IncomingWebhook, PutEntryRequest, WebhookArrival};
use conclave_records::fields::{check_queue, invalid, ms_of, time_of};
use conclave_records::{Collection, Result, Store, put, rooms};
use uuid::Uuid;

use super::enqueue::enqueue;
use super::{INCOMING, open};

static ARRIVALS: Collection = Collection { segment: "arrivals", purpose: "arrivals", noun: "arrival", limit: u64::MAX };
/// No quota covers the log, because it must also hold what a quota has refused.
static HISTORY: History = History {
    trim: |room| room.drop_oldest(&[Log::Grouped("arrivals/"), Log::Grouped("bodies/")]),
    max_bytes: Some(256 << 20),
};
const KEPT_FOR: Duration = Duration::from_hours(7 * 24);
const PART_BYTES: usize = 256 << 10;
const MAX_READ_BYTES: usize = 2 << 20;

/// The log of one webhook.
pub struct Arrivals {
    store: Store<WebhookArrival>,
    uid: String,
}

pub fn new_name(edge: &Edge, webhook: &IncomingWebhook) -> String {
    let micros = edge.now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default().as_micros() as u64;
    format!("{}/arrivals/{:016x}{:08x}", webhook.name, !micros, Uuid::new_v4().as_fields().0)
}

impl Arrivals {
    pub fn of(edge: &Edge, project: &str, webhook: &IncomingWebhook) -> Arrivals {
        Arrivals { store: Store::open(edge, project, &ARRIVALS).with_history(&HISTORY), uid: webhook.uid.clone() }
    }

    /// Writes the record with the last part of its body, so that a listed arrival is complete.
    pub async fn add(&self, arrival: &WebhookArrival, body: &Bytes) -> Result<()> {
        let mut transaction = Transaction::default();
        for (number, part) in body.chunks(PART_BYTES).enumerate() {
            self.store.commit(std::mem::take(&mut transaction)).await?;
            let entry =
                PutEntryRequest { value: body.slice_ref(part), ttl: KEPT_FOR.try_into().ok(), ..Default::default() };
            transaction.put_entry(&self.part_key(arrival, number), entry);
        }
        let age_ms = self.store.room.actor.edge.now_ms().saturating_sub(ms_of(arrival.receive_time).unwrap_or(0));
        put(
            &mut transaction,
            &self.key(&arrival.name),
            arrival,
            Some(KEPT_FOR.saturating_sub(Duration::from_millis(age_ms))),
        );
        self.store.commit(transaction).await.map(drop)
    }

    pub async fn clear(&self) -> Result<()> {
        self.store.room.delete_prefix(self.key("")).await?;
        self.store.room.delete_prefix(format!("bodies/{}/", self.uid)).await
    }

    async fn body(&self, arrival: &WebhookArrival, range: Range<usize>) -> Result<Bytes> {
        let dropped = || {
            refusal(ApiError::new(
                ErrorReason::RecordNotFound,
                "newer requests have replaced the body: let the sender repeat it",
            ))
        };
        let mut body = Vec::new();
        for number in range.start / PART_BYTES..range.end.div_ceil(PART_BYTES) {
            body.extend_from_slice(
                &self.store.room.entry(&self.part_key(arrival, number)).await?.ok_or_else(dropped)?.value,
            );
        }
        let wanted = body.get(range.start % PART_BYTES..).and_then(|rest| rest.get(..range.len()));
        wanted.map(Bytes::copy_from_slice).ok_or_else(dropped)
    }

    fn key(&self, name: &str) -> String {
        format!("arrivals/{}/{}", self.uid, last_path_segment(name))
    }

    fn part_key(&self, arrival: &WebhookArrival, number: usize) -> String {
        format!("bodies/{}/{}/{number}", self.uid, last_path_segment(&arrival.name))
    }
}

pub async fn list(
    ctx: ServiceContext,
    request: v1::ListWebhookArrivalsRequest,
) -> Result<v1::ListWebhookArrivalsResponse> {
    let log = Arrivals::of(&ctx.edge, ctx.project(), &find_webhook(&ctx, &request.parent).await?);
    log.store.room.prepare().await?;
    let (mut arrivals, next_page_token) =
        log.store.read_page::<WebhookArrival>(log.key(""), request.page_size, request.page_token).await?;
    arrivals.iter_mut().for_each(|arrival| arrival.headers.clear());
    Ok(v1::ListWebhookArrivalsResponse { arrivals, next_page_token })
}

pub async fn get(ctx: ServiceContext, request: v1::GetWebhookArrivalRequest) -> Result<v1::GetWebhookArrivalResponse> {
    let (_, log, arrival) = find(&ctx, &request.name).await?;
    let size = if arrival.verified { arrival.size_bytes } else { 0 };
    if request.offset > size {
        return Err(invalid("offset", &format!("must be at most {size}, the size of the kept body")));
    }
    let start = request.offset as usize;
    let body = log.body(&arrival, start..(start + MAX_READ_BYTES).min(size as usize)).await?;
    Ok(v1::GetWebhookArrivalResponse { arrival: Some(arrival), body })
}

pub async fn replay(
    ctx: ServiceContext,
    request: v1::ReplayWebhookArrivalRequest,
) -> Result<v1::ReplayWebhookArrivalResponse> {
    let (webhook, log, mut arrival) = find(&ctx, &request.name).await?;
    check_queue(&ctx, webhook.settings.as_ref().map_or("", |settings| &settings.queue))?;
    if !arrival.verified {
        return Err(invalid("name", "must be an arrival that was verified; only its sender can repeat this one"));
    }
    let body = log.body(&arrival, 0..arrival.size_bytes as usize).await?;
    arrival.replay_time = Some(time_of(ctx.edge.now_ms()));
    Box::pin(enqueue(&open(&ctx.edge, ctx.project()), &webhook, &arrival, body)).await?;
    // The item is safe, and an error would only make the caller repeat it.
    let _ = log.add(&arrival, &Bytes::new()).await;
    Ok(v1::ReplayWebhookArrivalResponse { arrival: Some(arrival) })
}

/// Reads an arrival for a caller that could have read its item.
async fn find(ctx: &ServiceContext, name: &str) -> Result<(IncomingWebhook, Arrivals, WebhookArrival)> {
    let rule = "must be rooms/{room}/incomingWebhooks/{webhook}/arrivals/{arrival}";
    let webhook = find_webhook(ctx, name.rsplit_once("/arrivals/").ok_or_else(|| invalid("name", rule))?.0).await?;
    let log = Arrivals::of(&ctx.edge, ctx.project(), &webhook);
    let arrival: WebhookArrival = log.store.read(&log.key(name)).await?.ok_or_else(|| ARRIVALS.not_found())?.value;
    if !ctx.claims.rights.admin && !arrival.queue.parse().is_ok_and(|queue| ctx.claims.rights.may_read_queue(&queue)) {
        return Err(refusal(ApiError::scope_missing("queues.read")));
    }
    Ok((webhook, log, arrival))
}

/// The log of a deleted room is not for the room that has its name now.
async fn find_webhook(ctx: &ServiceContext, name: &str) -> Result<IncomingWebhook> {
    let webhook = open(&ctx.edge, ctx.project()).find(name).await?.value;
    let room = rooms::find(&ctx.actor(), INCOMING.parse(name)?.room, &webhook.room_uid).await?;
    room.map(|_| webhook).ok_or_else(|| INCOMING.not_found())
}
