//! Sends batches of items to the default queue, alternating between a session and unary calls with a request id.

use conclave_proto::v1::SendItemsResponse;

use super::actor::Actor;
use super::batch::{Batch, LARGEST};
use super::queues::DEFAULT_QUEUE;
use super::reply::CallResult;
use crate::history::{Answer, Value};

/// Maximum number of items per send.
const BATCH: usize = 4;
/// The actor alternates between a session and unary calls, switching after this many ticks of its timer.
const TURNS: usize = 50;

/// Converts a send response to its history record: the revision and the item numbers.
pub fn sent(response: &SendItemsResponse) -> (u64, Answer) {
    let SendItemsResponse { first_item, revision, duplicates } = response;
    (*revision, Answer::Sent { first_item: *first_item, duplicates: duplicates.clone() })
}

pub async fn send(mut actor: Actor) {
    let mut values = Values { writer: actor.recorder.allocate_writer_number(), serial: 0 };
    loop {
        let Some(attached) = actor.attach().await else { return };
        for _ in 0..TURNS {
            if !actor.turn().await {
                break;
            }
            let batch = values.next(&mut actor);
            let request = batch.request(&actor.name, DEFAULT_QUEUE, String::new());
            let send = || attached.session.send_items(request);
            if matches!(
                actor.ask(Some(attached.number), batch.call(DEFAULT_QUEUE), send, sent).await,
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
            let batch = values.next(&mut actor);
            let request =
                batch.request(&actor.name, DEFAULT_QUEUE, format!("send-{}-{}", values.writer, values.serial));
            // `ask` records the outcome in the history. The actor continues with a new batch even if this send failed.
            let _ = actor.ask(None, batch.call(DEFAULT_QUEUE), || actor.client.send_items(request), sent).await;
        }
    }
}

/// Sends maximum-size items, one call at a time. The data is meant to make the hosts flush their memtables to SST
/// files.
pub async fn send_max_size_items(actor: Actor, calls: u32) {
    let writer = actor.recorder.allocate_writer_number();
    for call in 0..calls {
        if *actor.stopped.borrow() {
            return;
        }
        let first = call * LARGEST as u32 + 1;
        let batch = Batch::largest((first..first + LARGEST as u32).map(|serial| Value { writer, serial }));
        let request = batch.request(&actor.name, DEFAULT_QUEUE, format!("much-{writer}-{call}"));
        // `ask` records the outcome in the history. The actor continues with new items even if this send failed.
        let _ = actor.ask(None, batch.call(DEFAULT_QUEUE), || actor.client.send_items(request), sent).await;
    }
}

struct Values {
    writer: u32,
    serial: u32,
}

impl Values {
    /// Returns the next batch of queue items to send.
    fn next(&mut self, actor: &mut Actor) -> Batch {
        let first = self.serial + 1;
        self.serial += 1 + actor.dice.roll(BATCH) as u32;
        let mut batch = Batch::plain((first..=self.serial).map(|serial| Value { writer: self.writer, serial }));
        actor.sizes.choose(&mut batch);
        batch
    }
}
