//! Makes one attempt at a delivery, records it, and plans the next.
//!
//! Each webhook has a few *lanes*: keys of ordered jobs, of which one runs at a time. Retries wait as delayed jobs, and
//! then return to their lane. A receiver that hangs thus holds at most [`LANES`] jobs of all workers.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use conclave_edge::{Edge, Transaction};
use conclave_proto::v1::webhook_delivery::State;
use conclave_proto::v1::{ErrorReason, Webhook, WebhookAttempt, WebhookDelivery};
use conclave_records::fields::{ms_of, time_of};
use conclave_records::{Result, Store, Versioned, put, rooms};
use conclave_worker::{Attempt, Event, Job, JobKind, Next};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::post::{Answer, Format, Post};
use super::{credentials, deliveries_prefix, events, makers, meshagent};

pub const DELIVER: JobKind =
    JobKind { name: "webhook-delivery", concurrency: 2_048, timeout: Duration::from_secs(180) };
pub const RETRY: JobKind = JobKind { name: "webhook-retry", concurrency: 128, timeout: Duration::from_secs(10) };
pub const FAILURE_RETENTION: Duration = Duration::from_secs(30 * 24 * 60 * 60);
const SUCCESS_RETENTION: Duration = Duration::from_secs(24 * 60 * 60);
const LANES: u64 = 4;
const KEPT_ATTEMPTS: usize = 20;
/// Longest time for which a lane waits without reading its webhook again, so that an update soon ends the wait.
const MAX_LANE_WAIT_MS: u64 = 30_000;
/// Time without a success after which a webhook is paused, so that its backlog does not grow for ever.
const MAX_FAILING_MS: u64 = 3 * 24 * 60 * 60 * 1_000;
/// Wait of a first attempt that shows a backlog, behind which no series of retries would end.
const BACKLOG_MS: u64 = 24 * 60 * 60 * 1_000;
/// The status with which a receiver asks for no more events.
const GONE: u32 = 410;

/// The settings of a worker's deliveries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Options {
    /// Time in which a receiver must answer; at most 2 minutes.
    pub timeout: Duration,
    /// The pause before each retry; each at most a day.
    pub retries: Vec<Duration>,
}

/// The payload of a delivery's job.
#[derive(Clone, Serialize, Deserialize)]
pub struct Input {
    webhook: String,
    uid: String,
    event: Event,
    /// The job counts only while the delivery has this `attempt_count`, so two jobs never both have a successor.
    attempt_count: u32,
    /// Number of retries that this series of attempts has used.
    retries: usize,
}

impl Input {
    /// Begins a series of attempts.
    pub fn new(webhook: &Webhook, event: Event, attempt_count: u32) -> Input {
        Input { webhook: webhook.name.clone(), uid: webhook.uid.clone(), event, attempt_count, retries: 0 }
    }

    /// Returns the job. The events of one file share a lane, and so do a room's other events.
    pub fn job(&self) -> Job {
        let path = self.event.data.get("path").map_or("", String::as_str);
        let lane = xxh3_64(format!("{}/{path}", self.event.room).as_bytes()) % LANES;
        in_lane(Job::new(DELIVER.name, &self.event.project, &format!("{}/{lane}", self.uid), self))
    }

    /// Returns the key of the delivery's record.
    pub fn key(&self) -> String {
        deliveries_prefix(&self.uid) + &events::delivery_id(&self.event)
    }
}

pub fn in_lane(job: Job) -> Job {
    Job { kind: DELIVER.name.into(), ordered: true, due_ms: 0, ..job }
}

