//! Handlers of `IncomingWebhookService`. Gateways [`receive`] the requests, [`verify`] and [`enqueue`] them, and log
//! them as [`arrivals`].
//!
//! The entries of a project's system room `incoming-webhooks` must survive upgrades:
//!
//! ```text
//! rooms/{room}/incomingWebhooks/{id}  IncomingWebhook
//! seen/{hash}                         empty, with a time to live; marks an event that is in its queue
//! ```

mod arrivals;
mod enqueue;
mod headers;
pub mod receive;
pub mod trash;
pub mod verify;

use std::time::Duration;

use conclave_edge::history::{History, Log};
use conclave_edge::{Edge, ServiceContext, Services, Transaction};
use conclave_proto::v1::incoming_webhook_settings::Sender;
use conclave_proto::v1::{self, IncomingWebhook, IncomingWebhookSettings};
use conclave_records::fields::{check_labels, check_queue, invalid, time_of, unknown_path};
use conclave_records::restore::Transfer;
use conclave_records::trash::give_way;
use conclave_records::{Collection, Name, Result, Store, etag, mask, rooms};
use conclave_types::FeatureLevel;
use conclave_types::limits::MAX_SECRETS;
use conclave_worker::{Attempt, JobKind, Next, Worker};
use uuid::Uuid;

use crate::SERVICE;
use crate::secrets::{self, Form};

static INCOMING: Collection = Collection {
    segment: "incomingWebhooks",
    purpose: "incoming-webhooks",
    noun: "incoming webhook",
    limit: MAX_SECRETS as u64,
};
static HISTORY: History = History { trim: |room| room.drop_oldest(&[Log::Hashed("seen/")]), max_bytes: None };
const CLEAN: JobKind = JobKind { name: "incoming-webhook-cleanup", concurrency: 32, timeout: Duration::from_secs(600) };

pub fn add_methods(services: &mut Services) {
    services.add(SERVICE, create);
    services.add(SERVICE, get);
    services.add(SERVICE, list);
    services.add(SERVICE, update);
    services.add(SERVICE, delete);
    services.add(SERVICE, arrivals::list);
    services.add(SERVICE, arrivals::get);
    services.add(SERVICE, arrivals::replay);
}

pub fn add_jobs(worker: &mut Worker) {
    rooms::send_job_on_erasure(worker, CLEAN.name);
    worker.handle(CLEAN, clean);
}

pub async fn restore(transfer: &mut Transfer) -> Result<()> {
    let [from, to] = [transfer.from.clone(), transfer.to.clone()];
    let [source, target] = [&from, &to].map(|place| place.store::<IncomingWebhook>(&INCOMING));
    for saved in source.select(&from.path(), |saved| (saved.room_uid == from.room_uid).then_some(saved)).await? {
        let name = transfer.rename(&saved.name);
        let uid = secrets::restored_uid(&saved.uid, &to);
        let mut webhook = IncomingWebhook {
            path: format!("/hooks/{}/{}/{}", to.project, to.room, INCOMING.parse(&name)?.id),
            name,
            uid,
            room_uid: to.room_uid.clone(),
            ..saved.clone()
        };
        webhook.settings.get_or_insert_default().paused = true;
        match target.get(&webhook.name).await?.map(|found| found.value) {
            Some(former) if former.room_uid != to.room_uid => {
                give_way::<trash::IncomingWebhooks>(&to.edge, &to.project, &to.room, &former.room_uid).await?;
            }
            Some(_) => continue,
            None => {}
        }
        let creation = target.create(&webhook.name, &webhook, Transaction::default());
        let created = secrets::restore_with((&source.room, &saved.uid), (&target.room, &webhook.uid), creation).await;
        transfer.note(INCOMING.noun, &webhook.name, created)?;
    }
    Ok(())
}

async fn create(
    ctx: ServiceContext,
    request: v1::CreateIncomingWebhookRequest,
) -> Result<v1::CreateIncomingWebhookResponse> {
    let Name { room, id } = INCOMING.parse(&request.name)?;
    let settings = request.settings.unwrap_or_default();
    let secret = secrets::choose(request.secret, check(&ctx, &settings)?)?;
    let webhook = IncomingWebhook {
        name: request.name.clone(),
        uid: Uuid::new_v4().to_string(),
        room_uid: rooms::get(&ctx.actor(), room).await?.uid,
        create_time: Some(time_of(ctx.edge.now_ms())),
        settings: Some(settings),
        creator: ctx.claims.participant.to_string(),
        etag: String::new(),
        path: format!("/hooks/{}/{room}/{id}", ctx.project()),
    };
    let store = open(&ctx.edge, ctx.project());
    store.create(&webhook.name, &webhook, Transaction::default()).await?;
    secrets::put(&store.room, &webhook.uid, &secret).await?;
    Ok(v1::CreateIncomingWebhookResponse { incoming_webhook: Some(with_etag(webhook)), secret })
}

