//! Defines the two queues of each room. One has the default settings, and is created by the first send. The other is
//! configured explicitly, and its items use all item options.

use anyhow::{Context, Result};
use conclave_client::Client;
use conclave_proto::v1::{
    CreateQueueRequest, DeadLetter as Letter, ErrorReason, ItemState, ListItemsRequest, QueueItem,
};
use conclave_proto::v1::{QueueSettings, dead_letter, failed_delivery};
use std::time::Duration;

use super::queue_name;
use crate::history::{DeadLetter, DeadLetterReason, Failure, QueueRules, Value};
use crate::patience::eventually;

/// Index of the queue that has default settings. Its items are sent without options such as a priority or a delay.
pub const DEFAULT_QUEUE: u16 = 0;
/// Index of the queue whose items are sent with options, such as a priority or a delay. This queue dead-letters an item
/// after only a few attempts.
pub const OPTIONS_QUEUE: u16 = 1;
pub const QUEUES: u16 = 2;

/// The cluster's default for `max_attempts`.
const DEFAULT_ATTEMPTS: u32 = 10;
/// Value of the setting `max_attempts` for the queue `OPTIONS_QUEUE`. The limit is low enough that some items are
/// dead-lettered, but high enough that most items are acked.
const RICH_ATTEMPTS: u32 = 3;
const RICH_BACKOFF: Duration = Duration::from_millis(300);
/// Page size for listing dead letters.
const PAGE: u32 = 500;

/// Returns the settings of the queues in each room.
pub fn rules() -> Vec<QueueRules> {
    let rules = |queue, max_attempts| QueueRules { name: name(queue), max_attempts };
    vec![rules(DEFAULT_QUEUE, DEFAULT_ATTEMPTS), rules(OPTIONS_QUEUE, RICH_ATTEMPTS)]
}

/// Returns a queue's name, without the room prefix.
pub fn name(queue: u16) -> String {
    format!("jobs-{queue}")
}

/// Creates a room's `OPTIONS_QUEUE`, with a low `max_attempts` and a short backoff.
pub async fn create_queue_with_few_attempts(client: &Client, room: &str) -> Result<()> {
    let settings = QueueSettings {
        max_attempts: Some(RICH_ATTEMPTS),
        backoff: RICH_BACKOFF.try_into().ok(),
        ..QueueSettings::default()
    };
    make(client, queue_name(room, OPTIONS_QUEUE), settings).await
}

pub async fn make(client: &Client, name: String, settings: QueueSettings) -> Result<()> {
    eventually("a queue for the load", || async {
        let request = CreateQueueRequest { name: name.clone(), settings: Some(settings.clone()), ..Default::default() };
        match client.create_queue(request).await {
            Err(error) if error.reason != Some(ErrorReason::QueueExists) => Err(anyhow::Error::from(error)),
            _ => Ok(()),
        }
    })
    .await
}

/// Reads all dead letters of a room's queue.
pub async fn dead_letters(client: &Client, room: &str, queue: u16) -> Result<Vec<DeadLetter>> {
    let (mut letters, mut page_token) = (Vec::new(), String::new());
    loop {
        let request = ListItemsRequest {
            parent: format!("{}.dead", queue_name(room, queue)),
            state: ItemState::Ready.into(),
            page_size: PAGE,
            page_token,
            ..Default::default()
        };
        let page = match client.list_items(request).await {
            Ok(page) => page,
            // No item has been dead-lettered, so the dead-letter queue does not exist.
            Err(error) if error.code == tonic::Code::NotFound && letters.is_empty() => return Ok(letters),
            Err(error) => return Err(error.into()),
        };
        for item in page.items {
            letters.push(letter(queue, item).context("an item among dead letters that is none")?);
        }
        page_token = page.next_page_token;
        if page_token.is_empty() {
            return Ok(letters);
        }
    }
}

fn letter(of: u16, item: QueueItem) -> Option<DeadLetter> {
    let (content, letter) = (item.content?, item.dead_letter?);
    let reason = match letter.reason() {
        dead_letter::Reason::TooManyAttempts => DeadLetterReason::TooManyAttempts,
        dead_letter::Reason::Rejected => DeadLetterReason::Rejected,
        dead_letter::Reason::Unspecified => DeadLetterReason::Unspecified,
    };
    let failures = letter.failures.iter().map(|failed| {
        let kind = match failed.kind() {
            failed_delivery::Kind::LeaseEnded => Failure::LeaseEnded,
            failed_delivery::Kind::Nacked => Failure::Nacked,
            failed_delivery::Kind::Rejected => Failure::Rejected,
            failed_delivery::Kind::Unspecified => Failure::Unspecified,
        };
        (failed.attempt, kind)
    });
    let (failures, value) = (failures.collect(), Value::parse_from_body(&content.body));
    let Letter { queue, item: number, attempts, .. } = letter;
    Some(DeadLetter { of, queue, item: number, value, reason, attempts, failures, revision: item.revision })
}