pub async fn attempt(attempt: Attempt, options: Arc<Options>) -> Result<Next> {
    let Attempt { edge, job, .. } = attempt.clone();
    let input: Input = job.input()?;
    let store = super::open(&edge, &job.project);
    let key = input.key();
    let (webhook, delivery) = tokio::try_join!(store.get(&input.webhook), store.read::<WebhookDelivery>(&key))?;
    let Some(webhook) = webhook.filter(|webhook| webhook.value.uid == input.uid) else { return Ok(Next::Done) };
    let delivery = delivery.unwrap_or_default();
    // The record can have expired during a long outage.
    if delivery.revision != 0 && delivery.value.attempt_count != input.attempt_count {
        return Ok(Next::Done);
    }
    // A webhook of the whole project loses the events of each room in which its maker is revoked.
    let (stored, room) = (&webhook.value, &input.event.room);
    if edge.has_maker_ended(&job.project, &stored.makers, room, &stored.room_uid).await? {
        let answer = Answer::unsent(&edge, &format!("the webhook is paused: {}", makers::PAUSE_REASON));
        return store.commit(record(&input, delivery, &answer, None, edge.now_ms())).await.map(|_| Next::Done);
    }
    let was_paused = webhook.value.settings.as_ref().is_some_and(|settings| settings.paused);
    let wait_ms = ms_of(stored.retry_after_time).unwrap_or(0).saturating_sub(edge.now_ms());
    if !was_paused && wait_ms > 0 {
        return Ok(Next::Later(Duration::from_millis(wait_ms.min(MAX_LANE_WAIT_MS))));
    }
    if !was_paused && let Some(later) = attempt.wait_for_rate(&input.event.room) {
        return Ok(later);
    }
    let answer = Box::pin(send(&edge, &store, &webhook.value, &input.event, options.timeout)).await?;
    let pause = options.retries.get(input.retries).copied();
    let is_given_up = pause.is_none() || (input.attempt_count == 0 && edge.now_ms() > input.event.time_ms + BACKLOG_MS);
    let has_paused = AtomicBool::new(false);
    let note = |webhook: &mut Webhook, _: &mut Transaction| -> Result<()> {
        let is_same = webhook.uid == input.uid;
        if is_same {
            note_retry_after(webhook, &answer, edge.now_ms());
        }
        has_paused.store(is_same && note_health(webhook, &answer.attempt, is_given_up, edge.now_ms()), Relaxed);
        Ok(())
    };
    let webhook = store.change(&input.webhook, webhook, &note).await?;
    if has_paused.into_inner() {
        tracing::info!(
            project = job.project,
            webhook = webhook.name,
            reason = webhook.pause_reason,
            "webhook was paused"
        );
        edge.account(&job.project, "", "").changed_with_detail("PauseWebhook", &webhook.name, &webhook.pause_reason);
    }
    let pause = pause.filter(|_| !webhook.settings.unwrap_or_default().paused);
    match store.commit(record(&input, delivery, &answer, pause, edge.now_ms())).await {
        // A lack of space for the record must not repeat the request.
        Err(error) if error.reason == Some(ErrorReason::StateFull) && answer.attempt.error.is_empty() => Ok(Next::Done),
        // After a conflict, the job of the other writer carries on.
        committed => committed.map(|_| Next::Done),
    }
}

async fn send(
    edge: &Edge,
    store: &Store<Webhook>,
    webhook: &Webhook,
    event: &Event,
    limit: Duration,
) -> Result<Answer> {
    let Some(settings) = webhook.settings.as_ref().filter(|settings| !settings.paused) else {
        return Ok(Answer::unsent(edge, "the webhook is paused: resume it, and redeliver the event"));
    };
    if !events::is_within_scopes(webhook, event) {
        return Ok(Answer::unsent(edge, "the caller that last set the webhook's url may not read this event"));
    }
    let credentials = match Box::pin(credentials::read(&store.room, webhook)).await? {
        Ok(credentials) => credentials,
        Err(lack) => return Ok(Answer::unsent(edge, lack)),
    };
    let (format, body) = match &settings.meshagent {
        None => (Format::Standard, events::body(event)),
        Some(format) => {
            let room = rooms::find(&edge.own_actor(&event.project), &event.room, &event.room_uid).await?;
            (Format::MeshAgent, meshagent::body(format, event, meshagent::room_name(room.as_ref(), &event.room)))
        }
    };
    let size_bytes = body.len();
    let answer = Post { url: settings.url.clone(), id: events::delivery_id(event), body, format, credentials }
        .send(edge, limit)
        .await?;
    let account = edge.account(&event.project, &event.room, "");
    account.performed(1);
    account.sent(size_bytes);
    Ok(answer)
}

