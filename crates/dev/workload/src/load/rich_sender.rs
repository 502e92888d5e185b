//! Sends items with options: groups, delays, priorities and message ids. Some items with a message id are sent twice,
//! to test deduplication.

use std::time::Duration;

use super::actor::Actor;
use super::batch::Batch;
use super::queues::OPTIONS_QUEUE;
use super::reply::CallResult;
use super::sender::sent;
use crate::history::{ItemOptions, Value};

/// Maximum number of new items per send.
const BATCH: usize = 3;
/// The actor alternates between a session and unary calls, switching after this many ticks of its timer.
const TURNS: usize = 50;
/// Percentage of sends that test deduplication. Such a send repeats those items of the previous send that have a
/// message id.
const AGAIN: usize = 20;
/// Percentages of items that get a group, a delay, a priority or a message id. Items in a group never have a delay.
const GROUPED: usize = 40;
const DELAYED: usize = 15;
const PRIORITISED: usize = 30;
const NAMED: usize = 60;
const GROUPS: usize = 3;
/// Maximum delivery delay that the sender gives an item. The delay is well above the timing error that the checker
/// tolerates, so the checker can detect an early delivery. The delay is also much shorter than a workload run.
const DELAY: Duration = Duration::from_secs(5);

pub async fn send(mut actor: Actor) {
    let mut items =
        Items { writer: actor.recorder.allocate_writer_number(), serial: 0, sends: 0, last: Batch::default() };
    loop {
        let Some(attached) = actor.attach().await else { return };
        for _ in 0..TURNS {
            if !actor.turn().await {
                break;
            }
            let batch = items.next(&mut actor);
            let request = batch.request(&actor.name, OPTIONS_QUEUE, String::new());
            let send = || attached.session.send_items(request);
            if matches!(
                actor.ask(Some(attached.number), batch.call(OPTIONS_QUEUE), send, sent).await,
                CallResult::Unknown
            ) {
                break;
            }
        }
        attached.close().await;
        for _ in 0..TURNS {
            if !actor.turn().await {
                break;
            }
            let batch = items.next(&mut actor);
            // This sender tests deduplication by message id. Each send gets a new request id, so that the server does
            // not treat a resent item as a retry of the earlier request.
            let request_id = format!("rich-{}-{}", items.writer, items.sends);
            let request = batch.request(&actor.name, OPTIONS_QUEUE, request_id);
            // Ignore the result, which `ask` has already recorded in the history. The next batch may resend these items
            // whether or not this send succeeded.
            let _ = actor.ask(None, batch.call(OPTIONS_QUEUE), || actor.client.send_items(request), sent).await;
        }
    }
}

struct Items {
    writer: u32,
    serial: u32,
    sends: u32,
    /// Items of the last send that had a message id.
    last: Batch,
}

impl Items {
    fn next(&mut self, actor: &mut Actor) -> Batch {
        self.sends += 1;
        let mut batch = Batch::default();
        if actor.dice.roll(100) < AGAIN {
            let again = self.last.0.iter().map(|(value, options)| (*value, ItemOptions { again: true, ..*options }));
            batch.0.extend(again);
        }
        // A batch must not be empty. If it holds no resent items, add at least one new item.
        let fewest = usize::from(batch.0.is_empty());
        for _ in 0..fewest + actor.dice.roll(BATCH) {
            self.serial += 1;
            batch.0.push((Value { writer: self.writer, serial: self.serial }, options(actor)));
        }
        actor.sizes.choose(&mut batch);
        self.last = Batch(batch.0.iter().copied().filter(|(_, options)| options.named && !options.again).collect());
        batch
    }
}

fn options(actor: &mut Actor) -> ItemOptions {
    let mut has = |of_hundred| actor.dice.roll(100) < of_hundred;
    let (is_grouped, is_delayed, is_prioritised) = (has(GROUPED), has(DELAYED), has(PRIORITISED));
    let named = has(NAMED);
    ItemOptions {
        priority: if is_prioritised { 1 + actor.dice.roll(9) as u8 } else { 0 },
        delay_ms: if is_delayed && !is_grouped { 1 + actor.dice.time(DELAY).as_millis() as u64 } else { 0 },
        group: is_grouped.then(|| actor.dice.roll(GROUPS) as u16),
        named,
        again: false,
        large_bytes: None,
    }
}