async fn get(ctx: ServiceContext, request: v1::GetIncomingWebhookRequest) -> Result<v1::GetIncomingWebhookResponse> {
    let webhook = open(&ctx.edge, ctx.project()).find(&request.name).await?.value;
    Ok(v1::GetIncomingWebhookResponse { incoming_webhook: Some(with_etag(webhook)) })
}

async fn list(
    ctx: ServiceContext,
    request: v1::ListIncomingWebhooksRequest,
) -> Result<v1::ListIncomingWebhooksResponse> {
    let store = open(&ctx.edge, ctx.project());
    let (webhooks, next_page_token) = store.list(&request.parent, request.page_size, request.page_token).await?;
    Ok(v1::ListIncomingWebhooksResponse {
        incoming_webhooks: webhooks.into_iter().map(with_etag).collect(),
        next_page_token,
    })
}

async fn update(
    ctx: ServiceContext,
    request: v1::UpdateIncomingWebhookRequest,
) -> Result<v1::UpdateIncomingWebhookResponse> {
    let (new, paths) = mask::changes(request.settings, request.update_mask.as_ref(), |new| {
        [
            ("queue", !new.queue.is_empty()),
            ("paused", new.paused),
            ("annotations", !new.annotations.is_empty()),
            ("sender", new.sender != 0),
        ]
    })?;
    let change = |webhook: &mut IncomingWebhook, _: &mut Transaction| -> Result<()> {
        etag::check(&request.etag, &etag_of(webhook))?;
        let settings = webhook.settings.get_or_insert_default();
        for path in &paths {
            match *path {
                "sender" if new.sender == settings.sender => {}
                "queue" => settings.queue.clone_from(&new.queue),
                "paused" => settings.paused = new.paused,
                "annotations" => settings.annotations.clone_from(&new.annotations),
                other => return Err(unknown_path(other)),
            }
        }
        secrets::check(&request.secret, check(&ctx, settings)?)
    };
    let store = open(&ctx.edge, ctx.project());
    let webhook = store.change(&request.name, store.find(&request.name).await?, &change).await?;
    secrets::put(&store.room, &webhook.uid, &request.secret).await?;
    Ok(v1::UpdateIncomingWebhookResponse { incoming_webhook: Some(with_etag(webhook)) })
}

async fn delete(
    ctx: ServiceContext,
    request: v1::DeleteIncomingWebhookRequest,
) -> Result<v1::DeleteIncomingWebhookResponse> {
    let store = open(&ctx.edge, ctx.project());
    remove(&store, &store.find(&request.name).await?.value, &request.etag).await?;
    Ok(v1::DeleteIncomingWebhookResponse {})
}

async fn clean(Attempt { edge, job, .. }: Attempt) -> Result<Next> {
    let room_uid: String = job.input()?;
    let store = open(&edge, &job.project);
    for webhook in store.select(&job.key, |webhook| (webhook.room_uid == room_uid).then_some(webhook)).await? {
        remove(&store, &webhook, "").await?;
    }
    Ok(Next::Done)
}

async fn remove(store: &Store<IncomingWebhook>, webhook: &IncomingWebhook, required_etag: &str) -> Result<()> {
    let plan = |current: &IncomingWebhook| {
        etag::check(required_etag, &etag_of(current))?;
        Ok((current.uid == webhook.uid).then(Transaction::default))
    };
    secrets::delete_with(&store.room, &webhook.uid, required_etag, store.delete_checked(&webhook.name, &plan)).await?;
    // After a failure, the arrivals expire.
    let _ = arrivals::Arrivals::of(&store.room.actor.edge, &store.room.actor.project, webhook).clear().await;
    Ok(())
}

/// Checks the settings, and returns the form of their sender's secrets.
fn check(ctx: &ServiceContext, settings: &IncomingWebhookSettings) -> Result<Form> {
    check_queue(ctx, &settings.queue)?;
    check_labels("settings.annotations", &settings.annotations)?;
    match settings.sender() {
        Sender::Unspecified => {
            Err(invalid("settings.sender", "must be STANDARD, GITHUB, STRIPE, SLACK, META, MICROSOFT_GRAPH or BEARER"))
        }
        Sender::Standard => Ok(Form::Standard),
        Sender::Github | Sender::Stripe | Sender::Slack | Sender::Bearer => Ok(Form::Text),
        Sender::Meta | Sender::MicrosoftGraph => ctx.require_level(FeatureLevel(5), "this sender").map(|()| Form::Text),
    }
}

fn etag_of(webhook: &IncomingWebhook) -> String {
    etag::of(&webhook.uid, webhook.settings.as_ref())
}

fn with_etag(webhook: IncomingWebhook) -> IncomingWebhook {
    IncomingWebhook { etag: etag_of(&webhook), ..webhook }
}

fn open(edge: &Edge, project: &str) -> Store<IncomingWebhook> {
    Store::open(edge, project, &INCOMING).with_history(&HISTORY)
}
