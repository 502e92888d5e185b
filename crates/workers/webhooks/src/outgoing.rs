//! Outgoing webhooks: turns [`events`] into jobs that [`deliver`] them, each with one [`post`].
//!
//! The entries of a project's system room `webhooks` must survive upgrades:
//!
//! ```text
//! rooms/{room}/webhooks/{id}    Webhook
//! deliveries/{uid}/{delivery}   WebhookDelivery, with a time to live; the newest event sorts first
//! ```

mod credentials;
pub mod deliver;
mod events;
pub mod makers;
mod meshagent;
mod post;
mod redeliver;
mod room_call;
pub mod service;
pub mod trash;

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use conclave_edge::history::{History, Log};
use conclave_edge::{Edge, Transaction};
use conclave_proto::v1::Webhook;
use conclave_records::restore::Transfer;
use conclave_records::trash::give_way;
use conclave_records::{Collection, Result, Store, etag, rooms};
use conclave_worker::{Attempt, Dispatch, Event, Job, JobKind, Next, Worker};

use crate::secrets;
use deliver::{DELIVER, Input, Options, RETRY};

static WEBHOOKS: Collection = Collection { segment: "webhooks", purpose: "webhooks", noun: "webhook", limit: 100 };
static HISTORY: History = History { trim: |room| room.drop_oldest(&[Log::Grouped("deliveries/")]), max_bytes: None };
/// Time for which a webhook outlasts its room.
const AFTERLIFE: Duration = Duration::from_hours(7 * 24);
const CLEAN: JobKind = JobKind { name: "webhook-cleanup", concurrency: 8, timeout: Duration::from_secs(60) };

pub fn add_jobs(worker: &mut Worker, options: Options) {
    let options = Arc::new(options);
    worker.listen(listen);
    worker.handle(DELIVER, move |attempt| deliver::attempt(attempt, options.clone()));
    worker.handle(RETRY, |attempt| ready(Ok(Next::Job(deliver::in_lane(attempt.job)))));
    worker.handle(CLEAN, clean);
}

pub async fn restore(transfer: &mut Transfer) -> Result<()> {
    let [from, to] = [transfer.from.clone(), transfer.to.clone()];
    let [source, target] = [&from, &to].map(|place| place.store::<Webhook>(&WEBHOOKS));
    for saved in source.select(&from.path(), |saved| (saved.room_uid == from.room_uid).then_some(saved)).await? {
        let name = transfer.rename(&saved.name);
        let uid = secrets::restored_uid(&saved.uid, &to);
        let mut webhook = Webhook {
            failing_since_time: None,
            retry_after_time: None,
            previous_secret_expire_time: None,
            name,
            uid,
            room_uid: to.room_uid.clone(),
            ..saved.clone()
        };
        webhook.settings.get_or_insert_default().paused = true;
        match target.get(&webhook.name).await?.map(|found| found.value) {
            Some(former) if former.room_uid != to.room_uid => {
                give_way::<trash::Webhooks>(&to.edge, &to.project, &to.room, &former.room_uid).await?;
            }
            Some(_) => continue,
            None => {}
        }
        credentials::restore((&source.room, &saved), (&target.room, &webhook)).await?;
        let creation = target.create(&webhook.name, &webhook, Transaction::default());
        let created = secrets::restore_with((&source.room, &saved.uid), (&target.room, &webhook.uid), creation).await;
        transfer.note(WEBHOOKS.noun, &webhook.name, created)?;
    }
    Ok(())
}

pub fn open(edge: &Edge, project: &str) -> Store<Webhook> {
    Store::open(edge, project, &WEBHOOKS).with_history(&HISTORY)
}

fn etag_of(webhook: &Webhook) -> String {
    etag::of(&webhook.uid, webhook.settings.as_ref())
}

fn with_etag(webhook: Webhook) -> Webhook {
    Webhook { etag: etag_of(&webhook), ..webhook }
}

fn deliveries_prefix(uid: &str) -> String {
    format!("deliveries/{uid}/")
}

/// Reads the webhooks once for each project in the batch. A cache would lose the first events of a new webhook.
async fn listen(edge: Edge, batch: Arc<[Event]>) -> Result<Vec<Dispatch>> {
    let mut projects = BTreeMap::<String, Vec<Webhook>>::new();
    let mut dispatches = Vec::new();
    for event in batch.iter() {
        if !events::TYPES.contains(&event.kind.as_str()) {
            continue;
        }
        if !projects.contains_key(&event.project) {
            let webhooks = open(&edge, &event.project).select("rooms/-", Some).await?;
            projects.insert(event.project.clone(), webhooks);
        }
        let jobs = projects[&event.project].iter().flat_map(|webhook| jobs(webhook, event));
        dispatches.extend(jobs.map(|job| Dispatch { cause: event.id.clone(), job }));
    }
    Ok(dispatches)
}

fn jobs(webhook: &Webhook, event: &Event) -> Vec<Job> {
    let mut jobs = Vec::new();
    // A room's own webhooks come back paused, and end with its purge.
    let is_for_project = [rooms::RESTORED, rooms::PURGED].contains(&event.kind.as_str());
    if events::is_wanted(webhook, event) && (webhook.room_uid.is_empty() || !is_for_project) {
        jobs.push(Input::new(webhook, event.clone(), 0).job());
    }
    if rooms::is_erased(event) && event.room_uid == webhook.room_uid {
        // The webhook stays until the room's last events have had their retries, unless it had that time in the trash.
        let due_ms = if event.kind == rooms::DELETED { event.time_ms + AFTERLIFE.as_millis() as u64 } else { 0 };
        jobs.push(Job::new(CLEAN.name, &event.project, &webhook.name, &webhook.uid).due_at(due_ms));
        // Until then it may give way to another webhook.
        let erasure = conclave_records::trash::job(event).filter(|_| due_ms > 0);
        jobs.extend(erasure.map(|job| Job { key: webhook.name.clone(), ordered: false, due_ms, ..job }));
    }
    jobs
}

async fn clean(Attempt { edge, job, .. }: Attempt) -> Result<Next> {
    let store = open(&edge, &job.project);
    if store.get(&job.key).await?.is_some() {
        remove(&store, &job.key, &job.input::<String>()?, "").await?;
    }
    Ok(Next::Done)
}

async fn remove(store: &Store<Webhook>, name: &str, uid: &str, required_etag: &str) -> Result<()> {
    let plan = |current: &Webhook| {
        etag::check(required_etag, &etag_of(current))?;
        Ok((current.uid == uid).then(Transaction::default))
    };
    secrets::delete_with(&store.room, uid, required_etag, store.delete_checked(name, &plan)).await?;
    credentials::delete(&store.room, uid).await
}