/// Notes the time for which a receiver has asked to be left alone. The answer of another lane does not shorten it.
fn note_retry_after(webhook: &mut Webhook, answer: &Answer, now: u64) {
    let asked = if answer.attempt.error.is_empty() { 0 } else { now + answer.retry_after.as_millis() as u64 };
    let until = asked.max(ms_of(webhook.retry_after_time).unwrap_or(0));
    webhook.retry_after_time = (until > now).then(|| time_of(until));
}

/// Notes whether a webhook is failing, and pauses it if its receiver is gone. Returns true if it has done so.
///
/// The last failure may lie days back, so only a delivery that `is_given_up` shows that the failure lasts.
fn note_health(webhook: &mut Webhook, attempt: &WebhookAttempt, is_given_up: bool, now: u64) -> bool {
    let settings = webhook.settings.get_or_insert_default();
    if attempt.error.is_empty() {
        webhook.failing_since_time = None;
    }
    if attempt.error.is_empty() || settings.paused {
        return false;
    }
    let since = ms_of(webhook.failing_since_time).unwrap_or(now);
    webhook.failing_since_time = Some(time_of(since));
    webhook.pause_reason = match attempt.status {
        GONE => "the receiver has answered 410".into(),
        _ if is_given_up && now > since + MAX_FAILING_MS => "all attempts have failed for three days".into(),
        _ => return false,
    };
    settings.paused = true;
    true
}

/// Returns the commit that records an attempt. After a failure it also sends the retry, if there is a `pause`.
fn record(
    input: &Input,
    current: Versioned<WebhookDelivery>,
    answer: &Answer,
    pause: Option<Duration>,
    now_ms: u64,
) -> Transaction {
    let mut attempts = current.value.attempts;
    attempts.push(answer.attempt.clone());
    let mut delivery = WebhookDelivery {
        name: format!("{}/deliveries/{}", input.webhook, events::delivery_id(&input.event)),
        event: Some(events::to_message(input.event.clone())),
        state: State::Failed.into(),
        attempt_count: input.attempt_count + 1,
        attempts: attempts.split_off(attempts.len().saturating_sub(KEPT_ATTEMPTS)),
        next_attempt_time: None,
    };
    let mut transaction = Transaction::default();
    if answer.attempt.error.is_empty() {
        delivery.set_state(State::Succeeded);
    } else if let Some(pause) = pause {
        let pause_ms = pause.max(answer.retry_after).as_millis() as u64;
        // Up to a tenth more spreads the retries of events that failed together.
        let due_ms = now_ms + pause_ms + xxh3_64(delivery.name.as_bytes()) % (pause_ms / 10 + 1);
        delivery.set_state(State::Pending);
        delivery.next_attempt_time = Some(time_of(due_ms));
        let next = Input { attempt_count: delivery.attempt_count, retries: input.retries + 1, ..input.clone() };
        transaction.send_job(Job { kind: RETRY.name.into(), ordered: false, due_ms, ..next.job() });
    }
    let retention = if delivery.state() == State::Succeeded { SUCCESS_RETENTION } else { FAILURE_RETENTION };
    transaction.require(&input.key(), current.revision);
    put(&mut transaction, &input.key(), &delivery, Some(retention));
    transaction
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn webhook_is_paused_by_410_or_by_three_days_without_a_success() {
        let is_paused_after = |answers: &[(u32, u64)]| {
            let mut webhook = Webhook::default();
            for &(status, now) in answers {
                let error = if status == 200 { String::new() } else { "no".into() };
                note_health(&mut webhook, &WebhookAttempt { status, error, ..Default::default() }, status == 0, now);
            }
            webhook.settings.unwrap().paused
        };
        assert!(is_paused_after(&[(GONE, 0)]));
        assert!(is_paused_after(&[(500, 0), (0, MAX_FAILING_MS + 1)]));
        assert!(!is_paused_after(&[(0, 0), (503, MAX_FAILING_MS + 1)]), "the second event has retries left");
        assert!(!is_paused_after(&[(500, 0), (200, 1), (0, MAX_FAILING_MS + 1)]));
    }
}
